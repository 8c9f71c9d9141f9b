//! The latest write times that the repairs of a conversion have seen. They spare its survey a second read of all rows.

use std::collections::BTreeMap;

use cql_types::{Space, Token, WriteTime};
use node_storage::{ExportCursor, RepairChunk, SpaceRange};
use parking_lot::Mutex;

pub(crate) type RangeKey = (Space, Token, Token);

pub(crate) const fn key_of(range: SpaceRange) -> RangeKey {
    (range.space, range.first, range.last)
}

/// Nothing that was flushed to a range before a sequence number of the engine has a later write time.
#[derive(Clone, Copy)]
pub(crate) struct NewestWrite {
    pub(crate) sequence: u64,
    pub(crate) time: WriteTime,
}

/// A range that a session has read from its beginning up to a cursor.
pub(crate) struct PartialRead {
    range: RangeKey,
    until: ExportCursor,
    newest: NewestWrite,
}

/// The ranges that sessions have read whole, until a survey takes them.
#[derive(Default)]
pub(crate) struct NewestWrites(Mutex<BTreeMap<RangeKey, NewestWrite>>);

impl NewestWrites {
    /// Notes a chunk of a snapshot that has all which was flushed before `sequence`. Returns what to pass with the next one.
    pub(crate) fn note(
        &self,
        before: Option<PartialRead>,
        (range, from): (SpaceRange, &ExportCursor),
        sequence: u64,
        chunk: &RepairChunk,
    ) -> Option<PartialRead> {
        let mut newest = if *from == ExportCursor::before(range.first) {
            let time = WriteTime::MIN;
            NewestWrite { sequence, time }
        } else {
            // The chunk of another replica may have ended earlier, so the reads can overlap.
            let before = before.filter(|one| one.range == key_of(range) && *from <= one.until);
            before?.newest
        };
        newest.time = newest.time.max(chunk.newest.unwrap_or(WriteTime::MIN));
        let range = key_of(range);
        let Some(until) = chunk.next.clone() else {
            self.0.lock().insert(range, newest);
            return None;
        };
        Some(PartialRead {
            range,
            until,
            newest,
        })
    }

    pub(crate) fn take(&self, range: SpaceRange) -> Option<NewestWrite> {
        self.0.lock().remove(&key_of(range))
    }

    pub(crate) fn clear(&self) {
        self.0.lock().clear();
    }
}
