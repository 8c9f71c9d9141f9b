//! What operators are shown of a statement.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Arc;

use cql_plan::PlanSummary;
use cql_schema::{KeyspaceKind, Schema, Table};
use cql_types::TableId;

use super::passwords;

/// So much of a statement is looked at, and so much of that is kept.
const READ_BYTES: usize = 4 << 10;
const TEXT_BYTES_MAX: usize = 1 << 10;

const PLAN_LINE_BYTES_MAX: usize = 256;

/// The words that the name of a table follows.
const BEFORE_TABLES: [&str; 6] = ["FROM", "INTO", "UPDATE", "TABLE", "TRUNCATE", "ON"];

/// A statement without its literals.
#[derive(Debug)]
pub struct Description {
    /// Normalized.
    pub text: Arc<str>,
    /// The same on all shards, and whatever its plan is; for a planned statement also however it is spelled.
    pub digest: u64,
    /// Whether it stands for the batches that begin with it.
    pub begins_batch: bool,
    /// Its table, if that exists.
    pub table: Option<TableId>,
    /// Whether it names a keyspace of the database, as the statements by which drivers follow the cluster do.
    pub is_system: bool,
    /// `None` if it could not be planned, or neither reads nor writes rows.
    pub plan: Option<PlanSummary>,
    pub(super) may_have_password: bool,
}

impl Description {
    /// Of a read or write.
    pub(crate) fn planned(
        text: &str,
        digest: u64,
        schema: &Schema,
        table: &Table,
        mut plan: PlanSummary,
        begins_batch: bool,
    ) -> Self {
        for line in &mut plan.lines {
            if line.len() > PLAN_LINE_BYTES_MAX {
                *line = shortened(line, PLAN_LINE_BYTES_MAX);
            }
        }
        let text = text.trim_end();
        let text = normalized(beginning(text), text);
        Self {
            may_have_password: passwords::may_have_password(&text),
            text: text.into(),
            digest,
            begins_batch,
            table: Some(table.id),
            is_system: is_system(schema, &table.keyspace),
            plan: Some(plan),
        }
    }

    /// Of any text, which need not be CQL. `used` is the keyspace of the session.
    pub(super) fn unplanned(text: &str, used: Option<&str>, schema: &Schema) -> Self {
        let text = text.trim_end();
        let cut = passwords::cut_unparsed(beginning(text));
        let shown = normalized(cut.unwrap_or(beginning(text)), text);
        let names = table_names(&shown, used);
        let table = names
            .iter()
            .find_map(|(keyspace, table)| schema.table(keyspace, table));
        let keyspace = table.map(|table| &*table.keyspace);
        let keyspace = keyspace.or(names.first().map(|(keyspace, _)| keyspace.as_str()));
        let mut hasher = DefaultHasher::new();
        (&shown, table.map(|table| table.id)).hash(&mut hasher);
        Self {
            // A profile has 0 for no statement.
            digest: hasher.finish() | 2,
            may_have_password: cut.is_some() || passwords::may_have_password(&shown),
            text: shown.into(),
            begins_batch: false,
            table: table.map(|table| table.id),
            is_system: keyspace.is_some_and(|name| is_system(schema, name)),
            plan: None,
        }
    }
}

/// Drivers also probe for the system keyspaces of other databases.
fn is_system(schema: &Schema, name: &str) -> bool {
    schema
        .keyspace(name)
        .map_or(name.starts_with("system_"), |keyspace| {
            keyspace.kind != KeyspaceKind::User
        })
}

fn beginning(text: &str) -> &str {
    if text.len() <= READ_BYTES {
        return text;
    }
    let (kept, _) = text.split_at(text.floor_char_boundary(READ_BYTES));
    // A part of a UUID would pass for a name.
    kept.trim_end_matches(|letter: char| letter.is_ascii_alphanumeric() || letter == '-')
}

fn shortened(text: &str, bytes: usize) -> String {
    format!("{} ...", text.split_at(text.floor_char_boundary(bytes)).0)
}

/// Normalizes the beginning of a statement, and marks that there is more.
fn normalized(beginning: &str, whole: &str) -> String {
    let shown = cql_syntax::normalized(beginning);
    if shown.len() > TEXT_BYTES_MAX || beginning.len() < whole.len() {
        shortened(&shown, TEXT_BYTES_MAX)
    } else {
        shown
    }
}

/// The keyspaces and tables that a normalized text may name, the likeliest first. It goes by words, since the text may not parse.
fn table_names(text: &str, used: Option<&str>) -> Vec<(String, String)> {
    let name = |word: &str| match word.strip_prefix('"') {
        Some(quoted) => quoted.trim_end_matches('"').to_owned(),
        None => word.to_ascii_lowercase(),
    };
    let (mut likely, mut possible, mut before) = (Vec::new(), Vec::new(), "");
    let words = text.split([' ', '(', ')', ',', ';', '*']);
    for word in words.filter(|word| !word.is_empty()) {
        let is_expected = BEFORE_TABLES
            .iter()
            .any(|keyword| before.eq_ignore_ascii_case(keyword));
        match (word.split_once('.'), is_expected) {
            (Some((keyspace, table)), true) => likely.push((name(keyspace), name(table))),
            (Some((keyspace, table)), false) => possible.push((name(keyspace), name(table))),
            (None, true) => likely.extend(used.map(|used| (used.to_owned(), name(word)))),
            (None, false) => {}
        }
        before = word;
    }
    likely.append(&mut possible);
    likely
}
