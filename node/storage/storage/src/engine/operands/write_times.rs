//! The latest write time that the SSTables around a position may have for a view row.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use backend::Sstable;
use cql_types::{Space, WriteTime};

use crate::engine::properties::format::{Properties, SpaceRecord, position_of};

/// The positions of an SSTable, and its latest write time in one space. Spans are ordered by that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Span {
    latest: WriteTime,
    first: u128,
    last: u128,
}

impl Span {
    /// The time is [`WriteTime::MAX`] if the SSTable may have what no generation replaces: a bare row deletion, which a merge
    /// keeps, or the parts of a large row, which only a read can find and delete.
    pub(super) fn of(sstable: &Sstable<'_>, space: Space) -> Self {
        let latest_of = |record: SpaceRecord| {
            if record.has_other_entries || record.rows.has_row_deletion() {
                WriteTime::MAX
            } else {
                record.rows.max_timestamp
            }
        };
        let latest = Properties::parse(sstable.properties).map_or(WriteTime::MAX, |properties| {
            let records = properties.spaces(space..=space);
            records.map(latest_of).max().unwrap_or(WriteTime::MIN)
        });
        Self {
            latest,
            first: position_of(sstable.first_key),
            last: position_of(sstable.last_key),
        }
    }
}

/// It goes by position, because the tablets of other shards were flushed at other times.
#[derive(Default)]
pub(super) struct WriteTimes {
    /// The next one to begin comes last.
    ahead: Vec<Span>,
    /// Those that have begun. One that has ended is removed when it comes to the top.
    begun: BinaryHeap<Span>,
}

impl WriteTimes {
    pub(super) fn new(mut ahead: Vec<Span>) -> Self {
        ahead.sort_unstable_by_key(|span| Reverse(span.first));
        Self {
            ahead,
            begun: BinaryHeap::new(),
        }
    }

    /// Positions ascend.
    pub(super) fn advance_to(&mut self, position: u128) {
        while let Some(span) = self.ahead.pop_if(|span| span.first <= position) {
            self.begun.push(span);
        }
        while self.begun.peek().is_some_and(|span| span.last < position) {
            self.begun.pop();
        }
    }

    pub(super) fn latest_here(&self) -> WriteTime {
        self.begun.peek().map_or(WriteTime::MIN, |span| span.latest)
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn the_time_is_the_latest_of_the_spans_around_a_position() {
        let mut rng = SeededRng::new(1);
        for _ in 0..200 {
            let spans = Vec::from_iter((0..rng.below(12)).map(|_| {
                let first = u128::from(rng.below(100));
                Span {
                    latest: WriteTime(rng.below(20).cast_signed()),
                    first,
                    last: first + u128::from(rng.below(30)),
                }
            }));
            let (mut times, mut position) = (WriteTimes::new(spans.clone()), 0_u128);
            while position < 140 {
                times.advance_to(position);
                let is_around = |span: &&Span| (span.first..=span.last).contains(&position);
                let latest = spans.iter().filter(is_around).map(|span| span.latest).max();
                assert_eq!(times.latest_here(), latest.unwrap_or(WriteTime::MIN));
                position += u128::from(rng.below(8));
            }
        }
    }
}
