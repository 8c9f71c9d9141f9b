//! Merges the versions of one row that memtables and the engine lend.

use cql_mutation::{RowBuf, RowRef, SHORT_ROW_BYTES, VersionRef, merge, replaces};
use smallvec::SmallVec;

use crate::memtable::Row;

/// Buffers for merging, kept from row to row.
#[derive(Default)]
pub(super) struct VersionMerge {
    merged: Vec<u8>,
    spare: Vec<u8>,
}

impl VersionMerge {
    /// Merges the rows of the memtables, newest first, with what the engine has `stored`. `None` if no
    /// source has the row. Of a long row, `merge_needed` may merge only what the reader needs.
    #[inline]
    pub(super) fn merged_row<'m, 'v: 'm>(
        &'m mut self,
        unflushed: impl Iterator<Item = &'v Row>,
        stored: Option<RowRef<'v>>,
        merge_needed: impl FnOnce(&[VersionRef<'_>]) -> Option<RowBuf>,
    ) -> Option<RowRef<'m>> {
        let mut rows = SmallVec::<&'v Row, 4>::new();
        let mut is_long = stored.is_some_and(|row| row.as_bytes().len() > SHORT_ROW_BYTES);
        for row in unflushed {
            is_long |= row.is_long();
            rows.push(row);
        }
        if rows.is_empty() {
            return stored;
        }
        if is_long && self.merge_long(&rows, stored, merge_needed) {
            return Some(RowRef::trusted(&self.merged));
        }
        let mut versions = rows.iter().copied().map(Row::as_ref).chain(stored);
        let newest = versions.next()?;
        Some(self.merge(newest, versions))
    }

    /// Returns whether `merge_needed` has merged the row.
    #[inline(never)]
    fn merge_long(
        &mut self,
        rows: &[&Row],
        stored: Option<RowRef<'_>>,
        merge_needed: impl FnOnce(&[VersionRef<'_>]) -> Option<RowBuf>,
    ) -> bool {
        let mut versions = Vec::from_iter(rows.iter().flat_map(|row| row.unmerged()));
        versions.extend(stored.map(VersionRef::from));
        let Some(row) = merge_needed(&versions) else {
            return false;
        };
        self.merged = row.into_bytes().into_vec();
        true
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
