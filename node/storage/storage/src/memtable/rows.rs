//! The rows of one partition: none, one, a sorted deque while they are few or arrive in order, or else a map.
//!
//! An insert into a map waits for memory at each level, and shifts a node. An append to a deque touches only its ends.

use std::collections::{BTreeMap, VecDeque, btree_map, vec_deque};
use std::ops::Bound;

use cql_mutation::ClusteringKey;

use super::row::{NewRow, Row};

/// A deque becomes a map rather than shift more rows than this.
const FEW: usize = 16;

/// A longer deque becomes a map, so that neither its growth nor that step keeps the shard for over a millisecond.
const DEQUE_ROWS_MAX: usize = 8_192;

/// About what a row takes beside its bytes. Growth leaves a deque half empty, as ascending keys do
/// the nodes of a map, and the rest is for its inner nodes.
const ROW_BYTES: usize = 2 * (size_of::<ClusteringKey>() + size_of::<Row>()) + 16;

#[derive(Debug)]
pub(super) enum Rows {
    One(ClusteringKey, Row),
    /// Also the empty state, which allocates nothing.
    Sorted(VecDeque<(ClusteringKey, Row)>),
    Many(BTreeMap<ClusteringKey, Row>),
}

fn bytes(key: &ClusteringKey, row: &Row) -> usize {
    ROW_BYTES + key.heap_bytes() + row.heap_bytes()
}

/// A binary search that first looks beyond the ends of a long deque.
#[inline]
fn search(rows: &VecDeque<(ClusteringKey, Row)>, key: &ClusteringKey) -> Result<usize, usize> {
    if rows.len() > FEW {
        if rows.front().is_some_and(|(first, _)| key < first) {
            return Err(0);
        }
        if rows.back().is_some_and(|(last, _)| key > last) {
            return Err(rows.len());
        }
    }
    rows.binary_search_by(|(found, _)| found.cmp(key))
}

impl Rows {
    pub(super) const fn new() -> Self {
        Self::Sorted(VecDeque::new())
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::One(..) => 1,
            Self::Sorted(rows) => rows.len(),
            Self::Many(rows) => rows.len(),
        }
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<&Row> {
        match self {
            Self::One(only, row) => (only.as_bytes() == key).then_some(row),
            Self::Sorted(rows) => {
                let at = rows
                    .binary_search_by(|(found, _)| found.as_bytes().cmp(key))
                    .ok()?;
                rows.get(at).map(|(_, row)| row)
            }
            Self::Many(rows) => rows.get(key),
        }
    }

    pub(super) fn get_mut(&mut self, key: &ClusteringKey) -> Option<&mut Row> {
        match self {
            Self::One(only, row) => (only == key).then_some(row),
            Self::Sorted(rows) => {
                let at = rows.binary_search_by(|(found, _)| found.cmp(key)).ok()?;
                rows.get_mut(at).map(|(_, row)| row)
            }
            Self::Many(rows) => rows.get_mut(key),
        }
    }

    /// Merges a row in; gives the bytes that it took before and takes now.
    pub(super) fn merge(
        &mut self,
        key: ClusteringKey,
        row: impl NewRow,
        part_bytes: usize,
    ) -> (usize, usize) {
        match self {
            Self::One(only, old) if *only == key => merge_into(only, old, row, part_bytes),
            Self::One(..) => {
                let Self::One(only, old) = std::mem::replace(self, Self::new()) else {
                    unreachable!("there was one row")
                };
                let mut rows = VecDeque::with_capacity(4);
                rows.push_back((only, old));
                *self = Self::Sorted(rows);
                self.merge(key, row, part_bytes)
            }
            Self::Sorted(rows) if rows.capacity() == 0 => {
                let row = row.into_row(part_bytes);
                let taken = bytes(&key, &row);
                *self = Self::One(key, row);
                (0, taken)
            }
            Self::Sorted(rows) => match search(rows, &key) {
                Ok(at) => match rows.get_mut(at) {
                    Some((key, old)) => merge_into(key, old, row, part_bytes),
                    None => unreachable!("the search found row {at}"),
                },
                Err(at) if at.min(rows.len() - at) > FEW || rows.len() >= DEQUE_ROWS_MAX => {
                    *self = Self::Many(std::mem::take(rows).into_iter().collect());
                    self.merge(key, row, part_bytes)
                }
                Err(at) => {
                    let row = row.into_row(part_bytes);
                    let taken = bytes(&key, &row);
                    rows.insert(at, (key, row));
                    (0, taken)
                }
            },
            Self::Many(rows) => match rows.entry(key) {
                btree_map::Entry::Vacant(vacant) => {
                    let row = row.into_row(part_bytes);
                    let taken = bytes(vacant.key(), &row);
                    vacant.insert(row);
                    (0, taken)
                }
                btree_map::Entry::Occupied(mut occupied) => {
                    let before = bytes(occupied.key(), occupied.get());
                    row.merge_into_row(occupied.get_mut(), part_bytes);
                    (before, bytes(occupied.key(), occupied.get()))
                }
            },
        }
    }

    /// A long deque would shift many rows for a removal, and keep the memory that is counted as freed.
    fn prepare_removal(&mut self) {
        if let Self::Sorted(rows) = self
            && rows.len() > FEW
        {
            *self = Self::Many(std::mem::take(rows).into_iter().collect());
        }
    }

    /// Removes so many rows from the front; gives the bytes that they took.
    pub(super) fn remove_first(&mut self, count: usize) -> usize {
        if count > 0 {
            self.prepare_removal();
        }
        let freed = self
            .after(None)
            .take(count)
            .map(|(key, row)| bytes(key, row))
            .sum();
        match self {
            Self::One(..) if count == 0 => {}
            Self::One(..) => *self = Self::new(),
            Self::Sorted(rows) => drop(rows.drain(..count)),
            Self::Many(rows) => (0..count).for_each(|_| drop(rows.pop_first())),
        }
        freed
    }

    /// Removes a row; gives the bytes that it took.
    pub(super) fn remove_row(&mut self, key: &ClusteringKey) -> usize {
        self.prepare_removal();
        let removed = match self {
            Self::One(only, _) => {
                let count = usize::from(only == key);
                return self.remove_first(count);
            }
            Self::Sorted(rows) => {
                let at = rows.binary_search_by(|(found, _)| found.cmp(key));
                at.ok().and_then(|at| rows.remove(at))
            }
            Self::Many(rows) => rows.remove_entry(key),
        };
        removed.map_or(0, |(key, row)| bytes(&key, &row))
    }

    pub(super) fn between<'a>(
        &'a self,
        start: &[u8],
        end: &[u8],
    ) -> impl DoubleEndedIterator<Item = (&'a ClusteringKey, &'a Row)> + use<'a> {
        let one = match self {
            Self::One(key, row) if start <= key.as_bytes() && key.as_bytes() < end => {
                Some((key, row))
            }
            Self::One(..) | Self::Sorted(_) | Self::Many(_) => None,
        };
        let sorted = match self {
            Self::Sorted(rows) => {
                let from = rows.partition_point(|(key, _)| key.as_bytes() < start);
                let to = rows.partition_point(|(key, _)| key.as_bytes() < end);
                rows.range(from..to.max(from))
            }
            Self::One(..) | Self::Many(_) => vec_deque::Iter::default(),
        };
        let many = match self {
            Self::Many(rows) if start < end => {
                Some(rows.range::<[u8], _>((Bound::Included(start), Bound::Excluded(end))))
            }
            Self::One(..) | Self::Sorted(_) | Self::Many(_) => None,
        };
        let sorted = sorted.map(|(key, row)| (key, row));
        one.into_iter()
            .chain(sorted)
            .chain(many.into_iter().flatten())
    }

    /// Rows behind `after`, or all.
    pub(super) fn after(
        &self,
        after: Option<&ClusteringKey>,
    ) -> impl Iterator<Item = (&ClusteringKey, &Row)> {
        let behind = |key: &ClusteringKey| after.is_none_or(|after| key > after);
        let one = match self {
            Self::One(key, row) if behind(key) => Some((key, row)),
            Self::One(..) | Self::Sorted(_) | Self::Many(_) => None,
        };
        let sorted = match self {
            Self::Sorted(rows) => {
                let from = rows.partition_point(|(key, _)| !behind(key));
                rows.range(from..)
            }
            Self::One(..) | Self::Many(_) => vec_deque::Iter::default(),
        };
        let many = match self {
            Self::Many(rows) => {
                let start =
                    after.map_or(Bound::Unbounded, |after| Bound::Excluded(after.as_bytes()));
                Some(rows.range::<[u8], _>((start, Bound::Unbounded)))
            }
            Self::One(..) | Self::Sorted(_) => None,
        };
        let sorted = sorted.map(|(key, row)| (key, row));
        one.into_iter()
            .chain(sorted)
            .chain(many.into_iter().flatten())
    }
}

fn merge_into(
    key: &ClusteringKey,
    old: &mut Row,
    row: impl NewRow,
    part_bytes: usize,
) -> (usize, usize) {
    let before = bytes(key, old);
    row.merge_into_row(old, part_bytes);
    (before, bytes(key, old))
}

#[cfg(test)]
mod tests {
    use cql_mutation::{Liveness, RowBuf, RowBuilder};
    use cql_types::WriteTime;
    use node_env::{Rng as _, SeededRng};

    use super::*;

    fn row(timestamp: i64) -> RowBuf {
        RowBuilder::new()
            .liveness(Liveness::non_expiring(WriteTime(timestamp)))
            .take()
    }

    fn key_of(number: usize) -> ClusteringKey {
        ClusteringKey::new(&number.to_be_bytes())
    }

    #[test]
    fn rows_that_arrive_almost_in_order_need_no_map() {
        for flipped in [0, 7, usize::MAX, usize::MAX - 7] {
            let mut rows = Rows::new();
            for number in 0..DEQUE_ROWS_MAX {
                rows.merge(key_of(number ^ flipped), row(1), 1000);
            }
            rows.merge(key_of(500 ^ flipped), row(2), 1000);
            assert!(matches!(&rows, Rows::Sorted(all) if all.capacity() == DEQUE_ROWS_MAX));
            rows.merge(key_of(DEQUE_ROWS_MAX ^ flipped), row(1), 1000);
            assert!(matches!(&rows, Rows::Many(all) if all.len() == DEQUE_ROWS_MAX + 1));
        }
    }

    #[test]
    fn changes_at_the_ends_and_between_agree_with_a_sorted_map() {
        for seed in 0..100 {
            let mut rng = SeededRng::new(seed);
            let (mut rows, mut model) = (Rows::new(), BTreeMap::new());
            for (step, time) in (0..200_usize).zip(1_i64..) {
                let key = key_of(match rng.index(100) {
                    0 => 800 + rng.index(400),
                    1..50 => 1_000 + step + rng.index(8),
                    _ => 1_000 - step - rng.index(8),
                });
                if rng.index(200) == 0 {
                    assert_eq!(rows.remove_row(&key) > 0, model.remove(&key).is_some());
                } else if rng.index(200) == 0 {
                    let count = usize::from(model.pop_first().is_some());
                    assert_eq!(rows.remove_first(count) > 0, count > 0);
                } else {
                    rows.merge(key.clone(), row(time), 1000);
                    model.insert(key.clone(), row(time));
                }
                let expected = model.get(&key).map(RowBuf::as_ref);
                assert_eq!(rows.get(&key).map(Row::as_ref), expected, "seed {seed}");
                assert!(rows.after(None).map(|(key, _)| key).eq(model.keys()));
                let behind = rows.after(Some(&key)).map(|(key, _)| key);
                assert!(behind.eq(model.keys().filter(|found| **found > key)));
                let end = key_of(800 + rng.index(400));
                let between = rows.between(&key, &end).rev().map(|(key, _)| key);
                let expected = model.keys().filter(|found| key <= **found && **found < end);
                assert!(between.eq(expected.rev()), "seed {seed}");
            }
        }
    }

    #[test]
    fn every_size_keeps_order_and_merges() {
        for size in [1_u8, 2, 16, 17, 60] {
            let mut rows = Rows::new();
            let (mut was, mut is) = (0, 0);
            for round in 0..2 {
                for key in (0..size).rev() {
                    let (before, after) = rows.merge(ClusteringKey::new(&[key]), row(round), 1000);
                    was += before;
                    is += after;
                }
            }
            let found: Vec<u8> = rows.after(None).map(|(key, _)| key.as_bytes()[0]).collect();
            assert!(found.iter().copied().eq(0..size));
            assert_eq!(
                is - was,
                rows.after(None)
                    .map(|(key, row)| bytes(key, row))
                    .sum::<usize>()
            );
            let part: Vec<u8> = rows
                .between(&[3], &[9])
                .rev()
                .map(|(key, _)| key.as_bytes()[0])
                .collect();
            assert!(part.into_iter().eq((3..size.clamp(3, 9)).rev()));
            let behind = ClusteringKey::new(&[4]);
            assert!(
                rows.after(Some(&behind))
                    .map(|(key, _)| key.as_bytes()[0])
                    .eq(5..size.max(5))
            );
            assert_eq!(rows.get(&[0]).map(Row::as_ref), Some(row(1).as_ref()));
            assert!(rows.get(&[size]).is_none());
        }
    }
}
