//! A position among range tombstones that outlives the step of a job.

use std::sync::Arc;

use cql_mutation::{ClusteringKey, RangeTombstoneRef, RangeTombstones, Slice};

/// Passes over shared ranges in ascending order.
#[derive(Clone)]
pub(super) struct RangeCursor {
    pub(super) ranges: Arc<RangeTombstones>,
    rest: Slice,
}

impl RangeCursor {
    pub(super) fn new(ranges: Arc<RangeTombstones>) -> Self {
        let last = ranges.iter().next_back();
        let rest = Slice {
            start: ClusteringKey::default(),
            end: last.map(|last| last.end.into()).unwrap_or_default(),
        };
        Self { ranges, rest }
    }

    pub(super) fn peek(&self) -> Option<RangeTombstoneRef<'_>> {
        self.ranges.within(&self.rest).next()
    }

    pub(super) fn advance(&mut self) {
        if let Some(end) = self.peek().map(|range| ClusteringKey::new(range.end)) {
            self.rest.start = end;
        }
    }

    /// The end of the last range that it has passed.
    pub(super) fn passed(&self) -> &[u8] {
        &self.rest.start
    }

    pub(super) fn rewind(&mut self) {
        self.rest.start = ClusteringKey::default();
    }
}
