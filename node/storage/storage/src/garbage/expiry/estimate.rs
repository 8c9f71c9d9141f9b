//! Estimates from table properties how much a compaction would free, for engines that keep them.
//!
//! Compaction must end, so tombstones and expired cells count only if a merge of all their SSTables is sure to purge them, and
//! deleted data only as far as the engine has measured it under newer versions. SSTables that have waited for long are
//! the exception: old writes to a few partitions may never pause, so their merge counts on the watermark of the others.

use std::ops::RangeInclusive;
use std::sync::Arc;

use backend::Sstable;
use cql_mutation::PurgePolicy;
use cql_types::{Seconds, Space, WriteTime};

use crate::engine::properties::format::{BucketRecord, Properties, SpaceRecord, spaces_of};
use crate::layout::long_keys::Reader;
use crate::spaces::rules::SpaceRules;
use crate::statistics::earliest::Earliest;
use crate::statistics::reclaimer::{
    PATIENT_SHARE, PURGEABLE_MIN_BYTES, is_urgent, patient_pause_s,
};
use crate::statistics::shared::Statistics;

/// Less is not worth a compaction, however long it has waited.
const PATIENT_MIN_BYTES: u64 = 4 << 10;

/// The properties do not say how large the parts of a large row are.
const ENTRY_BYTES_MAX: u64 = 256 << 10;

/// Bytes before compression, and about as much on disk.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    bytes: u64,
    disk_bytes: u64,
}

impl Size {
    fn plus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_add(other.bytes),
            disk_bytes: self.disk_bytes.saturating_add(other.disk_bytes),
        }
    }

    fn share(self, part: u64, whole: u64) -> Self {
        let scale = |bytes: u64| {
            let scaled = u128::from(bytes) * u128::from(part.min(whole)) / u128::from(whole.max(1));
            u64::try_from(scaled).unwrap_or(bytes)
        };
        Self {
            bytes: scale(self.bytes),
            disk_bytes: scale(self.disk_bytes),
        }
    }
}

/// An SSTable whose properties are known.
struct Known<'a> {
    sstable: Sstable<'a>,
    properties: Properties<'a>,
    size: Size,
}

impl<'a> Known<'a> {
    fn new(sstable: Sstable<'a>) -> Option<Self> {
        let properties = Properties::parse(sstable.properties)?;
        let records = properties.spaces(spaces_of(&sstable));
        let size = Size {
            bytes: records
                .map(|record| record.bytes)
                .fold(0, u64::saturating_add),
            disk_bytes: sstable.disk_bytes,
        };
        Some(Self {
            sstable,
            properties,
            size,
        })
    }

    fn records(&self) -> impl Iterator<Item = SpaceRecord> {
        self.properties.spaces(spaces_of(&self.sstable))
    }

    fn buckets(&self) -> impl Iterator<Item = BucketRecord> {
        self.properties.buckets(spaces_of(&self.sstable))
    }

    fn share(&self, bytes: u64) -> Size {
        self.size.share(bytes, self.size.bytes)
    }

    /// At least as many as its entries that delete something.
    fn deletions(&self) -> u64 {
        let whole = self
            .records()
            .filter(has_deletions)
            .map(|record| record.deletions);
        let earliest = self
            .buckets()
            .filter_map(|it| Earliest::of_bucket(&it.bucket));
        whole
            .chain(earliest.map(|it| it.rows_with_tombstones))
            .fold(0, u64::saturating_add)
    }

    /// About the bytes of its largest entry.
    fn largest_entry(&self) -> u64 {
        let usual =
            (self.records()).map(|it| u64::from(it.largest_row) + it.bytes / it.entries.max(1));
        let large = self
            .properties
            .large()
            .map(|it| u64::from(it.largest_row).min(ENTRY_BYTES_MAX));
        usual.chain(large).max().unwrap_or(0)
    }
}

/// At most how many bytes the deletions in the SSTables of a key range hide. They come newest first.
pub(crate) fn hidden_bytes_max(sstables: &[Sstable<'_>]) -> u64 {
    let known = Vec::from_iter(sstables.iter().copied().filter_map(Known::new));
    let newer = known.split_last().map_or(&[][..], |(_, newer)| newer);
    match newer
        .iter()
        .map(Known::deletions)
        .fold(0, u64::saturating_add)
    {
        0 => 0,
        deletions => {
            deletions.saturating_mul(known.iter().map(Known::largest_entry).max().unwrap_or(0))
        }
    }
}

/// The node's own tables start no compaction.
fn has_deletions(record: &SpaceRecord) -> bool {
    record.deletions > 0 && record.spaces.end().primary() >= Space::FIRST_DYNAMIC
}

/// What all SSTables of a node hold for later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeGarbage {
    /// Whether time alone can make a compaction due.
    pub(crate) exists: bool,
    /// It counts bytes before compression.
    pub(crate) purgeable_bytes: u64,
    /// Whether unflushed writes keep much of it from being purged.
    pub(crate) needs_flush: bool,
}

/// The rules of one moment.
pub(crate) struct GarbageEstimate<'a> {
    statistics: &'a Statistics,
    rules: Arc<SpaceRules>,
    now: Seconds,
    /// Whether the watermark of most partitions counts, and not the lowest one.
    has_waited: bool,
    /// Neighbouring buckets and SSTables mostly have the same spaces.
    last_policy: Option<(RangeInclusive<Space>, PurgePolicy)>,
}

impl<'a> GarbageEstimate<'a> {
    pub(crate) fn new(statistics: &'a Statistics) -> Self {
        Self {
            statistics,
            rules: statistics.spaces.rules(),
            now: statistics.clock.purge_seconds(),
            has_waited: false,
            last_policy: None,
        }
    }

    /// Counts only what could be purged so many seconds ago.
    pub(crate) fn earlier_by(mut self, seconds: u32) -> Self {
        (self.now, self.last_policy) = (self.now.before(seconds), None);
        self
    }

    fn policy(&mut self, spaces: &RangeInclusive<Space>) -> PurgePolicy {
        if let Some((_, policy)) = self.last_policy.as_ref().filter(|(last, _)| last == spaces) {
            return *policy;
        }
        let policy = if self
            .statistics
            .unpurged
            .has_any(spaces, &self.rules, self.now)
        {
            PurgePolicy::NOTHING
        } else {
            let watermark = if self.has_waited {
                self.statistics.watermarks.typical(spaces)
            } else {
                self.statistics.watermarks.lowest(spaces)
            };
            self.rules.strictest_policy(spaces, self.now, watermark)
        };
        self.last_policy.insert((spaces.clone(), policy)).1
    }

    /// The bytes that can be purged now, and those that could without a watermark.
    fn purgeable_bytes(&mut self, known: &Known<'_>) -> (u64, u64) {
        let (mut now, mut unpinned) = (0_u64, 0_u64);
        for BucketRecord { spaces, bucket } in known.buckets() {
            if bucket.expires_at <= self.now && bucket.total_bytes() > 0 {
                let mut policy = self.policy(&spaces);
                now = now.saturating_add(bucket.purgeable_bytes(&policy));
                policy.floor = WriteTime::MAX;
                unpinned = unpinned.saturating_add(bucket.purgeable_bytes(&policy));
            }
        }
        (now, unpinned)
    }

    /// Whether a merge of all SSTables of a key range pays, where newer versions hide so many bytes on disk.
    pub(crate) fn is_worth_merging(&mut self, sstables: &[Sstable<'_>], hidden_bytes: u64) -> bool {
        let known = Vec::from_iter(sstables.iter().copied().filter_map(Known::new));
        let all = known
            .iter()
            .map(|one| one.size)
            .fold(Size::default(), Size::plus);
        let mut freed = all.share(hidden_bytes, all.disk_bytes);
        let disk_bytes = sstables.iter().map(|sstable| sstable.disk_bytes).sum();
        let oldest = known.iter().map(|one| one.properties.written_at).min();
        let age_s =
            oldest.and_then(|second| u64::try_from(self.now.0.saturating_sub(second.0)).ok());
        let has_waited = age_s >= Some(patient_pause_s(disk_bytes));
        (self.has_waited, self.last_policy) = (has_waited, None);
        for one in &known {
            freed = freed.plus(one.share(self.purgeable_bytes(one).0));
        }
        freed.bytes >= PURGEABLE_MIN_BYTES && is_urgent(freed.disk_bytes, disk_bytes)
            || has_waited
                && freed.bytes >= PATIENT_MIN_BYTES
                && freed.disk_bytes >= disk_bytes / PATIENT_SHARE
    }

    pub(crate) fn of_node(&mut self, reader: &Reader) -> NodeGarbage {
        let (mut garbage, mut pinned_bytes) = (NodeGarbage::default(), 0_u64);
        let [start, end] =
            [Space::FIRST_DYNAMIC, Space::POSTINGS].map(|space| space.0.to_be_bytes());
        reader.visit_sstables(&start, &end, &mut |_, sstable| {
            let Some(known) = Known::new(sstable) else {
                return;
            };
            garbage.exists |= known.buckets().any(|it| it.bucket.total_bytes() > 0)
                || known.records().any(|record| has_deletions(&record));
            let (now, unpinned) = self.purgeable_bytes(&known);
            garbage.purgeable_bytes = garbage.purgeable_bytes.saturating_add(now);
            if unpinned - now >= known.size.bytes / PATIENT_SHARE {
                pinned_bytes = pinned_bytes.saturating_add(unpinned - now);
            }
        });
        garbage.needs_flush = pinned_bytes >= PURGEABLE_MIN_BYTES;
        garbage
    }
}
