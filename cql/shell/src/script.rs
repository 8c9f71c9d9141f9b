//! Statements from a file, a pipe or `-e`, read as they are needed.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read as _};
use std::path::Path;

use crate::failure::Failure;
use crate::scan::code;
use crate::split::{Splitter, Statement};

/// The protocol's limit for a frame.
const STATEMENT_BYTES_MAX: usize = 256 << 20;

pub(crate) struct Script {
    /// `None` for statements that were typed.
    pub(crate) name: Option<String>,
    lines: Box<dyn BufRead>,
    line: usize,
    /// `None` at the end.
    splitter: Option<Splitter>,
    ready: VecDeque<Statement>,
}

/// A statement, and the reason not to run it if the script ends within it.
pub(crate) type Next = (Statement, Option<String>);

impl Script {
    fn new(name: Option<String>, lines: Box<dyn BufRead>) -> Self {
        Self {
            name,
            lines,
            line: 0,
            splitter: Some(Splitter::default()),
            ready: VecDeque::new(),
        }
    }

    pub(crate) fn inline(text: &str) -> Self {
        Self::new(None, Box::new(Cursor::new(text.to_owned())))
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
            return Ok(Self::new(Some(name.to_owned()), Box::new(input)));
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
        let mut bytes = Vec::new();
        let read = self
            .lines
            .by_ref()
            .take(room as u64)
            .read_until(b'\n', &mut bytes);
        self.line += 1;
        match read.map_err(|error| self.unreadable(error))? {
            length if length == room => {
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

    pub(crate) fn next(&mut self) -> Result<Option<Next>, Failure> {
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
                .or(line.strip_suffix('\n'))
                .unwrap_or(&line);
            // Files that were joined have a byte order mark each.
            self.ready
                .extend(splitter.push(line.trim_start_matches('\u{feff}')));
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

    /// The lines up to `\.`, which follow `COPY FROM STDIN` in a file or a pipe.
    pub(crate) fn rows(&mut self) -> Result<String, Failure> {
        let mut rows = String::new();
        while let Some(line) = self.read_line(rows.len())? {
            if let Some(splitter) = &mut self.splitter {
                splitter.skip_line();
            }
            if line.trim_ascii_end() == "\\." {
                break;
            }
            rows.push_str(&line);
        }
        Ok(rows)
    }
}

fn unreadable(name: &str, why: impl std::fmt::Display) -> Failure {
    Failure::Setup(format!("cannot read {name}: {why}"))
}
