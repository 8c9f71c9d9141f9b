//! One partition of a memtable.

use cql_mutation::{
    ClusteringKey, Deletion, LongCell, PartitionHead, PartitionUpdate, RangeTombstoneRuns,
    RowMutation,
};
use cql_types::PartitionKey;

use super::cache_lines::prefetch;
use super::row::Row;
use super::rows::Rows;
use crate::commitlog::LogPosition;
use crate::scheduling::cpu_priority::TimeSlice;

/// A flush prefetches the bytes of a row so many rows ahead.
const ROWS_AHEAD: usize = 8;

/// Rows of one partition, and what shadows them.
#[derive(Debug)]
pub(crate) struct Partition {
    key: PartitionKey,
    /// The highest position that changed it.
    position: LogPosition,
    rows: Rows,
    extras: Option<Box<Extras>>,
}

/// Parts of a partition that few have.
#[derive(Debug, Default)]
pub(crate) struct Extras {
    pub(crate) deletion: Option<Deletion>,
    pub(crate) static_row: Option<Row>,
    pub(crate) tombstones: RangeTombstoneRuns,
}

impl Extras {
    /// Adds deletion and static row to what a read knows of the partition.
    pub(crate) fn add_to(&self, head: &mut PartitionHead) {
        let row = self.static_row.as_ref();
        head.add(self.deletion, row.map(Row::as_ref));
        head.static_parts.extend(row.and_then(Row::parts).cloned());
    }

    fn bytes(&self) -> usize {
        size_of::<Self>()
            + self.static_row.as_ref().map_or(0, Row::heap_bytes)
            + self.tombstones.heap_bytes()
    }
}

impl Partition {
    /// Drops it a row at a time.
    pub(super) fn free(self, slice: &mut TimeSlice) {
        slice.count_entry();
        match self.rows {
            Rows::One(..) => {}
            Rows::Sorted(rows) => {
                for _row in rows {
                    slice.count_entry();
                }
            }
            Rows::Many(rows) => {
                for _row in rows {
                    slice.count_entry();
                }
            }
        }
    }

    pub(super) fn new(key: PartitionKey) -> Self {
        Self {
            key,
            position: LogPosition::NONE,
            rows: Rows::new(),
            extras: None,
        }
    }

    /// The bytes of an empty partition.
    pub(super) fn base_bytes(key: &PartitionKey) -> usize {
        size_of::<Self>() + key.as_bytes().len()
    }

    /// Merges an update; gives the bytes that the changed parts took before and take now.
    pub(super) fn apply(
        &mut self,
        update: PartitionUpdate,
        position: LogPosition,
        part_bytes: usize,
    ) -> (usize, usize) {
        self.position = self.position.max(position);
        let PartitionUpdate {
            capture: _,
            deletion,
            static_row,
            tombstones,
            rows,
        } = update;
        let (mut before, mut after) = (0, 0);
        if deletion.is_some() || static_row.is_some() || !tombstones.is_empty() {
            before += self.extras.as_ref().map_or(0, |extras| extras.bytes());
            let extras = self.extras.get_or_insert_default();
            extras.deletion = extras.deletion.max(deletion);
            extras.tombstones.add(tombstones);
            match (&mut extras.static_row, static_row) {
                (Some(old), Some(new)) => old.merge(new, part_bytes),
                (none, Some(new)) => *none = Some(Row::new(new, part_bytes)),
                (_, None) => {}
            }
            after += extras.bytes();
        }
        for (key, row) in rows {
            let (was, is) = self.rows.merge(key, row, part_bytes);
            before += was;
            after += is;
        }
        (before, after)
    }

    /// As [`Partition::apply`], for a mutation of one row that is not large.
    #[inline]
    pub(super) fn apply_row(
        &mut self,
        mutation: &RowMutation<'_>,
        position: LogPosition,
        part_bytes: usize,
    ) -> (usize, usize) {
        self.position = self.position.max(position);
        let key = ClusteringKey::new(mutation.clustering());
        self.rows.merge(key, mutation, part_bytes)
    }

    /// Merges a long value in, behind the update that it was taken out of; gives the bytes as [`Partition::apply`] does.
    pub(super) fn put(&mut self, long: LongCell, part_bytes: usize) -> (usize, usize) {
        let row = match &long.clustering {
            Some(key) => self.rows.get_mut(key),
            None => self
                .extras
                .as_mut()
                .and_then(|extras| extras.static_row.as_mut()),
        };
        let Some(row) = row else {
            unreachable!("the row of a long value, {:?}, is missing", long.clustering)
        };
        let before = row.heap_bytes();
        if !long.is_outdated_by(row.as_ref(), row.parts().map(|parts| &**parts)) {
            row.put(long.cell, part_bytes);
        }
        (before, row.heap_bytes())
    }

    /// Removes its first rows, as far as its deletions hide them and none is large; gives the bytes that they took.
    pub(super) fn drop_shadowed_rows(&mut self) -> usize {
        /// So that a deletion keeps the shard for a millisecond at most.
        const ROWS_MAX: usize = 4_096;
        let count = self
            .rows
            .after(None)
            .take(ROWS_MAX)
            .take_while(|(key, row)| self.hides_row(key, row))
            .count();
        self.rows.remove_first(count)
    }

    /// Removes those of some rows that its deletions hide; gives the bytes that they took.
    pub(super) fn drop_hidden_among(&mut self, keys: &[ClusteringKey]) -> usize {
        let mut freed = 0;
        for key in keys {
            if self.row(key).is_some_and(|row| self.hides_row(key, row)) {
                freed += self.rows.remove_row(key);
            }
        }
        freed
    }

    /// Whether it has a deletion of the partition or of a range.
    pub(crate) fn has_own_deletions(&self) -> bool {
        self.extras()
            .is_some_and(|extras| extras.deletion.is_some() || !extras.tombstones.is_empty())
    }

    /// Whether a row is small, and the deletions of this memtable leave nothing of it.
    pub(crate) fn hides_row(&self, key: &[u8], row: &Row) -> bool {
        let deletion = self
            .extras()
            .and_then(|extras| extras.deletion.max(extras.tombstones.covering(key)));
        deletion.is_some_and(|deletion| {
            let newest = row
                .as_ref()
                .max_timestamp()
                .filter(|_| row.parts().is_none());
            newest.is_some_and(|newest| deletion.shadows(newest))
        })
    }

    pub(crate) fn key(&self) -> &PartitionKey {
        &self.key
    }

    pub(crate) fn position(&self) -> LogPosition {
        self.position
    }

    pub(crate) fn extras(&self) -> Option<&Extras> {
        self.extras.as_deref()
    }

    /// How many rows it has.
    pub(crate) fn row_count(&self) -> usize {
        self.rows.len()
    }

    pub(crate) fn row(&self, key: &[u8]) -> Option<&Row> {
        self.rows.get(key)
    }

    /// Rows with keys from `start` up to but not including `end`.
    pub(crate) fn rows_between<'a>(
        &'a self,
        start: &[u8],
        end: &[u8],
    ) -> impl DoubleEndedIterator<Item = (&'a ClusteringKey, &'a Row)> + use<'a> {
        self.rows.between(start, end)
    }

    /// The partition's row, if it has never had another.
    #[inline]
    pub(super) fn only_row(&self) -> Option<&Row> {
        match &self.rows {
            Rows::One(_, row) => Some(row),
            Rows::Sorted(_) | Rows::Many(_) => None,
        }
    }

    /// At most `count` rows after `after`, which may be `None` for the first.
    pub(crate) fn rows_after(
        &self,
        after: Option<&ClusteringKey>,
    ) -> impl Iterator<Item = (&ClusteringKey, &Row)> {
        self.rows.after(after)
    }

    /// As [`Partition::rows_after`], for a caller that reads each row. Rows lie all over the heap, so it prefetches them.
    pub(crate) fn prefetched_rows_after(
        &self,
        after: Option<&ClusteringKey>,
    ) -> impl Iterator<Item = (&ClusteringKey, &Row)> {
        let is_long = self.rows.len() > ROWS_AHEAD;
        let mut ahead = is_long.then(|| self.rows.after(after).skip(ROWS_AHEAD));
        self.rows.after(after).inspect(move |_| {
            if let Some((_, Row::Whole(row))) = ahead.as_mut().and_then(Iterator::next) {
                prefetch(row.as_bytes());
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::{
        CellRef, Liveness, PART_BYTES, PartitionUpdateBuilder, RangeTombstone, RowBuilder,
    };
    use cql_schema::ColumnNumber;
    use cql_types::{Seconds, WriteTime};

    use super::*;

    #[test]
    fn a_row_in_versions_is_dropped_only_if_all_of_them_are_shadowed() {
        let key = ClusteringKey::new(&[1]);
        let add = |elements: std::ops::Range<u64>, time: i64| {
            let mut row = RowBuilder::new();
            for element in elements {
                let cell = CellRef::live(WriteTime(time), b"");
                row.element(ColumnNumber(0), &element.to_be_bytes(), cell);
            }
            PartitionUpdate::of_row(key.clone(), row.finish())
        };
        for (long_time, short_time, stays) in [(1, 2, false), (1, 3, true), (3, 1, true)] {
            let deletion = PartitionUpdate {
                deletion: Some(Deletion {
                    timestamp: WriteTime(2),
                    deleted_at: Seconds(0),
                }),
                ..PartitionUpdate::default()
            };
            let mut partition = Partition::new(PartitionKey::from_bytes(vec![1].into()).unwrap());
            partition.apply(deletion, LogPosition(1), PART_BYTES);
            partition.apply(add(0..400, long_time), LogPosition(2), PART_BYTES);
            let (_, bytes) = partition.apply(add(400..401, short_time), LogPosition(3), PART_BYTES);
            assert_eq!(partition.row(&key).unwrap().unmerged().count(), 2);
            let freed = partition.drop_hidden_among(std::slice::from_ref(&key));
            assert_eq!(partition.row(&key).is_some(), stays);
            assert_eq!(freed, if stays { 0 } else { bytes });
        }
    }

    #[test]
    fn only_the_first_shadowed_rows_are_dropped_and_their_bytes_counted() {
        // Rows, the end of the deleted range, and a row that is newer than the deletion.
        for (count, end, newer) in [(1, 1, 9), (1, 1, 0), (9, 4, 9), (60, 50, 70), (60, 50, 20)] {
            let mut update = PartitionUpdateBuilder::new();
            for key in 0..count {
                let time = WriteTime(if key == newer { 3 } else { 1 });
                let row = RowBuilder::new()
                    .liveness(Liveness::non_expiring(time))
                    .take();
                update.row(ClusteringKey::new(&[key]), row);
            }
            let mut deletion = PartitionUpdateBuilder::new();
            deletion.delete_range(RangeTombstone {
                start: ClusteringKey::new(&[]),
                end: ClusteringKey::new(&[end]),
                deletion: Deletion {
                    timestamp: WriteTime(2),
                    deleted_at: Seconds(0),
                },
            });
            let mut partition = Partition::new(PartitionKey::from_bytes(vec![1].into()).unwrap());
            let (_, bytes) = partition.apply(update.finish(), LogPosition(1), 1_000);
            partition.apply(deletion.finish(), LogPosition(2), 1_000);
            let freed = partition.drop_shadowed_rows();
            let keys = partition.rows_after(None).map(|(key, _)| key.as_bytes()[0]);
            assert!(keys.eq(end.min(newer)..count));
            assert_eq!(
                freed + partition.rows.remove_first(partition.row_count()),
                bytes
            );
        }
    }
}
