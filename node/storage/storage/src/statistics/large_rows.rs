//! What flushes, compactions and tombstone GC tell each other about large rows.
//!
//! A compaction sees one entry at a time, so it cannot tell that a whole row is dead. It notes the rows that may be, and
//! tombstone GC looks at them. That finds the rows without an entry in the GC index: those of earlier releases, and those
//! that have died of a dropped column.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cql_schema::Table;
use cql_types::Space;
use parking_lot::{Mutex, RwLock};

/// Rows beyond so many bytes in one round of tombstone GC wait for their next compaction.
const NOTED_BYTES_MAX: usize = 16 << 20;

/// About what a noted row takes besides its key.
const NOTE_BYTES: usize = 64;

/// So much data is compacted a second time for any removed row.
const CHEAP_BYTES: u64 = 1 << 30;

/// More is, if one in so many bytes was removed.
const REPEAT_SHARE: u64 = 32;

/// The prefix of a partition, and the clustering of a row in it.
pub(crate) type NotedRow = (Vec<u8>, Vec<u8>);

#[derive(Default)]
struct Noted {
    rows: BTreeSet<NotedRow>,
    bytes: usize,
}

#[derive(Default)]
pub(crate) struct LargeRowNotes {
    tables: RwLock<BTreeMap<Space, Arc<Table>>>,
    noted: Mutex<Noted>,
    /// How often a compaction has noted a row.
    pub(crate) note_count: AtomicU64,
    /// The bytes that tombstone GC has removed and that a compaction would have kept.
    pub(crate) removed_bytes: AtomicU64,
}

impl LargeRowNotes {
    pub(crate) fn define(&self, space: Space, table: &Arc<Table>) {
        self.tables.write().insert(space, Arc::clone(table));
    }

    pub(crate) fn forget(&self, space: Space) {
        self.tables.write().remove(&space);
    }

    pub(crate) fn table(&self, space: Space) -> Option<Arc<Table>> {
        self.tables.read().get(&space).cloned()
    }

    /// Whether a space is known to be that of a view whose rows live only while their liveness column does.
    pub(crate) fn needs_liveness(&self, space: Space) -> bool {
        let tables = self.tables.read();
        let view = tables.get(&space).and_then(|table| table.view.as_ref());
        view.is_some_and(|view| view.has_liveness())
    }

    pub(crate) fn note(&self, prefix: &[u8], clustering: &[u8]) {
        self.note_count.fetch_add(1, Ordering::Relaxed);
        let noted = &mut *self.noted.lock();
        if noted.bytes < NOTED_BYTES_MAX
            && noted.rows.insert((prefix.to_vec(), clustering.to_vec()))
        {
            noted.bytes += prefix.len() + clustering.len() + NOTE_BYTES;
        }
    }

    pub(crate) fn take(&self) -> BTreeSet<NotedRow> {
        std::mem::take(&mut *self.noted.lock()).rows
    }
}

/// Whether a major compaction is repeated for the bytes that tombstone GC has removed since it began.
pub(crate) const fn is_worth_compacting(removed_bytes: u64, disk_bytes: u64) -> bool {
    removed_bytes > 0 && (disk_bytes <= CHEAP_BYTES || removed_bytes >= disk_bytes / REPEAT_SHARE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_node_is_compacted_again_only_for_much_garbage() {
        assert!(!is_worth_compacting(0, 1 << 20));
        assert!(is_worth_compacting(100, 1 << 20));
        assert!(!is_worth_compacting(1 << 30, 10 << 40));
        assert!(is_worth_compacting(1 << 40, 10 << 40));
    }
}
