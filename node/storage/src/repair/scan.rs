//! Reads a [`RepairChunk`] from the engine.
//!
//! What a replica may or may not have compacted away is left out: shadowed rows, dropped columns, expired values and purgeable
//! tombstones. A chunk can end among the tombstones of a partition or the cells of a row, so its size depends on neither.

use std::ops::ControlFlow;

use cql_mutation::{
    Deletion, PART_BYTES, PartitionUpdate, PurgePolicy, Purged, RangeTombstone, RowBuf, RowRef,
    Shadowed, WHOLE_ROW_PARTS_MAX, purge, purge_dropped, row_of_head, shadow, single_cells,
};
use cql_schema::ColumnNumber;
use cql_types::{TableId, WriteTime};
use node_env::spawn::yield_cpu;

use super::chunk::{CELL, RepairChunk, TOMBSTONE, WHOLE_ROW};
use crate::cpu_priority::YIELD_BYTES;
use crate::error::StorageError;
use crate::export::{ExportCursor, entry_key};
use crate::layout::key::{FRONT, PartitionPrefix, parse_space_token};
use crate::layout::large_row::LargeRow;
use crate::layout::long_keys::Reader;
use crate::layout::range_scan::{Content, Header, Item, RangeScan, StaticRow};
use crate::layout::range_tombstones;
use crate::space::{SpaceRange, key_bounds};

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
    if let Some(header) = Item::header_before(reader, &start)? {
        scan.add_item(&header)?;
    }
    let mut items = RangeScan::new(reader, start, end)?;
    while !scan.is_full()
        && let Some(item) = items.next_item(|key, row| {
            scan.add_row(key, row);
            Ok(scan.flow())
        })?
    {
        scan.add_item(&item)?;
    }
    Ok(scan.chunk)
}

impl ChunkScan<'_> {
    const fn is_full(&self) -> bool {
        self.chunk.next.is_some()
    }

    const fn flow(&self) -> ControlFlow<()> {
        if self.is_full() {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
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

    fn add_item(&mut self, item: &Item) -> Result<(), StorageError> {
        match item.content(self.reader)? {
            Content::Header(header) => self.add_header(item.partition.prefix.clone(), header),
            Content::LargeRow(_, row) => self.add_large_row(&item.key, row),
            // They were read with their header.
            Content::Tombstones(_) => Ok(()),
        }
    }

    fn add_header(
        &mut self,
        prefix: PartitionPrefix,
        header: Header<'_>,
    ) -> Result<(), StorageError> {
        let key = prefix.header();
        let mut deletions = PartitionUpdate {
            deletion: header.deletion,
            ..PartitionUpdate::default()
        };
        if let Some(deletion) = header.deletion {
            self.add_tombstone(&key, deletion, &deletions);
        }
        self.deletions = Some((prefix.clone(), deletions.clone()));
        match header.static_row.filter(|_| key[..] >= self.start[..]) {
            Some(StaticRow::Large(row)) => self.add_large_row(&key, row)?,
            Some(StaticRow::Small(row)) => self.add_row(&key, row),
            None => {}
        }
        if !header.has_range_tombstones {
            return Ok(());
        }
        deletions.tombstones = range_tombstones::read_all(self.reader, &prefix)?;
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
        // A row may have shrunk since the last chunk ended among its cells. As a whole it would lie
        // before the cursor, and its other cells would be skipped.
        let is_resumed = RepairChunk::splits_row(&self.read.from) && key == self.start;
        if row.as_bytes().len() <= WHOLE_ROW_BYTES_MAX && !is_resumed {
            self.add_fragment(key, WHOLE_ROW, row);
        } else {
            self.add_fragment(key, CELL, row_of_head(row).as_ref());
            self.add_cells(key, row, None);
        }
    }

    /// A row that has shrunk stays in parts on one replica, and is one entry on another.
    fn add_large_row(&mut self, key: &[u8], mut row: LargeRow<'_>) -> Result<(), StorageError> {
        let resumed = self
            .read
            .from
            .cell
            .strip_prefix(CELL)
            .filter(|_| key == self.start);
        if resumed.is_none()
            && let Some(row) = row.whole(WHOLE_ROW_BYTES_MAX)?
        {
            self.add_row(key, row.as_ref());
            return Ok(());
        }
        self.add_fragment(key, CELL, row.head().as_ref());
        let liveness = row.liveness()?;
        if !self.is_full() {
            row.visit(resumed.unwrap_or_default(), |cells| {
                self.add_cells(key, RowRef::trusted(cells), liveness.as_ref());
                Ok(self.flow())
            })?;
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
