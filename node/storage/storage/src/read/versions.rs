//! Merges the versions of one row that memtables and the engine lend.

use cql_mutation::{RowRef, merge, replaces};

use super::row_cache::StoredRow;
use crate::memtable::{Partition, Row};

/// Buffers for merging, kept from row to row.
#[derive(Default)]
pub(super) struct VersionMerge {
    merged: Vec<u8>,
    spare: Vec<u8>,
}

impl VersionMerge {
    /// Looks a row up in the partitions of the memtables, newest first, and merges it with what the
    /// engine has `stored`. `None` if no source has it.
    #[inline]
    pub(super) fn merged_row<'m>(
        &'m mut self,
        clustering: &[u8],
        partitions: &[&'m Partition],
        stored: &'m StoredRow,
    ) -> Option<RowRef<'m>> {
        let unflushed = partitions.iter().copied();
        let mut versions = unflushed
            .filter_map(|partition| partition.row(clustering))
            .map(Row::as_ref)
            .chain(stored.row().map(RowRef::trusted));
        let newest = versions.next()?;
        Some(self.merge(newest, versions))
    }

    /// The merge of all versions, or the head of one that is large. It copies nothing if `newest`
    /// overwrites the others.
    #[inline]
    pub(super) fn merge<'m, 'v: 'm>(
        &'m mut self,
        newest: RowRef<'v>,
        older: impl Iterator<Item = RowRef<'v>>,
    ) -> RowRef<'m> {
        if newest.is_head() {
            return newest;
        }
        let mut is_merged = false;
        for version in older {
            if version.is_head() {
                return version;
            }
            let newer = if is_merged {
                RowRef::trusted(&self.merged)
            } else {
                newest
            };
            if !replaces(newer, version) {
                self.spare.clear();
                merge(newer, version, &mut self.spare);
                std::mem::swap(&mut self.merged, &mut self.spare);
                is_merged = true;
            }
        }
        if is_merged {
            RowRef::trusted(&self.merged)
        } else {
            newest
        }
    }
}
