//! Where a command writes, and how it ends.

use std::io::{self, Write};

use cql_client::Environment;

use crate::diagnostic::{Diagnostic, has_errors, render_as};
use crate::names::printable;
use crate::source::Sources;

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// No problems were found.
    Fine,
    /// Errors in the input, unformatted files, breaking changes.
    Found,
    /// Nothing was done, because the command line or a file makes it impossible.
    Impossible,
}

impl Outcome {
    /// The exit status of the process.
    pub fn exit_status(self) -> u8 {
        match self {
            Self::Fine => 0,
            Self::Found => 1,
            Self::Impossible => 2,
        }
    }

    pub(crate) fn of(diagnostics: &[Diagnostic]) -> Self {
        if has_errors(diagnostics) {
            Self::Found
        } else {
            Self::Fine
        }
    }
}

/// The streams of a command.
pub(crate) struct Console<'a> {
    /// As the user calls it, for the commands that messages suggest.
    pub(crate) program: &'a str,
    /// What connections to a cluster need.
    pub(crate) environment: Option<&'static dyn Environment>,
    pub(crate) out: &'a mut dyn Write,
    pub(crate) problems: &'a mut dyn Write,
}

impl Console<'_> {
    pub(crate) fn report(
        &mut self,
        sources: &Sources,
        diagnostics: &[Diagnostic],
    ) -> io::Result<()> {
        self.problems
            .write_all(render_as(self.program, sources, diagnostics).as_bytes())
    }

    /// The message may hold text from a cluster.
    pub(crate) fn error(&mut self, message: &str) -> io::Result<()> {
        writeln!(self.problems, "error: {}", printable(message))
    }
}
