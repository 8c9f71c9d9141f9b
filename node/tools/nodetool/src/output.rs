//! The result of a command, for people and as JSON.

use serde::Serialize;
use serde_json::{Value, json};

/// The result of a command that was carried out.
#[derive(Debug)]
pub struct Outcome {
    /// The text for standard output.
    pub text: String,
    /// It is 0 unless the command is a check that the cluster has not passed.
    pub exit_code: u8,
}

pub(crate) struct Output {
    lines: Vec<String>,
    json: Value,
    pub(crate) exit_code: u8,
}

impl Output {
    pub(crate) fn new(lines: impl IntoIterator<Item = String>, json: impl Serialize) -> Self {
        Self {
            lines: lines.into_iter().collect(),
            json: json!(json),
            exit_code: 0,
        }
    }

    pub(crate) fn with_exit_code(self, exit_code: u8) -> Self {
        Self { exit_code, ..self }
    }

    /// The output of a command that prints nothing.
    pub(crate) fn silent() -> Self {
        Self::new([], json!({}))
    }

    pub(crate) fn message(text: &str) -> Self {
        Self::new([text.to_owned()], json!({"message": text}))
    }

    /// One item a line.
    pub(crate) fn items(items: &[String]) -> Self {
        Self::new(items.iter().cloned(), items)
    }

    /// The output of the `status...` commands.
    pub(crate) fn running(prefix: &str, is_running: bool) -> Self {
        let not = if is_running { "" } else { "not " };
        Self::new(
            [format!("{prefix}{not}running")],
            json!({"running": is_running}),
        )
    }

    pub(crate) fn render(&self, is_json: bool) -> String {
        if is_json {
            format!("{:#}", self.json)
        } else {
            self.lines.join("\n")
        }
    }
}

/// Lines with left-aligned columns, each as wide as its longest cell.
pub(crate) fn table<const N: usize>(
    gap: &str,
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> Vec<String> {
    let rows = Vec::from_iter([header.map(String::from)].into_iter().chain(rows));
    let mut widths = [0; N];
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }
    let line = |row: &[String; N]| {
        let cells = row
            .iter()
            .zip(widths)
            .map(|(cell, width)| format!("{cell:width$}{gap}"));
        String::from_iter(cells).trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}
