//! Reads a few rows of a partition as they are stored, including tombstones, for a write that derives something from them.

use cql_mutation::{
    ClusteringKey, ColumnSet, PartitionHead, PartitionUpdate, RangeChunks, RangeTombstone, RowRef,
    SHORT_ROW_BYTES, Slice, merge_wanted,
};
use cql_types::{PartitionKey, Space, Token};
use smallvec::SmallVec;

use super::stored_versions::StoredVersions;
use super::versions::VersionMerge;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::layout::range_tombstones::{add_header, stored_deletion};
use crate::memtable::{Memtable, Partition, Row};

/// `None` if a row is large, or more than `found_max` exist. `wanted` is asked only for a long row, which may then lack other cells.
pub(crate) fn read_raw_rows<'k>(
    (space, token, key): (Space, Token, &PartitionKey),
    rows: impl Iterator<Item = &'k [u8]>,
    found_max: usize,
    has_statics: bool,
    wanted: &dyn Fn() -> Option<ColumnSet>,
    stored_versions: &mut StoredVersions,
    (memtables, reader): (&[&Memtable], &Reader),
) -> Result<Option<PartitionUpdate>, StorageError> {
    let unflushed = memtables
        .iter()
        .filter_map(|memtable| memtable.partition(space, token, key));
    let unflushed: SmallVec<&Partition, 4> = unflushed.collect();
    let (prefix, mut head) = (
        PartitionPrefix::new(space, token, key),
        PartitionHead::default(),
    );
    for extras in unflushed.iter().filter_map(|partition| partition.extras()) {
        let static_row = extras.static_row.as_ref().filter(|_| has_statics);
        head.add(extras.deletion, static_row.map(Row::as_ref));
        head.tombstones.share(&extras.tombstones);
    }
    if let Some(header) = reader.get(&prefix.header())? {
        add_header(&header, &mut head)?;
    }
    if has_statics && head.has_large_static_row() {
        return Ok(None);
    }
    // The caller counts on the filters, but each row would cost a scan for the stored range deletions.
    if found_max == 0 && head.stored_ranges == RangeChunks::Present {
        return Ok(None);
    }
    let mut found = PartitionUpdate {
        deletion: head.deletion,
        static_row: head.static_row.take().filter(|_| has_statics),
        ..PartitionUpdate::default()
    };
    let mut merge = VersionMerge::default();
    for clustering in rows {
        let mut deletion = head.tombstones.covering(clustering);
        if head.stored_ranges == RangeChunks::Present {
            deletion = deletion.max(stored_deletion(reader, &prefix, clustering)?);
        }
        if let Some(deletion) = deletion {
            let Slice { start, end } = Slice::row(clustering);
            found.tombstones.add(RangeTombstone {
                start,
                end,
                deletion,
            });
        }
        let stored = reader.get(&prefix.row(clustering))?;
        let versions = unflushed
            .iter()
            .filter_map(|partition| partition.row(clustering));
        let stored = stored.as_deref().map(RowRef::trusted);
        let long = stored.filter(|row| row.as_bytes().len() > SHORT_ROW_BYTES);
        let narrowed = long.and_then(|row| {
            let wanted = wanted()?;
            let mut all = Vec::from_iter(versions.clone().flat_map(Row::unmerged));
            all.push(stored_versions.version(row, &wanted));
            merge_wanted(&all, &wanted)
        });
        let row = match &narrowed {
            Some(row) => Some(row.as_ref()),
            None => merge.merged_row(versions, stored, |all| merge_wanted(all, &wanted()?)),
        };
        if row.is_some_and(|row| row.is_head() || found.rows.len() == found_max) {
            return Ok(None);
        }
        if let Some(row) = row {
            found
                .rows
                .push((ClusteringKey::new(clustering), row.to_buf()));
        }
    }
    Ok(Some(found))
}
