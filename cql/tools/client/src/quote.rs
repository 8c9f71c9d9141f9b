//! Keeps users' text from being read as CQL.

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_stays_text() {
        assert_eq!(quote_table("shop", "a\"; DROP"), "shop.\"a\"\"; DROP\"");
        assert_eq!(quote_table("default", "order"), "\"default\".\"order\"");
        assert_eq!(quote_literal("it's"), "'it''s'");
    }
}
