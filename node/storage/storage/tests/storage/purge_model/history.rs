//! A table as the list of all its writes. Nothing is ever merged or purged.

use std::collections::{BTreeMap, BTreeSet};

/// What a write reaches. Each part covers those that begin with it.
///
/// The first number is the partition, the second the row, the third the column or [`MARKER`], the fourth an element.
pub(super) type Path = Vec<i32>;

pub(super) const MARKER: i32 = -1;

#[derive(Clone, Debug)]
pub(super) struct Write {
    pub(super) path: Path,
    pub(super) timestamp: i64,
    pub(super) second: i64,
    /// A deletion has none.
    pub(super) value: Option<Vec<u8>>,
    pub(super) ttl: u32,
}

/// The live cells and elements, and an empty value for each live row.
pub(super) type Cells = BTreeMap<Path, Vec<u8>>;

#[derive(Default)]
pub(super) struct History {
    writes: BTreeMap<Path, Vec<Write>>,
    timestamps: BTreeSet<i64>,
}

impl History {
    pub(super) fn add(&mut self, write: Write) {
        self.writes
            .entry(write.path.clone())
            .or_default()
            .push(write);
    }

    /// The first even timestamp from `wanted` on that no write has. The odd one before it is for collection deletions.
    pub(super) fn unused_timestamp(&mut self, wanted: i64) -> i64 {
        let first = wanted + wanted.rem_euclid(2);
        let mut candidates = (first..i64::MAX).step_by(2);
        candidates
            .find(|time| self.timestamps.insert(*time))
            .unwrap()
    }

    /// The latest timestamp of a deletion or TTL in or around a row that was written before `second`.
    pub(super) fn latest_garbage(&self, row: &[i32], second: i64) -> Option<i64> {
        let related = self
            .writes
            .iter()
            .filter(|(path, _)| path.starts_with(row) || row.starts_with(path));
        let writes = related.flat_map(|(_, writes)| writes);
        let garbage = writes
            .filter(|write| write.second < second && (write.value.is_none() || write.ttl > 0));
        garbage.map(|write| write.timestamp).max()
    }

    pub(super) fn live(&self, now: i64) -> Cells {
        let mut cells = Cells::new();
        for path in self.writes.keys() {
            let around = (1..=path.len()).filter_map(|len| self.writes.get(&path[..len]));
            let last = around
                .flatten()
                .max_by_key(|write| write.timestamp)
                .unwrap();
            if let Some(value) = &last.value
                && (last.ttl == 0 || last.second + i64::from(last.ttl) > now)
            {
                cells.insert(path[..2].to_vec(), Vec::new());
                if path[2] != MARKER {
                    cells.insert(path.clone(), value.clone());
                }
            }
        }
        cells
    }
}
