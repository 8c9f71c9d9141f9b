//! The notes that flushes leave for tombstone GC.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

use cql_types::Space;
use parking_lot::Mutex;

use super::gc_cursor::GcCursors;
use crate::memtable::Memtable;

/// The notes of all flush workers of a node.
#[derive(Default)]
pub(crate) struct GcNotes {
    /// How far tombstone GC is in large partitions, and whether flushes disturbed it there. The lock of a partition covers its cursor.
    pub(crate) cursors: Mutex<GcCursors>,
    /// A flush left rows to it that should go at once.
    pub(crate) is_due: AtomicBool,
    /// Rows that flushes merged and that it has not matched yet.
    pub(crate) merged_rows: AtomicU64,
}

impl GcNotes {
    /// A memtable has become part of the engine, and its flush still has its lock.
    pub(super) fn flushed(&self, memtable: &Memtable, merged_rows: u64, has_left_rows: bool) {
        self.cursors.lock().flushed(memtable);
        self.merged_rows.fetch_add(merged_rows, Relaxed);
        self.is_due.fetch_or(has_left_rows, Relaxed);
    }

    /// Rows of any age have come into a space, and their copy still has its lock.
    pub(super) fn copied_into(&self, space: Space) {
        self.cursors.lock().copied_into(space);
    }
}
