//! What a cache does after a damaged block: it gives its rows for writing them again, and completes those that have lost cells.

use std::ops::Bound;

use cql_mutation::{ClusteringKey, Mutation, PartitionUpdate, RowBuilder};
use cql_schema::Table;
use cql_types::{CqlType, TableId};

use super::{PartitionPosition, SystemTableCache, row_bytes};

/// The place behind the rows that [`SystemTableCache::rows_after`] has returned.
#[derive(Debug, Clone)]
pub struct RowCursor {
    partition: PartitionPosition,
    /// `None` behind the whole partition.
    row: Option<ClusteringKey>,
}

impl SystemTableCache {
    /// Takes a table from another cache in the place of its own. No row is copied.
    pub fn share_table(&mut self, from: &Self, table: TableId) {
        let rows = from.tables.get(&table).cloned().unwrap_or_default();
        self.tables.insert(table, rows);
    }

    /// The next rows of one partition, with their own write times: at most `bytes` of them, or one row. The definitions of
    /// the system keyspaces are left out, because they are never stored.
    #[must_use]
    pub fn rows_after(
        &self,
        table: &Table,
        cursor: Option<&RowCursor>,
        bytes: usize,
    ) -> Option<(Mutation, RowCursor)> {
        let start = cursor.map_or(Bound::Unbounded, |cursor| match cursor.row {
            Some(_) => Bound::Included(&cursor.partition),
            None => Bound::Excluded(&cursor.partition),
        });
        let partitions = &self.tables.get(&table.id)?.partitions;
        let mut partitions = partitions.range::<PartitionPosition, _>((start, Bound::Unbounded));
        let (at, partition) = partitions.find(|(_, one)| !one.is_system_keyspace())?;
        let after = cursor.filter(|cursor| cursor.partition == *at);
        let after = after.and_then(|cursor| cursor.row.as_ref());
        let mut update = PartitionUpdate {
            static_row: partition.static_row.clone().filter(|_| after.is_none()),
            ..PartitionUpdate::default()
        };
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let (mut taken, mut last) = (0, None);
        for (key, row) in (partition.rows).range::<ClusteringKey, _>((start, Bound::Unbounded)) {
            taken += row_bytes(key, row);
            if let Some((previous, _)) = update.rows.last().filter(|_| taken > bytes) {
                last = Some(previous.clone());
                break;
            }
            update.rows.push((key.clone(), row.clone()));
        }
        let cursor = RowCursor {
            partition: at.clone(),
            row: last,
        };
        Some((Mutation::new(table, at.1.clone(), update), cursor))
    }

    /// Gives the rows of a table an empty blob, a zero or a nil UUID for each such cell that they lack. A damaged block can
    /// take a part of a row, and the accessors would refuse all rows for that one.
    pub fn fill_lost_cells(&mut self, table: &Table) {
        let placeholders = table.regulars().iter().filter_map(|column| {
            let lengths = [
                (CqlType::Blob, 0),
                (CqlType::BigInt, 8),
                (CqlType::Uuid, 16),
            ];
            let (_, length) = lengths.iter().find(|(ty, _)| *ty == column.ty)?;
            Some((column.number, [0; 16].get(..*length)?))
        });
        let (placeholders, mut fillings) = (Vec::from_iter(placeholders), Vec::new());
        for (at, partition) in self.partitions(table.id) {
            for (key, row) in &partition.rows {
                let row = row.as_ref();
                let is_lost = |(number, _): &&(_, &[u8])| row.cell(*number).is_none();
                let mut lost = placeholders.iter().filter(is_lost).peekable();
                let Some(time) = lost.peek().and_then(|_| row.max_timestamp()) else {
                    continue;
                };
                let mut filling = RowBuilder::new();
                let mut lost = Vec::from_iter(lost);
                lost.sort_unstable_by_key(|(number, _)| *number);
                for (number, value) in lost {
                    filling.set(*number, time, value);
                }
                let update = PartitionUpdate::of_row(key.clone(), filling.finish());
                fillings.push((at.clone(), update));
            }
        }
        for (at, update) in fillings {
            self.apply_at(table.id, at, &update);
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_types::{Uuid, WriteTime};
    use system_tables::system::{messina_hints, tablets};
    use system_tables::{Change, Group0};

    use super::*;

    #[test]
    fn the_rows_of_all_cursors_make_the_same_table() {
        let rows = (0..300).map(|number| {
            let key = tablets::Key {
                table_id: Uuid::from_u128(number % 3),
            };
            let last_token = i64::try_from(number).unwrap();
            let (place, at) = (tablets::Clustering { last_token }, WriteTime(9));
            tablets::set_paxos_settled_before(&key, &place, 7, at)
                .and(tablets::set_tablet_count(&key, 100, at))
        });
        let rows = Change::<Group0>::from_iter(rows).into_mutations().unwrap();
        let cache = SystemTableCache::default().with(&rows);
        for (bytes, expected) in [(0, 300), (1 << 20, 3)] {
            let (mut mutations, mut cursor) = (Vec::new(), None);
            while let Some((rows, next)) =
                cache.rows_after(tablets::TABLE.schema(), cursor.as_ref(), bytes)
            {
                mutations.push(rows);
                cursor = Some(next);
            }
            let copy = SystemTableCache::default().with(&mutations);
            assert_eq!((copy.digest(), mutations.len()), (cache.digest(), expected));
        }
    }

    #[test]
    fn a_row_that_has_lost_a_cell_can_be_read() {
        let key = messina_hints::Key {
            shard: 0,
            target: Uuid::nil(),
        };
        let place = messina_hints::Clustering { written_at: 1 };
        let rest = messina_hints::set_truncation(&key, &place, 5, WriteTime(9));
        let mut page = SystemTableCache::default().with(&rest.into_mutations().unwrap());
        messina_hints::read(&page, &key).unwrap_err();
        page.fill_lost_cells(messina_hints::TABLE.schema());
        let expected = messina_hints::Row {
            written_at: 1,
            mutation: Vec::new(),
            truncation: 5,
        };
        assert_eq!(messina_hints::read(&page, &key).unwrap(), [expected]);
    }
}
