//! Reading ahead for queries by index, whose few rows lie in many tablets: asked one by one, each would cost a round trip.

use std::collections::VecDeque;

use cql_mutation::{IndexedCondition, PageLimit, ReadCommand, ReadResult};
use cql_schema::{Index, Table};
use node_storage::LogPosition;

/// The most parts that are read side by side.
const WAVE_MAX: usize = 32;

/// The responses to the next parts of a page.
pub(crate) struct Prefetch {
    /// In the order of the parts; `None` where one failed.
    pub(crate) responses: VecDeque<Option<(ReadResult, LogPosition)>>,
    wave: usize,
}

impl Prefetch {
    /// `None` for a read that needs none.
    #[inline]
    pub(crate) fn of(table: &Table, command: &ReadCommand) -> Option<Self> {
        let is_sparse = command.rows.is_some()
            || (!table.indexes().is_empty()
                && IndexedCondition::of(table, command, Index::is_attached).is_some());
        is_sparse.then(|| Self {
            responses: VecDeque::new(),
            // Named rows are all wanted. Else the first part shows whether one is enough.
            wave: if command.rows.is_some() { WAVE_MAX } else { 1 },
        })
    }

    /// How many parts to read now. Waves grow for as long as their responses fit.
    pub(crate) fn next_wave(&mut self) -> usize {
        let wave = self.wave;
        self.wave = (wave * 4).min(WAVE_MAX);
        wave
    }

    /// The response to the next part, if it is complete and reaches no limit. Otherwise that part is read again, with what is
    /// left of the limits, so the page is the same as without reading ahead.
    pub(crate) fn next_within(
        &mut self,
        page: PageLimit,
        rows_left: u64,
    ) -> Option<(ReadResult, LogPosition)> {
        let next = self.responses.pop_front()?;
        let next = next.filter(|(rows, _)| {
            rows.more.is_none()
                && rows.row_count() < rows_left
                && page.remaining_after(rows).is_some()
        });
        if next.is_none() {
            self.wave = 1;
        }
        next
    }
}
