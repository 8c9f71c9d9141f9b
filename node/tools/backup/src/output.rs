//! Keeps the text of users and of stored files from steering the operator's terminal.

use cql_types::escape_controls;

/// Only line breaks stay. A message escapes those of a name itself, where it inserts the name.
#[must_use]
pub fn printable(text: &str) -> String {
    Vec::from_iter(text.split('\n').map(escape_controls)).join("\n")
}
