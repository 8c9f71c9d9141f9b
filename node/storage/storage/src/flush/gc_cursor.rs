//! The progress of tombstone GC in partitions that are too large for one batch.
//!
//! A tombstone may go only when a walk over everything that it covers has found nothing older. Between two parts of such
//! a walk flushes go on, and what they bring may be older than the tombstone and lie where the walk has been. So each
//! flush is compared with the walks, and a walk that it disturbed proves nothing any more.

use std::collections::BTreeMap;

use cql_types::{PartitionKey, Space, Token, WriteTime};

use crate::layout::key::PartitionPrefix;
use crate::memtable::Memtable;

/// Walks that are remembered; in a partition beyond them the next visit begins at the first row again.
const CURSORS_MAX: usize = 256;

/// A walk over the rows of a partition.
#[derive(Clone, Debug)]
pub(crate) struct GcCursor {
    pub(crate) space: Space,
    pub(crate) token: Token,
    pub(crate) key: PartitionKey,
    /// Every row before this key was looked at.
    pub(crate) position: Vec<u8>,
    /// The write time of the newest tombstone that the partition had when the walk began.
    pub(crate) newest: WriteTime,
    /// Something that may be older came in since.
    pub(crate) disturbed: bool,
}

/// The unfinished walks of a node, by partition.
#[derive(Debug, Default)]
pub(crate) struct GcCursors(BTreeMap<PartitionPrefix, GcCursor>);

impl GcCursors {
    pub(crate) fn get(&self, partition: &PartitionPrefix) -> Option<&GcCursor> {
        self.0.get(partition)
    }

    /// Remembers how far a walk is, or that there is none any more.
    pub(crate) fn set(&mut self, partition: PartitionPrefix, cursor: Option<GcCursor>) {
        match cursor {
            Some(cursor) if self.0.len() < CURSORS_MAX || self.0.contains_key(&partition) => {
                self.0.insert(partition, cursor);
            }
            Some(_) | None => drop(self.0.remove(&partition)),
        }
    }

    /// Rows of any age have come into a space.
    pub(super) fn copied_into(&mut self, space: Space) {
        for cursor in self.0.values_mut() {
            cursor.disturbed |= cursor.space == space;
        }
    }

    /// A memtable has become part of the engine.
    pub(super) fn flushed(&mut self, memtable: &Memtable) {
        for cursor in self.0.values_mut() {
            cursor.disturbed |= memtable.may_hold_older(cursor.space, cursor.newest)
                && memtable
                    .partition(cursor.space, cursor.token, &cursor.key)
                    .is_some();
        }
    }
}
