//! Statements from a file, a pipe or `-e`, read as they are needed.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read as _};
use std::path::Path;

use cql_transfer::{InlineRows, Lines};

use crate::failure::Failure;
use crate::scan::{code, scan};
use crate::split::{Splitter, Statement};

/// The protocol's limit for a frame.
const STATEMENT_BYTES_MAX: usize = 256 << 20;

pub(crate) struct Script {
    /// `None` for statements that were typed.
    pub(crate) name: Option<String>,
    /// Whether the rows of `COPY FROM STDIN` follow the statement.
    pub(crate) has_rows: bool,
    lines: Lines<Box<dyn BufRead>>,
    line: usize,
    /// `None` at the end.
    splitter: Option<Splitter>,
    ready: VecDeque<Statement>,
}

/// A statement, and the reason not to run it, such as that the script ends within it.
pub(crate) type Next = (Statement, Option<String>);

impl Script {
    fn new(name: Option<String>, lines: Box<dyn BufRead>) -> Self {
        Self {
            has_rows: name.is_some(),
            name,
            lines: Lines::new(lines, false),
            line: 0,
            splitter: Some(Splitter::default()),
            ready: VecDeque::new(),
        }
    }

    pub(crate) fn inline(text: &str) -> Self {
        Self {
            has_rows: text.lines().any(|line| line.trim_ascii_end() == "\\."),
            ..Self::new(None, Box::new(Cursor::new(text.to_owned())))
        }
    }

    pub(crate) fn stdin() -> Result<Self, Failure> {
        Self::decoding("<stdin>", BufReader::new(io::stdin()))
    }

    /// Reads nothing yet, since whoever writes to it may wait for the first prompt.
    pub(crate) fn typed_stdin() -> Self {
        Self::new(
            Some("<stdin>".to_owned()),
            Box::new(BufReader::new(io::stdin())),
        )
    }

    pub(crate) fn open(path: &Path) -> Result<Self, Failure> {
        let name = path.display().to_string();
        let file = File::open(path).map_err(|error| unreadable(&name, error))?;
        Self::decoding(&name, BufReader::new(file))
    }

    fn decoding(name: &str, mut input: impl BufRead + 'static) -> Result<Self, Failure> {
        let start = input.fill_buf().map_err(|error| unreadable(name, error))?;
        if !matches!(start, [0xfe | 0xff | 0, ..] | [_, 0, ..]) {
            let ends_at_cr = ends_lines_with_cr(&String::from_utf8_lossy(start));
            return Ok(Self {
                lines: Lines::new(Box::new(input), ends_at_cr),
                ..Self::new(Some(name.to_owned()), Box::new(io::empty()))
            });
        }
        let mut bytes = Vec::new();
        let read = input
            .take(STATEMENT_BYTES_MAX as u64)
            .read_to_end(&mut bytes);
        if read.map_err(|error| unreadable(name, error))? == STATEMENT_BYTES_MAX {
            return Err(unreadable(
                name,
                "a script of 256 MiB or more must be saved as UTF-8",
            ));
        }
        let text = cql_text::decode(&bytes).map_err(|error| unreadable(name, error))?;
        Ok(Self::new(
            Some(name.to_owned()),
            Box::new(Cursor::new(text)),
        ))
    }

    fn unreadable(&self, why: impl std::fmt::Display) -> Failure {
        unreadable(self.name.as_deref().unwrap_or("the statements"), why)
    }

    /// `held` bytes of the same statement have been read before.
    fn read_line(&mut self, held: usize) -> Result<Option<String>, Failure> {
        let room = STATEMENT_BYTES_MAX.saturating_sub(held);
        let read = self.lines.read(room);
        self.line += 1;
        let bytes = read.map_err(|error| self.unreadable(error))?;
        match bytes.len() {
            length if length >= room => {
                let why = format!(
                    "the statement at line {} exceeds 256 MiB; a semicolon or quote may be missing",
                    self.line
                );
                Err(self.unreadable(why))
            }
            0 => Ok(None),
            _ => String::from_utf8(bytes)
                .map(Some)
                .map_err(|_| self.unreadable(cql_text::DecodeError::NotUtf8 { line: self.line })),
        }
    }

    pub(crate) fn next(&mut self, is_cqlsh: bool) -> Result<Option<Next>, Failure> {
        while self.ready.is_empty() {
            let Some(mut splitter) = self.splitter.take() else {
                return Ok(None);
            };
            let Some(line) = self.read_line(splitter.pending_bytes())? else {
                return Ok(splitter
                    .finish()
                    .map(|(statement, lacks)| self.last(statement, lacks)));
            };
            let line = line
                .strip_suffix("\r\n")
                .or(line.strip_suffix(['\n', '\r']))
                .unwrap_or(&line);
            // Files that were joined have a byte order mark each.
            let line = line.trim_start_matches('\u{feff}');
            if is_cqlsh && let Some((dropped, complaint)) = splitter.drop_unlexable(line) {
                self.splitter = Some(splitter);
                return Ok(Some((dropped, Some(complaint))));
            }
            self.ready.extend(splitter.push(line));
            self.splitter = Some(splitter);
        }
        Ok(self.ready.pop_front().map(|statement| (statement, None)))
    }

    /// What is left of a `DELETE` in a truncated file may delete more than the whole would.
    fn last(&self, statement: Statement, lacks: &str) -> Next {
        let first = code(&statement.text).next();
        let is_harmless = first.is_some_and(|word| word.is_any(&["SELECT", "LIST", "USE"]));
        let may_run = lacks == ";" && (is_harmless || self.name.is_none());
        let problem = format!(
            "the input ends before the closing {lacks} of this statement, so it was not run"
        );
        (statement, (!may_run).then_some(problem))
    }

    /// The rows that follow a `COPY FROM STDIN`.
    pub(crate) fn rows(&mut self, statement: &str) -> Result<InlineRows, Failure> {
        let read = InlineRows::read(statement, &mut self.lines);
        if !read.as_ref().is_ok_and(|rows| !rows.is_unclosed) {
            self.end();
        }
        let rows = read.map_err(|error| self.unreadable(error))?;
        self.line += rows.lines;
        if let Some(splitter) = &mut self.splitter {
            (0..rows.lines).for_each(|_| splitter.skip_line());
        }
        Ok(rows)
    }

    /// What is left may be rows, so none of it runs.
    fn end(&mut self) {
        self.splitter = None;
        self.ready.clear();
    }
}

/// Whether the first line end outside of strings is a CR alone. In other scripts such a CR is text.
fn ends_lines_with_cr(start: &str) -> bool {
    let mut end = 0;
    let starts = scan(start, 0)
        .map(|token| token.range())
        .chain(std::iter::once(start.len()..start.len()));
    let mut gaps = starts.map(|range| {
        (
            &start[std::mem::replace(&mut end, range.end)..range.start],
            range.start,
        )
    });
    // The LF of a CRLF may not have been read yet.
    gaps.find(|(gap, _)| gap.contains(['\r', '\n']))
        .is_some_and(|(gap, next)| !gap.contains('\n') && next < start.len())
}

fn unreadable(name: &str, why: impl std::fmt::Display) -> Failure {
    Failure::Setup(format!("cannot read {name}: {why}"))
}
