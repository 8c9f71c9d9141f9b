//! Keeps the text of users and of stored files from steering the operator's terminal.

use std::cell::RefCell;
use std::collections::BTreeSet;

use cql_types::escape_controls;
use node_snapshot::Catalog;

/// Only line breaks stay. The command has already escaped those in names and comments.
#[must_use]
pub fn printable(text: &str) -> String {
    Vec::from_iter(text.split('\n').map(escape_controls)).join("\n")
}

/// The names and comments with line breaks that a command has met. A node's error has them amid its own line breaks, so only their
/// text tells them apart. They are kept in pieces without quotes, because CQL doubles those.
#[derive(Default)]
pub(crate) struct UserTexts(RefCell<BTreeSet<String>>);

impl UserTexts {
    pub(crate) fn add_name(&self, name: &str) {
        let pieces = name.split('"').filter(|piece| piece.contains('\n'));
        self.0.borrow_mut().extend(pieces.map(str::to_owned));
    }

    /// Adds the quoted names and the literals of a statement.
    pub(crate) fn add_statement(&self, mut rest: &str) {
        while let Some(quote) = rest.chars().find(|c| matches!(c, '"' | '\'')) {
            let mut parts = rest.splitn(3, quote).skip(1);
            self.add_name(parts.next().unwrap_or_default());
            rest = parts.next().unwrap_or_default();
        }
    }

    pub(crate) fn add_catalog(&self, catalog: &Catalog) {
        for keyspace in catalog.keyspaces.values() {
            for one in &keyspace.types {
                self.add_name(&one.name);
                for (field, _) in one.fields.iter().chain(&one.added) {
                    self.add_name(field);
                }
            }
            for one in &keyspace.functions {
                self.add_name(&one.name);
            }
        }
        for table in &catalog.tables {
            self.add_statement(&table.create);
            for one in &table.dependents {
                self.add_statement(&one.create);
            }
        }
    }

    /// Escapes the line breaks within these texts.
    pub(crate) fn escape(&self, text: &str) -> String {
        let known = self.0.borrow();
        let is_of_user = |at: usize| {
            let (before, after) = text.split_at(at);
            known.iter().any(|one| {
                let mut halves = one.match_indices('\n').map(|(own, _)| one.split_at(own));
                halves.any(|(start, end)| before.ends_with(start) && after.starts_with(end))
            })
        };
        let mut escaped = String::with_capacity(text.len());
        for (at, c) in text.char_indices() {
            if c == '\n' && is_of_user(at) {
                escaped.push_str("\\n");
            } else {
                escaped.push(c);
            }
        }
        escaped
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_line_breaks_of_names_and_comments_are_escaped() {
        let texts = UserTexts::default();
        texts.add_statement("CREATE TABLE t (\n  \"it's\"\"a\nb\" int\n) WITH comment = 'x\ny\nz'");
        let escaped = texts.escape("it lacks `it's\"a\nb`\nx\ny\nz\n) WITH\x1b");
        assert_eq!(
            printable(&escaped),
            "it lacks `it's\"a\\nb`\nx\\ny\\nz\n) WITH\\x1b"
        );
    }
}
