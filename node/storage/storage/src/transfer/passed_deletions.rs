//! Adds to a chunk of a stream the deletions that its cursor has passed, but that cover its rows.
//!
//! Each chunk comes from a new snapshot, and a partition's deletions lie before its rows. One that
//! the source gets in between removes rows from the later chunks. A receiver that has missed it
//! would have neither those rows nor the tombstone, so older versions on other replicas would count
//! again.

use backend::Direction;
use cql_mutation::{
    ClusteringKey, Mutation, PARTITION_END, PARTITION_START, PartitionUpdate, RangeChunks,
    RangeTombstones, RowRef, row_of_head,
};
use cql_types::{Partitioner, Space, TableId};

use super::repair::RepairChunk;
use crate::error::StorageError;
use crate::layout::key::{FRONT, Kind, PartitionPrefix};
use crate::layout::long_keys::Reader;
use crate::layout::range_scan::{Content, Item, StoredPartition};
use crate::layout::range_tombstones::add_chunk;
use crate::layout::value::decode_header;
use crate::read::export::{ExportChunk, ExportCursor, entry_key};

/// As [`Storage::add_passed_deletions`](crate::Storage::add_passed_deletions). The snapshot of
/// `reader` must not be older than that of the chunk.
pub(crate) fn add_passed_deletions(
    reader: &Reader,
    (table, space): (TableId, Space),
    from: &ExportCursor,
    bytes: usize,
    chunk: &mut ExportChunk,
) -> Result<(), StorageError> {
    let start = entry_key(space, from);
    // A cursor before a token is in no partition.
    let Ok(partition) = StoredPartition::of(&start) else {
        return Ok(());
    };
    let (prefix, (kind, clustering)) = (&partition.prefix, partition.split(&start)?);
    let stored = reader.get(&prefix.header())?;
    let header = stored.as_deref().map(decode_header).transpose()?;
    let header = header.unwrap_or_default();
    // The head of a row has its deletion and those of its collections. An export repeats it anyway.
    let head = |row: RowRef<'_>| Some(row_of_head(row)).filter(|head| !head.as_ref().is_empty());
    let mut update = PartitionUpdate::default();
    let is_within_row = RepairChunk::splits_row(from);
    if is_within_row && kind == Kind::Header {
        update.static_row = header.static_row.and_then(head);
    } else if is_within_row
        && kind == Kind::Row
        && let Some(row) = reader.get(&start)?
        && let Some(row) = head(RowRef::trusted(&row))
    {
        update = PartitionUpdate::of_row(ClusteringKey::new(clustering), row);
    }
    update.deletion = header.deletion;
    let end = chunk.next.as_ref().map(|next| entry_key(space, next));
    let last = match end.as_ref().and_then(|end| prefix.split(end)) {
        Some((Kind::Header | Kind::Chunk, _)) => None,
        Some((Kind::Row, last)) => Some(last),
        Some((Kind::Part, _)) | None => Some(PARTITION_END),
    };
    let first = if kind == Kind::Row {
        clustering
    } else {
        PARTITION_START
    };
    if let Some(last) = last.filter(|_| header.ranges == RangeChunks::Present)
        && let Some(rest) =
            add_ranges(reader, prefix, (first, last), bytes, &mut update.tombstones)?
    {
        chunk.next = Some(ExportCursor {
            token: partition.token,
            key: rest.get(FRONT..).unwrap_or_default().to_vec(),
            cell: Vec::new(),
        });
    }
    if !update.is_empty() {
        let mutation = Mutation {
            table,
            key: partition.key.clone(),
            token: partition.token,
            partitioner: Partitioner::Murmur3,
            update,
        };
        chunk.mutations.insert(0, mutation);
    }
    Ok(())
}

/// Adds the range tombstones that can cover the rows from `first` to `last`. If those have more than
/// `bytes`, it stops and returns the key from which rows may lack theirs.
fn add_ranges(
    reader: &Reader,
    prefix: &PartitionPrefix,
    (first, last): (&[u8], &[u8]),
    bytes: usize,
    ranges: &mut RangeTombstones,
) -> Result<Option<Vec<u8>>, StorageError> {
    let (start, end) = (prefix.chunks_behind(first), prefix.chunks_behind(last));
    if let Some(item) = Item::tombstones_before(reader, &start)?
        && let Content::Tombstones(chunk) = item.content(reader)?
    {
        add_chunk(chunk, ranges)?;
    }
    if start >= end {
        return Ok(None);
    }
    let (mut chunks, mut read) = (reader.scan(start, end, Direction::Forward)?, 0);
    while let Some((key, chunk)) = chunks.next()? {
        if read > bytes {
            let (_, position) = prefix.split(&key).ok_or(StorageError::corrupt("a key"))?;
            return Ok(Some(prefix.row_position(position)));
        }
        read += chunk.len();
        add_chunk(&chunk, ranges)?;
    }
    Ok(None)
}
