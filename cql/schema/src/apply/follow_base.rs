//! What ALTER TABLE and ALTER TYPE mean for the indexes and views of a table.

use std::borrow::Cow;
use std::sync::Arc;

use cql_types::{UdtType, quoted};

use crate::column::{Column, ColumnId, ColumnKind};
use crate::derived::{ViewParts, index_table};
use crate::error::SchemaError;
use crate::schema::Schema;
use crate::table::Table;
use crate::view::{View, ViewKind};

/// The materialized views that change with their base table.
///
/// # Errors
/// An index or view depends on what the change takes away.
pub(super) fn altered_views(
    schema: &Schema,
    before: &Table,
    after: &Table,
) -> Result<Vec<Table>, SchemaError> {
    check_indexes(before, after)?;
    let mut altered = Vec::new();
    // By name, so that an error does not depend on their ids.
    let mut views = Vec::from_iter(schema.views_of(before));
    views.sort_by_key(|view| &view.name);
    for view in views {
        let Some(mut parts) = ViewParts::of(view) else {
            continue;
        };
        if after.options.gc_grace_seconds == 0 {
            return Err(SchemaError::invalid(
                "Cannot alter gc_grace_seconds of the base table of a materialized view to 0, since this value is used to TTL undelivered updates.",
            )
            .at("gc_grace_seconds"));
        }
        let mut renames = Vec::new();
        for column in before.columns() {
            match after.column_by_id(column.id()) {
                Some(new) if new.name != column.name => renames.push((&column.name, &new.name)),
                None if depends_on(view, column) => {
                    return Err(SchemaError::invalid(format!(
                        "Cannot drop column {} on base table {} with materialized views ({})",
                        column.name, before.name, view.name
                    ))
                    .at(&column.name));
                }
                Some(_) | None => {}
            }
        }
        rename(&mut parts, &renames);
        if parts.includes_all_columns {
            let added = after
                .regulars()
                .iter()
                .filter(|column| before.column_by_id(column.id()).is_none());
            parts
                .regulars
                .extend(added.map(|column| Arc::clone(&column.name)));
        }
        let mut next = parts.into_table(after)?;
        if next != **view {
            next.version = after.version;
            altered.push(next);
        }
    }
    Ok(altered)
}

/// The tables of the global and unique indexes, if they get another name or mode with their base table.
pub(super) fn altered_index_tables(before: &Table, after: &Table) -> Vec<Table> {
    let has_changed = before.name != after.name
        || before.options.transactional_mode != after.options.transactional_mode;
    let indexes = after.indexes().iter().filter(|_| has_changed);
    Vec::from_iter(indexes.filter_map(|index| index_table(after, index)))
}

fn check_indexes(before: &Table, after: &Table) -> Result<(), SchemaError> {
    for index in before.indexes() {
        if index.is_unique() && after.options.default_time_to_live > 0 {
            return Err(SchemaError::invalid(format!(
                "Cannot set default_time_to_live, because the values of the unique index {} cannot expire",
                index.name
            ))
            .at("default_time_to_live"));
        }
        // Any regular cell keeps a row alive, and with it the entry of a unique index on key columns.
        let has_cell = index.columns().any(|id| matches!(id, ColumnId::Cell(_)));
        let regulars = before
            .regulars()
            .iter()
            .filter(|_| index.is_unique() && !has_cell);
        let indexed = index.columns().filter_map(|id| before.column_by_id(id));
        let mut needed = indexed.chain(regulars);
        if let Some(column) = needed.find(|column| after.column_by_id(column.id()).is_none()) {
            return Err(SchemaError::invalid(format!(
                "Cannot drop column {} because it has dependent secondary indexes ({})",
                column.name, index.name
            ))
            .at(&column.name));
        }
    }
    Ok(())
}

/// In a view that is keyed by base key columns alone, any regular cell keeps a row alive.
fn depends_on(view: &Table, column: &Column) -> bool {
    let is_keyed_by_cell = view
        .view
        .as_ref()
        .is_some_and(|view| view.key_cell().is_some());
    let definition = view.view.as_ref().and_then(|view| view.materialized());
    let is_tested = definition.is_some_and(|view| {
        tokens(&view.where_clause)
            .any(|(token, is_column)| is_column && spells(token, &column.name))
    });
    is_tested
        || view.column(&column.name).is_some()
        || (column.kind == ColumnKind::Regular && !is_keyed_by_cell)
}

/// Renames columns, all at once.
fn rename(parts: &mut ViewParts, renames: &[(&Arc<str>, &Arc<str>)]) {
    let clustering = parts.clustering.iter_mut().map(|(name, _)| name);
    let key = parts.partition_key.iter_mut().chain(clustering);
    for name in key.chain(&mut parts.regulars) {
        if let Some((_, to)) = renames.iter().find(|(from, _)| *from == name) {
            *name = Arc::clone(to);
        }
    }
    let renamed = tokens(&parts.where_clause).map(|(token, is_column)| {
        let found = renames
            .iter()
            .find(|(from, _)| is_column && spells(token, from));
        found.map_or(Cow::Borrowed(token), |(_, to)| quoted(to))
    });
    parts.where_clause = renamed.collect();
}

/// The definition of a view whose WHERE clause follows the renamed fields of a type, so that it can be run again.
pub(super) fn with_renamed_fields(
    table: &Table,
    before: &UdtType,
    after: &UdtType,
) -> Option<Arc<View>> {
    let mut view = View::clone(table.view.as_ref()?);
    if let ViewKind::Materialized(definition) = &mut view.kind {
        // A relation begins with its columns, so the last ones that were named tell whether the type is meant.
        let (mut is_meant, mut is_left_side) = (false, false);
        let renamed = pieces(&definition.where_clause).map(|(token, role)| {
            let mut columns = table.columns().iter();
            match role {
                Role::Name if token == "AND" => is_left_side = false,
                Role::Name => {
                    if let Some(column) = columns.find(|column| spells(token, &column.name)) {
                        is_meant = is_meant && is_left_side
                            || column.ty.references_udt(&before.keyspace, &before.name);
                        is_left_side = true;
                    }
                }
                Role::Field if is_meant => {
                    let mut fields = before.fields.iter().zip(&after.fields);
                    if let Some((_, (to, _))) = fields.find(|((from, _), _)| spells(token, from)) {
                        return quoted(to);
                    }
                }
                Role::Field | Role::Function => {}
            }
            Cow::Borrowed(token)
        });
        definition.where_clause = renamed.collect();
    }
    Some(Arc::new(view))
}

/// Whether a piece of a printed clause is this name. It keeps the quotes that its author wrote, even needless ones.
fn spells(token: &str, name: &str) -> bool {
    let inner = token.strip_circumfix('"', '"');
    inner.map_or(token == quoted(name), |inner| {
        inner.replace("\"\"", "\"") == name
    })
}

/// What a piece of a printed clause can be, by its neighbors.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Name,
    Field,
    Function,
}

fn pieces(mut rest: &str) -> impl Iterator<Item = (&str, Role)> {
    let mut previous = "";
    std::iter::from_fn(move || {
        let token;
        (token, rest) = rest.split_at(token_len(rest));
        let follows_dot = std::mem::replace(&mut previous, token) == ".";
        let role = if rest.starts_with('(') {
            Role::Function
        } else if follows_dot || rest.starts_with(':') {
            Role::Field
        } else {
            Role::Name
        };
        (!token.is_empty()).then_some((token, role))
    })
}

/// The pieces of a printed clause, each with whether it can name a column.
///
/// Only the left side of a relation can: on the right, the same word is a type or a part of a UUID. Keywords are printed in
/// upper case, which no unquoted name has.
fn tokens(clause: &str) -> impl Iterator<Item = (&str, bool)> {
    let (mut is_left_side, mut is_in_between) = (true, false);
    pieces(clause).map(move |(token, role)| {
        let ends_left_side = |first: char| first.is_ascii_uppercase() || "=<>![".contains(first);
        if token == "AND" {
            is_left_side = !std::mem::take(&mut is_in_between);
        } else if token.starts_with(ends_left_side) {
            is_left_side = false;
            is_in_between |= token == "BETWEEN";
        }
        (token, is_left_side && role == Role::Name)
    })
}

/// The length of the string, quoted name, word or other character at the start of a printed clause.
fn token_len(text: &str) -> usize {
    let is_letter = |letter: char| letter.is_alphanumeric() || letter == '_';
    match text.chars().next() {
        Some(quote @ ('\'' | '"')) => {
            // A doubled quote closes and reopens.
            let mut is_open = false;
            let end = text.find(|letter| {
                let ends = !is_open && letter != quote;
                is_open ^= letter == quote;
                ends
            });
            end.unwrap_or(text.len())
        }
        Some(first) if is_letter(first) => {
            text.find(|letter| !is_letter(letter)).unwrap_or(text.len())
        }
        first => first.map_or(0, char::len_utf8),
    }
}
