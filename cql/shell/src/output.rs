//! Where results go, and in which format.

mod describe;
mod page;
mod records;
pub(crate) mod table;

use std::fs::File;
use std::io::{self, BufWriter, IsTerminal as _, Write};
use std::path::{Path, PathBuf};

use crate::failure::Failure;
use crate::terminal::{self, Colors, escape_lines, style};
use describe::Names;
pub(crate) use page::Page;
pub(crate) use table::Expand;
use table::{Layout, Table};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Table,
    Csv,
    Json,
}

impl Format {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Table => "TABLE",
            Self::Csv => "CSV",
            Self::Json => "JSON",
        }
    }
}

pub(crate) struct Output {
    pub(crate) format: Format,
    pub(crate) expand: Expand,
    pub(crate) colors: Colors,
    pub(crate) error_colors: Colors,
    stdout: BufWriter<io::Stdout>,
    capture: Option<(PathBuf, BufWriter<File>)>,
}

impl Output {
    /// `color` is what the flags chose.
    pub(crate) fn new(format: Format, color: Option<bool>) -> Self {
        Self {
            format,
            expand: Expand::Auto,
            colors: Colors::of(&io::stdout(), color),
            error_colors: Colors::of(&io::stderr(), color),
            stdout: BufWriter::new(io::stdout()),
            capture: None,
        }
    }

    pub(crate) fn is_terminal(&self) -> bool {
        self.capture.is_none() && io::stdout().is_terminal()
    }

    pub(crate) fn capture(&mut self, path: Option<PathBuf>) -> Result<(), Failure> {
        let open = |path: PathBuf| match File::options().create(true).append(true).open(&path) {
            Ok(file) => Ok((path, BufWriter::new(file))),
            Err(error) => Err(Failure::statement(format!(
                "cannot write to {}: {error}",
                path.display()
            ))),
        };
        self.capture = path.map(open).transpose()?;
        Ok(())
    }

    pub(crate) fn captured(&self) -> Option<&Path> {
        self.capture.as_ref().map(|(path, _)| path.as_path())
    }

    fn results(&mut self) -> &mut dyn Write {
        match &mut self.capture {
            Some((_, file)) => file,
            None => &mut self.stdout,
        }
    }

    fn layout(&self) -> Layout {
        let is_shown = self.capture.is_none();
        Layout {
            columns: terminal::columns(io::stdout()).filter(|_| is_shown),
            expand: self.expand,
            colors: Colors(self.colors.0 && is_shown),
        }
    }

    pub(crate) fn flush(&mut self) -> io::Result<()> {
        self.results().flush()?;
        self.stdout.flush()
    }

    /// Text that is no result. It stays out of CSV and JSON, which programs read.
    pub(crate) fn status(&mut self, text: &str) -> io::Result<()> {
        self.beside_results(format!("{}\n", escape_lines(text)).as_bytes())
    }

    /// A table that is no result.
    pub(crate) fn aside(&mut self, page: &Page) -> io::Result<()> {
        let layout = Layout {
            expand: Expand::Off,
            ..self.layout()
        };
        let mut text = Vec::new();
        Table::default().write(&page.columns(), &page.cells(), layout, &mut text)?;
        text.push(b'\n');
        self.beside_results(&text)
    }

    fn beside_results(&mut self, text: &[u8]) -> io::Result<()> {
        if self.format == Format::Table {
            self.stdout.write_all(text)?;
            self.stdout.flush()
        } else {
            io::stderr().write_all(text)
        }
    }

    pub(crate) fn warn(&self, text: &str) {
        let label = self.error_colors.paint(style::WARNING, "warning:");
        terminal::note(&format!("{label} {}", escape_lines(text)));
    }

    pub(crate) fn clear(&mut self) -> io::Result<()> {
        if io::stdout().is_terminal() {
            self.stdout.write_all(b"\x1b[H\x1b[2J")?;
        }
        Ok(())
    }
}

/// The pages of one statement, written as they arrive.
#[derive(Default)]
pub(crate) struct Results {
    is_describe: bool,
    /// `None` before the first page.
    rows: Option<usize>,
    table: Table,
    names: Names,
    /// The columns of a table that has no rows yet.
    unshown: Option<Vec<table::Column>>,
}

impl Results {
    pub(crate) fn new(is_describe: bool) -> Self {
        Self {
            is_describe,
            ..Self::default()
        }
    }

    pub(crate) fn repeat_header(&mut self) {
        self.table.repeat_header();
    }

    pub(crate) fn add(&mut self, page: &Page, output: &mut Output) -> io::Result<()> {
        let (format, layout, is_terminal) = (output.format, output.layout(), output.is_terminal());
        let out = output.results();
        match format {
            Format::Csv => records::csv(page, self.rows.is_none(), is_terminal, out)?,
            Format::Json => records::json(page, out)?,
            Format::Table if self.is_describe => {
                describe::write(page, &mut self.names, is_terminal, out)?
            }
            Format::Table if page.is_empty() => self.unshown = Some(page.columns()),
            Format::Table => self
                .table
                .write(&page.columns(), &page.cells(), layout, out)?,
        }
        self.rows = Some(self.rows.unwrap_or(0) + page.len());
        out.flush()
    }

    pub(crate) fn finish(mut self, is_complete: bool, output: &mut Output) -> io::Result<()> {
        let (Some(rows), Format::Table) = (self.rows, output.format) else {
            return Ok(());
        };
        let layout = output.layout();
        let out = output.results();
        if self.is_describe {
            self.names.write(layout, out)?;
        } else {
            if let (0, Some(columns)) = (rows, &self.unshown) {
                self.table.write(columns, &[], layout, out)?;
            }
            let more = if is_complete {
                ""
            } else {
                " shown; there are more"
            };
            writeln!(
                out,
                "\n({rows} row{}{more})",
                if rows == 1 { "" } else { "s" }
            )?;
        }
        out.flush()
    }
}
