//! Reads one row into a buffer of the caller, without a command or a reconciler: for its digest,
//! and for the coordinator that compares it with one.

use cql_mutation::{PartitionHead, RangeChunks, RowRead, RowRef, RowResult, RowVersions};
use cql_schema::Table;
use cql_types::{Space, Token};
use smallvec::SmallVec;

use super::cached_rows::{CacheAccess, stored_row};
use crate::commitlog::LogPosition;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::layout::range_tombstones::{add_header, stored_deletion};
use crate::memtable::Memtable;

/// The read of a row, with the place of its partition.
#[derive(Clone, Copy)]
pub(crate) struct LocatedRow<'a> {
    pub(crate) table: &'a Table,
    pub(crate) read: &'a RowRead,
    pub(crate) space: Space,
    pub(crate) token: Token,
}

/// Returns the highest position of the shard's log that the row depends on; `None` if it is large.
#[inline]
pub(crate) fn read_row(
    located: LocatedRow<'_>,
    memtables: &[&Memtable],
    reader: &Reader,
    cache: Option<CacheAccess<'_>>,
    out: &mut RowResult,
) -> Result<Option<LogPosition>, StorageError> {
    let LocatedRow {
        table,
        read,
        space,
        token,
    } = located;
    let clustering = read.clustering.as_bytes();
    let prefix = PartitionPrefix::new(space, token, &read.key);
    let (mut head, mut depends_on) = (PartitionHead::default(), LogPosition::NONE);
    // It is declared before the versions, which borrow from it.
    let stored;
    let mut rows = SmallVec::<[RowRef<'_>; 4]>::new();
    for memtable in memtables {
        let Some(partition) = memtable.partition(space, token, &read.key) else {
            continue;
        };
        depends_on = memtable.depends_on(partition).max(depends_on);
        if let Some(extras) = partition.extras() {
            extras.add_to(&mut head);
            head.tombstones.share(&extras.tombstones);
        }
        if let Some(row) = partition.row(clustering) {
            rows.push(row.as_ref());
        }
    }
    // The only row of a partition is cached together with its header.
    if clustering.is_empty() {
        stored = stored_row(table, (&prefix, clustering), None, cache, &reader)?;
        if let Some(header) = stored.header() {
            add_header(header, &mut head)?;
        }
    } else {
        if let Some(header) = reader.get(&prefix.header())? {
            add_header(&header, &mut head)?;
        }
        stored = stored_row(table, (&prefix, clustering), head.deletion, cache, &reader)?;
    }
    if let Some(row) = stored.row() {
        rows.push(RowRef::trusted(row));
    }
    let stored_deletion = match head.stored_ranges {
        RangeChunks::Present => stored_deletion(reader, &prefix, clustering)?,
        RangeChunks::Absent => None,
    };
    let versions = RowVersions {
        token,
        head: &head,
        stored_deletion,
        rows: &rows,
    };
    Ok(out.fill(read, table, versions).then_some(depends_on))
}
