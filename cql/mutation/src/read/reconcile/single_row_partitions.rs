//! The usual scan of a table without clustering columns: each partition is one row of one source, and nothing else.
//!
//! Such a partition needs no state. It never ends a page, so the position to go on from is always that of a partition which
//! [`Reconciler::begin_partition`] has seen.

use cql_types::{Token, length_u32};

use super::Reconciler;
use crate::codec::put_bytes;
use crate::read::Order;
use crate::read::plain_rows::work_of;
use crate::read::result::{ITEM_PARTITION, ITEM_ROW};
use crate::read::wanted::write_wanted;
use crate::row::RowRef;

impl Reconciler<'_> {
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
}
