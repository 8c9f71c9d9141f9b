//! Indexes and views of a table, and reads of them.
//!
//! Its columns hold integers, as Cassandra's indexes miss some values of other types.

use std::sync::Arc;

use cql_types::CqlType;

use crate::oracle::table::{Table, names};
use crate::oracle::values::Generator;

/// The type of regular column `number`.
pub(crate) fn regular_type(number: usize) -> CqlType {
    let int = || Arc::new(CqlType::Int);
    match number {
        2 => CqlType::List {
            element: int(),
            frozen: false,
        },
        3 => CqlType::Map {
            key: int(),
            value: int(),
            frozen: false,
        },
        _ => CqlType::Int,
    }
}

/// An index of either class on each regular column, a view by `v0`, and one with the key reversed.
pub(crate) fn definitions(table: &Table, generator: &mut Generator) -> Vec<String> {
    let targets = [
        "v0",
        "v1",
        "v2",
        generator.word("keys(v3)|values(v3)|entries(v3)"),
    ];
    let indexes = targets.map(|target| {
        format!(
            "CREATE INDEX ON t ({target}){}",
            generator.word("| USING 'sai'")
        )
    });
    let present = Vec::from_iter(
        table
            .key()
            .map(|column| format!("{} IS NOT NULL", column.name)),
    )
    .join(" AND ");
    let reversed = Vec::from_iter(table.key()).into_iter().rev();
    let views = [
        format!(
            "by_value AS SELECT * FROM t WHERE {present} AND v0 IS NOT NULL PRIMARY KEY (v0, {})",
            names(table.key())
        ),
        format!(
            "by_key AS SELECT * FROM t WHERE {present} PRIMARY KEY ({})",
            names(reversed)
        ),
    ];
    indexes
        .into_iter()
        .chain(views.map(|view| format!("CREATE MATERIALIZED VIEW {view}")))
        .collect()
}

pub(crate) fn select(table: &Table, generator: &mut Generator) -> String {
    if generator.one_in(3) {
        return format!("SELECT * FROM {}", generator.word("by_value|by_key"));
    }
    let first = generator.below(table.regulars.len());
    let mut relations = vec![table.regulars[first].filter(generator)];
    if generator.one_in(3) {
        relations.push(table.regulars[(first + 1) % table.regulars.len()].filter(generator));
    }
    if generator.one_in(4) {
        relations.extend(table.named(0, generator));
    }
    format!(
        "SELECT {} FROM t WHERE {}{}{}",
        generator.word("*|*|*|count(*)"),
        relations.join(" AND "),
        generator.word("||| LIMIT 2"),
        generator.word("| ALLOW FILTERING| ALLOW FILTERING")
    )
}
