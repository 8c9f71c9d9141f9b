//! The parts that the sentences on health share. However large the cluster is, they stay short.

use std::time::Duration;

use cql_schema::Table;

/// Tables that a sentence names.
const NAMED_MAX: usize = 5;

pub(super) fn full_name(table: &Table) -> String {
    format!("{}.{}", table.keyspace, table.name)
}

/// Such as "3 of 8 tablets of k.t".
pub(super) fn share(table: &Table, tablets: u64, of_tablets: u64) -> String {
    format!("{tablets} of {of_tablets} tablets of {}", full_name(table))
}

/// The first few of something that is said of each table.
pub(super) fn tables(all: impl ExactSizeIterator<Item = String>) -> String {
    let count = all.len();
    some_tables(all, count)
}

/// The same if only the first of `count` tables are known.
pub(crate) fn some_tables(first: impl Iterator<Item = String>, count: usize) -> String {
    let named = Vec::from_iter(first.take(NAMED_MAX));
    let (more, named) = (count.saturating_sub(named.len()), named.join(", "));
    match more {
        0 => named,
        1 => format!("{named} and 1 more table"),
        _ => format!("{named} and {more} more tables"),
    }
}

pub(crate) fn duration(duration: Duration) -> String {
    match duration.as_secs() {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}
