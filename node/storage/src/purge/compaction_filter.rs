//! The compaction filter. It drops dead spaces, purgeable tombstones inside rows, and rows that a partition tombstone shadows.
//!
//! A stored row is whole, so a tombstone inside of it protects nothing in older tables; only what a log can still bring
//! counts, which is the purge watermark. The same holds for static rows, which lie in the header of their partition.
//! The pieces of a long value are rows with its times: they go by the same rules as the reference to it, each for itself.
//! Deletions of ranges and partitions are never dropped here: the rows that they shadow lie elsewhere, and only a scan
//! can prove that they are gone.
//!
//! A compaction may show the header of a partition as it was before tombstone GC took its deletion away, beside rows that
//! came later and are older than that deletion. So a deletion takes rows along only while nobody can have purged it yet.
//! In a space with postings it takes none: tombstone GC removes their postings with them.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use backend::{Gc, GcHooks, GcRun, MergeOperator, PrefixExtractor};
use cql_mutation::{
    Deletion, PartitionHeader, PurgePolicy, Purged, RowBuf, RowRef, Shadowed, purge, purge_dropped,
    shadow,
};
use cql_types::{Seconds, Space};
use node_env::NodeClock;

use crate::backpressure::CompactionBacklog;
use crate::compaction_log::CompactionLog;
use crate::compression::catalog::CompressionCatalog;
use crate::compression::compaction::{PlainRun, Recompression};
use crate::cpu_priority::{CpuPriority, TimeSlice, Urgency};
use crate::index::catalog::{IndexCatalog, Indexes};
use crate::index::layout::{IndexId, StoredPosting};
use crate::layout::key::{Kind, parse_space_token, prefix_len};
use crate::layout::long_keys::CUT_KEY_BYTES;
use crate::layout::value::CUT_LIST;
use crate::operands::operator::{PARTITION_PREFIX, RowMerge};
use crate::purge::rules::{OLDEST_READ_S, PurgeRules, SpaceRules};
use crate::purge::watermark::PurgeWatermarks;
use crate::statistics::observer::Observer;
use crate::statistics::shared::Statistics;
use crate::stats::NodeCounters;
use crate::tablets::TabletBoundaries;

/// Hooks for the engine. They keep everything until the storage that owns them is set up.
#[derive(Default)]
pub(crate) struct CompactionFilter {
    pub(crate) log: Arc<CompactionLog>,
    pub(crate) compression: Arc<CompressionCatalog>,
    pub(crate) tablets: Arc<TabletBoundaries>,
    parts: OnceLock<FilterContext>,
}

#[derive(Clone)]
pub(crate) struct FilterContext {
    pub(crate) backlog: Arc<CompactionBacklog>,
    pub(crate) spaces: Arc<PurgeRules>,
    pub(crate) cpu_priority: Arc<CpuPriority>,
    pub(crate) indexes: Arc<IndexCatalog>,
    pub(crate) watermarks: Arc<PurgeWatermarks>,
    pub(crate) statistics: Arc<Statistics>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) counters: Arc<NodeCounters>,
}

impl CompactionFilter {
    pub(crate) fn set(&self, parts: FilterContext) {
        // Set once, by the storage that made these rules.
        drop(self.parts.set(parts));
    }
}

/// The hooks with which to open the engine of a node outside of a [`Storage`](crate::Storage), as for a checkpoint or a
/// conversion. They merge and summarize rows, and purge nothing.
#[must_use]
pub fn offline_hooks() -> Arc<dyn GcHooks> {
    Arc::new(CompactionFilter::default())
}

impl GcHooks for CompactionFilter {
    fn merge_operator(&self) -> Option<Arc<dyn MergeOperator>> {
        Some(Arc::new(RowMerge))
    }

    fn prefix_extractor(&self) -> Option<PrefixExtractor> {
        Some(PARTITION_PREFIX)
    }

    fn run(&self, last_level: bool) -> Box<dyn GcRun> {
        let Some(parts) = self.parts.get() else {
            return Box::new(backend::KeepAll);
        };
        let run = Run {
            log: Arc::clone(&self.log),
            rules: parts.spaces.rules(),
            indexes: parts.indexes.load(),
            now: parts.clock.purge_seconds(),
            parts: parts.clone(),
            policies: BTreeMap::new(),
            observer: Observer::of_compaction(&parts.statistics, last_level),
            deleted: None,
            // The thread has a low priority besides.
            slice: TimeSlice::new(&parts.cpu_priority, Urgency::LOW),
        };
        Box::new(Recompression::new(run, &self.compression, &parts.backlog))
    }
}

struct Run {
    log: Arc<CompactionLog>,
    parts: FilterContext,
    observer: Observer,
    rules: Arc<SpaceRules>,
    indexes: Arc<Indexes>,
    now: Seconds,
    slice: TimeSlice,
    policies: BTreeMap<Space, PurgePolicy>,
    /// The last partition with a deletion that stands: the front of its keys, and the deletion.
    deleted: Option<(Vec<u8>, Deletion)>,
}

impl Run {
    fn policy(&mut self, space: Space) -> PurgePolicy {
        let known = self.policies.entry(space);
        // The watermark is taken again for each row: writes may have come since the run began.
        let watermark = self.parts.watermarks.watermark(space);
        let policy = known.or_insert_with(|| self.rules.policy(space, self.now, watermark));
        policy.floor = watermark;
        *policy
    }

    fn purge(&mut self, space: Space, kind: Kind, row: RowRef<'_>) -> Purged {
        let policy = self.policy(space);
        if kind == Kind::Part {
            // It may be a piece of a long value, which says column 0 whatever column it belongs to.
            return purge(row, &policy);
        }
        if let Some(settled) = self.rules.paxos_settled_before(space)
            && !row.is_head()
            && row.max_timestamp() < Some(settled.min(policy.floor))
        {
            return Purged::Nothing;
        }
        match purge_dropped(row, self.rules.dropped_columns(space)) {
            Purged::Unchanged => purge(row, &policy),
            Purged::Nothing => Purged::Nothing,
            Purged::Changed(rest) => match purge(rest.as_ref(), &policy) {
                Purged::Unchanged => Purged::Changed(rest),
                less => less,
            },
        }
    }

    /// A posting goes when its cell has expired for every read, or its index or row is dropped.
    fn posting(&self, key: &[u8], value: &[u8]) -> Gc {
        let Some(id) = IndexId::of_key(key) else {
            return Gc::Keep;
        };
        let stored = StoredPosting::parse(key, value);
        let token = stored.and_then(|stored| stored.token());
        if self.indexes.is_dropped(id)
            || token.map_or_else(
                || self.rules.is_dropped(id.space),
                |token| self.rules.is_dead(id.space, token),
            )
        {
            self.parts.counters.reclaimed_entries.add(1);
            return Gc::Remove;
        }
        match stored {
            Some(stored) if stored.posting.expires_at <= self.now.before(OLDEST_READ_S) => {
                Gc::Remove
            }
            Some(_) | None => Gc::Keep,
        }
    }

    fn header(&mut self, space: Space, prefix: &[u8], value: &[u8]) -> Gc {
        // A damaged one is for those who read it.
        let Ok(header) = PartitionHeader::decode(value) else {
            return Gc::Keep;
        };
        let unpurgeable = header.deletion.filter(|deletion| {
            self.rules
                .is_unpurgeable(space, deletion.deleted_at, self.now)
                && !self.parts.indexes.load().has_postings(space)
        });
        self.deleted = unpurgeable.map(|deletion| (prefix.to_vec(), deletion));
        let Some(row) = header.static_row else {
            return Gc::Keep;
        };
        let left = match self.purge(space, Kind::Header, row) {
            Purged::Unchanged => return Gc::Keep,
            Purged::Changed(row) => Some(row),
            Purged::Nothing => None,
        };
        self.parts.counters.rows_purged_by_compaction.add(1);
        let header = PartitionHeader {
            static_row: left.as_ref().map(RowBuf::as_ref),
            ..header
        };
        if header.is_empty() {
            return Gc::Remove;
        }
        let mut bytes = Vec::new();
        header.encode(&mut bytes);
        Gc::Replace(bytes)
    }

    fn row(&mut self, space: Space, kind: Kind, key: &[u8], row: RowRef<'_>) -> Gc {
        let deletion = match &self.deleted {
            Some((prefix, deletion)) if key.starts_with(prefix) => Some(*deletion),
            Some(_) | None => None,
        };
        let rest = match deletion.map(|deletion| shadow(row, deletion)) {
            Some(Shadowed::Gone) => {
                self.parts.counters.rows_shadowed.add(1);
                return Gc::Remove;
            }
            Some(Shadowed::Partly(rest)) => Some(rest),
            Some(Shadowed::Untouched) | None => None,
        };
        match (
            self.purge(space, kind, rest.as_ref().map_or(row, RowBuf::as_ref)),
            rest,
        ) {
            (Purged::Unchanged, None) => Gc::Keep,
            (Purged::Unchanged, Some(rest)) => {
                self.parts.counters.rows_shadowed.add(1);
                Gc::Replace(rest.into_bytes().into_vec())
            }
            (Purged::Changed(row), _) => {
                self.parts.counters.rows_purged_by_compaction.add(1);
                Gc::Replace(row.into_bytes().into_vec())
            }
            (Purged::Nothing, _) => {
                self.parts.counters.rows_purged_by_compaction.add(1);
                Gc::Remove
            }
        }
    }
}

impl PlainRun for Run {
    fn is_dead(&self, key: &[u8]) -> bool {
        parse_space_token(key).is_some_and(|(space, token)| self.rules.is_dead(space, token))
    }
}

impl GcRun for Run {
    fn visit(&mut self, key: &[u8], value: &[u8]) -> Gc {
        self.slice.count_entry();
        let Some((space, token)) = parse_space_token(key) else {
            return Gc::Keep;
        };
        self.log.count_visit(space);
        if space == Space::POSTINGS {
            return self.posting(key, value);
        }
        if !space.is_for_data() {
            return Gc::Keep;
        }
        if self.rules.is_dead(space, token) {
            self.parts.counters.reclaimed_entries.add(1);
            return Gc::Remove;
        }
        if key.len() >= CUT_KEY_BYTES && value.first() == Some(&CUT_LIST)
            || self.rules.gc_grace_s(space).is_none()
        {
            return Gc::Keep;
        }
        let split = prefix_len(key).and_then(|at| key.split_at_checked(at));
        let kind = split.and_then(|(_, rest)| Kind::from_byte(*rest.first()?));
        let verdict = match (split, kind) {
            (Some((prefix, _)), Some(Kind::Header)) => self.header(space, prefix, value),
            (Some(_), Some(kind @ (Kind::Row | Kind::Part))) => {
                self.row(space, kind, key, RowRef::trusted(value))
            }
            (_, Some(Kind::Chunk) | None) | (None, _) => Gc::Keep,
        };
        let left = match &verdict {
            Gc::Keep => Some(value),
            Gc::Replace(value) => Some(&value[..]),
            Gc::Remove => None,
        };
        self.observer.observe_entry(key, Some(value), left);
        verdict
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.observer.submit();
    }
}
