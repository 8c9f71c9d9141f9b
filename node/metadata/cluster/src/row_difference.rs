//! Writes only the rows of an object that have changed. So an object that never had any needs no cluster feature.

use std::collections::BTreeMap;

use cql_schema::Diff;
use system_tables::{Change, Group0};

/// Turns the rows that an object had into those that it has; `rows` lists them by their clustering keys.
pub(crate) fn row_difference<T, K: Ord, R: PartialEq>(
    diff: &Diff<T>,
    rows: impl Fn(&T) -> BTreeMap<K, R>,
    upsert: impl Fn(&R) -> Change<Group0>,
    delete: impl Fn(&K) -> Change<Group0>,
) -> Change<Group0> {
    let [mut before, after] =
        [diff.before(), diff.after()].map(|one| one.map(|one| rows(one)).unwrap_or_default());
    let mut change = Change::new();
    for (key, row) in &after {
        if before.remove(key).as_ref() != Some(row) {
            change.add(upsert(row));
        }
    }
    before.keys().map(delete).fold(change, Change::and)
}
