//! Range tombstones of one partition: at each position the deletion that wins there.
//!
//! ```text
//! positions    ──────┬─────────┬─────┬──────────────
//! deletions    none  │   @5    │ @9  │     none
//! edges            (b, @5)  (e, @9) (f, none)
//! ```
//!
//! An edge exists only where the deletion changes.
//! So equal effect is equal content, and merging, which takes the larger deletion at each position, is
//! commutative, associative and idempotent.
//!
//! Cost: finding the deletion of a position is a binary search.
//! Merging takes a step for each edge of both sides between the first and the last one that is merged in, and moves
//! the edges behind them.
//! Many ranges that come one by one belong into [`RangeTombstoneRuns`].

mod chunk;
mod runs;

pub use chunk::RANGE_CHUNK_FORMAT;
pub(crate) use chunk::{put_deletion, take_deletion};
pub use runs::RangeTombstoneRuns;

use std::cmp::Ordering;

use crate::clustering::{ClusteringKey, Slice};
use crate::row::Deletion;

/// A deletion of all rows at positions from `start` up to but not including `end`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RangeTombstone {
    /// The first position.
    pub start: ClusteringKey,
    /// The first position after the range.
    pub end: ClusteringKey,
    /// The deletion.
    pub deletion: Deletion,
}

/// A range of a [`RangeTombstones`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RangeTombstoneRef<'a> {
    /// The first position.
    pub start: &'a [u8],
    /// The first position after the range.
    pub end: &'a [u8],
    /// The deletion.
    pub deletion: Deletion,
}

/// Disjoint ranges, ascending, neighbours with the same deletion joined.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RangeTombstones {
    /// Strictly ascending; each changes the deletion, and the last ends it.
    edges: Vec<Edge>,
}

/// A position at which the deletion changes.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Edge {
    at: ClusteringKey,
    /// The deletion from here up to the next edge.
    deletion: Option<Deletion>,
}

impl RangeTombstones {
    /// No ranges; allocates nothing.
    #[must_use]
    pub const fn new() -> Self {
        Self { edges: Vec::new() }
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.edges.is_empty()
    }

    /// How many disjoint ranges there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// The ranges, ascending.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = RangeTombstoneRef<'_>> {
        between(&self.edges)
    }

    /// The ranges within a slice, ascending; those that reach out of it are cut.
    pub fn within<'a>(
        &'a self,
        slice: &'a Slice,
    ) -> impl DoubleEndedIterator<Item = RangeTombstoneRef<'a>> {
        let (start, end) = (slice.start.as_bytes(), slice.end.as_bytes());
        let edge_at = |position: &[u8]| self.edges.partition_point(|edge| &edge.at[..] < position);
        // The range that begins before the slice may reach into it.
        let from = edge_at(start).saturating_sub(1);
        let to = self.edges.len().min(edge_at(end) + 1);
        let cut = between(self.edges.get(from..to).unwrap_or_default()).map(move |range| {
            RangeTombstoneRef {
                start: range.start.max(start),
                end: range.end.min(end),
                ..range
            }
        });
        cut.filter(|range| range.start < range.end)
    }

    /// The parts of the ranges within the given ascending slices.
    pub(crate) fn in_slices(&self, slices: &[Slice]) -> Self {
        let mut cut = Self::new();
        for range in slices.iter().flat_map(|slice| self.within(slice)) {
            cut.push(range);
        }
        cut
    }

    /// Whether this very deletion is the one that counts in the whole range.
    pub(crate) fn has(&self, range: RangeTombstoneRef<'_>) -> bool {
        let behind = self
            .edges
            .partition_point(|edge| edge.at.as_bytes() <= range.start);
        let ends_in_it = |edge: &Edge| edge.at.as_bytes() < range.end;
        self.deletion_before(behind) == Some(range.deletion)
            && !self.edges.get(behind).is_some_and(ends_in_it)
    }

    /// The deletion at `position`.
    #[must_use]
    pub fn covering(&self, position: &[u8]) -> Option<Deletion> {
        let behind = self
            .edges
            .partition_point(|edge| edge.at.as_bytes() <= position);
        self.deletion_before(behind)
    }

    /// The range that has `position`.
    #[must_use]
    pub fn range_at(&self, position: &[u8]) -> Option<RangeTombstoneRef<'_>> {
        let behind = self
            .edges
            .partition_point(|edge| edge.at.as_bytes() <= position);
        between(self.edges.get(behind.checked_sub(1)?..=behind)?).next()
    }

    /// The deletion that ends at an edge.
    fn deletion_before(&self, edge: usize) -> Option<Deletion> {
        self.edges.get(edge.checked_sub(1)?)?.deletion
    }

    /// Adds a range; where it overlaps others the larger deletion stays. An empty range adds nothing.
    pub fn add(&mut self, range: RangeTombstone) {
        self.merge(range.into());
    }

    /// Adds all ranges of `other`.
    pub fn merge(&mut self, other: Self) {
        let (Some(first), Some(last)) = (other.edges.first(), other.edges.last()) else {
            return;
        };
        if self.is_empty() {
            *self = other;
            return;
        }
        // Nothing changes before the first edge of `other` and behind its last.
        let from = self.edges.partition_point(|edge| edge.at < first.at);
        let to = self.edges.partition_point(|edge| edge.at <= last.at);
        let before = self.deletion_before(from);
        let touched: Vec<Edge> = self.edges.drain(from..to).collect();
        self.edges
            .splice(from..from, maximum(before, touched, other.edges));
    }

    /// Removes the ranges that a deletion of the whole partition shadows.
    pub fn shadow(&mut self, deletion: Deletion) {
        self.retain(|range| !deletion.shadows(range.deletion.timestamp));
    }

    /// Keeps the ranges that `keep` wants.
    pub fn retain(&mut self, mut keep: impl FnMut(RangeTombstoneRef<'_>) -> bool) {
        let mut kept = Self::new();
        for range in self.iter().filter(|range| keep(*range)) {
            kept.push(range);
        }
        *self = kept;
    }

    /// Adds a range that does not begin before the end of the others.
    fn push(&mut self, range: RangeTombstoneRef<'_>) {
        let RangeTombstoneRef {
            start,
            end,
            deletion,
        } = range;
        debug_assert!(start < end, "a range tombstone is not empty");
        let end = Edge {
            at: ClusteringKey::new(end),
            deletion: None,
        };
        let joined = self.edges.len().checked_sub(1);
        let before = joined.and_then(|last| self.deletion_before(last));
        match self.edges.last_mut() {
            Some(last) if last.at.as_bytes() == start => {
                // Neighbours with one deletion are joined, or equal effect would not be equal content.
                if before == Some(deletion) {
                    *last = end;
                    return;
                }
                last.deletion = Some(deletion);
            }
            last => {
                debug_assert!(
                    last.is_none_or(|last| last.at.as_bytes() < start),
                    "ranges are pushed in ascending order"
                );
                self.edges.push(Edge {
                    at: ClusteringKey::new(start),
                    deletion: Some(deletion),
                });
            }
        }
        self.edges.push(end);
    }

    /// About how many bytes the ranges take on the heap.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        let positions: usize = self.edges.iter().map(|edge| edge.at.heap_bytes()).sum();
        size_of_val(self.edges.as_slice()) + positions
    }
}

/// The ranges between edges.
fn between(edges: &[Edge]) -> impl DoubleEndedIterator<Item = RangeTombstoneRef<'_>> {
    edges.windows(2).filter_map(|pair| match pair {
        [from, to] => Some(RangeTombstoneRef {
            start: &from.at,
            end: &to.at,
            deletion: from.deletion?,
        }),
        _ => None,
    })
}

/// The edges of the larger of two deletions at each position. Of the first, `before` holds before its edges.
fn maximum(before: Option<Deletion>, one: Vec<Edge>, other: Vec<Edge>) -> Vec<Edge> {
    let mut out: Vec<Edge> = Vec::with_capacity(one.len() + other.len());
    let (mut one, mut other) = (one.into_iter().peekable(), other.into_iter().peekable());
    let (mut of_one, mut of_other) = (before, None);
    let mut largest = before;
    loop {
        let order = match (one.peek(), other.peek()) {
            (Some(a), Some(b)) => a.at.cmp(&b.at),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return out,
        };
        let mut at = None;
        if order.is_le()
            && let Some(edge) = one.next()
        {
            of_one = edge.deletion;
            at = Some(edge.at);
        }
        // No `else`: at a shared position both sides change before the maximum is taken.
        if order.is_ge()
            && let Some(edge) = other.next()
        {
            of_other = edge.deletion;
            at = Some(edge.at);
        }
        let deletion = of_one.max(of_other);
        // An edge that a larger deletion covers changes nothing, and is left out.
        if deletion != largest
            && let Some(at) = at
        {
            largest = deletion;
            out.push(Edge { at, deletion });
        }
    }
}

impl From<RangeTombstone> for RangeTombstones {
    fn from(range: RangeTombstone) -> Self {
        let mut one = Self::new();
        if range.start < range.end {
            one.push(RangeTombstoneRef {
                start: &range.start,
                end: &range.end,
                deletion: range.deletion,
            });
        }
        one
    }
}

impl FromIterator<RangeTombstone> for RangeTombstones {
    fn from_iter<I: IntoIterator<Item = RangeTombstone>>(ranges: I) -> Self {
        let mut runs = RangeTombstoneRuns::default();
        ranges.into_iter().for_each(|range| runs.add(range.into()));
        runs.merged()
    }
}
