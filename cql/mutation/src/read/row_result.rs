//! The result of a [`RowRead`], and the digest by which replicas compare it.
//!
//! The result has the very bytes that the reconciler gives for the command of the read. So its
//! digest covers what that of any read covers: the live cells of the wanted columns, with their
//! write times and expiry. Replicas that differ only in tombstones, in what these shadow, in
//! expired cells, or in the values of other columns have the same digest.

use bytes::Bytes;
use cql_schema::Table;
use cql_types::{Token, length_u32};
use xxhash_rust::xxh3::xxh3_128;

use super::emit::{RowFilterView, write_visible};
use super::result::{ITEM_PARTITION, ITEM_ROW, ITEM_STATIC_ONLY};
use super::{ColumnSet, PartitionHead, ReadResult, ReadStats, RowRead, Statics};
use crate::codec::put_bytes;
use crate::merge::merge;
use crate::row::{Deletion, RowRef};

/// What the sources of a replica have of one row.
#[derive(Debug, Clone, Copy)]
pub struct RowVersions<'a> {
    /// The token of its partition.
    pub token: Token,
    /// The deletions and the static row of its partition.
    pub head: &'a PartitionHead,
    /// The deletion of the row by a range that is not in `head`.
    pub stored_deletion: Option<Deletion>,
    /// The row of each source that has it.
    pub rows: &'a [RowRef<'a>],
}

/// The result of a [`RowRead`]. It keeps its buffers from read to read.
#[derive(Debug, Default)]
pub struct RowResult {
    /// As in [`ReadResult`]: nothing, or a partition and its one row.
    items: Vec<u8>,
    stats: ReadStats,
    merged: Vec<u8>,
    spare: Vec<u8>,
}

impl RowResult {
    /// Replaces the result by that of a read. Returns `false`, and leaves no result, if the row or
    /// the static row is stored in parts.
    #[must_use]
    pub fn fill(&mut self, read: &RowRead, table: &Table, versions: RowVersions<'_>) -> bool {
        let RowVersions { token, head, .. } = versions;
        let Self {
            items,
            stats,
            merged,
            spare,
        } = self;
        items.clear();
        *stats = ReadStats {
            partitions: 1,
            ..ReadStats::default()
        };
        if head.has_large_static_row() || versions.rows.iter().any(|row| row.is_head()) {
            return false;
        }
        let static_row = head.static_row.as_ref();
        let static_row = static_row.filter(|_| read.statics != Statics::Skip);
        let row = merge_all(versions.rows, merged, spare);
        if row.is_none() && static_row.is_none() {
            return true;
        }
        let known = ColumnSet::stored_in(table);
        let wanted = known.intersection(&read.columns);
        let view = |deletion: Option<Deletion>| RowFilterView {
            now: read.now,
            known: &known,
            wanted: &wanted,
            wants_all: wanted.has_columns_of(&known),
            void: table.void(),
            bound: deletion.map(|deletion| deletion.timestamp),
            needs_liveness: table.view.as_ref().is_some_and(|view| view.has_liveness()),
        };
        spare.clear();
        if let Some(static_row) = static_row {
            let seen = write_visible(static_row.as_ref(), &view(head.deletion), spare);
            stats.tombstones += seen.tombstones;
            if !seen.live {
                spare.clear();
            }
        }
        items.push(ITEM_PARTITION);
        items.extend_from_slice(&token.0.to_le_bytes());
        put_bytes(items, read.key.as_bytes());
        put_bytes(items, spare);
        let partition_end = items.len();
        if let Some(row) = row {
            let mut of_range = versions.stored_deletion;
            if !head.tombstones.is_empty() {
                of_range = of_range.max(head.tombstones.covering(&read.clustering));
            }
            items.push(ITEM_ROW);
            put_bytes(items, &read.clustering);
            items.extend_from_slice(&[0; 4]);
            let start = items.len();
            let seen = write_visible(row, &view(head.deletion.max(of_range)), items);
            stats.rows_scanned = 1;
            stats.tombstones += seen.tombstones + u64::from(of_range.is_some());
            if seen.live {
                let length = length_u32(items.len() - start);
                if let Some(slot) = items.get_mut(start - 4..start) {
                    slot.copy_from_slice(&length.to_le_bytes());
                }
                return true;
            }
        }
        if read.statics == Statics::StandAlone && !spare.is_empty() {
            items.truncate(partition_end);
            items.push(ITEM_STATIC_ONLY);
        } else {
            items.clear();
        }
        true
    }

    /// The counts of the read.
    #[must_use]
    pub const fn stats(&self) -> &ReadStats {
        &self.stats
    }

    /// As [`ReadResult::byte_count`].
    #[must_use]
    pub const fn byte_count(&self) -> usize {
        self.items.len()
    }

    /// As [`ReadResult::row_digest`].
    #[must_use]
    pub fn digest(&self) -> u128 {
        xxh3_128(&self.items)
    }

    /// A copy in the form that any read returns.
    #[must_use]
    pub fn to_result(&self) -> ReadResult {
        ReadResult {
            items: Bytes::copy_from_slice(&self.items),
            rows: u64::from(!self.items.is_empty()),
            more: None,
            stats: self.stats,
        }
    }
}

impl ReadResult {
    /// The digest of the result of a [`RowRead`], by whatever path it was read; the same in all
    /// releases.
    ///
    /// A result with its row is complete, wherever it says that it ends. One that ended before it
    /// came to the row differs from that of an absent row.
    #[must_use]
    pub fn row_digest(&self) -> u128 {
        let is_cut_short = self.rows == 0 && self.more.is_some();
        xxh3_128(&self.items) ^ u128::from(is_cut_short)
    }
}

/// Merges the versions of a row, and copies nothing if there is only one.
#[inline]
fn merge_all<'a>(
    rows: &[RowRef<'a>],
    merged: &'a mut Vec<u8>,
    spare: &mut Vec<u8>,
) -> Option<RowRef<'a>> {
    let [first, second, others @ ..] = rows else {
        return rows.first().copied();
    };
    merged.clear();
    merge(*first, *second, merged);
    for other in others {
        spare.clear();
        merge(RowRef::trusted(merged), *other, spare);
        std::mem::swap(merged, spare);
    }
    Some(RowRef::trusted(merged))
}
