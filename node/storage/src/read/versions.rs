//! Merges the versions of one row that memtables and the engine lend.

use cql_mutation::{RowRef, merge, replaces};

/// Buffers for merging, kept from row to row.
#[derive(Default)]
pub(super) struct VersionMerge {
    merged: Vec<u8>,
    spare: Vec<u8>,
}

impl VersionMerge {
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
