//! Range tombstones that come one by one, as a memtable gets them.

use std::sync::Arc;

use super::RangeTombstones;
use crate::row::Deletion;

/// Runs with more edges together than this are not merged, so that adding a range never takes long.
const MERGED_EDGES_MAX: usize = 8_192;

/// Range tombstones in sorted runs, like the runs of an LSM tree: each is at least twice as long as the next.
///
/// Adding a range costs `O(log n)` on average, whatever it overlaps, since each edge is merged again only
/// when its run has grown by half.
/// Runs are shared and never change, so a clone is the state of one moment and costs a counter for each run.
#[derive(Debug, Clone, Default)]
pub struct RangeTombstoneRuns {
    runs: Vec<Arc<RangeTombstones>>,
    bytes: usize,
}

impl RangeTombstoneRuns {
    /// Whether there are no ranges.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Adds ranges; where they overlap others the larger deletion counts.
    pub fn add(&mut self, ranges: RangeTombstones) {
        if ranges.is_empty() {
            return;
        }
        let mut newest = ranges;
        while let Some(older) = self.runs.last()
            && older.edges.len() < 2 * newest.edges.len()
            && older.edges.len() + newest.edges.len() <= MERGED_EDGES_MAX
            && let Some(older) = self.runs.pop()
        {
            self.bytes -= older.heap_bytes();
            let mut merged = Arc::unwrap_or_clone(older);
            merged.merge(newest);
            newest = merged;
        }
        self.bytes += newest.heap_bytes();
        self.runs.push(Arc::new(newest));
    }

    /// Adds the runs of `other` and shares them, for a reader.
    pub fn share(&mut self, other: &Self) {
        self.runs.extend(other.runs.iter().cloned());
        self.bytes += other.bytes;
    }

    /// The runs, of which each has its own ranges.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = &RangeTombstones> {
        self.runs.iter().map(|run| &**run)
    }

    /// The deletion at `position`.
    #[must_use]
    pub fn covering(&self, position: &[u8]) -> Option<Deletion> {
        let found = self.runs.iter().map(|run| run.covering(position));
        found.max().flatten()
    }

    /// All ranges in one list.
    #[must_use]
    pub fn merged(&self) -> RangeTombstones {
        let mut runs: Vec<RangeTombstones> = self.runs.iter().map(|run| (**run).clone()).collect();
        // Neighbours first, so that no run is merged more often than there are doublings.
        while runs.len() > 1 {
            let mut pairs = runs.into_iter();
            runs = std::iter::from_fn(|| {
                let mut one = pairs.next()?;
                one.merge(pairs.next().unwrap_or_default());
                Some(one)
            })
            .collect();
        }
        runs.pop().unwrap_or_default()
    }

    /// About how many bytes the ranges take on the heap; known, not counted.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        self.bytes + size_of_val(self.runs.as_slice())
    }
}

impl From<RangeTombstones> for RangeTombstoneRuns {
    fn from(ranges: RangeTombstones) -> Self {
        let mut runs = Self::default();
        runs.add(ranges);
        runs
    }
}

#[cfg(test)]
mod tests {
    use cql_types::{Seconds, WriteTime};

    use super::*;
    use crate::clustering::ClusteringKey;
    use crate::range::RangeTombstone;

    fn range(start: u32, end: u32, timestamp: i64) -> RangeTombstone {
        RangeTombstone {
            start: ClusteringKey::new(&start.to_be_bytes()),
            end: ClusteringKey::new(&end.to_be_bytes()),
            deletion: Deletion {
                timestamp: WriteTime(timestamp),
                deleted_at: Seconds(0),
            },
        }
    }

    /// The edges that were merged while the ranges came.
    fn merged_edges(ranges: impl Iterator<Item = RangeTombstone>) -> (RangeTombstoneRuns, usize) {
        let (mut runs, mut merged) = (RangeTombstoneRuns::default(), 0);
        for range in ranges {
            let before: Vec<Arc<RangeTombstones>> = runs.runs.clone();
            runs.add(range.into());
            let kept = |run: &&Arc<RangeTombstones>| before.iter().any(|old| Arc::ptr_eq(old, run));
            let new = runs.runs.iter().filter(|run| !kept(run));
            merged += new.map(|run| run.edges.len()).sum::<usize>();
        }
        (runs, merged)
    }

    #[test]
    fn old_wide_ranges_over_new_narrow_ones_touch_few_edges() {
        const COUNT: u32 = 3_000;
        let narrow = |n| range(COUNT + n * 3, COUNT + n * 3 + 1, 1_000_000);
        // Each is wider than the one before, and newer, so that it wins in all gaps.
        let wide = |n: u32| range(COUNT - n, COUNT * 5 + n, i64::from(n));
        let all = (0..COUNT).map(narrow).chain((1..COUNT).map(wide));
        let (runs, merged) = merged_edges(all.clone());
        // A run of 8,192 edges takes 13 doublings; a list that is always whole would be 27 million.
        assert!(merged < 2 * 2 * COUNT as usize * 14, "{merged} edges");
        assert!(runs.runs.len() < 16, "{} runs", runs.runs.len());
        assert_eq!(runs.merged(), {
            let mut simple = RangeTombstones::new();
            (1..COUNT)
                .rev()
                .map(wide)
                .for_each(|range| simple.add(range));
            simple.merge((0..COUNT).map(narrow).collect());
            simple
        });
        let counted: usize = runs.runs.iter().map(|run| run.heap_bytes()).sum();
        assert_eq!(runs.bytes, counted);
    }

    #[test]
    fn a_reader_keeps_what_it_shared() {
        let mut runs = RangeTombstoneRuns::from(RangeTombstones::from(range(1, 5, 7)));
        let mut seen = RangeTombstoneRuns::default();
        seen.share(&runs);
        runs.add(range(0, 9, 8).into());
        let at = |runs: &RangeTombstoneRuns, position: u32| {
            runs.covering(&position.to_be_bytes())
                .map(|deletion| deletion.timestamp)
        };
        assert_eq!((at(&seen, 2), at(&seen, 6)), (Some(WriteTime(7)), None));
        assert_eq!(
            (at(&runs, 2), at(&runs, 6)),
            (Some(WriteTime(8)), Some(WriteTime(8)))
        );
    }
}
