//! Ends a page of a scan of many small parts once half of its timeout has passed.
//!
//! The pager ends a page only where a response leaves off within its part, because a paging state must name a partition. So
//! a late part is asked for one row, and the page ends behind that. Empty parts have no partition to name, and are read on.

use std::ops::Bound;

use cql_mutation::{Partitions, Position, ReadCommand, ReadResult};
use cql_types::Token;
use node_replica::ReadMode;

/// The bounds of a page of a scan that its caller can resume.
pub(super) struct LateScan<'c> {
    resume: Option<&'c Position>,
    end: Bound<Token>,
}

impl<'c> LateScan<'c> {
    /// Returns `None` unless the command is a scan.
    pub(super) fn of(command: &'c ReadCommand) -> Option<Self> {
        let Partitions::Range { end, .. } = command.partitions else {
            return None;
        };
        let resume = command.resume.as_deref();
        Some(Self { resume, end })
    }

    /// The response that ends the page without another request, if the page has already advanced into this part.
    pub(super) fn end_within(&self, part: &ReadCommand, mode: ReadMode) -> Option<ReadResult> {
        let at = part.resume.as_deref().filter(|_| mode == ReadMode::Paged)?;
        let is_start = |start: &Position| start.key == at.key && start.clustering == at.clustering;
        if self.resume.is_some_and(is_start) {
            return None;
        }
        let mut response = ReadResult::default();
        response.more.clone_from(&part.resume);
        Some(response)
    }

    /// The read of the first row of a part. The last part is not cut, because one response may complete the scan.
    pub(super) fn first_row_of(&self, part: &ReadCommand) -> Option<Box<ReadCommand>> {
        let is_last = matches!(part.partitions, Partitions::Range { end, .. } if end == self.end);
        (part.resume.is_none() && !is_last).then(|| {
            let mut first = Box::new(part.clone());
            first.page.visits = 1;
            first
        })
    }
}
