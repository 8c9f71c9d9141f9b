//! The flush of a partition that has more than small rows: a static row, a deletion, range tombstones or large rows.
//!
//! First the header and the chunks, merged with the older ones; then the rows, and then the parts of large ones, side by side
//! with what is stored under the new deletions, since that must go too.

use std::collections::BTreeMap;

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{
    ClusteringKey, Deletion, PartitionHeader, PurgePolicy, Purged, RangeChunks, RangeTombstones,
    RowBuf, RowRef, merge,
};
use cql_types::{PartitionKey, Seconds};

use super::WorkBudget;
use super::large_row::{LargeRows, PartChange, is_large};
use super::shadow::{ShadowWalk, remaining, shadow_entry};
use super::sink::{RowChange, Sink};
use crate::error::StorageError;
use crate::layout::key::{PartitionPrefix, STATIC_ROW, SpaceToken};
use crate::layout::long_keys::Reader;
use crate::layout::value::{CHUNK_BYTES, decode_header};
use crate::memtable::{Partition, Row};

/// The older and the newer value of a chunk.
type BeforeAndAfter<'a> = (Option<&'a [u8]>, Option<Vec<u8>>);

/// Header and deletions of a partition in the engine.
#[derive(Debug, Default)]
pub(crate) struct StoredHead {
    header: Option<Bytes>,
    chunks: BTreeMap<Vec<u8>, Bytes>,
    pub(crate) tombstones: RangeTombstones,
}

/// Hears of a key whose value is damaged, with the bytes if they could be read. An error of its own ends the reading.
pub(crate) type OnDamage<'a> =
    &'a mut dyn FnMut(&[u8], Option<&Bytes>, StorageError) -> Result<(), StorageError>;

impl StoredHead {
    /// Reads header and chunks; what is damaged counts as absent if `on_damage` wants to go on.
    pub(crate) fn read(
        reader: &Reader,
        prefix: &PartitionPrefix,
        on_damage: OnDamage<'_>,
    ) -> Result<Self, StorageError> {
        let key = prefix.header();
        let header = match reader.get(&key) {
            Ok(None) => return Ok(Self::default()),
            Ok(Some(bytes)) => match decode_header(&bytes).map(drop) {
                Ok(()) => Some(bytes),
                Err(error) => on_damage(&key, Some(&bytes), error).map(|()| None)?,
            },
            Err(error) => on_damage(&key, None, error).map(|()| None)?,
        };
        let mut head = Self {
            header,
            ..Self::default()
        };
        // Nobody knows what a damaged header said of ranges.
        if head.header.is_none() || head.header()?.ranges == RangeChunks::Present {
            head.read_chunks(reader, prefix, on_damage)?;
        }
        Ok(head)
    }

    fn read_chunks(
        &mut self,
        reader: &Reader,
        prefix: &PartitionPrefix,
        on_damage: OnDamage<'_>,
    ) -> Result<(), StorageError> {
        let (start, end) = prefix.chunks();
        let mut scan = reader.scan(start.clone(), end, Direction::Forward)?;
        loop {
            match scan.next() {
                Ok(Some((key, chunk))) => {
                    if let Err(why) = self.tombstones.add_chunk(&chunk) {
                        let error = StorageError::undecodable("a chunk of range tombstones", why);
                        on_damage(&key, Some(&chunk), error)?;
                    }
                    self.chunks.insert(key.to_vec(), chunk);
                }
                Ok(None) => return Ok(()),
                Err(error) => return on_damage(&start, None, error),
            }
        }
    }

    pub(crate) fn header(&self) -> Result<PartitionHeader<'_>, StorageError> {
        self.header
            .as_ref()
            .map_or(Ok(PartitionHeader::default()), |bytes| decode_header(bytes))
    }

    /// Writes what the partition has from now on, touching only what changes.
    pub(crate) fn replace(
        &self,
        prefix: &PartitionPrefix,
        deletion: Option<Deletion>,
        static_row: Option<RowRef<'_>>,
        tombstones: &RangeTombstones,
        sink: &mut Sink,
    ) -> Result<(), StorageError> {
        let ranges = if tombstones.is_empty() {
            RangeChunks::Absent
        } else {
            RangeChunks::Present
        };
        let header = PartitionHeader {
            deletion,
            static_row,
            ranges,
        };
        let mut bytes = Vec::new();
        header.encode(&mut bytes);
        let newer = (!header.is_empty()).then_some(bytes.as_slice());
        sink.replace(&prefix.header(), self.header.as_deref(), newer)?;
        let mut chunks: BTreeMap<Vec<u8>, BeforeAndAfter<'_>> = self
            .chunks
            .iter()
            .map(|(key, old)| (key.clone(), (Some(&old[..]), None)))
            .collect();
        for (start, value) in tombstones.to_chunks(CHUNK_BYTES) {
            chunks.entry(prefix.chunk(&start)).or_default().1 = Some(value);
        }
        for (key, (older, newer)) in chunks {
            sink.replace(&key, older, newer.as_deref())?;
        }
        Ok(())
    }
}

/// A partition with more than small rows, being flushed.
pub(super) struct OpenPartition {
    pub(super) space_token: SpaceToken,
    pub(super) key: PartitionKey,
    pub(super) prefix: PartitionPrefix,
    /// Of the whole partition, merged with the older one.
    deletion: Option<Deletion>,
    /// Merged with the older ones.
    tombstones: RangeTombstones,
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
        let tombstones = RangeTombstones::new();
        Self {
            space_token,
            key: partition.key().clone(),
            deletion: None,
            walk: ShadowWalk::new(&prefix, None, &tombstones),
            tombstones,
            after,
            cut_short: false,
            part_bytes,
            large: LargeRows::new(space_token.space(), &prefix, part_bytes),
            part: None,
            prefix,
        }
    }

    /// Writes header and chunks.
    pub(super) fn open(
        space_token: SpaceToken,
        partition: &Partition,
        part_bytes: usize,
        policy: &PurgePolicy,
        sink: &mut Sink,
    ) -> Result<Self, StorageError> {
        let prefix =
            PartitionPrefix::new(space_token.space(), space_token.token(), partition.key());
        let reader = sink.reader.clone();
        let mut stored = StoredHead::read(&reader, &prefix, &mut |key, bytes, error| {
            if !error.is_damage() {
                return Err(error);
            }
            sink.damaged(key, bytes, &error);
            Ok(())
        })?;
        let (new_deletion, new_static, new_tombstones) = match partition.extras() {
            Some(extras) => (
                extras.deletion,
                extras.static_row.as_ref(),
                extras.tombstones.merged(),
            ),
            None => (None, None, RangeTombstones::new()),
        };
        let older = stored.header()?;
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
        let mut tombstones = std::mem::take(&mut stored.tombstones);
        tombstones.merge(new_tombstones.clone());
        if let Some(deletion) = deletion {
            tombstones.shadow(deletion);
        }
        stored.replace(
            &prefix,
            deletion,
            static_row.as_ref().map(RowBuf::as_ref),
            &tombstones,
            sink,
        )?;
        let walk = ShadowWalk::new(&prefix, new_deletion, &new_tombstones);
        let key = partition.key().clone();
        Ok(Self {
            space_token,
            key,
            prefix,
            deletion,
            tombstones,
            walk,
            after: None,
            cut_short: false,
            part_bytes,
            large,
            part: None,
        })
    }

    fn deletion_at(&self, clustering: &[u8]) -> Option<Deletion> {
        self.deletion.max(self.tombstones.covering(clustering))
    }

    /// Handles some rows. The walk over older rows may take what `shadowing` allows in all.
    pub(super) fn step(
        &mut self,
        partition: &Partition,
        policy: &PurgePolicy,
        sink: &mut Sink,
        shadowing: &mut WorkBudget,
    ) -> Result<PartitionStep, StorageError> {
        let mut step_budget = WorkBudget::STEP;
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
            if self.deletion_at(clustering).is_none()
                && sink.try_operand(&key, row.as_ref(), false)?
            {
                step_budget.spend(0);
            } else {
                let older = sink.older(&key)?;
                step_budget.spend(older.as_ref().map_or(0, |older| older.len()));
                self.row(clustering, &key, older.as_ref(), row, policy, sink)?;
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
        key: &[u8],
        older: Option<&Bytes>,
        row: &Row,
        policy: &PurgePolicy,
        sink: &mut Sink,
    ) -> Result<(), StorageError> {
        let space = self.space_token.space();
        let deletion = self.deletion_at(clustering);
        let change = RowChange {
            key,
            older,
            newer: row.as_ref(),
            deletion,
        };
        let old = older.map(|older| RowRef::trusted(older));
        if !is_large(old, row, self.part_bytes) {
            return sink.row(space, policy, change);
        }
        let large = &mut self.large;
        let merged = large.merge(clustering, old, row, deletion, policy, sink)?;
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
            let entry = match self.walk.peek(&sink.reader) {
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

    /// From which second on the tombstones of this partition may be purged; `None` if it has none.
    pub(super) fn gc_due(&self, gc_grace_s: Option<u32>, now: Seconds) -> Option<Seconds> {
        gc_due(self.deletion, &self.tombstones, gc_grace_s, now)
    }
}

/// Where a walk stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reached {
    Goal,
    EndOfStep,
}

/// From which second on the first of some deletions may be purged.
pub(crate) fn gc_due(
    deletion: Option<Deletion>,
    tombstones: &RangeTombstones,
    gc_grace_s: Option<u32>,
    now: Seconds,
) -> Option<Seconds> {
    /// However long the grace is: it may be shortened, or purging enabled again.
    const WAIT_MAX_S: u32 = 14 * 86_400;
    let ranges = tombstones.iter().map(|range| range.deletion.deleted_at);
    let first = deletion
        .map(|deletion| deletion.deleted_at)
        .into_iter()
        .chain(ranges)
        .min()?;
    // While nobody has said how long they are to stay, it is tried ever more seldom, and nothing goes.
    Some(
        first
            .after(gc_grace_s.unwrap_or(0))
            .min(now.max(first).after(WAIT_MAX_S)),
    )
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
