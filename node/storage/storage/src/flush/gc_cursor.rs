//! The progress of tombstone GC in partitions that are too large for one batch.
//!
//! A tombstone may go only when a walk over everything that it covers has found nothing older. Between two parts of such
//! a walk flushes go on, and what they bring may be older than the tombstone and lie where the walk has been. So each
//! flush is compared with the walks, and a walk proves nothing for tombstones that are not older than what came in.

use std::collections::BTreeMap;

use cql_mutation::Slice;
use cql_types::{PartitionKey, Seconds, Space, Token, WriteTime};

use crate::layout::key::PartitionPrefix;
use crate::memtable::Memtable;

/// Walks that are remembered; in a partition beyond them the next visit begins at the first row again.
const CURSORS_MAX: usize = 256;

/// Pauses that are remembered; the one that ends first makes room for another.
const PAUSES_MAX: usize = 1_024;

/// A walk reads all range tombstones of its partition, however few of them are due. So the next one waits for a second for
/// every so many that stayed.
const KEPT_RANGES_PER_S: u32 = 256;

/// Rounds are a minute apart anyway.
const PAUSE_MIN_S: u32 = 60;
const PAUSE_MAX_S: u32 = 3_600;

/// A walk over the rows of a partition, one slice after the other.
#[derive(Clone, Debug)]
pub(crate) struct GcCursor {
    pub(crate) space: Space,
    pub(crate) token: Token,
    pub(crate) key: PartitionKey,
    pub(crate) began_at: Seconds,
    /// The range tombstones that begin before it are done with.
    pub(crate) slice: Slice,
    /// Every row of the slice before this key was looked at.
    pub(crate) position: Vec<u8>,
    /// Nothing that came in since the walk began has a smaller write time.
    pub(crate) oldest_arrival: WriteTime,
    /// When the first tombstone is due among those that the walk has kept, or may have missed.
    pub(crate) due: Option<Seconds>,
    pub(crate) kept_ranges: usize,
    /// A flush has left deleted rows where the walk may have been.
    pub(crate) has_left_rows: bool,
}

impl GcCursor {
    pub(crate) fn new(space: Space, token: Token, key: PartitionKey, now: Seconds) -> Self {
        Self {
            space,
            token,
            key,
            began_at: now,
            slice: Slice::all(),
            position: Vec::new(),
            oldest_arrival: WriteTime::MAX,
            due: None,
            kept_ranges: 0,
            has_left_rows: false,
        }
    }

    pub(crate) fn note_due(&mut self, due: Seconds) {
        self.due = Some(self.due.map_or(due, |known| known.min(due)));
    }

    /// For a walk that ends now: the second before which no other is to begin.
    pub(crate) fn pause(&self, now: Seconds) -> Option<Seconds> {
        let seconds = u32::try_from(self.kept_ranges).unwrap_or(u32::MAX) / KEPT_RANGES_PER_S;
        (seconds > PAUSE_MIN_S && !self.has_left_rows).then(|| now.after(seconds.min(PAUSE_MAX_S)))
    }
}

/// What tombstone GC remembers of a partition.
#[derive(Clone, Debug)]
pub(crate) enum GcState {
    Walking(GcCursor),
    PausedUntil(Seconds),
}

/// The unfinished walks of a node and the pauses after finished ones, by partition.
#[derive(Debug, Default)]
pub(crate) struct GcCursors {
    walks: BTreeMap<PartitionPrefix, GcCursor>,
    pauses: BTreeMap<PartitionPrefix, Seconds>,
}

impl GcCursors {
    pub(crate) fn get(&self, partition: &PartitionPrefix) -> Option<GcState> {
        let walk = self.walks.get(partition).cloned().map(GcState::Walking);
        walk.or_else(|| Some(GcState::PausedUntil(*self.pauses.get(partition)?)))
    }

    pub(crate) fn set(&mut self, partition: PartitionPrefix, state: Option<GcState>) {
        self.walks.remove(&partition);
        self.pauses.remove(&partition);
        match state {
            Some(GcState::Walking(cursor)) if self.walks.len() < CURSORS_MAX => {
                self.walks.insert(partition, cursor);
            }
            Some(GcState::PausedUntil(end)) => {
                if self.pauses.len() == PAUSES_MAX {
                    let first = self.pauses.values().min().copied();
                    self.pauses.retain(|_, end| Some(*end) != first);
                }
                self.pauses.insert(partition, end);
            }
            Some(GcState::Walking(_)) | None => {}
        }
    }

    /// A flush adds an entry to the index. A walk removes all entries of its partition when it ends, so it must know of it.
    pub(super) fn indexed(&mut self, partition: &PartitionPrefix, due: Seconds, left_rows: bool) {
        if let Some(cursor) = self.walks.get_mut(partition) {
            cursor.note_due(due);
            cursor.has_left_rows |= left_rows;
        }
        if left_rows {
            self.pauses.remove(partition);
        }
    }

    /// Rows and tombstones of any age have come into a space.
    pub(super) fn copied_into(&mut self, space: Space) {
        for cursor in self.walks.values_mut().filter(|one| one.space == space) {
            cursor.oldest_arrival = WriteTime::MIN;
            cursor.note_due(cursor.began_at);
        }
    }

    /// A memtable has become part of the engine.
    pub(super) fn flushed(&mut self, memtable: &Memtable) {
        for cursor in self.walks.values_mut() {
            let (space, token) = (cursor.space, cursor.token);
            if memtable.partition(space, token, &cursor.key).is_some() {
                cursor.oldest_arrival = cursor.oldest_arrival.min(memtable.oldest(space, token));
            }
        }
    }
}
