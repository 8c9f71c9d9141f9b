//! Shadowing of already stored rows by partition and range deletions.

use std::sync::Arc;

use backend::{Direction, Entry, long_blocks};
use cql_mutation::{
    Deletion, RangeTombstone, RangeTombstones, RowBuf, RowRef, Shadowed, Slice, shadow,
};
use node_env::FlushPermit;

use super::range_cursor::RangeCursor;
use super::sink::Sink;
use super::turn::Turn;
use crate::error::StorageError;
use crate::layout::key::{Kind, PartitionPrefix, STATIC_ROW};
use crate::layout::long_keys::{KeyScan, Reader};
use crate::layout::parts::StoredParts;

/// A walk over stored rows, and parts of large ones, in ranges of one partition, for what a deletion shadows there.
pub(crate) struct ShadowWalk {
    prefix: PartitionPrefix,
    ranges: RangeCursor,
    first_stage: Stage,
    stage: Stage,
    /// Keys before it are left out.
    from: Vec<u8>,
    scan: Option<KeyScan>,
    peeked: Option<Entry>,
    /// The last key that was found, if any.
    last: Vec<u8>,
    /// Held from the first long block on.
    permit: Option<Arc<FlushPermit>>,
}

/// What a walk scans next.
#[derive(Clone, Copy)]
enum Stage {
    /// All rows and parts at once.
    Partition,
    Rows,
    Parts,
    Done,
}

impl ShadowWalk {
    pub(crate) fn of_ranges(prefix: &PartitionPrefix, ranges: Arc<RangeTombstones>) -> Self {
        let stage = if ranges.is_empty() {
            Stage::Done
        } else {
            Stage::Rows
        };
        Self {
            prefix: prefix.clone(),
            first_stage: stage,
            stage,
            ranges: RangeCursor::new(ranges),
            from: Vec::new(),
            scan: None,
            peeked: None,
            last: Vec::new(),
            permit: None,
        }
    }

    /// For the deletion of a whole partition.
    pub(crate) fn of_slice(prefix: &PartitionPrefix, slice: &Slice, deletion: Deletion) -> Self {
        let range = RangeTombstone {
            start: slice.start.clone(),
            end: slice.end.clone(),
            deletion,
        };
        let mut walk = Self::of_ranges(prefix, Arc::new(range.into()));
        if *slice == Slice::all() {
            (walk.first_stage, walk.stage) = (Stage::Partition, Stage::Partition);
        }
        walk
    }

    /// Leaves out what lies before a key.
    pub(crate) fn starting_at(mut self, position: &[u8]) -> Self {
        self.from = position.to_vec();
        self
    }

    /// At its first long block, it waits for the permit of the job.
    pub(crate) fn peek(
        &mut self,
        reader: &Reader,
        turn: &mut Turn,
    ) -> Result<Option<&Entry>, StorageError> {
        if self.permit.is_none() {
            match long_blocks::refusing(|| self.find_next(reader)) {
                Err(error) if error.is_would_block() => self.resume_behind_last(),
                found => return found.map(|()| self.peeked.as_ref()),
            }
            self.permit = Some(turn.permit());
        }
        self.find_next(reader)?;
        Ok(self.peeked.as_ref())
    }

    /// A scan cannot go on after an error.
    fn resume_behind_last(&mut self) {
        (self.stage, self.scan) = (self.first_stage, None);
        self.ranges.rewind();
        if !self.last.is_empty() {
            self.from = [&self.last[..], &[0]].concat();
        }
    }

    fn find_next(&mut self, reader: &Reader) -> Result<(), StorageError> {
        while self.peeked.is_none() {
            if let Some(scan) = &mut self.scan
                && let Some(entry) = scan.next()?
            {
                self.last.clear();
                self.last.extend_from_slice(&entry.0);
                self.peeked = Some(entry);
                break;
            }
            self.scan = None;
            let (start, end) = match (self.stage, self.ranges.peek()) {
                (Stage::Partition, _) => {
                    self.stage = Stage::Done;
                    (self.prefix.rows().0, self.prefix.end())
                }
                (Stage::Rows, Some(range)) => {
                    self.prefix.rows_between(range.start, Some(range.end))
                }
                (Stage::Rows, None) => {
                    // Few partitions have large rows, and some have very many ranges.
                    let (first, end) = self.prefix.parts();
                    let part = reader.scan(first, end, Direction::Forward)?.next()?;
                    self.stage = part.map_or(Stage::Done, |_| Stage::Parts);
                    self.ranges.rewind();
                    continue;
                }
                (Stage::Parts, Some(range)) => self.prefix.parts_between(range.start, range.end),
                (Stage::Parts, None) | (Stage::Done, _) => break,
            };
            self.ranges.advance();
            if end > self.from {
                let start = start.max(self.from.clone());
                self.scan = Some(reader.scan(start, end, Direction::Forward)?);
            }
        }
        Ok(())
    }

    pub(crate) fn take(&mut self) -> Option<Entry> {
        self.peeked.take()
    }

    pub(crate) fn stop(&mut self) {
        (self.stage, self.scan, self.peeked) = (Stage::Done, None, None);
    }
}

/// Takes away what the deletions of its partition shadow in a stored row; says whether there was anything.
pub(crate) fn shadow_entry(
    prefix: &PartitionPrefix,
    deletion: Option<Deletion>,
    tombstones: &RangeTombstones,
    (key, value): &Entry,
    sink: &mut Sink,
) -> Result<bool, StorageError> {
    let (clustering, of_range) = match prefix.split(key) {
        // A range that begins with the partition lies around the parts of its static row, and does not delete them.
        Some((Kind::Part, place)) if place.starts_with(STATIC_ROW) => (place, None),
        Some((Kind::Row | Kind::Part, clustering)) => (clustering, tombstones.covering(clustering)),
        Some((Kind::Header | Kind::Chunk, _)) | None => return Ok(false),
    };
    let Some(deletion) = deletion.max(of_range) else {
        return Ok(false);
    };
    let row = RowRef::trusted(value);
    let shadowed = shadow(row, deletion);
    let rest = match &shadowed {
        Shadowed::Untouched => Some(row),
        Shadowed::Partly(rest) => Some(rest.as_ref()),
        Shadowed::Gone => None,
    };
    match rest {
        Some(rest) if !is_empty_head(rest, prefix, clustering, &sink.reader)? => {
            if shadowed == Shadowed::Untouched {
                return Ok(false);
            }
            sink.replace(key, Some(value), Some(rest.as_bytes()))?;
        }
        Some(_) | None => sink.replace(key, Some(value), None)?,
    }
    sink.stats.shadowed += 1;
    Ok(true)
}

/// The rest of a row under the deletion around it.
pub(crate) fn remaining(row: RowRef<'_>, deletion: Option<Deletion>) -> Option<RowBuf> {
    match deletion.map(|deletion| shadow(row, deletion)) {
        Some(Shadowed::Gone) => None,
        Some(Shadowed::Partly(rest)) => Some(rest),
        Some(Shadowed::Untouched) | None => Some(row.to_buf()),
    }
}

/// Whether a row is the head of a large one of which nothing is left.
pub(crate) fn is_empty_head(
    row: RowRef<'_>,
    prefix: &PartitionPrefix,
    clustering: &[u8],
    reader: &Reader,
) -> Result<bool, StorageError> {
    let may = row.is_head() && row.is_empty();
    Ok(may && !StoredParts::new(reader, prefix, clustering).exist()?)
}
