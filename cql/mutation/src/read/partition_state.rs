//! The state of a reconciler within its current partition.

use std::borrow::Cow;

use cql_types::{PartitionKey, Token};

use super::result::put_partition;
use super::{Order, Position, ReadCommand};
use crate::clustering::{ClusteringKey, PARTITION_END, PARTITION_START, Slice};
use crate::header::RangeChunks;
use crate::range::{RangeTombstoneRef, RangeTombstoneRuns};
use crate::row::{Deletion, RowRef};

/// The partition being read.
#[derive(Debug)]
pub(super) struct PartitionState<'c> {
    pub(super) key: Cow<'c, PartitionKey>,
    pub(super) token: Token,
    pub(super) slices: Cow<'c, [Slice]>,
    /// How many of them come before the last row that was located, in reading order.
    pub(super) passed_slices: usize,
    pub(super) deletion: Option<Deletion>,
    pub(super) tombstones: RangeTombstoneRuns,
    pub(super) stored_ranges: RangeChunks,
    /// The deletion of a range at the row that the sources stand on, of ranges that only they know.
    pub(super) stored_deletion: Option<Deletion>,
    /// The deletion of a range at the last row that was looked at.
    pub(super) range_deletion: Option<Deletion>,
    /// The static row with the columns that are read; empty if there is none.
    pub(super) static_row: Vec<u8>,
    pub(super) rows_left: u64,
    /// Whether the partition item is in the buffer.
    pub(super) announced: bool,
    /// Whether a row exists in it, shown or filtered out.
    pub(super) has_rows: bool,
    /// Whether this answer has looked at a row of it.
    pub(super) has_scanned: bool,
    /// The last row that was looked at, by this answer or the one before.
    pub(super) last: ClusteringKey,
    pub(super) is_done: bool,
}

impl PartitionState<'_> {
    /// The deletion of a range at the row that the sources stand on.
    #[inline]
    pub(super) fn range_deletion_at(&self, key: &[u8]) -> Option<Deletion> {
        if self.tombstones.is_empty() {
            self.stored_deletion
        } else {
            self.stored_deletion.max(self.tombstones.covering(key))
        }
    }

    /// The latest deletion at a row, of the partition or of a range that is at hand.
    pub(super) fn deleted_range_at(&self, key: &[u8]) -> Option<RangeTombstoneRef<'_>> {
        let whole = self.deletion.map(|deletion| RangeTombstoneRef {
            start: PARTITION_START,
            end: PARTITION_END,
            deletion,
        });
        let ranges = self.tombstones.iter().filter_map(|run| run.range_at(key));
        ranges.chain(whole).max_by_key(|range| range.deletion)
    }

    /// Puts the partition item before its first row.
    pub(super) fn announce(&mut self, out: &mut Vec<u8>) {
        if !self.announced {
            self.announced = true;
            put_partition(out, self.token, self.key.as_bytes(), &self.static_row);
        }
    }

    pub(super) fn visible_static_row(&self) -> Option<RowRef<'_>> {
        (!self.static_row.is_empty()).then(|| RowRef::trusted(&self.static_row))
    }

    /// Where the next row lies relative to the slices. Rows come in reading order.
    pub(super) fn locate(&mut self, key: &[u8], order: Order) -> SlicePosition {
        self.passed_slices = self.slices_before(key, order);
        match (self.slice(order), order) {
            (None, _) => SlicePosition::Behind,
            (Some(slice), Order::Forward) if key < slice.start.as_bytes() => {
                SlicePosition::Before(slice.start.clone())
            }
            (Some(slice), Order::Reverse) if slice.end.as_bytes() <= key => {
                SlicePosition::Before(slice.end.clone())
            }
            (Some(_), _) => SlicePosition::Inside,
        }
    }

    /// The slice in or before which the last row was located.
    #[inline]
    pub(super) fn slice(&self, order: Order) -> Option<&Slice> {
        nth_slice(&self.slices, order, self.passed_slices)
    }

    /// Whether the next row lies behind the last slice.
    pub(super) fn is_behind_slices(&self, key: &[u8], order: Order) -> bool {
        self.slices_before(key, order) == self.slices.len()
    }

    #[inline]
    fn slices_before(&self, key: &[u8], order: Order) -> usize {
        let is_passed = |slice: &Slice| match order {
            Order::Forward => slice.end.as_bytes() <= key,
            Order::Reverse => key < slice.start.as_bytes(),
        };
        count_passed(&self.slices, order, self.passed_slices, is_passed)
    }
}

/// The slice with this number in reading order.
#[inline]
fn nth_slice(slices: &[Slice], order: Order, number: usize) -> Option<&Slice> {
    match order {
        Order::Forward => slices.get(number),
        Order::Reverse => slices.get(slices.len().checked_sub(number + 1)?),
    }
}

/// How many slices a read has passed, which is at least `known`. A row mostly lies in the slice of the row before it or in
/// the next one, so those are tried before a bisection.
#[inline]
fn count_passed(
    slices: &[Slice],
    order: Order,
    known: usize,
    is_passed: impl Fn(&Slice) -> bool,
) -> usize {
    for number in [known, known + 1] {
        if nth_slice(slices, order, number).is_none_or(|slice| !is_passed(slice)) {
            return number;
        }
    }
    match order {
        Order::Forward => slices.partition_point(is_passed),
        Order::Reverse => slices.len() - slices.partition_point(|slice| !is_passed(slice)),
    }
}

/// Where the next row lies relative to the slices of the read.
pub(super) enum SlicePosition {
    Inside,
    /// Before the next slice, which begins here in reading order.
    Before(ClusteringKey),
    /// Behind the last slice.
    Behind,
}

/// What is left of `slices` up to and including `last` in reading order; all of them without a last position.
pub(super) fn slices_up_to(
    slices: &[Slice],
    order: Order,
    last: Option<&ClusteringKey>,
) -> Vec<Slice> {
    let Some(last) = last else {
        return slices.to_vec();
    };
    let row = Slice::row(last);
    let up_to = slices.iter().cloned().map(|mut slice| {
        match order {
            Order::Forward if slice.end > row.end => slice.end.clone_from(&row.end),
            Order::Reverse if slice.start < row.start => slice.start.clone_from(&row.start),
            Order::Forward | Order::Reverse => {}
        }
        slice
    });
    up_to.filter(|slice| slice.start < slice.end).collect()
}

/// The slices of the command without what was read before `position`.
#[must_use]
pub fn slices_after<'c>(
    command: &'c ReadCommand,
    key: &PartitionKey,
    position: Option<&Position>,
) -> Cow<'c, [Slice]> {
    let slices = command.slices_of(key).as_slice();
    let Some(position) = position else {
        return Cow::Borrowed(slices);
    };
    let Some(last) = &position.clustering else {
        return Cow::Borrowed(&[]);
    };
    slices_behind(slices, command.order, last)
}

/// An IN has thousands of slices and many rounds, so they are copied only if the row divides one.
fn slices_behind<'s>(slices: &'s [Slice], order: Order, last: &[u8]) -> Cow<'s, [Slice]> {
    let row = Slice::row(last);
    match order {
        Order::Forward => {
            let at = slices.partition_point(|slice| slice.end <= row.end);
            let mut left = Cow::Borrowed(slices.split_at(at).1);
            if left.first().is_some_and(|next| next.start < row.end)
                && let Some(next) = left.to_mut().first_mut()
            {
                next.start = row.end;
            }
            left
        }
        Order::Reverse => {
            let at = slices.partition_point(|slice| slice.start < row.start);
            let mut left = Cow::Borrowed(slices.split_at(at).0);
            if left.last().is_some_and(|next| next.end > row.start)
                && let Some(next) = left.to_mut().last_mut()
            {
                next.end = row.start;
            }
            left
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn the_slice_of_the_next_row_takes_no_bisection() {
        const COUNT: u8 = 50;
        let slices = Vec::from_iter((0..COUNT).map(|key| Slice::row(&[key])));
        for order in [Order::Forward, Order::Reverse] {
            for passed in 0..=COUNT {
                for known in 0..=passed {
                    let compared = Cell::new(0);
                    let is_passed = |slice: &Slice| {
                        compared.set(compared.get() + 1);
                        let key = *slice.start.first().unwrap();
                        match order {
                            Order::Forward => key < passed,
                            Order::Reverse => key >= COUNT - passed,
                        }
                    };
                    let found = count_passed(&slices, order, known.into(), is_passed);
                    assert_eq!(found, usize::from(passed));
                    assert!(compared.get() <= 2 || passed > known + 1);
                }
            }
        }
    }

    #[test]
    fn the_slices_behind_a_row_are_copied_only_if_it_divides_one() {
        let range = Slice {
            start: ClusteringKey::new(&[5]),
            end: ClusteringKey::new(&[9]),
        };
        let slices = [Slice::row(&[1]), Slice::row(&[3]), range, Slice::row(&[11])];
        let has = |all: &[Slice], key: u8| all.iter().any(|slice| slice.contains(&[key]));
        for (order, is_forward) in [(Order::Forward, true), (Order::Reverse, false)] {
            for last in 0..13_u8 {
                let left = slices_behind(&slices, order, &[last]);
                assert!(left.iter().all(|slice| slice.start < slice.end));
                for key in 0..13_u8 {
                    let is_behind = if is_forward { key > last } else { key < last };
                    assert_eq!(has(&left, key), is_behind && has(&slices, key));
                }
                assert!(matches!(left, Cow::Borrowed(_)) || (5..9).contains(&last));
            }
        }
    }
}
