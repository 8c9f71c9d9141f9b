//! The error of a transfer, and users' text inside messages.

use std::io::Write;

/// Why a transfer failed or was incomplete, with the remedy if there is one. It may have several lines.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub(crate) String);

impl From<String> for Error {
    fn from(message: String) -> Self {
        Self(printable(&message))
    }
}

impl From<&str> for Error {
    fn from(message: &str) -> Self {
        Self(printable(message))
    }
}

/// One line that cannot control a terminal.
pub(crate) fn printable(text: &str) -> String {
    cql_client::escape_controls(text).into_owned()
}

/// Prints a line of a report. The work goes on if nobody reads it.
pub(crate) fn say(line: &str) {
    let _ = writeln!(std::io::stdout(), "{}", printable(line));
}

/// Prints a line on standard error.
pub(crate) fn warn(line: &str) {
    let _ = writeln!(std::io::stderr(), "{}", printable(line));
}

/// The beginning of a value, in quotes.
pub(crate) fn excerpt(text: &str) -> String {
    const SHOWN: usize = 60;
    match text.char_indices().nth(SHOWN) {
        Some((end, _)) => format!("'{}…'", printable(&text[..end])),
        None => format!("'{}'", printable(text)),
    }
}

/// `1 row`, `2 rows`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
