//! The compaction filter. It drops dead spaces, purgeable tombstones inside rows, and rows that a partition tombstone shadows.
//!
//! In an engine without operands a stored row is whole, so a tombstone inside of it protects nothing in older tables; only what a
//! log can still bring counts, which is the purge watermark. The same holds for static rows, which lie in the header of their
//! partition, and for the parts of large rows. With operands, the other SSTables count too: see [`row_purger`](super::row_purger).
//! The pieces of a long value are rows with its times: they go by the same rules as the reference to it, each for itself.
//! So do the entries in a list of long keys. The head of a large row is left to tombstone GC, which can see all its parts.
//! Deletions of ranges and partitions are never dropped here: the rows that they shadow lie elsewhere, and only a scan
//! can prove that they are gone.
//!
//! A compaction may show the header of a partition as it was before tombstone GC took its deletion away, beside rows that
//! came later and are older than that deletion. So a deletion takes rows along only while nobody can have purged it yet.
//! In a space with postings it takes none: tombstone GC removes their postings with them.

use std::sync::{Arc, OnceLock};

use backend::{
    Gc, GcHooks, GcRun, MergeOperator, OtherVersions, PrefixExtractor, PropertyHooks, RangeHooks,
};
use cql_mutation::{Deletion, PartitionHeader, Purged, RowBuf, RowRef, Shadowed, shadow};
use cql_types::{Seconds, Space};

use super::context::FilterContext;
use super::row_purger::RowPurger;
use super::sstable_hooks::SstableHooks;
use crate::disk::directories::FINALIZED_VERSION;
use crate::engine::compression::catalog::CompressionCatalog;
use crate::engine::compression::compaction::{PlainRun, Recompression};
use crate::engine::operands::operator::{PARTITION_PREFIX, RowMerge};
use crate::index::catalog::Indexes;
use crate::index::layout::{IndexId, StoredPosting};
use crate::layout::key::{Kind, STATIC_ROW, parse_space_token, prefix_len};
use crate::layout::long_keys::{engine_keys, filter_list, is_list};
use crate::metrics::compaction_log::{CompactionLog, StepProgress};
use crate::scheduling::cpu_priority::{TimeSlice, Urgency};
use crate::spaces::range_options::KeyRanges;
use crate::spaces::rules::{OLDEST_READ_S, SpaceRules};
use crate::statistics::observer::Observer;

/// Hooks for the engine. They keep everything until the storage that owns them is set up.
#[derive(Default)]
pub(crate) struct CompactionFilter {
    pub(crate) log: Arc<CompactionLog>,
    pub(crate) compression: Arc<CompressionCatalog>,
    pub(crate) ranges: Arc<KeyRanges>,
    parts: Arc<OnceLock<FilterContext>>,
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

    fn property_hooks(&self) -> Option<Arc<dyn PropertyHooks>> {
        Some(Arc::new(SstableHooks(Arc::clone(&self.parts))))
    }

    fn range_hooks(&self) -> Option<Arc<dyn RangeHooks>> {
        Some(Arc::clone(&self.ranges) as Arc<_>)
    }

    fn prefix_extractor(&self) -> Option<PrefixExtractor> {
        Some(PARTITION_PREFIX)
    }

    fn run(&self, last_level: bool) -> Box<dyn GcRun> {
        let Some(parts) = self.parts.get() else {
            return Box::new(backend::KeepAll);
        };
        let (rules, now) = (parts.catalogs.spaces.rules(), parts.clock.purge_seconds());
        let run = Run {
            step: self.log.merge_begins(),
            indexes: parts.catalogs.indexes.load(),
            now,
            parts: parts.clone(),
            purger: RowPurger::new(Space::STORE, &rules, now),
            observer: Observer::of_compaction(&parts.catalogs.statistics, last_level),
            rules,
            deleted: None,
            counts: Counts::default(),
            // The thread has a low priority besides.
            slice: TimeSlice::new(&parts.cpu_priority, Urgency::LOW),
        };
        Box::new(Recompression::new(run, &self.compression, &parts.backlog))
    }
}

/// The versions of a key outside of the compaction, if its value may be partial.
type Others<'a, 'b> = Option<&'a mut (dyn OtherVersions + 'b)>;

struct Run {
    step: Option<Arc<StepProgress>>,
    parts: FilterContext,
    observer: Observer,
    rules: Arc<SpaceRules>,
    indexes: Arc<Indexes>,
    now: Seconds,
    slice: TimeSlice,
    /// It is that of the last space with rows.
    purger: RowPurger,
    /// The last partition with a deletion that stands: the front of its keys, and the deletion.
    deleted: Option<(Vec<u8>, Deletion)>,
    counts: Counts,
}

/// They are added to the node's counters at the end, because all compaction threads share those.
#[derive(Default)]
struct Counts {
    reclaimed: u64,
    purged: u64,
    shadowed: u64,
}

impl Run {
    /// A posting goes when its cell has expired for every read, or its index or row is dropped.
    fn posting(&mut self, key: &[u8], value: &[u8]) -> Gc {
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
            self.counts.reclaimed += 1;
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
                && !self
                    .parts
                    .catalogs
                    .indexes
                    .load_for_thread()
                    .has_postings(space)
        });
        self.deleted = unpurgeable.map(|deletion| (prefix.to_vec(), deletion));
        let Some(row) = header.static_row else {
            return Gc::Keep;
        };
        let purged = self.purger.purge(Kind::Header, row, None, &self.parts);
        if row.is_head() {
            self.note_head(prefix, STATIC_ROW, row, &purged);
        }
        let left = match purged {
            Purged::Unchanged => return Gc::Keep,
            Purged::Changed(row) => Some(row),
            Purged::Nothing => None,
        };
        self.counts.purged += 1;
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

    fn row(&mut self, kind: Kind, key: &[u8], row: RowRef<'_>, others: Others<'_, '_>) -> Gc {
        let deletion = match &self.deleted {
            Some((prefix, deletion)) if key.starts_with(prefix) => Some(*deletion),
            Some(_) | None => None,
        };
        let rest = match deletion.map(|deletion| shadow(row, deletion)) {
            Some(Shadowed::Gone) => {
                self.counts.shadowed += 1;
                return Gc::Remove;
            }
            Some(Shadowed::Partly(rest)) => Some(rest),
            Some(Shadowed::Untouched) | None => None,
        };
        let row = rest.as_ref().map_or(row, RowBuf::as_ref);
        let purged = self.purger.purge(kind, row, others, &self.parts);
        if row.is_head()
            && let Some((prefix, behind)) = prefix_len(key).and_then(|at| key.split_at_checked(at))
            && let [_kind, clustering @ .., _sub] = behind
        {
            self.note_head(prefix, clustering, row, &purged);
        }
        match (purged, rest) {
            (Purged::Unchanged, None) => Gc::Keep,
            (Purged::Unchanged, Some(rest)) => {
                self.counts.shadowed += 1;
                Gc::Replace(rest.into_bytes().into_vec())
            }
            (Purged::Changed(row), _) => {
                self.counts.purged += 1;
                Gc::Replace(row.into_bytes().into_vec())
            }
            (Purged::Nothing, _) => {
                self.counts.purged += 1;
                Gc::Remove
            }
        }
    }

    /// Has tombstone GC look at a large row of which nothing may be left but the head, or cells that no read returns.
    fn note_head(&self, prefix: &[u8], clustering: &[u8], head: RowRef<'_>, purged: &Purged) {
        let is_empty = match purged {
            Purged::Unchanged => head.is_empty(),
            Purged::Changed(rest) => rest.as_ref().is_empty(),
            Purged::Nothing => return,
        };
        let notes = &self.parts.catalogs.statistics.large_rows;
        if is_empty || notes.needs_liveness(self.purger.space) {
            notes.note(prefix, clustering);
        }
    }

    fn part(&mut self, key: &[u8], part: RowRef<'_>) -> Gc {
        let verdict = match self.purger.purge_dropped_part(key, part, &self.parts) {
            Purged::Unchanged => return self.row(Kind::Part, key, part, None),
            Purged::Changed(rest) => match self.row(Kind::Part, key, rest.as_ref(), None) {
                Gc::Keep => Gc::Replace(rest.into_bytes().into_vec()),
                less => return less,
            },
            Purged::Nothing => Gc::Remove,
        };
        self.counts.purged += 1;
        verdict
    }

    /// Filters the entries in a piece of a list of long keys.
    ///
    /// Release 0.5 misreads a list that lacks a piece. And entries move between the pieces, so one that a loss hides may
    /// have the version that a tombstone in this one is for.
    #[cold]
    fn list(&mut self, space: Space, key: &[u8], piece: &[u8]) -> Gc {
        let (catalogs, list) = (&self.parts.catalogs, engine_keys(key, key));
        let has_loss = catalogs.spaces.has_losses()
            && (catalogs.spaces.known_losses().iter())
                .any(|lost| lost.start < list.end && list.start < lost.end);
        if !has_loss && self.parts.format.is_at_least(FINALIZED_VERSION) {
            return filter_list(key, piece, |key, value| self.entry(key, value, None));
        }
        // The properties promise garbage that stays, and a deadline has to know of it.
        if space.is_for_data() {
            catalogs.statistics.unpurged.note_loss(space, self.now);
        }
        filter_list(key, piece, |key, value| {
            self.observer.observe_entry(key, Some(value), Some(value));
            Gc::Keep
        })
    }

    fn entry(&mut self, key: &[u8], value: &[u8], others: Others<'_, '_>) -> Gc {
        self.slice.count_entry();
        let Some((space, token)) = parse_space_token(key) else {
            return Gc::Keep;
        };
        if let Some(step) = &self.step {
            step.count_visit(space);
        }
        if space == Space::POSTINGS {
            return match self.posting(key, value) {
                Gc::Keep if is_list(key, value) => self.list(space, key, value),
                verdict => verdict,
            };
        }
        if !space.is_for_data() {
            return Gc::Keep;
        }
        if self.rules.is_dead(space, token) {
            self.counts.reclaimed += 1;
            return Gc::Remove;
        }
        if self.purger.space != space {
            self.purger = RowPurger::new(space, &self.rules, self.now);
            if !self.purger.is_described {
                self.parts
                    .catalogs
                    .statistics
                    .unpurged
                    .note_undescribed(space);
            }
        }
        self.purger.token = token;
        if !self.purger.is_described {
            return Gc::Keep;
        }
        if is_list(key, value) {
            return self.list(space, key, value);
        }
        let split = prefix_len(key).and_then(|at| key.split_at_checked(at));
        let kind = split.and_then(|(_, rest)| Kind::from_byte(*rest.first()?));
        let verdict = match (split, kind) {
            (Some((prefix, _)), Some(Kind::Header)) => self.header(space, prefix, value),
            (Some(_), Some(Kind::Row)) => self.row(Kind::Row, key, RowRef::trusted(value), others),
            (Some(_), Some(Kind::Part)) => self.part(key, RowRef::trusted(value)),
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

impl PlainRun for Run {
    fn is_dead(&self, key: &[u8]) -> bool {
        parse_space_token(key).is_some_and(|(space, token)| self.rules.is_dead(space, token))
    }
}

impl GcRun for Run {
    fn visit(&mut self, key: &[u8], value: &[u8]) -> Gc {
        self.entry(key, value, None)
    }

    fn visit_partial(&mut self, key: &[u8], value: &[u8], others: &mut dyn OtherVersions) -> Gc {
        self.entry(key, value, Some(others))
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        self.observer.submit();
        let (counters, counts) = (&self.parts.counters, &self.counts);
        counters.reclaimed_entries.add(counts.reclaimed);
        counters.rows_purged_by_compaction.add(counts.purged);
        counters.rows_shadowed.add(counts.shadowed);
    }
}
