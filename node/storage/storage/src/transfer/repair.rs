//! What repair needs of storage: rows and changes in a form that replicas can compare, the marks of earlier repairs, and the
//! ranges that were lost to damage.

mod changes;
mod chunk;
mod scan;
pub mod sketch;
mod write_times;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use cql_types::{Seconds, Space, Token};
use node_env::{MemoryBudget, injected_bug, offload};

pub use changes::RepairChanges;
pub use chunk::RepairChunk;
use scan::Keep;
pub use scan::RepairRead;

use crate::engine::panic_safe::catch_panic;
use crate::error::StorageError;
use crate::layout::key::parse_space_token;
use crate::layout::long_keys::Reader;
use crate::losses::SinceLoss;
use crate::node::Node;
use crate::read::export::ExportCursor;
use crate::read::long_reads::in_turn;
use crate::space::SpaceRange;
use crate::spaces::repair_marks::{RepairMark, RepairMarks};
use crate::spaces::rules::{PurgeRules, TombstoneHold, key_bounds};
use crate::statistics::estimate::sample;
use crate::store::ShardStore;

/// An engine that cannot tell the size of a range is sampled for about so many bytes.
const SAMPLE_BYTES: u64 = 16 << 10;

/// Keys that a damaged block may have held. They can span several spaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostRange(Range<Vec<u8>>);

impl LostRange {
    /// The tokens of a range that it touches.
    #[must_use]
    pub fn within(&self, range: SpaceRange) -> Option<SpaceRange> {
        let keys = self.keys_within(range);
        let token = |key: &[u8]| -> Option<Token> {
            let (space, token) = parse_space_token(key)?;
            range.contains(space, token).then_some(token)
        };
        (!keys.is_empty()).then(|| SpaceRange {
            first: token(&keys.start).unwrap_or(range.first),
            last: token(&keys.end).unwrap_or(range.last),
            ..range
        })
    }

    /// Whether it has all keys of another.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        self.0.start <= other.0.start && other.0.end <= self.0.end
    }

    fn keys_within(&self, range: SpaceRange) -> Range<Vec<u8>> {
        let (start, end) = key_bounds(range);
        start.max(self.0.start.clone())..end.min(self.0.end.clone())
    }
}

/// The flushed data of a node at one moment. It keeps their files on disk.
#[derive(Clone)]
pub struct RepairSnapshot {
    rows: Arc<dyn backend::Snapshot>,
    spaces: Arc<PurgeRules>,
    memory: MemoryBudget,
}

impl RepairSnapshot {
    /// The same for reads of some ranges alone. It keeps no other files, if the engine can tell them apart.
    #[must_use]
    pub fn restricted_to(self, ranges: &[SpaceRange]) -> Self {
        let keys = changes::keys_of(ranges);
        let restricted = catch_panic(|| Ok(self.rows.restricted_to(&keys)));
        Self {
            rows: restricted.ok().flatten().unwrap_or(self.rows),
            spaces: self.spaces,
            memory: self.memory,
        }
    }

    /// Reads the next chunk of a range. Blocks.
    ///
    /// # Errors
    /// The engine's; an entry is damaged.
    pub fn read_chunk(&self, read: &RepairRead) -> Result<RepairChunk, StorageError> {
        in_turn(&self.memory, || {
            scan::read_chunk(
                &Reader::of(self.rows()),
                read,
                self.spaces.rules().dropped_columns(read.range.space),
                Keep::Fragments,
            )
        })
    }

    /// For the entries with some hashes in a chunk of [changes](RepairChanges), the rows that they belong to. Blocks.
    ///
    /// # Errors
    /// The engine's; a key is damaged.
    pub fn changed_rows(
        &self,
        chunk: &RepairChunk,
        hashes: &BTreeSet<u64>,
    ) -> Result<Vec<(u64, ExportCursor)>, StorageError> {
        in_turn(&self.memory, || {
            changes::rows_of(&Reader::of(self.rows()), chunk, hashes)
        })
    }

    /// As [`Self::read_chunk`], with only the rows that [`Self::changed_rows`] has named on some replica. Blocks.
    ///
    /// # Errors
    /// The engine's; an entry is damaged, or a row is no key.
    pub fn read_rows(
        &self,
        read: &RepairRead,
        rows: &BTreeSet<ExportCursor>,
    ) -> Result<RepairChunk, StorageError> {
        let rules = self.spaces.rules();
        in_turn(&self.memory, || {
            let dropped = rules.dropped_columns(read.range.space);
            scan::read_rows(
                &Reader::of(self.rows()),
                read,
                dropped,
                rows,
                Keep::Fragments,
            )
        })
    }

    /// For [`Storage::export_from`](crate::Storage::export_from).
    #[must_use]
    pub fn rows(&self) -> Arc<dyn backend::Snapshot> {
        Arc::clone(&self.rows)
    }
}

/// The storage of a node, for repair. Cloning shares it.
#[derive(Clone)]
pub struct RepairStorage(pub(crate) Arc<Node>);

impl ShardStore {
    /// As [`RepairStorage::lost_ranges`], for the whole node.
    #[must_use]
    pub fn lost_ranges(&self) -> Vec<LostRange> {
        RepairStorage(Arc::clone(self.node())).lost_ranges()
    }
}

impl RepairStorage {
    /// Keeps the tombstones of a space that are not purgeable yet.
    #[must_use]
    pub fn hold_tombstones(&self, space: Space) -> TombstoneHold {
        self.0
            .catalogs
            .spaces
            .hold(space, self.0.env.clock.purge_seconds())
    }

    /// What the engine has now. With `skips_lost`, lost keys have only their newer versions, instead of an error.
    #[must_use]
    pub fn snapshot(&self, skips_lost: bool) -> RepairSnapshot {
        let engine = &self.0.engine;
        RepairSnapshot {
            rows: if skips_lost {
                Arc::new(SinceLoss::new(
                    engine,
                    &self.0.catalogs.spaces,
                    self.0.env.bugs,
                ))
            } else {
                engine.snapshot()
            },
            spaces: Arc::clone(&self.0.catalogs.spaces),
            memory: self.0.env.memory.clone(),
        }
    }

    /// A sequence number that divides what is flushed now from what comes later; `None` if the engine has none.
    #[must_use]
    pub fn sequence(&self) -> Option<u64> {
        self.0.engine.sequence()
    }

    /// What was flushed since a [sequence number](Self::sequence). It says nothing of lost ranges.
    #[must_use]
    pub fn changes_since(&self, sequence: u64) -> Option<RepairChanges> {
        Some(RepairChanges {
            entries: self.0.engine.changes_since(sequence)?,
            spaces: Arc::clone(&self.0.catalogs.spaces),
            memory: self.0.env.memory.clone(),
        })
    }

    /// Changes the [counter epoch](crate::ShardStore::counter_epoch) of all shards.
    pub fn begin_counter_epoch(&self) {
        self.0.counter_epoch.fetch_add(1, Ordering::Release);
    }

    /// About how many bytes the engine has of a range. Blocks.
    #[must_use]
    pub fn approximate_bytes(&self, range: SpaceRange) -> u64 {
        let (engine, (start, end)) = (&self.0.engine, key_bounds(range));
        let sampled = || {
            let sample = sample(&**engine, range, SAMPLE_BYTES).unwrap_or_default();
            let estimate = sample.estimate(range.first, range.last);
            estimate.partitions.saturating_mul(estimate.partition_bytes)
        };
        engine
            .approximate_size(&start, &end)
            .unwrap_or_else(sampled)
    }

    fn marks(&self) -> &RepairMarks {
        &self.0.ranges.repair_marks
    }

    /// The mark that all tokens of a range have, unless some of them are lost.
    #[must_use]
    pub fn mark(&self, range: SpaceRange) -> Option<RepairMark> {
        self.marks().get(range).filter(|_| !self.has_loss(range))
    }

    /// Gives a range a mark, unless some of it is lost. The mark is durable after [`Self::save_marks`].
    pub fn set_mark(&self, range: SpaceRange, mark: RepairMark) {
        if !self.has_loss(range) {
            self.marks().set(range, mark);
        }
    }

    fn has_loss(&self, range: SpaceRange) -> bool {
        let mut losses = self.0.engine.damage().lost.into_iter();
        losses.any(|lost| LostRange(lost).within(range).is_some())
    }

    /// When the oldest of the full repairs began on which the marks in a range build.
    #[must_use]
    pub fn oldest_full_repair(&self, range: SpaceRange) -> Option<Seconds> {
        self.marks().oldest_full_repair(range)
    }

    /// Whether [`Self::save_marks`] has something to write.
    #[must_use]
    pub fn has_unsaved_marks(&self) -> bool {
        self.marks().has_unsaved()
    }

    /// Forgets the marks of lost ranges, and makes all marks durable as they are then. A loss must not end before this, or the next
    /// repair would not look for the rows that are missing.
    ///
    /// # Errors
    /// The engine's; asking again is right.
    ///
    /// # Cancel safety
    /// Safe; the next call writes them again.
    pub async fn save_marks(&self) -> Result<(), StorageError> {
        if !injected_bug!(self.0.env.bugs, KeepRepairMarkAfterLoss) {
            self.marks().forget_lost(&self.0.engine.damage().lost);
        }
        self.0.save_repair_marks().await
    }

    /// Ends the losses among the metadata, which is written again from memory. The marks follow with [`Self::save_marks`].
    ///
    /// # Errors
    /// The engine's; asking again is right.
    ///
    /// # Cancel safety
    /// Safe; the next call goes on.
    pub async fn restore_metadata(&self) -> Result<(), StorageError> {
        let marks = RepairMarks::keys();
        let mut first = Vec::new();
        if injected_bug!(self.0.env.bugs, MetadataLossStays) {
            first.clone_from(&marks.start);
        }
        for lost in self.0.engine.damage().lost {
            let from = |start: &Vec<u8>| {
                start.max(&lost.start).clone()..(&marks.end).min(&lost.end).clone()
            };
            let (keys, lost_marks) = (from(&first), from(&marks.start));
            if keys.is_empty() {
                continue;
            }
            self.0.flush_workers.rewrite_metadata(keys.clone()).await?;
            if !lost_marks.is_empty() {
                // An older entry may have a mark that was forgotten since.
                self.0.flush_workers.erase_outdated(lost_marks).await?;
                self.marks().unsave_all();
            }
            let engine = Arc::clone(&self.0.engine);
            let restore = move || engine.mark_restored(&lost, &keys);
            offload(&self.0.env.spawn, "restore metadata", restore).await??;
        }
        Ok(())
    }

    /// Whether a compaction is about to find the range of some damage, so that [`Self::lost_ranges`] will grow.
    #[must_use]
    pub fn is_locating_damage(&self) -> bool {
        self.0.engine.damage().awaits_compaction && !self.0.compactor.log().is_paused()
    }

    /// The ranges that are lost. Damage whose range is not known yet starts the compaction that finds it.
    #[must_use]
    pub fn lost_ranges(&self) -> Vec<LostRange> {
        let (engine, spaces) = (&*self.0.engine, &self.0.catalogs.spaces);
        if engine.damage().awaits_compaction {
            self.0.compactor.wake();
        }
        let lost = spaces.check_losses(engine);
        // A flush worker ends the losses behind the rows, and an idle one would sleep for up to a minute.
        let postings = Space::POSTINGS.0.to_be_bytes();
        if lost
            .iter()
            .any(|keys| keys.end.as_slice() > postings.as_slice())
        {
            self.0.flush_workers.wake();
        }
        lost.into_iter().map(LostRange).collect()
    }

    /// Deletes the entries of a lost range that are older than the damage. The lost block may have deleted them, and the other
    /// replicas may have purged that tombstone.
    ///
    /// # Errors
    /// The engine's.
    ///
    /// # Cancel safety
    /// Safe; it goes on.
    pub async fn erase_outdated(
        &self,
        lost: &LostRange,
        range: SpaceRange,
    ) -> Result<(), StorageError> {
        self.0
            .flush_workers
            .erase_outdated(lost.keys_within(range))
            .await
    }

    /// Ends the losses between the `used` ranges and their companions. A block can span such a gap, in which later tablets would be
    /// lost from their beginning. Blocks.
    ///
    /// # Errors
    /// The engine's.
    pub fn release_unused(&self, used: &[SpaceRange]) -> Result<(), StorageError> {
        let first_key = |space: Space| space.0.to_be_bytes().to_vec();
        let both = used.iter().flat_map(|range| [*range, range.companion()]);
        let mut bounds = Vec::from_iter(both.map(key_bounds));
        bounds.sort_unstable();
        bounds.push((first_key(Space::POSTINGS), Vec::new()));
        let (engine, mut from) = (&self.0.engine, first_key(Space::FIRST_DYNAMIC));
        let mut losses = engine.damage().lost;
        for (start, end) in bounds {
            let is_in_gap = |lost: &&Range<Vec<u8>>| from < lost.end && lost.start < start;
            while let Some(lost) = losses.iter().find(is_in_gap).filter(|_| from < start) {
                engine.mark_restored(lost, &(from.clone()..start.clone()))?;
                losses = engine.damage().lost;
            }
            from = from.max(end);
        }
        Ok(())
    }

    /// Ends the losses in dead ranges, which nobody reads any more. Blocks.
    ///
    /// # Errors
    /// The engine's.
    pub fn release_dead(&self) -> Result<(), StorageError> {
        for range in self.0.catalogs.spaces.rules().dead_ranges() {
            let is_within = |lost: &LostRange| lost.within(range).is_some();
            while let Some(lost) = self.lost_ranges().into_iter().find(is_within) {
                self.mark_restored(&lost, range)?;
            }
        }
        Ok(())
    }

    /// Lets reads of a part of a lost range succeed again. Blocks.
    ///
    /// # Errors
    /// The engine's.
    pub fn mark_restored(&self, lost: &LostRange, range: SpaceRange) -> Result<(), StorageError> {
        Ok(self
            .0
            .engine
            .mark_restored(&lost.0, &lost.keys_within(range))?)
    }
}
