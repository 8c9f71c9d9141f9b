//! What flushes, compactions and tombstone GC tell each other about large rows.
//!
//! A compaction sees one entry at a time, so it cannot tell that a whole row is dead. It notes the rows that may be, and
//! tombstone GC looks at them. That finds the rows without an entry in the GC index: those of earlier releases, and those
//! that have died of a dropped column.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use cql_schema::Table;
use cql_types::Space;
use parking_lot::{Mutex, RwLock};

/// Rows beyond so many bytes in one round of tombstone GC wait for their next compaction.
const NOTED_BYTES_MAX: usize = 16 << 20;

/// About what a noted row takes besides its key.
const NOTE_BYTES: usize = 64;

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
    /// This run of the process has met a large row that may die.
    has_any: AtomicBool,
    /// How many rows tombstone GC has removed that only a note had named.
    pub(crate) removed: AtomicU64,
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
        self.note_any();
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

    pub(crate) fn note_any(&self) {
        self.has_any.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_any(&self) -> bool {
        self.has_any.load(Ordering::Relaxed)
    }
}
