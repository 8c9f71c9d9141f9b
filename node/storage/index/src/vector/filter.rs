//! The rows that the indexes of a filter name. A search needs them in no order, so each posting is read once, and none is kept.
//!
//! The rows of stored postings are [cached](super::filter_cache). Those of memtables are added for each search.

use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

use backend::Direction;
use cql_mutation::{Lookup, TermSet, prefix_end};
use cql_types::decode_token;
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;

use super::filter_cache::{CachedLookup, Epoch, FilterCache};
use super::row_set::{RowSet, clustering_hash};
use crate::cursor::{Meter, SEEK_WORK};
use crate::layout::{RowKey, ShortKey, StoredPosting, damaged_posting};
use crate::memtable::PostingSet;
use crate::segment::{IndexSnapshot, Segment};

/// A lookup with more postings is left out at first, since the nearest rows may well pass it.
const FIRST_POSTINGS: usize = 2_048;

/// Of several wide lookups, each gets so many times as many until the narrowest is found.
const GROWTH: usize = 8;

/// A wide lookup that so many searches have repeated is not tried again: its set would be too full to reject much.
const REPEATS_MAX: usize = 1_024;

/// A lookup with fewer stored postings is not worth an entry in the cache.
const CACHED_POSTINGS_MIN: usize = 256;

/// Postings that are read without a pause.
const BATCH: usize = 256;

/// What the lookups of a filter say about its rows.
#[derive(Default)]
pub struct FilterRows {
    /// A row that passes is in each.
    pub sets: Vec<Arc<RowSet>>,
    /// Whether lookups were left out for their many postings.
    pub has_wide_lookups: bool,
}

impl FilterRows {
    /// Reads the narrow lookups, and wide ones until it has `least` sets. With `is_per_partition`, the sets hold partitions.
    /// Also returns its work, in postings. `epoch` began before the snapshot was taken.
    pub async fn read(
        snapshot: &IndexSnapshot,
        (cache, epoch): (&FilterCache, Epoch),
        is_per_partition: bool,
        least: usize,
    ) -> Result<(Self, u64), StorageError> {
        let (mut sets, mut wide) = (Vec::new(), Vec::from_iter(&snapshot.lookups));
        let (mut most, mut meter) = (FIRST_POSTINGS, Meter::default());
        let has_key = snapshot.segments.iter().any(|one| one.key.is_some());
        loop {
            if wide.len() == 1 && sets.len() < least {
                most = usize::MAX;
            }
            for lookup in std::mem::take(&mut wide) {
                let rows = LookupRows {
                    lookup,
                    snapshot,
                    is_per_partition: is_per_partition || lookup.is_per_partition,
                };
                let cache = (!has_key).then_some((cache, epoch));
                match rows.all(cache, most, &mut meter).await? {
                    Some(rows) => sets.push(rows),
                    // Its postings are those of the whole table; the partition has fewer rows.
                    None if has_key && matches!(lookup.terms, TermSet::Ranges(_)) => {}
                    None => wide.push(lookup),
                }
            }
            if sets.len() >= least || wide.is_empty() {
                let has_wide_lookups = !wide.is_empty();
                return Ok((
                    Self {
                        sets,
                        has_wide_lookups,
                    },
                    meter.work,
                ));
            }
            most = most.saturating_mul(GROWTH);
        }
    }

    /// Whether at most so many rows, or partitions, pass.
    pub fn are_at_most(&self, count: usize) -> bool {
        self.sets.iter().any(|rows| rows.added() <= count)
    }
}

/// One lookup in one snapshot. Its methods return `None` if it has too many postings.
struct LookupRows<'a> {
    lookup: &'a Lookup,
    snapshot: &'a IndexSnapshot,
    is_per_partition: bool,
}

impl LookupRows<'_> {
    /// Reads about `most` postings of the engine at most, and as many of the memtables.
    async fn all(
        &self,
        cache: Option<(&FilterCache, Epoch)>,
        most: usize,
        meter: &mut Meter,
    ) -> Result<Option<Arc<RowSet>>, StorageError> {
        let stored = match cache {
            Some(cache) => self.through_cache(cache, most, meter).await?,
            None => self.read(Source::Engine, most, most, meter).await?,
        };
        let Some(stored) = stored else {
            return Ok(None);
        };
        let sets = distinct_sets(self.lookup, &self.snapshot.segments);
        let unflushed: usize = sets.iter().map(|set| set.lock().len()).sum();
        if unflushed == 0 {
            return Ok(Some(stored));
        }
        // What the memtables add is no reason to do without a wide set that is at hand.
        let most = if stored.added() < most {
            most
        } else {
            usize::MAX
        };
        let added = self
            .read(Source::Memtables, most, most.min(unflushed), meter)
            .await?;
        // A union is a copy of up to 1 MiB.
        Ok(added.map(|added| match added.added() {
            0 => stored,
            _ => Arc::new(stored.united_with(&added)),
        }))
    }

    /// The rows of the stored postings.
    async fn through_cache(
        &self,
        (cache, epoch): (&FilterCache, Epoch),
        mut most: usize,
        meter: &mut Meter,
    ) -> Result<Option<Arc<RowSet>>, StorageError> {
        let key = self.cache_key();
        let spaces = self.snapshot.segments.chunk_by(|a, b| a.space == b.space);
        let ids = spaces.filter_map(|of_space| Some(of_space.first()?.index(self.lookup)));
        let searches = match cache.cached_lookup(&key, ids) {
            Some(CachedLookup::Rows(rows)) => return Ok(Some(rows)),
            Some(CachedLookup::Wide(searches)) => searches.saturating_add(1),
            None => 1,
        };
        if searches > 1 && most == FIRST_POSTINGS {
            // Searches save up the postings that they may read, so a repeated lookup gets its set at a bounded cost to each.
            cache.cache_lookup(&key, epoch, CachedLookup::Wide(searches));
            if !searches.is_power_of_two() || searches > REPEATS_MAX {
                return Ok(None);
            }
            most *= searches;
        }
        let rows = self.read(Source::Engine, most, most, meter).await?;
        match &rows {
            Some(rows) if rows.added() >= CACHED_POSTINGS_MIN || searches > 1 => {
                cache.cache_lookup(&key, epoch, CachedLookup::Rows(Arc::clone(rows)));
            }
            None if searches == 1 => cache.cache_lookup(&key, epoch, CachedLookup::Wide(1)),
            Some(_) | None => {}
        }
        Ok(rows)
    }

    /// All that its set depends on, if no segment is a partition.
    fn cache_key(&self) -> Vec<u8> {
        let segments = &self.snapshot.segments;
        let mut key = vec![u8::from(self.is_per_partition)];
        key.extend(self.lookup.index.to_le_bytes());
        key.extend(segments.len().to_le_bytes());
        for segment in segments {
            key.extend(segment.space.0.to_le_bytes());
            key.extend(segment.tokens.first.0.to_le_bytes());
            key.extend(segment.tokens.last.0.to_le_bytes());
        }
        let (kind, terms) = match &self.lookup.terms {
            TermSet::Exact(terms) => (0_u8, Vec::from_iter(terms)),
            TermSet::Ranges(ranges) => {
                let ends = ranges.iter().flat_map(|range| [&range.start, &range.end]);
                (1, Vec::from_iter(ends))
            }
        };
        key.push(kind);
        for term in terms {
            key.extend(term.len().to_le_bytes());
            key.extend_from_slice(term);
        }
        key
    }

    /// Reads fewer than `most` postings into a set for `expected` rows.
    async fn read(
        &self,
        source: Source,
        most: usize,
        expected: usize,
        meter: &mut Meter,
    ) -> Result<Option<Arc<RowSet>>, StorageError> {
        let read = LookupRead {
            lookup: self.lookup,
            source,
            reader: &self.snapshot.reader,
            is_per_partition: self.is_per_partition,
            rows: RowSet::new(expected),
            left: most,
            meter,
        };
        Ok(read.run(&self.snapshot.segments).await?.map(Arc::new))
    }
}

/// The posting sets of the memtables, each once.
fn distinct_sets<'s>(lookup: &'s Lookup, segments: &'s [Segment]) -> Vec<&'s PostingSet> {
    let mut sets = Vec::from_iter(segments.iter().flat_map(|one| one.sets(lookup)));
    sets.sort_by_key(|set| Arc::as_ptr(set));
    sets.dedup_by_key(|set| Arc::as_ptr(set));
    sets
}

/// Where postings are read.
#[derive(Clone, Copy)]
enum Source {
    Engine,
    Memtables,
}

struct LookupRead<'a> {
    lookup: &'a Lookup,
    source: Source,
    reader: &'a Reader,
    is_per_partition: bool,
    rows: RowSet,
    /// The postings that it may still read.
    left: usize,
    meter: &'a mut Meter,
}

impl LookupRead<'_> {
    /// `None` if the lookup has too many postings.
    async fn run(mut self, segments: &[Segment]) -> Result<Option<RowSet>, StorageError> {
        match &self.lookup.terms {
            TermSet::Exact(terms) => {
                for (segment, term) in segments
                    .iter()
                    .flat_map(|one| terms.iter().map(move |term| (one, term)))
                {
                    let key = |position: &[u8]| [term, position].concat();
                    let end = segment.end.as_deref().map_or_else(|| prefix_end(term), key);
                    self.read(&(key(&segment.start)..end), std::slice::from_ref(segment))
                        .await?;
                }
            }
            // These postings are not in the order of the table, so one pass serves all segments of a space.
            TermSet::Ranges(ranges) => {
                for of_space in segments.chunk_by(|a, b| a.space == b.space) {
                    for terms in ranges {
                        self.read(terms, of_space).await?;
                    }
                }
            }
        }
        self.rows.shrink();
        Ok((self.left > 0).then_some(self.rows))
    }

    /// Adds those postings between two keys that lie in the segments, which ascend in one space.
    async fn read(
        &mut self,
        keys: &Range<Vec<u8>>,
        segments: &[Segment],
    ) -> Result<(), StorageError> {
        match self.source {
            Source::Engine => self.read_stored(keys, segments).await,
            Source::Memtables => self.read_unflushed(keys, segments).await,
        }
    }

    async fn read_stored(
        &mut self,
        keys: &Range<Vec<u8>>,
        segments: &[Segment],
    ) -> Result<(), StorageError> {
        let Some(first) = segments.first().filter(|_| self.left > 0) else {
            return Ok(());
        };
        let id = first.index(self.lookup);
        let end = id.key(&[&keys.end]);
        let mut scan = self
            .reader
            .scan(id.key(&[&keys.start]), end, Direction::Forward)?;
        self.meter.work += SEEK_WORK;
        let mut has_more = true;
        while has_more && self.left > 0 {
            let (mut count, mut added) = (0, Some(()));
            has_more = scan.visit(|key, value| {
                added = StoredPosting::parse(key, value)
                    .and_then(|posting| self.add(posting.position, segments));
                count += 1;
                if count < BATCH && added.is_some() {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            })?;
            added.ok_or_else(damaged_posting)?;
            self.meter.yield_if_due().await;
        }
        Ok(())
    }

    async fn read_unflushed(
        &mut self,
        keys: &Range<Vec<u8>>,
        segments: &[Segment],
    ) -> Result<(), StorageError> {
        for set in distinct_sets(self.lookup, segments) {
            let mut from = Some(ShortKey::from(&keys.start[..]));
            while let Some(start) = from.filter(|_| self.left > 0) {
                from = self.add_unflushed(set, &start[..]..&keys.end[..], segments)?;
                self.meter.yield_if_due().await;
            }
        }
        Ok(())
    }

    /// Adds a batch, and returns the key behind it.
    fn add_unflushed(
        &mut self,
        set: &PostingSet,
        keys: Range<&[u8]>,
        segments: &[Segment],
    ) -> Result<Option<ShortKey>, StorageError> {
        let set = set.lock();
        let mut entries =
            set.range::<[u8], _>((Bound::Included(keys.start), Bound::Excluded(keys.end)));
        for (key, term_bytes) in entries.by_ref().take(BATCH) {
            let added = key
                .get(*term_bytes..)
                .and_then(|position| self.add(position, segments));
            added.ok_or_else(damaged_posting)?;
        }
        let next = entries.next().map(|(key, _)| key.clone());
        // The next batch may follow at once, and a write of the shard waits for this lock.
        parking_lot::MutexGuard::unlock_fair(set);
        Ok(next)
    }

    /// `None` if it is no position.
    #[inline]
    fn add(&mut self, position: &[u8], segments: &[Segment]) -> Option<()> {
        (self.left, self.meter.work) = (self.left.saturating_sub(1), self.meter.work + 1);
        let token = decode_token(*position.first_chunk()?);
        let segment = segments.get(segments.partition_point(|one| one.tokens.last < token));
        if segment.is_some_and(|one| one.tokens.first <= token) {
            let clustering = RowKey::of_position(position)?.clustering;
            self.rows.add(
                token,
                clustering_hash(clustering.filter(|_| !self.is_per_partition)),
            );
        }
        Some(())
    }
}
