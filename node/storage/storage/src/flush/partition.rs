//! The flush of a partition that has more than small rows: a static row, a deletion, range tombstones or large rows.
//!
//! First the header, and the chunks that new ranges touch; then the rows, and then the parts of large ones, side by side
//! with what is stored under the new deletions, since that must go too.

use std::sync::Arc;

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{
    ClusteringKey, Deletion, PartitionHeader, PurgePolicy, Purged, RangeChunks, RangeTombstone,
    RangeTombstones, RowBuf, RowRef, Slice, merge,
};
use cql_types::{PartitionKey, Seconds};

use super::WorkBudget;
use super::chunk_merge::ChunkMerge;
use super::large_row::{LargeRows, PartChange, is_large};
use super::shadow::{ShadowWalk, remaining, shadow_entry};
use super::sink::{RowChange, Sink};
use crate::error::StorageError;
use crate::layout::key::{PartitionPrefix, STATIC_ROW, SpaceToken};
use crate::layout::range_tombstones::{StoredRanges, read_slice};
use crate::layout::value::decode_header;
use crate::memtable::{Partition, Row};

/// The flush of a partition's deletion looks at so many of its stored ranges; the rest is left to tombstone GC.
const SHADOWED_RANGES_MAX: usize = 4_096;

/// A partition with more than small rows, being flushed.
pub(super) struct OpenPartition {
    pub(super) space_token: SpaceToken,
    pub(super) key: PartitionKey,
    pub(super) prefix: PartitionPrefix,
    /// Of the whole partition, merged with the older one.
    deletion: Option<Deletion>,
    /// Those of the memtable.
    tombstones: Arc<RangeTombstones>,
    /// The older ones, if there are any.
    stored: Option<StoredRanges>,
    chunks: Option<ChunkMerge>,
    walk: ShadowWalk,
    after: Option<ClusteringKey>,
    cut_short: bool,
    part_bytes: usize,
    large: LargeRows,
    /// The pending change to a part, when the step ended before it was written.
    part: Option<PartChange>,
}

/// How far a partition is.
pub(super) enum PartitionStep {
    More,
    Done {
        /// Not everything that the deletions cover was looked at.
        cut_short: bool,
    },
}

impl OpenPartition {
    /// For a partition with nothing but rows, of which those up to `after` are written.
    pub(super) fn of_rows(
        space_token: SpaceToken,
        partition: &Partition,
        after: Option<ClusteringKey>,
        part_bytes: usize,
    ) -> Self {
        let prefix =
            PartitionPrefix::new(space_token.space(), space_token.token(), partition.key());
        let tombstones = Arc::default();
        Self {
            space_token,
            key: partition.key().clone(),
            deletion: None,
            walk: ShadowWalk::of_ranges(&prefix, Arc::clone(&tombstones)),
            tombstones,
            stored: None,
            chunks: None,
            after,
            cut_short: false,
            part_bytes,
            large: LargeRows::new(space_token.space(), &prefix, part_bytes),
            part: None,
            prefix,
        }
    }

    /// Writes the header.
    pub(super) fn open(
        space_token: SpaceToken,
        partition: &Partition,
        part_bytes: usize,
        policy: &PurgePolicy,
        sink: &mut Sink,
    ) -> Result<Self, StorageError> {
        let prefix =
            PartitionPrefix::new(space_token.space(), space_token.token(), partition.key());
        let (stored, has_chunks) = read_header(&prefix, sink)?;
        let (new_deletion, new_static, mut tombstones) = match partition.extras() {
            Some(extras) => (
                extras.deletion,
                extras.static_row.as_ref(),
                extras.tombstones.merged(),
            ),
            None => (None, None, RangeTombstones::new()),
        };
        let older = stored.as_deref().map(decode_header).transpose()?;
        let older = older.unwrap_or_default();
        let deletion = older.deletion.max(new_deletion);
        let mut large = LargeRows::new(space_token.space(), &prefix, part_bytes);
        let static_row = match new_static {
            Some(new) if is_large(older.static_row, new, part_bytes) => {
                let old = older.static_row;
                Some(large.merge(STATIC_ROW, old, new, deletion, policy, sink)?)
            }
            new => merge_whole(older.static_row, new.map(Row::as_ref)),
        };
        let static_row = static_row
            .and_then(|row| remaining(row.as_ref(), deletion))
            .and_then(
                |row| match sink.purge(space_token.space(), policy, row.as_ref()) {
                    Purged::Unchanged => Some(row),
                    Purged::Changed(less) => Some(less),
                    Purged::Nothing => None,
                },
            );
        if let Some(deletion) = deletion {
            tombstones.shadow(deletion);
        }
        let shadowed = match deletion.filter(|_| has_chunks && deletion > older.deletion) {
            Some(deletion) => ShadowedRanges::find(&prefix, deletion, sink)?,
            None => ShadowedRanges {
                may_leave_any: has_chunks,
                ..ShadowedRanges::default()
            },
        };
        let header = PartitionHeader {
            deletion,
            static_row: static_row.as_ref().map(RowBuf::as_ref),
            ranges: if shadowed.may_leave_any || !tombstones.is_empty() {
                RangeChunks::Present
            } else {
                RangeChunks::Absent
            },
        };
        replace_header(&prefix, stored.as_ref(), &header, sink)?;
        let tombstones = Arc::new(tombstones);
        let chunks = (!tombstones.is_empty() || !shadowed.removed.is_empty()).then(|| {
            ChunkMerge::new(
                &prefix,
                has_chunks,
                Arc::clone(&tombstones),
                shadowed.removed,
            )
        });
        Ok(Self {
            space_token,
            key: partition.key().clone(),
            deletion,
            stored: has_chunks.then(|| StoredRanges::new(sink.reader.clone(), prefix.clone())),
            chunks,
            walk: match new_deletion {
                Some(deletion) => ShadowWalk::of_slice(&prefix, &Slice::all(), deletion),
                None => ShadowWalk::of_ranges(&prefix, Arc::clone(&tombstones)),
            },
            tombstones,
            prefix,
            after: None,
            cut_short: shadowed.is_cut_short,
            part_bytes,
            large,
            part: None,
        })
    }

    fn deletion_at(
        &mut self,
        clustering: &[u8],
        sink: &mut Sink,
    ) -> Result<Option<Deletion>, StorageError> {
        let stored = match self.stored.as_mut().map(|all| all.covering(clustering)) {
            Some(Err(error)) if error.is_damage() => {
                // Reads and tombstone GC apply the stored ranges too, so rows may be written without them.
                sink.damaged(&self.prefix.chunks().0, None, &error);
                self.stored = None;
                None
            }
            stored => stored.transpose()?.flatten(),
        };
        let new = self.tombstones.covering(clustering);
        Ok(self.deletion.max(new).max(stored))
    }

    /// Handles some chunks or rows. The walk over older rows may take what `shadowing` allows in all.
    pub(super) fn step(
        &mut self,
        partition: &Partition,
        policy: &PurgePolicy,
        sink: &mut Sink,
        shadowing: &mut WorkBudget,
    ) -> Result<PartitionStep, StorageError> {
        let mut step_budget = WorkBudget::STEP;
        if let Some(chunks) = &mut self.chunks
            && !chunks.step(sink, &mut step_budget)?
        {
            return Ok(PartitionStep::More);
        }
        let after = self.after.take();
        let mut last: Option<&ClusteringKey> = None;
        let mut is_over = false;
        for (clustering, row) in partition.rows_after(after.as_ref()) {
            let key = self.prefix.row(clustering);
            let reached = self.shadow_until(Some(&key), &mut step_budget, sink, shadowing)?;
            is_over = reached == Reached::EndOfStep || step_budget.is_spent();
            if is_over {
                break;
            }
            // Under a deletion the older row must be read, to take away what that shadows.
            let deletion = self.deletion_at(clustering, sink)?;
            if deletion.is_none() && sink.try_blind_write(&key, row.as_ref(), false)? {
                step_budget.spend(0);
            } else {
                let older = sink.older(&key)?;
                step_budget.spend(older.as_ref().map_or(0, |older| older.len()));
                let change = RowChange {
                    key: &key,
                    older: older.as_ref(),
                    newer: row.as_ref(),
                    deletion,
                };
                self.row(clustering, change, row, policy, sink)?;
            }
            last = Some(clustering);
        }
        self.after = last.cloned().or(after);
        if is_over
            || self.parts(partition, policy, &mut step_budget, sink, shadowing)?
                == Reached::EndOfStep
        {
            return Ok(PartitionStep::More);
        }
        // Nothing new is behind here, so that the walk can go on alone.
        match self.shadow_until(None, &mut step_budget, sink, shadowing)? {
            Reached::EndOfStep => Ok(PartitionStep::More),
            Reached::Goal => Ok(PartitionStep::Done {
                cut_short: self.cut_short,
            }),
        }
    }

    fn row(
        &mut self,
        clustering: &ClusteringKey,
        change: RowChange<'_>,
        row: &Row,
        policy: &PurgePolicy,
        sink: &mut Sink,
    ) -> Result<(), StorageError> {
        let space = self.space_token.space();
        let old = change.older.map(|older| RowRef::trusted(older));
        if !is_large(old, row, self.part_bytes) {
            return sink.row(space, policy, change);
        }
        let large = &mut self.large;
        let merged = large.merge(clustering, old, row, change.deletion, policy, sink)?;
        let newer = merged.as_ref();
        sink.merged_row(space, policy, RowChange { newer, ..change })
    }

    /// Writes the parts of large rows.
    fn parts(
        &mut self,
        partition: &Partition,
        policy: &PurgePolicy,
        step_budget: &mut WorkBudget,
        sink: &mut Sink,
        shadowing: &mut WorkBudget,
    ) -> Result<Reached, StorageError> {
        loop {
            let next = match self.part.take() {
                Some(change) => Some(change),
                None => self.large.next_part(partition, policy, sink)?,
            };
            let Some(change) = next else {
                return Ok(Reached::Goal);
            };
            let reached = self.shadow_until(Some(&change.key), step_budget, sink, shadowing)?;
            if reached == Reached::EndOfStep || step_budget.is_spent() {
                self.part = Some(change);
                return Ok(Reached::EndOfStep);
            }
            let PartChange { key, older, newer } = change;
            step_budget.spend(newer.as_ref().or(older.as_ref()).map_or(0, Bytes::len));
            sink.replace(&key, older.as_deref(), newer.as_deref())?;
        }
    }

    /// Takes away what the deletions shadow, in stored rows before `key`; at `key` itself the caller does it.
    fn shadow_until(
        &mut self,
        key: Option<&[u8]>,
        step_budget: &mut WorkBudget,
        sink: &mut Sink,
        shadowing: &mut WorkBudget,
    ) -> Result<Reached, StorageError> {
        loop {
            let entry = match self.walk.peek(&sink.reader, &mut sink.turn) {
                Ok(Some(entry)) => entry,
                Ok(None) => return Ok(Reached::Goal),
                Err(error) if error.is_damage() => {
                    // The tombstones stay, so what cannot be read does not come back.
                    sink.damaged(&self.prefix.rows().0, None, &error);
                    return Ok(self.defer_to_tombstone_gc(sink));
                }
                Err(error) => return Err(error),
            };
            let (found, value) = entry;
            if key.is_some_and(|key| found.as_ref() >= key) {
                if key == Some(found.as_ref()) {
                    self.walk.take();
                }
                return Ok(Reached::Goal);
            }
            if shadowing.is_spent() {
                return Ok(self.defer_to_tombstone_gc(sink));
            }
            if step_budget.is_spent() {
                return Ok(Reached::EndOfStep);
            }
            step_budget.spend(value.len());
            shadowing.spend(value.len());
            shadow_entry(&self.prefix, self.deletion, &self.tombstones, entry, sink)?;
            self.walk.take();
        }
    }

    /// Ends the walk here; tombstone GC goes on.
    fn defer_to_tombstone_gc(&mut self, sink: &mut Sink) -> Reached {
        if self.deletion.is_some() {
            // A compaction may come first, and it leaves the rows that it drops in the row cache.
            sink.changed.note_all();
        }
        self.walk.stop();
        self.cut_short = true;
        Reached::Goal
    }

    /// When the first of the tombstones that it has written was made. The index has an entry for the others already.
    pub(super) fn earliest_deletion(&self) -> Option<Seconds> {
        let of_ranges = self.chunks.as_ref().and_then(|chunks| chunks.earliest);
        let whole = self.deletion.map(|deletion| deletion.deleted_at);
        whole.into_iter().chain(of_ranges).min()
    }
}

/// The stored header, unless it is damaged, and whether the partition may have chunks.
fn read_header(
    prefix: &PartitionPrefix,
    sink: &mut Sink,
) -> Result<(Option<Bytes>, bool), StorageError> {
    let key = prefix.header();
    match sink.reader.get(&key) {
        Ok(None) => return Ok((None, false)),
        Ok(Some(bytes)) => match decode_header(&bytes).map(|header| header.ranges) {
            Ok(ranges) => return Ok((Some(bytes), ranges == RangeChunks::Present)),
            Err(error) => sink.damaged(&key, Some(&bytes), &error),
        },
        Err(error) if error.is_damage() => sink.damaged(&key, None, &error),
        Err(error) => return Err(error),
    }
    // Nobody knows what a damaged header said of ranges.
    let (start, end) = prefix.chunks();
    let scan = sink.reader.scan(start, end, Direction::Forward);
    match scan.and_then(|mut scan| scan.next()) {
        Err(error) if error.is_damage() => Ok((None, true)),
        first => Ok((None, first?.is_some())),
    }
}

/// Writes the header of a partition if it has changed, or deletes it if it says nothing.
pub(crate) fn replace_header(
    prefix: &PartitionPrefix,
    stored: Option<&Bytes>,
    header: &PartitionHeader<'_>,
    sink: &mut Sink,
) -> Result<(), StorageError> {
    let mut bytes = Vec::new();
    header.encode(&mut bytes);
    let newer = (!header.is_empty()).then_some(bytes.as_slice());
    sink.replace(&prefix.header(), stored.map(|bytes| &bytes[..]), newer)
}

/// What a new deletion of a partition does to its stored ranges.
#[derive(Default)]
struct ShadowedRanges {
    /// For [`ChunkMerge::new`].
    removed: RangeTombstones,
    may_leave_any: bool,
    is_cut_short: bool,
}

impl ShadowedRanges {
    fn find(
        prefix: &PartitionPrefix,
        deletion: Deletion,
        sink: &Sink,
    ) -> Result<Self, StorageError> {
        let all = Slice::all();
        let (end, has_newer) = match read_slice(&sink.reader, prefix, &all, SHADOWED_RANGES_MAX) {
            Ok(mut found) => {
                found.ranges.shadow(deletion);
                (found.end, !found.ranges.is_empty())
            }
            // The merge sets aside what makes no sense, so that the deletion makes the partition readable again.
            Err(error) if error.is_damage() => (all.end.clone(), true),
            Err(error) => return Err(error),
        };
        let is_cut_short = end != all.end;
        let removed = RangeTombstone {
            start: all.start,
            end,
            deletion: Deletion {
                deleted_at: Seconds::MAX,
                ..deletion
            },
        };
        Ok(Self {
            removed: removed.into(),
            may_leave_any: has_newer || is_cut_short,
            is_cut_short,
        })
    }
}

/// Where a walk stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reached {
    Goal,
    EndOfStep,
}

/// From which second on a deletion may be purged.
pub(crate) fn gc_due(deleted_at: Seconds, gc_grace_s: Option<u32>, now: Seconds) -> Seconds {
    /// However long the grace is: it may be shortened, or purging enabled again.
    const WAIT_MAX_S: u32 = 14 * 86_400;
    // While nobody has said how long it is to stay, it is tried ever more seldom, and nothing goes.
    deleted_at
        .after(gc_grace_s.unwrap_or(0))
        .min(now.max(deleted_at).after(WAIT_MAX_S))
}

/// Two versions of a row that lie in one piece.
fn merge_whole(older: Option<RowRef<'_>>, newer: Option<RowRef<'_>>) -> Option<RowBuf> {
    let (Some(old), Some(new)) = (older, newer) else {
        return older.or(newer).map(RowRef::to_buf);
    };
    let mut out = Vec::new();
    merge(old, new, &mut out);
    Some(RowRef::trusted(&out).to_buf())
}
