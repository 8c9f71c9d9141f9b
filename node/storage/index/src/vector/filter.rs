//! The rows that the indexes of a filter name. A search needs them in no order, so each posting is read once, and none is kept.

use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

use backend::Direction;
use cql_mutation::{Lookup, TermSet, prefix_end};
use cql_types::decode_token;
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;

use super::row_set::{RowSet, clustering_hash};
use crate::cursor::{Meter, SEEK_WORK};
use crate::layout::{RowKey, ShortKey, StoredPosting, damaged_posting};
use crate::memtable::PostingSet;
use crate::segment::{IndexSnapshot, Segment};

/// A lookup with more postings is left out at first, since the nearest rows may well pass it.
const FIRST_POSTINGS: usize = 2_048;

/// Of several wide lookups, each gets so many times as many until the narrowest is found.
const GROWTH: usize = 8;

/// Postings that are read without a pause.
const BATCH: usize = 256;

/// What the lookups of a filter say about its rows.
#[derive(Default)]
pub struct FilterRows {
    /// A row that passes is in each.
    pub sets: Vec<RowSet>,
    /// Whether lookups were left out for their many postings.
    pub has_wide_lookups: bool,
}

impl FilterRows {
    /// Reads the narrow lookups, and wide ones until it has `least` sets. With `is_per_partition`, the sets hold partitions.
    /// Also returns its work, in postings.
    pub async fn read(
        snapshot: &IndexSnapshot,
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
                let read = LookupRead {
                    lookup,
                    reader: &snapshot.reader,
                    is_per_partition: is_per_partition || lookup.is_per_partition,
                    rows: RowSet::new(most),
                    left: most,
                    meter: &mut meter,
                };
                match read.run(&snapshot.segments).await? {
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

struct LookupRead<'a> {
    lookup: &'a Lookup,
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
        let mut sets = Vec::from_iter(segments.iter().flat_map(|one| one.sets(self.lookup)));
        sets.sort_by_key(|set| Arc::as_ptr(set));
        sets.dedup_by_key(|set| Arc::as_ptr(set));
        for set in sets {
            let mut from = Some(ShortKey::from_slice(&keys.start));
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
        Ok(entries.next().map(|(key, _)| key.clone()))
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
