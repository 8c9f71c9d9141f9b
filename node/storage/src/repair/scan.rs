//! Reads a [`RepairChunk`] from the engine.
//!
//! What a replica may or may not have compacted away is left out: shadowed rows, dropped columns, expired values and purgeable
//! tombstones. A chunk can end among the tombstones of a partition or the cells of a row, so its size depends on neither.

use std::ops::ControlFlow;

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{
    Deletion, PART_BYTES, PartitionUpdate, PurgePolicy, Purged, RangeChunks, RangeTombstone,
    RowBuf, RowRef, Shadowed, WHOLE_ROW_PARTS_MAX, liveness_of_parts, purge, purge_dropped,
    row_of_head, shadow, single_cells,
};
use cql_schema::ColumnNumber;
use cql_types::{TableId, WriteTime};
use node_env::spawn::yield_cpu;

use super::chunk::{CELL, RepairChunk, TOMBSTONE, WHOLE_ROW};
use crate::cpu_priority::YIELD_BYTES;
use crate::error::StorageError;
use crate::export::{ExportCursor, entry_key, owned_row};
use crate::flush::decode_header;
use crate::layout::key::{
    FRONT, Kind, PartitionPrefix, STATIC_ROW, parse_front, parse_space_token, prefix_len,
};
use crate::layout::long_keys::Reader;
use crate::layout::parts::StoredParts;
use crate::purge::rules::key_bounds;
use crate::space::SpaceRange;

/// A longer row is compared cell by cell.
const WHOLE_ROW_BYTES_MAX: usize = PART_BYTES * WHOLE_ROW_PARTS_MAX;

/// Which chunk to read. All replicas must use the same policy and seed.
#[derive(Debug, Clone)]
pub struct RepairRead {
    /// The table of the space.
    pub table: TableId,
    /// The chunk ends with it at the latest.
    pub range: SpaceRange,
    /// Where the chunk begins.
    pub from: ExportCursor,
    /// About how much is read.
    pub bytes: usize,
    /// What is left out.
    pub policy: PurgePolicy,
    /// Of the hashes.
    pub seed: u64,
}

struct ChunkScan<'s> {
    reader: &'s Reader,
    read: &'s RepairRead,
    dropped: &'s [(ColumnNumber, WriteTime)],
    start: Vec<u8>,
    bytes_left: usize,
    /// The last partition with a header, and its tombstones.
    deletions: Option<(PartitionPrefix, PartitionUpdate)>,
    chunk: RepairChunk,
}

pub(super) fn read_chunk(
    reader: &Reader,
    read: &RepairRead,
    dropped: &[(ColumnNumber, WriteTime)],
) -> Result<RepairChunk, StorageError> {
    let (range_start, end) = key_bounds(read.range);
    let start = entry_key(read.range.space, &read.from).max(range_start);
    let mut scan = ChunkScan {
        reader,
        read,
        dropped,
        start: start.clone(),
        bytes_left: read.bytes.max(1),
        deletions: None,
        chunk: RepairChunk::new(read.table, read.range.space, read.seed),
    };
    if let Some((.., prefix)) = parse_front(&start)
        && prefix.header()[..] < start[..]
        && let Some(header) = reader.get(&prefix.header())?
    {
        scan.add_header(prefix, &header)?;
    }
    let mut entries = reader.scan(start, end.clone(), Direction::Forward)?;
    while !scan.is_full() {
        // An entry that takes further reads.
        let mut other = None;
        entries.visit(|key, value| {
            let (kind, row) = (
                prefix_len(key).and_then(|at| key.get(at)),
                RowRef::trusted(value),
            );
            if kind == Some(&Kind::Row.byte()) && !row.is_head() {
                scan.add_row(key, row);
            } else {
                other = Some((key.to_vec(), Bytes::copy_from_slice(value)));
            }
            if other.is_some() || scan.is_full() {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;
        let Some((key, value)) = other else { break };
        let (.., prefix) = parse_front(&key).ok_or(StorageError::corrupt("a key"))?;
        match prefix.split(&key).ok_or(StorageError::corrupt("a key"))? {
            (Kind::Header, _) => scan.add_header(prefix, &value)?,
            (Kind::Row, clustering) => scan.add_large_row(
                &key,
                RowRef::trusted(&value),
                StoredParts::new(reader, &prefix, clustering),
            )?,
            // These were read with their header or head.
            (Kind::Chunk, _) => {}
            (Kind::Part, _) => {
                entries = reader.scan(prefix.end(), end.clone(), Direction::Forward)?
            }
        }
    }
    Ok(scan.chunk)
}

impl ChunkScan<'_> {
    const fn is_full(&self) -> bool {
        self.chunk.next.is_some()
    }

    /// Whether a fragment lies in the chunk. The first one beyond its size ends it.
    fn admit(&mut self, key: &[u8], position: &[u8], bytes: usize) -> bool {
        if self.is_full() || (key, position) < (&self.start, &self.read.from.cell) {
            return false;
        }
        if self.bytes_left == 0 {
            let Some((_, token)) = parse_space_token(key) else {
                unreachable!("a key without a token was admitted: {key:?}")
            };
            self.chunk.next = Some(ExportCursor {
                token,
                key: key.split_at(FRONT).1.to_vec(),
                cell: position.to_vec(),
            });
            return false;
        }
        let left = self
            .bytes_left
            .saturating_sub(key.len() + position.len() + bytes + RepairChunk::FRAGMENT_BYTES);
        if std::mem::replace(&mut self.bytes_left, left) / YIELD_BYTES != left / YIELD_BYTES {
            yield_cpu();
        }
        true
    }

    fn add_header(&mut self, prefix: PartitionPrefix, value: &Bytes) -> Result<(), StorageError> {
        let (header, key) = (decode_header(value)?, prefix.header());
        let mut deletions = PartitionUpdate {
            deletion: header.deletion,
            ..PartitionUpdate::default()
        };
        if let Some(deletion) = header.deletion {
            self.add_tombstone(&key, deletion, &deletions);
        }
        self.deletions = Some((prefix.clone(), deletions.clone()));
        match header.static_row.filter(|_| key[..] >= self.start[..]) {
            Some(head) if head.is_head() => self.add_large_row(
                &key,
                head,
                StoredParts::new(self.reader, &prefix, STATIC_ROW),
            )?,
            Some(row) => self.add_row(&key, row),
            None => {}
        }
        if header.ranges == RangeChunks::Absent {
            return Ok(());
        }
        let (start, end) = prefix.chunks();
        let mut chunks = self.reader.scan(start, end, Direction::Forward)?;
        while let Some((_, chunk)) = chunks.next()? {
            let added = deletions.tombstones.add_chunk(&chunk);
            added.map_err(|why| StorageError::undecodable("a chunk of range tombstones", why))?;
        }
        if let Some(deletion) = header.deletion {
            deletions.tombstones.shadow(deletion);
        }
        for range in deletions.tombstones.iter() {
            let key = prefix.chunk(range.start);
            if key >= self.start && !self.is_full() {
                let one = RangeTombstone {
                    start: range.start.into(),
                    end: range.end.into(),
                    deletion: range.deletion,
                };
                self.add_tombstone(
                    &key,
                    range.deletion,
                    &PartitionUpdate {
                        tombstones: one.into(),
                        ..PartitionUpdate::default()
                    },
                );
            }
        }
        self.deletions = Some((prefix, deletions));
        Ok(())
    }

    fn add_tombstone(&mut self, key: &[u8], deletion: Deletion, update: &PartitionUpdate) {
        if self.admit(key, TOMBSTONE, update.encoded_len())
            && !self.read.policy.can_purge_deletion(&deletion)
        {
            let mut bytes = Vec::new();
            update.encode(&mut bytes);
            self.chunk.push(key, TOMBSTONE, &bytes, self.bytes_left);
        }
    }

    fn add_row(&mut self, key: &[u8], row: RowRef<'_>) {
        if row.as_bytes().len() <= WHOLE_ROW_BYTES_MAX {
            self.add_fragment(key, WHOLE_ROW, row);
        } else {
            self.add_fragment(key, CELL, row_of_head(row).as_ref());
            self.add_cells(key, row, None);
        }
    }

    /// A row that has shrunk stays in parts on one replica, and is one entry on another.
    fn add_large_row(
        &mut self,
        key: &[u8],
        head: RowRef<'_>,
        mut parts: StoredParts,
    ) -> Result<(), StorageError> {
        let resumed = self
            .read
            .from
            .cell
            .strip_prefix(CELL)
            .filter(|_| key == self.start);
        if resumed.is_none()
            && let Some(row) = assemble(head, &mut parts)?
        {
            self.add_row(key, row.as_ref());
            return Ok(());
        }
        self.add_fragment(key, CELL, row_of_head(head).as_ref());
        let liveness = liveness_of_parts(|position| parts.part(position))?;
        let mut next = Some(Box::<[u8]>::from(resumed.unwrap_or_default()));
        while let Some(position) = next.filter(|_| !self.is_full())
            && let Some(part) = parts.part(&position)?
        {
            self.add_cells(key, RowRef::trusted(&part.cells), liveness.as_ref());
            next = part.end;
        }
        Ok(())
    }

    fn add_cells(&mut self, key: &[u8], cells: RowRef<'_>, liveness: Option<&RowBuf>) {
        for (position, mut cell) in single_cells(cells) {
            if let Some(liveness) = liveness {
                cell = cell.merged(liveness);
            }
            self.add_fragment(key, &[CELL, &position].concat(), cell.as_ref());
        }
    }

    fn add_fragment(&mut self, key: &[u8], position: &[u8], row: RowRef<'_>) {
        if !self.admit(key, position, row.as_bytes().len()) {
            return;
        }
        let deletion = self
            .deletions
            .as_ref()
            .and_then(|(prefix, deletions)| deletions.deletion_at(prefix.split(key)?.1));
        let mut changed = match deletion.map(|deletion| shadow(row, deletion)) {
            Some(Shadowed::Gone) => return,
            Some(Shadowed::Partly(rest)) => Some(rest),
            Some(Shadowed::Untouched) | None => None,
        };
        let steps: [&dyn Fn(RowRef<'_>) -> Purged; 2] =
            [&|row| purge_dropped(row, self.dropped), &|row| {
                purge(row, &self.read.policy)
            }];
        for step in steps {
            match step(changed.as_ref().map_or(row, RowBuf::as_ref)) {
                Purged::Nothing => return,
                Purged::Changed(rest) => changed = Some(rest),
                Purged::Unchanged => {}
            }
        }
        self.chunk.push(
            key,
            position,
            changed.as_ref().map_or(row.as_bytes(), RowBuf::as_bytes),
            self.bytes_left,
        );
    }
}

/// A row that is stored in parts, unless it is too long to be one fragment.
fn assemble(head: RowRef<'_>, parts: &mut StoredParts) -> Result<Option<RowBuf>, StorageError> {
    let (mut row, mut next) = (row_of_head(head), Some(Box::<[u8]>::default()));
    while let Some(position) = next
        && let Some(part) = parts.part(&position)?
    {
        if row.as_bytes().len().max(part.cells.len()) > WHOLE_ROW_BYTES_MAX {
            return Ok(None);
        }
        if !part.cells.is_empty() {
            row = row.merged(&owned_row(&part.cells)?);
        }
        next = part.end;
    }
    Ok(Some(row))
}
