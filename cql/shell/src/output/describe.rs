//! The rows of `DESCRIBE` as statements, lists of names, or facts about the cluster.

use std::io::{self, Write};

use cql_client::escape_controls;
use cql_transfer::value::to_text;

use super::page::Page;
use super::table::Layout;
use crate::terminal::{escape_lines, style, width};

/// Names by keyspace, in the server's order. Keyspaces themselves are under `None`.
#[derive(Default)]
pub(super) struct Names(Vec<(Option<String>, Vec<String>)>);

/// Writes the statements of a page, and collects its names.
pub(super) fn write(
    page: &Page,
    names: &mut Names,
    is_terminal: bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    for row in page.rows() {
        let row: Vec<_> = row
            .filter_map(|(spec, value)| Some((spec.name(), to_text(spec.typ(), value?))))
            .collect();
        let get = |column| {
            row.iter()
                .find(|(name, _)| *name == column)
                .map(|(_, text)| text.as_str())
        };
        if let Some(statement) = get("create_statement") {
            // In a file, it must run again as it is.
            let statement = if is_terminal {
                escape_lines(statement)
            } else {
                statement.to_owned()
            };
            writeln!(out, "\n{statement}")?;
        } else if let Some(name) = get("name") {
            let keyspace = get("keyspace_name").filter(|_| get("type") != Some("keyspace"));
            let name = escape_controls(name).into_owned();
            match names.0.last_mut() {
                Some((last, names)) if last.as_deref() == keyspace => names.push(name),
                _ => names.0.push((keyspace.map(str::to_owned), vec![name])),
            }
        } else {
            for (name, text) in &row {
                let (initial, rest) = name.split_at_checked(1).unwrap_or_default();
                let line = format!(
                    "{}{}: {text}",
                    initial.to_uppercase(),
                    rest.replace('_', " ")
                );
                writeln!(out, "{}", escape_controls(&line))?;
            }
        }
    }
    Ok(())
}

impl Names {
    /// In columns, as `ls` does.
    pub(super) fn write(&self, layout: Layout, out: &mut dyn Write) -> io::Result<()> {
        for (keyspace, names) in &self.0 {
            writeln!(out)?;
            if let Some(keyspace) = keyspace {
                let title = format!("Keyspace {}", escape_controls(keyspace));
                writeln!(
                    out,
                    "{}\n{}",
                    layout.colors.paint(style::BOLD, &title),
                    "-".repeat(width(&title))
                )?;
            }
            let each = names.iter().map(|name| width(name)).max().unwrap_or(0) + 2;
            let per_line = layout.columns.map_or(1, |columns| (columns / each).max(1));
            let lines = names.len().div_ceil(per_line);
            for line in 0..lines {
                let padded = names
                    .iter()
                    .skip(line)
                    .step_by(lines)
                    .map(|name| format!("{name}{}", " ".repeat(each - width(name))));
                writeln!(out, "{}", padded.collect::<String>().trim_end())?;
            }
        }
        Ok(())
    }
}
