//! What an import does about the cells with a TTL that were live in the restored state. Field names are wire format.
//!
//! A copy gets them without their TTLs. Any other restore leaves them as they are, and those that have expired since are lost.
//! The nodes count the rows of either kind, so that the command can report them.

use std::collections::{BTreeMap, BTreeSet};

use cql_mutation::{Cell, Column, ColumnRef, Liveness, Row, RowBuf, RowRef, Value};
use cql_types::{Seconds, Token};
use node_storage::ExportChunk;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::format::Id;

/// A count is exact below so many rows, and above that within about 6%.
const HASHES_MAX: usize = 256;

/// A node keeps the counts of so many tables until the command takes them.
const TABLES_MAX: usize = 2_048;

/// The rule of one restore.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct CellExpiry {
    /// The time of the restored state, in seconds since the epoch.
    pub saved_at: i64,
    /// Whether the cells lose their TTLs. Only with the cluster feature `restore_records` do all replicas follow it.
    pub removes_ttls: bool,
}

/// Counts distinct rows by their smallest hashes, because a row arrives from each saved replica and on each new one.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RowCount(BTreeSet<u64>);

impl RowCount {
    fn add_hash(&mut self, hash: u64) {
        if self.0.insert(hash) && self.0.len() > HASHES_MAX {
            self.0.pop_last();
        }
    }

    fn add_row(&mut self, token: Token, clustering: &[u8]) {
        let key = [&token.0.to_le_bytes()[..], clustering].concat();
        self.add_hash(u64::try_from(Id::checksum(&key).0 >> 64).unwrap_or_default());
    }

    /// Adds the rows of another count that this one lacks.
    pub fn add_count(&mut self, other: &Self) {
        other.0.iter().for_each(|hash| self.add_hash(*hash));
    }

    /// About how many rows it has.
    #[must_use]
    pub fn rows(&self) -> u128 {
        let count = self.0.len() as u128;
        match self.0.last() {
            Some(last) if self.0.len() >= HASHES_MAX => {
                ((count - 1) << 64) / u128::from(*last).max(1)
            }
            Some(_) | None => count,
        }
    }
}

/// The counts of this node's imports, by their target tables.
#[derive(Default)]
pub(crate) struct ExpiryCounts(Mutex<BTreeMap<Id, RowCount>>);

impl ExpiryCounts {
    pub(crate) fn add_import(&self, table: Id, count: &RowCount) {
        if count.0.is_empty() {
            return;
        }
        let mut tables = self.0.lock();
        if tables.len() >= TABLES_MAX && !tables.contains_key(&table) {
            tables.pop_first();
        }
        tables.entry(table).or_default().add_count(count);
    }

    pub(crate) fn take_counts(&self, ids: &[Id]) -> Vec<(Id, RowCount)> {
        let mut tables = self.0.lock();
        ids.iter()
            .filter_map(|id| tables.remove_entry(id))
            .collect()
    }
}

/// Whether a row has a marker or a cell that expires after the first second, and not after the second.
fn expires_within(row: RowRef<'_>, after: i64, until: i64) -> bool {
    let is_within = |ttl: u32, end: Seconds| ttl > 0 && after < end.0 && end.0 <= until;
    let marker = row.liveness();
    marker.is_some_and(|marker| is_within(marker.ttl, marker.expires_at))
        || row.cells().any(|(_, column)| match column {
            ColumnRef::Simple(cell) => is_within(cell.ttl, cell.expires_at),
            ColumnRef::Complex(complex) => complex
                .elements()
                .any(|(_, cell)| is_within(cell.ttl, cell.expires_at)),
        })
}

/// What had expired in the restored state stays so.
fn without_ttls(saved: RowRef<'_>, saved_at: i64) -> RowBuf {
    if !expires_within(saved, saved_at, i64::MAX) {
        return saved.to_buf();
    }
    let keep = |cell: &mut Cell| {
        if matches!(cell.value, Value::Live(_)) && cell.expires_at.0 > saved_at {
            (cell.ttl, cell.expires_at) = (0, Seconds(0));
        }
    };
    let mut row = Row::from(saved);
    if let Some(marker) = row.liveness.filter(|marker| marker.expires_at.0 > saved_at) {
        row.liveness = Some(Liveness::non_expiring(marker.timestamp));
    }
    for column in row.columns.values_mut() {
        match column {
            Column::Simple(cell) => keep(cell),
            Column::Complex { elements, .. } => elements.values_mut().for_each(keep),
        }
    }
    RowBuf::from(&row)
}

impl CellExpiry {
    /// Returns the rows that lose a TTL, or else those of which something has expired by `now`.
    pub(crate) fn apply_to(self, chunk: &mut ExportChunk, now: Seconds) -> RowCount {
        let until = if self.removes_ttls { i64::MAX } else { now.0 };
        let counts = |row: RowRef<'_>| expires_within(row, self.saved_at, until);
        let mut count = RowCount::default();
        for (token, clustering) in chunk.rows.keys_where(&counts) {
            count.add_row(token, clustering.as_bytes());
        }
        if self.removes_ttls && !count.0.is_empty() {
            chunk.rows = chunk
                .rows
                .filter_map(&|row| Some(without_ttls(row, self.saved_at)));
        }
        for mutation in &mut chunk.mutations {
            let (token, update) = (mutation.token, &mut mutation.update);
            let mut visit = |clustering: &[u8], row: &mut RowBuf| {
                if counts(RowBuf::as_ref(row)) {
                    count.add_row(token, clustering);
                    if self.removes_ttls {
                        *row = without_ttls(RowBuf::as_ref(row), self.saved_at);
                    }
                }
            };
            if let Some(row) = &mut update.static_row {
                visit(&[], row);
            }
            for (clustering, row) in &mut update.rows {
                visit(clustering.as_bytes(), row);
            }
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use cql_types::WriteTime;

    use super::*;

    #[test]
    fn only_what_was_live_loses_its_ttl() {
        let cell = |end: i64| Cell {
            timestamp: WriteTime(1),
            ttl: if end == 0 { 0 } else { 5 },
            expires_at: Seconds(end),
            value: Value::Live(vec![1]),
        };
        let row = |end: i64| Row {
            liveness: Some(Liveness::expiring(
                WriteTime(1),
                cell(end).ttl,
                Seconds(end),
            )),
            columns: [
                (0, Column::Simple(cell(10))),
                (1, Column::Simple(cell(end))),
            ]
            .into(),
            ..Row::default()
        };
        let saved = RowBuf::from(&row(11));
        assert!(expires_within(saved.as_ref(), 10, 11));
        assert!(!expires_within(saved.as_ref(), 11, 99));
        assert_eq!(Row::from(without_ttls(saved.as_ref(), 10).as_ref()), row(0));
    }

    #[test]
    fn a_row_counts_once_however_many_replicas_have_it() {
        for (rows, bounds) in [(100, 100..=100), (10_000, 7_500..=12_500)] {
            let mut count = RowCount::default();
            (0..rows).for_each(|token| count.add_row(Token(token), b"c"));
            count.add_count(&count.clone());
            assert!(bounds.contains(&count.rows()), "{}", count.rows());
        }
    }
}
