//! The changes since a sequence number (C43): all entries of the SSTables that have a new one.

use std::ops::{Bound, Range};
use std::sync::Arc;

use backend::{ChangeVisitor, Changes, Direction, Error, ReadOptions, Scan as _, Visited};

use crate::scan::{Bounds, MergingScan};
use crate::state::estimate;
use crate::view::{OnLoss, ThreadView, View};

/// The SSTables of a view from a sequence number on.
pub(crate) struct NewerSstables {
    view: Arc<ThreadView>,
    sequence: u64,
}

impl NewerSstables {
    pub(crate) fn new(view: View, sequence: u64) -> Self {
        Self {
            view: Arc::new(ThreadView(view)),
            sequence,
        }
    }
}

impl Changes for NewerSstables {
    fn restricted_to(&self, ranges: &[Range<Vec<u8>>]) -> Option<Arc<dyn Changes>> {
        Some(Arc::new(Self {
            view: self.view.restricted_to(ranges),
            sequence: self.sequence,
        }))
    }

    fn visit(
        &self,
        start: &[u8],
        end: &[u8],
        visitor: &mut ChangeVisitor<'_>,
    ) -> Result<(), Error> {
        let (start, end) = (Bound::Included(start), Bound::Excluded(end));
        let bounds = Bounds::new(start, end, Direction::Forward).since(self.sequence);
        let (view, options) = (Arc::clone(&self.view), ReadOptions::default());
        let mut scan = MergingScan::new(view, bounds, OnLoss::Fail, options, None);
        scan.visit(&mut |key, value| visitor(key, Visited::Changed(value)))
    }

    fn is_worth_reading(&self, start: &[u8], end: &[u8]) -> bool {
        let groups = self.view.0.version.groups_in(start, Some(end));
        let (mut newer, mut older) = (0_u64, 0_u64);
        for run in groups.flat_map(|group| &group.runs) {
            for sstable in run.overlapping(start, Some(end)) {
                let bytes = if *start <= *sstable.start && *sstable.end <= *end {
                    sstable.bytes
                } else {
                    estimate(sstable, start.max(&sstable.start), end.min(&sstable.end))
                };
                if sstable.sequence < self.sequence {
                    older += bytes;
                } else {
                    newer += bytes;
                }
            }
        }
        newer <= older
    }
}
