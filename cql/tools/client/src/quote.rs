//! Keeps users' text from being read as CQL or as terminal commands.

use std::borrow::Cow;

use cql_spec::reserved::{RESERVED_BY_CASSANDRA, RESERVED_BY_SCYLLADB};

/// A name as it must stand in a statement: in double quotes unless it is a plain lower-case word.
#[must_use]
pub fn quote_identifier(name: &str) -> Cow<'_, str> {
    // The client tools also connect to other servers.
    if RESERVED_BY_CASSANDRA.contains(&name) || RESERVED_BY_SCYLLADB.contains(&name) {
        return Cow::Owned(format!("\"{name}\""));
    }
    cql_types::quoted(name)
}

/// `keyspace.name`, each part quoted if it must be.
#[must_use]
pub fn quote_table(keyspace: &str, name: &str) -> String {
    format!("{}.{}", quote_identifier(keyspace), quote_identifier(name))
}

/// A string literal.
#[must_use]
pub fn quote_literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Text for one line of a terminal: control characters and those that reorder a line become `\n`, `\x1b` or `\u202e`.
#[must_use]
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    let is_control =
        |c: char| c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    if !text.contains(is_control) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            '\n' | '\r' | '\t' => escaped.extend(c.escape_default()),
            _ if c.is_control() => escaped.push_str(&format!("\\x{:02x}", u32::from(c))),
            _ if is_control(c) => escaped.push_str(&format!("\\u{:04x}", u32::from(c))),
            _ => escaped.push(c),
        }
    }
    Cow::Owned(escaped)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text() {
        assert_eq!(quote_table("shop", "a\"; DROP"), "shop.\"a\"\"; DROP\"");
        assert_eq!(quote_table("default", "order"), "\"default\".\"order\"");
        assert_eq!(quote_literal("it's"), "'it''s'");
        assert_eq!(
            escape_controls("é\n\x1b[2J\u{9b}\u{202e}"),
            "é\\n\\x1b[2J\\x9b\\u202e"
        );
    }
}
