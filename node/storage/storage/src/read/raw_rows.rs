//! Reads a few rows of a partition as they are stored, including tombstones, for a write that derives something from them.

use cql_mutation::{
    ClusteringKey, PartitionHead, PartitionUpdate, RangeChunks, RangeTombstone, RowBuf, RowRef,
    Slice,
};
use cql_types::{PartitionKey, Space, Token};
use smallvec::SmallVec;

use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::layout::range_tombstones::{add_header, stored_deletion};
use crate::memtable::{Memtable, Partition, Row};

/// `None` if a row is large.
pub(crate) fn read_raw_rows<'k>(
    (space, token, key): (Space, Token, &PartitionKey),
    rows: impl Iterator<Item = &'k [u8]>,
    has_statics: bool,
    memtables: &[&Memtable],
    reader: &Reader,
) -> Result<Option<PartitionUpdate>, StorageError> {
    let unflushed = memtables
        .iter()
        .filter_map(|memtable| memtable.partition(space, token, key));
    let unflushed: SmallVec<[&Partition; 4]> = unflushed.collect();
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
    let mut found = PartitionUpdate {
        deletion: head.deletion,
        static_row: head.static_row.take().filter(|_| has_statics),
        ..PartitionUpdate::default()
    };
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
            .filter_map(|partition| Some(partition.row(clustering)?.as_ref()));
        let mut row: Option<RowBuf> = None;
        for version in versions.chain(stored.as_deref().map(RowRef::trusted)) {
            if version.is_head() {
                return Ok(None);
            }
            row = Some(row.map_or_else(|| version.to_buf(), |row| row.merged(&version.to_buf())));
        }
        found
            .rows
            .extend(row.map(|row| (ClusteringKey::new(clustering), row)));
    }
    Ok(Some(found))
}
