//! What to create, so that a read needs no ALLOW FILTERING.

use cql_schema::{ColumnKind, Table};
use cql_syntax::ComparisonOperator;
use cql_types::{CqlType, quoted};

use crate::plan::{FilterTerm, FilterTest, Restrictions};

/// The indexes or the key that would serve the filters of a read of a user's table.
pub(super) fn for_filters(restrictions: &Restrictions, table: &Table) -> Option<String> {
    let view = restrictions
        .suggested_key(table)
        .map(|key| format!("a materialized view or another table with {key}"));
    match (indexes(restrictions, table), view) {
        (Some(indexes), Some(view)) => {
            Some(format!("or create an index with {indexes}, or {view}"))
        }
        (Some(indexes), None) => Some(format!("or create an index with {indexes}")),
        (None, view) => view.map(|view| format!("or create {view}")),
    }
}

/// The statements that create the missing indexes, if indexes can serve all filters.
fn indexes(restrictions: &Restrictions, table: &Table) -> Option<String> {
    let mut statements: Vec<String> = Vec::new();
    for filter in restrictions.costly_filters() {
        let target = index_target(filter, table)?;
        let is_indexed = table
            .indexes()
            .iter()
            .any(|index| index.column == filter.column.id());
        let statement = format!(
            "CREATE INDEX ON {}.{} ({target}) USING 'sai'",
            quoted(&table.keyspace),
            quoted(&table.name)
        );
        if !is_indexed && !statements.contains(&statement) {
            statements.push(statement);
        }
    }
    (!statements.is_empty()).then(|| statements.join(" and "))
}

/// What an index must cover to serve a filter; `None` if no index can.
fn index_target(filter: &FilterTerm, table: &Table) -> Option<String> {
    let (column, test) = (&filter.column, &filter.test);
    let is_sole_key = column.kind == ColumnKind::PartitionKey && table.partition_key().len() == 1;
    if is_sole_key || column.ty.contains_duration() {
        return None;
    }
    let name = quoted(&column.name);
    let is_collection = column.ty.is_multi_cell();
    let is_scalar = column.ty.is_scalar() && column.ty != CqlType::Counter;
    match test {
        FilterTest::Compare(ComparisonOperator::NotEqual, _)
        | FilterTest::Terms(_)
        | FilterTest::Not(_)
        | FilterTest::Part(..)
        | FilterTest::IsNull
        | FilterTest::IsNotNull => None,
        FilterTest::Compare(..)
        | FilterTest::In(_)
        | FilterTest::Like(_)
        | FilterTest::Prefix(_) => is_scalar.then(|| name.to_string()),
        FilterTest::Contains(_) => is_collection.then(|| format!("values({name})")),
        FilterTest::ContainsKey(_) => is_collection.then(|| format!("keys({name})")),
        FilterTest::Entry(..) => is_collection.then(|| format!("entries({name})")),
    }
}
