//! Merges the feeds of strongly consistent tables into whole transactions, in the order of their commit times.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use crate::feed::change::{Change, Page};
use crate::feed::position::{Place, Position};

/// What one transaction did to one table.
pub(super) struct Part {
    /// By its index among the merged tables.
    pub(super) table: usize,
    pub(super) changes: Vec<Change>,
    /// The position behind it.
    pub(super) position: Position,
}

/// The parts of a transaction, of which there is at least one.
pub(super) type Transaction = Vec<Part>;

/// Divides the changes of a page, which never ends within a transaction.
pub(super) fn parts(table: usize, changes: Vec<Change>) -> VecDeque<Part> {
    let identity = |change: &Change| (change.captured_at, change.transaction_id());
    let mut parts = VecDeque::<Part>::new();
    for change in changes {
        let position = change.position.clone().unwrap_or_default();
        match parts.back_mut() {
            Some(part) if part.changes.last().map(identity) == Some(identity(&change)) => {
                part.position = position;
                part.changes.push(change);
            }
            _ => parts.push_back(Part {
                table,
                changes: vec![change],
                position,
            }),
        }
    }
    parts
}

struct Queue {
    parts: VecDeque<Part>,
    /// Up to where the feed has been read.
    read: Position,
    /// The frontier at the cut, until the feed has been read up to there.
    end: Option<Position>,
}

/// It holds at most one page of each table.
#[derive(Default)]
pub(super) struct Merge {
    queues: Vec<Queue>,
    /// The first part of each queue that has any.
    heads: BinaryHeap<Reverse<(Place, usize)>>,
    /// The tables that have no part, but may have more within the cut.
    drained: Vec<usize>,
    /// The last microsecond of the cut.
    until: i64,
}

impl Merge {
    /// Adds a table that has the changes up to a position.
    pub(super) fn join(&mut self, read: Position) {
        self.queues.push(Queue {
            parts: VecDeque::new(),
            read,
            end: None,
        });
    }

    /// Goes on to the next [cut](super::cut), once all transactions of the last one have been taken.
    pub(super) fn extend(&mut self, frontiers: Vec<Position>, until: i64) {
        assert!(self.drained.is_empty() && frontiers.len() == self.queues.len());
        self.until = until;
        for (table, (queue, end)) in self.queues.iter_mut().zip(frontiers).enumerate() {
            // A frontier at the same place differs after a truncation or a gap, which only a page reports.
            queue.end =
                Some(end).filter(|end| *end != queue.read && end.place() >= queue.read.place());
            if queue.parts.is_empty() && queue.end.is_some() {
                self.drained.push(table);
            }
        }
    }

    fn queue(&mut self, table: usize) -> &mut Queue {
        self.queues.get_mut(table).expect("the table has joined")
    }

    fn refile(&mut self, table: usize) {
        let queue = self.queue(table);
        if let Some(place) = queue.parts.front().map(|part| part.position.place()) {
            self.heads.push(Reverse((place, table)));
        } else if queue.end.is_some() {
            self.drained.push(table);
        }
    }

    /// The tables whose next pages are needed, with the positions between which these lie.
    pub(super) fn wanted(&self) -> Vec<(usize, [Position; 2])> {
        let range = |table: &usize| {
            let queue = self.queues.get(*table)?;
            Some((*table, [queue.read.clone(), queue.end.clone()?]))
        };
        self.drained.iter().filter_map(range).collect()
    }

    /// Adds the page of a [wanted](Self::wanted) table.
    pub(super) fn add(&mut self, table: usize, page: Page) {
        self.drained.retain(|other| *other != table);
        let queue = self.queue(table);
        assert!(queue.parts.is_empty());
        queue
            .end
            .take_if(|end| page.position.place() >= end.place());
        (queue.parts, queue.read) = (parts(table, page.changes), page.position);
        self.refile(table);
    }

    /// The next transaction; `None` if pages are wanted first, or the cut is reached.
    pub(super) fn next(&mut self) -> Option<Transaction> {
        let Reverse((place, _)) = *self.heads.peek()?;
        if !self.drained.is_empty() || place.0 > self.until {
            return None;
        }
        let mut transaction = Vec::new();
        while let Some(&Reverse((own, table))) = self.heads.peek()
            && own == place
        {
            self.heads.pop();
            transaction.extend(self.queue(table).parts.pop_front());
            self.refile(table);
        }
        Some(transaction)
    }

    /// The position of a table whose changes have all been taken.
    pub(super) fn idle_position(&self, table: usize) -> Option<&Position> {
        let queue = self.queues.get(table)?;
        queue.parts.is_empty().then_some(&queue.read)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn position(time: i64, order: u64) -> Position {
        Position(
            [&[1][..], &time.to_be_bytes(), &order.to_be_bytes()]
                .concat()
                .into(),
        )
    }

    /// Up to `limit` transactions of two changes each, as a feed gives them.
    fn page(log: &[(i64, u64)], [after, end]: [&Position; 2], limit: usize) -> Page {
        let (mut changes, mut last) = (Vec::new(), after.clone());
        let later = log.iter().map(|(time, order)| position(*time, *order));
        for own in later.filter(|own| own.place() > after.place()).take(limit) {
            for position in [last, own.clone()] {
                changes.push(Change {
                    captured_at: own.micros(),
                    id: Some(cql_types::Uuid::from_u64_pair(0, own.place().1 << 16)),
                    position: Some(position),
                    ..Change::default()
                });
            }
            last = own;
        }
        let position = if changes.is_empty() {
            end.clone()
        } else {
            last
        };
        Page { changes, position }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 500, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn transactions_come_whole_and_in_order_however_the_pages_are_cut(
            tables_of in prop::collection::btree_map((1..9_i64, 0..3_u64), 1..8_usize, 0..20),
            limit in 1..4_usize,
        ) {
            let log = |table: usize| Vec::from_iter(tables_of.iter().filter(|(_, all)| *all >> table & 1 == 1).map(|(key, _)| *key));
            let (end, mut merge, mut merged) = (position(9, u64::MAX), Merge::default(), Vec::new());
            (0..3).for_each(|_| merge.join(position(0, 0)));
            for until in [4, 9] {
                merge.extend(vec![end.clone(); 3], until);
                loop {
                    if let Some((table, [after, end])) = merge.wanted().pop() {
                        merge.add(table, page(&log(table), [&after, &end], limit));
                    } else if let Some(parts) = merge.next() {
                        prop_assert!(parts.iter().all(|part| part.changes.len() == 2));
                        merged.push((parts[0].position.place(), parts.iter().map(|part| 1 << part.table).sum::<usize>()));
                    } else {
                        break;
                    }
                }
                prop_assert_eq!(&merged, &Vec::from_iter(tables_of.clone().into_iter().filter(|(place, _)| place.0 <= until)));
            }
            prop_assert!((0..3).all(|table| merge.idle_position(table) == Some(&end)));
        }
    }
}
