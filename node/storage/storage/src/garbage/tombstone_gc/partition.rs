//! Tombstone GC of one partition: first the rows that its tombstones shadow go, then the tombstones themselves.
//!
//! A visit takes one slice of the partition, which ends where it has as many range tombstones as its share allows. The
//! deletion of the whole partition goes with the last slice.

use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{
    Deletion, PARTITION_END, PartitionHeader, PurgePolicy, RangeChunks, RangeTombstoneRef,
    RangeTombstones, RowBuf, RowRef, Slice,
};
use cql_types::{Seconds, WriteTime};

use super::index::DuePartition;
use crate::error::StorageError;
use crate::flush::WorkBudget;
use crate::flush::chunk_merge::ChunkMerge;
use crate::flush::gc_cursor::GcCursor;
use crate::flush::partition::replace_header;
use crate::flush::shadow::{ShadowWalk, is_empty_head, remaining, shadow_entry};
use crate::flush::sink::Sink;
use crate::layout::key::STATIC_ROW;
use crate::layout::long_keys::Reader;
use crate::layout::range_tombstones::{SliceRanges, read_slice};
use crate::layout::value::decode_header;

/// A slice that is looked at.
pub(super) struct PartitionGc {
    pub(super) cursor: GcCursor,
    header: Bytes,
    deletion: Option<Deletion>,
    /// Those of the slice, and some around it.
    tombstones: Arc<RangeTombstones>,
    has_overlaps: bool,
    rows: ShadowWalk,
    /// Rows were written, so that in this merge the header, which comes before them, cannot be.
    wrote_rows: bool,
    /// Its budget.
    share: WorkBudget,
}

/// How a visit goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GcProgress {
    /// The step is over.
    Pending,
    /// The share was too small, or rows were written: the slice comes again.
    Again,
    /// Nothing is left in the slice that the tombstones shadow.
    Complete,
}

impl PartitionGc {
    /// Begins, or goes on with `cursor`. In a partition without tombstones there is nothing to do.
    pub(super) fn open(
        due: &DuePartition,
        mut cursor: GcCursor,
        share: WorkBudget,
        reader: &Reader,
        batch: &mut WorkBudget,
    ) -> Result<Option<Self>, StorageError> {
        let Some(header) = reader.get(&due.prefix.header())? else {
            return Ok(None);
        };
        let PartitionHeader {
            deletion, ranges, ..
        } = decode_header(&header)?;
        let found = match ranges {
            RangeChunks::Present => read_slice(reader, &due.prefix, &cursor.slice, share.rows)?,
            RangeChunks::Absent if deletion.is_none() => return Ok(None),
            RangeChunks::Absent => SliceRanges::none(&cursor.slice),
        };
        // Each of them costs a seek.
        for range in found.ranges.iter() {
            batch.spend(range.start.len() + range.end.len());
        }
        cursor.slice.end = found.end;
        let tombstones = Arc::new(found.ranges);
        let rows = match deletion {
            Some(deletion) => ShadowWalk::of_slice(&due.prefix, &cursor.slice, deletion),
            None => ShadowWalk::of_ranges(&due.prefix, Arc::clone(&tombstones)),
        };
        Ok(Some(Self {
            rows: rows.starting_at(&cursor.position),
            cursor,
            header,
            deletion,
            tombstones,
            has_overlaps: found.has_overlaps,
            wrote_rows: false,
            share,
        }))
    }

    /// Looks at rows under the tombstones until the step, the share or the slice ends.
    pub(super) fn step(
        &mut self,
        due: &DuePartition,
        sink: &mut Sink,
        batch: &mut WorkBudget,
    ) -> Result<GcProgress, StorageError> {
        let mut step_budget = WorkBudget::STEP;
        while let Some(row) = self.rows.peek(&sink.reader, &mut sink.turn)? {
            if self.share.is_spent() {
                self.cursor.position = row.0.to_vec();
                return Ok(GcProgress::Again);
            }
            if step_budget.is_spent() {
                return Ok(GcProgress::Pending);
            }
            for budget in [&mut step_budget, &mut self.share, &mut *batch] {
                budget.spend(row.1.len());
            }
            // The deletion may have taken the last permanent cell of a large row.
            if RowRef::trusted(&row.1).is_head()
                && let Some((_, clustering)) = due.prefix.split(&row.0)
            {
                sink.index_large_row(&due.prefix, clustering);
            }
            self.wrote_rows |=
                shadow_entry(&due.prefix, self.deletion, &self.tombstones, row, sink)?;
            self.rows.take();
        }
        self.cursor.position = due.prefix.end();
        Ok(if self.wrote_rows {
            GcProgress::Again
        } else {
            GcProgress::Complete
        })
    }

    pub(super) fn is_last_slice(&self) -> bool {
        self.cursor.slice.end.as_bytes() == PARTITION_END
    }

    /// Drops the tombstones of the slice that the policy allows. Returns the cursor behind the slice, and the largest write
    /// time that was purged. `due_of` tells when a tombstone that stays is due.
    pub(super) fn purge(
        self,
        due: &DuePartition,
        policy: &PurgePolicy,
        due_of: impl Fn(Seconds) -> Seconds,
        sink: &mut Sink,
    ) -> Result<(GcCursor, Option<WriteTime>), StorageError> {
        let stored = decode_header(&self.header)?;
        let static_row = stored.static_row;
        let static_row = static_row.and_then(|row| remaining(row, self.deletion));
        let mut static_row = static_row.as_ref().map(RowBuf::as_ref);
        if let Some(row) = static_row
            && is_empty_head(row, &due.prefix, STATIC_ROW, &sink.reader)?
        {
            static_row = None;
        }
        if self.deletion.is_some() && static_row.is_some_and(RowRef::is_head) {
            sink.index_large_row(&due.prefix, STATIC_ROW);
        }
        let is_last = self.is_last_slice();
        let (mut cursor, mut newest) = (self.cursor, None);
        let slice = cursor.slice.clone();
        let mut goes = |deletion: Deletion, is_walked: bool, cursor: &mut GcCursor| {
            // What came after the walk had begun may lie where the walk had been, and so may the rows that it covers.
            let is_proven = is_walked && deletion.timestamp < cursor.oldest_arrival;
            let goes = is_proven && policy.can_purge_deletion(&deletion);
            if goes {
                sink.stats.tombstones_purged += 1;
                newest = newest.max(Some(deletion.timestamp));
            } else {
                cursor.note_due(due_of(deletion.deleted_at));
            }
            goes
        };
        let is_shadowed = |range: RangeTombstoneRef<'_>| {
            let whole = self.deletion;
            whole.is_some_and(|whole| whole.shadows(range.deletion.timestamp))
        };
        let (mut removed, mut has_kept) = (RangeTombstones::clone(&self.tombstones), !is_last);
        removed.retain(|range| {
            let is_own = slice.contains(range.start);
            let is_walked = is_last || range.end <= slice.end.as_bytes();
            let goes =
                is_own && (is_shadowed(range) || goes(range.deletion, is_walked, &mut cursor));
            cursor.kept_ranges += usize::from(is_own && !goes);
            has_kept |= !goes;
            goes
        });
        let deletion = self.deletion;
        let header = PartitionHeader {
            deletion: deletion.filter(|whole| !(is_last && goes(*whole, true, &mut cursor))),
            static_row,
            ranges: if has_kept {
                stored.ranges
            } else {
                RangeChunks::Absent
            },
        };
        replace_header(&due.prefix, Some(&self.header), &header, sink)?;
        // Damage can leave chunks that overlap, and so hide ranges from reads. Adding these again parts them.
        let mut added = RangeTombstones::new();
        if self.has_overlaps {
            added = RangeTombstones::clone(&self.tombstones);
            added.retain(|range| removed.covering(range.start).is_none());
        }
        if !added.is_empty() || !removed.is_empty() {
            let mut chunks = ChunkMerge::new(&due.prefix, true, Arc::new(added), removed);
            while !chunks.step(sink, &mut { WorkBudget::STEP })? {}
        }
        cursor.slice = Slice {
            start: slice.end,
            ..Slice::all()
        };
        cursor.position.clear();
        Ok((cursor, newest))
    }
}
