//! Cursors over the positions that a lookup finds, in the order of the table.

use std::collections::BTreeSet;
use std::ops::Bound;

use cql_mutation::Lookup;
use node_layout::error::StorageError;
use node_layout::long_keys::Reader;
use node_layout::yield_now::yield_now;

use super::layout::{ShortKey, damaged_posting, partition_of};
use super::memtable::PostingSet;
use super::segment::Segment;
use super::stored_term::{StoredTerm, first_shared_token, token_of};

/// Opening a scan is as much work as so many postings.
pub(super) const SEEK_WORK: u64 = 32;

/// Postings that are as much work as one row.
pub const POSTINGS_PER_ROW: u64 = 8;

/// The work of one turn of the shard.
const TURN_WORK: u64 = 128 * POSTINGS_PER_ROW;

/// Counts the work of a search, in postings, and divides it into turns.
#[derive(Debug, Default)]
pub(crate) struct Meter {
    pub work: u64,
    turn_start: u64,
}

impl Meter {
    pub(super) async fn yield_if_due(&mut self) {
        if self.work - self.turn_start >= TURN_WORK {
            yield_now().await;
            self.turn_start = self.work;
        }
    }
}

/// Where a cursor gets its positions.
enum Source {
    Stored(StoredTerm),
    /// The postings of one term in a memtable.
    Unflushed {
        set: PostingSet,
        term: Vec<u8>,
    },
    /// Positions that were gathered from many terms.
    Sorted(BTreeSet<ShortKey>),
}

struct Cursor {
    source: Source,
    /// Empty before the first seek.
    position: Vec<u8>,
}

impl Cursor {
    /// Goes to the first position at or behind `target`; `false` if the segment has none.
    fn seek(
        &mut self,
        target: &[u8],
        segment: &Segment,
        reader: &Reader,
        meter: &mut Meter,
    ) -> Result<bool, StorageError> {
        if self.position.as_slice() >= target {
            return Ok(true);
        }
        self.position.clear();
        match &mut self.source {
            Source::Stored(stored) => {
                let found = stored.seek(target, segment, reader, meter)?;
                self.position.extend_from_slice(found.unwrap_or_default());
            }
            Source::Unflushed { set, term } => {
                meter.work += 2;
                let from: ShortKey = term.iter().chain(target).copied().collect();
                let set = set.lock();
                let found = set
                    .range(from..)
                    .next()
                    .and_then(|(key, _)| key.strip_prefix(term.as_slice()));
                self.position.extend(
                    found
                        .filter(|found| !segment.is_behind(found))
                        .unwrap_or_default(),
                );
            }
            Source::Sorted(positions) => {
                meter.work += 1;
                let found = positions
                    .range::<[u8], _>((Bound::Included(target), Bound::Unbounded))
                    .next();
                self.position.extend(found.into_iter().flatten());
            }
        }
        Ok(!self.position.is_empty())
    }
}

/// The union of all postings of one lookup, in memtables and in the engine.
pub(super) struct Union {
    cursors: Vec<Cursor>,
    pub(super) is_per_partition: bool,
    /// The last position that it has, if there were too many to hold.
    pub(super) horizon: Option<ShortKey>,
}

impl Union {
    fn new(
        lookup: &Lookup,
        sources: impl Iterator<Item = Source>,
        horizon: Option<ShortKey>,
    ) -> Self {
        Self {
            cursors: sources
                .map(|source| Cursor {
                    source,
                    position: Vec::new(),
                })
                .collect(),
            is_per_partition: lookup.is_per_partition,
            horizon,
        }
    }

    /// Reads nothing yet.
    pub(super) fn of_terms(lookup: &Lookup, terms: &[Vec<u8>], segment: &Segment) -> Self {
        let sources = terms.iter().flat_map(|term| {
            let stored = StoredTerm::new(segment.index(lookup), term.clone());
            let unflushed = segment.sets(lookup).map(|set| Source::Unflushed {
                set: PostingSet::clone(set),
                term: term.clone(),
            });
            unflushed.chain([Source::Stored(stored)])
        });
        Self::new(lookup, sources, None)
    }

    pub(super) fn of_positions(
        lookup: &Lookup,
        positions: BTreeSet<ShortKey>,
        is_cut: bool,
    ) -> Self {
        let horizon = positions.last().filter(|_| is_cut).cloned();
        Self::new(lookup, std::iter::once(Source::Sorted(positions)), horizon)
    }

    /// How many rows it has, if they were gathered from a range.
    pub(super) fn gathered_rows(&self) -> Option<usize> {
        match &self.cursors.first()?.source {
            Source::Sorted(positions) => (!self.is_per_partition).then_some(positions.len()),
            Source::Stored(_) | Source::Unflushed { .. } => None,
        }
    }

    /// The first position at or behind `target` that it has. Of a lookup per partition that is `target` itself if its partition
    /// has a posting, and else the beginning of the next such partition. Targets ascend.
    pub(super) fn seek<'a>(
        &'a mut self,
        target: &'a [u8],
        segment: &Segment,
        reader: &Reader,
        meter: &mut Meter,
    ) -> Result<Option<&'a [u8]>, StorageError> {
        let from = if self.is_per_partition {
            partition_of(target).unwrap_or(target)
        } else {
            target
        };
        let mut at = 0;
        while let Some(cursor) = self.cursors.get_mut(at) {
            if cursor.seek(from, segment, reader, meter)? {
                at += 1;
            } else {
                self.cursors.swap_remove(at);
            }
        }
        match self
            .cursors
            .iter()
            .map(|cursor| cursor.position.as_slice())
            .min()
        {
            Some(found) if self.is_per_partition => Ok(Some(
                partition_of(found).ok_or_else(damaged_posting)?.max(target),
            )),
            found => Ok(found),
        }
    }

    /// Raises `target` past the tokens that only one of two unions has, as far as they have read ahead. Most of an intersection
    /// is this, and comparing numbers is several times as fast as seeking.
    #[inline]
    pub(super) fn skip_unshared_tokens(
        &mut self,
        other: &mut Self,
        target: &mut Vec<u8>,
        meter: &mut Meter,
    ) {
        let ([one], [other]) = (&mut self.cursors[..], &mut other.cursors[..]) else {
            return;
        };
        let (Source::Stored(own), Source::Stored(others)) = (&mut one.source, &mut other.source)
        else {
            return;
        };
        let (at, others_at) = (token_of(&one.position), token_of(&other.position));
        let token = first_shared_token((at, own), (others_at, others), meter);
        if token > token_of(target) {
            target.clear();
            target.extend(token.to_be_bytes());
        }
    }

    /// Whether a memtable has this position, and whether the engine has it, after a seek to it.
    pub(super) fn holders(&self, position: &[u8]) -> [bool; 2] {
        let here = self
            .cursors
            .iter()
            .filter(|cursor| cursor.position == position);
        here.fold(
            [self.is_per_partition; 2],
            |[unflushed, stored], cursor| match cursor.source {
                Source::Unflushed { .. } => [true, stored],
                Source::Stored(_) => [unflushed, true],
                Source::Sorted(_) => [true; 2],
            },
        )
    }
}
