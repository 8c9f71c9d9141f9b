//! The usual scan of a table without clustering columns: each partition is one row of one source, and nothing else.
//!
//! Such a partition needs no state. It never ends a page, so the position to go on from is always that of a partition which
//! [`Reconciler::begin_partition`] has seen.

use cql_types::{Token, length_u32, length_usize};

use super::Reconciler;
use crate::codec::put_bytes;
use crate::read::Order;
use crate::read::plain_rows::work_of;
use crate::read::result::{ITEM_PARTITION, ITEM_ROW};
use crate::read::wanted::write_wanted;
use crate::row::RowRef;

/// More than the items of a partition and of its row take beside the key and the row.
const ITEM_BYTES: usize = 32;

/// The answer grows at most by this factor at once, because the scan may find far fewer rows than it wants.
const GROWTH_MAX: u64 = 128;

/// The answer is not made larger than this in advance.
const RESERVED_BYTES_MAX: u64 = 1 << 20;

impl Reconciler<'_> {
    /// The number of partitions that it has looked at.
    #[must_use]
    pub const fn partitions_read(&self) -> u64 {
        self.stats.partitions
    }

    /// Whether [`Reconciler::offer_partition`] may be called for the partitions behind the one that was closed last.
    #[must_use]
    pub fn takes_single_row_partitions(&self) -> bool {
        let command = self.command;
        // The first partition may be one that the page before has read.
        self.current.as_ref().is_some_and(|last| last.is_done)
            && self.table.clustering().is_empty()
            && self.retained.is_none()
            && command.filter.is_empty()
            && command.order == Order::Forward
            && !command.distinct
            && command.rows.is_none()
            && command.per_partition_limit != Some(0)
            && matches!(command.slices.as_slice(), [only] if only.contains(&[]))
    }

    /// Takes a partition that has one row and no deletion. Returns `false`, and changes nothing, if that row is large or dead,
    /// or would be the last of the page.
    #[inline]
    pub fn offer_partition(&mut self, token: Token, key: &[u8], row: RowRef<'_>) -> bool {
        if row.is_head() || self.rows_left <= 1 {
            return false;
        }
        if self.out.capacity() - self.out.len() < ITEM_BYTES + key.len() + row.as_bytes().len() {
            self.reserve_rest();
        }
        let mut out = std::mem::take(&mut self.out);
        let start = out.len();
        out.push(ITEM_PARTITION);
        out.extend_from_slice(&token.0.to_le_bytes());
        put_bytes(&mut out, key);
        // No static row, an empty clustering key, and room for the length.
        out.extend_from_slice(&[0, ITEM_ROW, 0, 0, 0, 0, 0]);
        let row_start = out.len();
        let seen = write_wanted(row, &self.view(None), &mut out);
        let length = length_u32(out.len() - row_start);
        if let Some(slot) = out.get_mut(row_start - 4..row_start) {
            slot.copy_from_slice(&length.to_le_bytes());
        }
        let mut stats = self.stats;
        stats.partitions += 1;
        stats.rows_scanned += 1;
        stats.tombstones += seen.tombstones;
        stats.note_expiry(seen.last_expiry);
        let page = &self.command.page;
        let is_taken = seen.live && !page.is_reached(self.rows + 1, out.len() as u64, &stats);
        if is_taken {
            (self.stats, self.rows, self.rows_left) = (stats, self.rows + 1, self.rows_left - 1);
            self.work += 1 + work_of(row.as_bytes().len());
        } else {
            out.truncate(start);
        }
        self.out = out;
        is_taken
    }

    /// Makes room for the rest of the page, judging by its rows so far. Growing by doubling would copy each row once more.
    #[cold]
    fn reserve_rest(&mut self) {
        let (page, bytes) = (&self.command.page, self.out.len() as u64);
        let Some(row_bytes) = bytes.checked_div(self.rows) else {
            return;
        };
        // Each row is a visit, and so is its partition.
        let rows = self
            .rows_left
            .min(page.rows.saturating_sub(self.rows))
            .min(page.visits.saturating_sub(self.stats.visits()).div_ceil(2));
        let rest = rows
            .saturating_mul(row_bytes + row_bytes / 8)
            .min(
                page.bytes
                    .saturating_sub(bytes)
                    .saturating_add(2 * row_bytes),
            )
            .min(bytes * GROWTH_MAX)
            .min(RESERVED_BYTES_MAX.saturating_sub(bytes));
        self.out.reserve(length_usize(rest));
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::ops::Bound::Unbounded;

    use cql_schema::{ColumnNumber, Table};
    use cql_types::{CqlType, Seconds, WriteTime};

    use super::*;
    use crate::read::{Partitions, ReadCommand};
    use crate::row::{Liveness, RowBuilder};

    #[test]
    fn the_answer_of_a_scan_grows_once_and_keeps_little_unused_room() {
        let table = Table::builder("ks", "t")
            .partition_key("pk", CqlType::Int)
            .regular("v", CqlType::Blob)
            .build()
            .unwrap();
        let ring = Partitions::Range {
            start: Unbounded,
            end: Unbounded,
        };
        let mut command = ReadCommand::all_of(&table, ring, Seconds(0));
        command.row_limit = Some(100);
        let mut row = RowBuilder::new();
        row.liveness(Liveness::non_expiring(WriteTime(1))).set(
            ColumnNumber(0),
            WriteTime(1),
            &[7; 1_000],
        );
        let row = row.finish();
        for rows in [3_i64, 99] {
            let mut reconciler = Reconciler::new(&command, &table);
            let mut capacities = BTreeSet::new();
            for pk in 0..rows {
                assert!(reconciler.offer_partition(Token(pk), &pk.to_be_bytes(), row.as_ref()));
                capacities.insert(reconciler.out.capacity());
            }
            // The first row has a buffer of its own.
            assert_eq!(capacities.len(), 2);
            let items = Vec::from(reconciler.finish().items);
            assert!(items.capacity() <= 2 * items.len());
        }
    }
}
