//! Reads a [`RepairChunk`] from the engine.
//!
//! What a replica may or may not have compacted away is left out: shadowed rows, dropped columns, expired values and purgeable
//! tombstones. A chunk can end among the tombstones of a partition or the cells of a row, so its size depends on neither.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use cql_mutation::{
    Deletion, PART_BYTES, PartitionUpdate, PurgePolicy, Purged, RowBuf, RowRef, Shadowed,
    WHOLE_ROW_PARTS_MAX, purge, purge_dropped, row_of_head, shadow, single_cells,
};
use cql_schema::ColumnNumber;
use cql_types::{TableId, WriteTime};
use node_env::spawn::MinimumShare;

use super::chunk::{CELL, RepairChunk, TOMBSTONE, WHOLE_ROW};
use crate::error::StorageError;
use crate::layout::key::{FRONT, Kind, PartitionPrefix, parse_space_token};
use crate::layout::large_row::LargeRow;
use crate::layout::long_keys::Reader;
use crate::layout::range_scan::{Content, Header, Item, RangeScan, StaticRow, StoredPartition};
use crate::layout::range_tombstones::{StoredRanges, owned, visit_from};
use crate::read::export::{ExportCursor, entry_key};
use crate::scheduling::cpu_priority::YIELD_BYTES;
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

/// What a read keeps of the entries that it passes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Keep {
    Fragments,
    /// Only [`RepairChunk::newest`].
    WriteTime,
}

struct ChunkScan<'s> {
    keep: Keep,
    reader: &'s Reader,
    read: &'s RepairRead,
    dropped: &'s [(ColumnNumber, WriteTime)],
    start: Vec<u8>,
    bytes_left: usize,
    share: MinimumShare,
    /// The last partition with a header, and its tombstones.
    deletions: Option<Deletions>,
    chunk: RepairChunk,
}

/// The tombstones of a partition. Its ranges are read where rows need them.
struct Deletions {
    prefix: PartitionPrefix,
    whole: Option<Deletion>,
    ranges: Option<StoredRanges>,
}

impl Deletions {
    fn new(reader: &Reader, prefix: &PartitionPrefix, header: &Header<'_>) -> Self {
        let ranges = || StoredRanges::new(reader.clone(), prefix.clone());
        Self {
            prefix: prefix.clone(),
            whole: header.deletion,
            ranges: header.has_range_tombstones.then(ranges),
        }
    }

    /// The deletion around the row or the static row with this key.
    fn at(&mut self, key: &[u8]) -> Result<Option<Deletion>, StorageError> {
        Ok(match (self.prefix.split(key), &mut self.ranges) {
            (Some((Kind::Row, position)), Some(ranges)) => {
                self.whole.max(ranges.covering(position)?)
            }
            (Some(_), _) => self.whole,
            (None, _) => None,
        })
    }
}

pub(super) fn read_chunk(
    reader: &Reader,
    read: &RepairRead,
    dropped: &[(ColumnNumber, WriteTime)],
    keep: Keep,
) -> Result<RepairChunk, StorageError> {
    let mut scan = ChunkScan::new(reader, read, dropped, keep);
    scan.add_range(scan.start.clone(), key_bounds(read.range).1)?;
    Ok(scan.chunk)
}

/// As [`read_chunk`], with only some rows. The key of a header stands for the static row and the
/// tombstones of its partition, and a cursor before a token for all of that token.
pub(super) fn read_rows(
    reader: &Reader,
    read: &RepairRead,
    dropped: &[(ColumnNumber, WriteTime)],
    rows: &BTreeSet<ExportCursor>,
    keep: Keep,
) -> Result<RepairChunk, StorageError> {
    let (mut scan, space) = (
        ChunkScan::new(reader, read, dropped, keep),
        read.range.space,
    );
    // All before `from` has been read, and so have the tombstones of `known`.
    let (mut from, mut known) = (scan.start.clone(), None);
    for row in rows
        .iter()
        .filter(|row| read.range.contains(space, row.token))
    {
        if scan.is_full() {
            break;
        }
        let key = entry_key(space, row);
        let end = if row.key.is_empty() {
            let (first, last) = (row.token, row.token);
            key_bounds(SpaceRange { space, first, last }).1
        } else {
            let partition = StoredPartition::of(&key)?;
            if let (Kind::Row, clustering) = partition.split(&key)? {
                if key >= from {
                    if known.as_ref() != Some(&partition.prefix) {
                        scan.read_deletions(&key)?;
                    }
                    scan.look_up(&partition.prefix, &key, clustering)?;
                    known = Some(partition.prefix);
                }
                continue;
            }
            partition.prefix.rows().0
        };
        if from < end {
            scan.add_range(key.max(from), end.clone())?;
            from = end;
        }
    }
    Ok(scan.chunk)
}

/// A row without its dropped columns, expired values and purgeable tombstones.
pub(super) fn normalize(
    row: RowRef<'_>,
    dropped: &[(ColumnNumber, WriteTime)],
    policy: &PurgePolicy,
) -> Purged {
    match purge_dropped(row, dropped) {
        Purged::Nothing => Purged::Nothing,
        Purged::Unchanged => purge(row, policy),
        Purged::Changed(rest) => match purge(rest.as_ref(), policy) {
            Purged::Unchanged => Purged::Changed(rest),
            less @ (Purged::Changed(_) | Purged::Nothing) => less,
        },
    }
}

/// The cursor at a position under a key of a row.
pub(super) fn cursor_at(key: &[u8], position: &[u8]) -> ExportCursor {
    let Some((_, token)) = parse_space_token(key) else {
        unreachable!("a key between the bounds of tokens has none: {key:?}")
    };
    ExportCursor {
        token,
        key: key.split_at(FRONT).1.to_vec(),
        cell: position.to_vec(),
    }
}

impl<'s> ChunkScan<'s> {
    fn new(
        reader: &'s Reader,
        read: &'s RepairRead,
        dropped: &'s [(ColumnNumber, WriteTime)],
        keep: Keep,
    ) -> Self {
        Self {
            keep,
            reader,
            read,
            dropped,
            start: entry_key(read.range.space, &read.from).max(key_bounds(read.range).0),
            bytes_left: read.bytes.max(1),
            share: MinimumShare::default(),
            deletions: None,
            chunk: RepairChunk::new(read.table, read.range.space, read.seed),
        }
    }

    /// Adds the entries in `start..end`, until it is full.
    fn add_range(&mut self, start: Vec<u8>, end: Vec<u8>) -> Result<(), StorageError> {
        if let Some(header) = Item::header_before(self.reader, &start)? {
            self.add_item(&header)?;
        }
        let mut items = RangeScan::new(self.reader, start, end)?;
        while !self.is_full()
            && let Some(item) = items.next_item(|key, row| {
                self.add_row(key, row)?;
                Ok(self.flow())
            })?
        {
            self.add_item(&item)?;
        }
        Ok(())
    }

    /// Takes in the tombstones of the partition of a row, without adding them.
    fn read_deletions(&mut self, row_key: &[u8]) -> Result<(), StorageError> {
        let Some(item) = Item::header_before(self.reader, row_key)? else {
            return Ok(());
        };
        let Content::Header(header) = item.content(self.reader)? else {
            unreachable!("the key of a header holds a header")
        };
        self.deletions = Some(Deletions::new(self.reader, &item.partition.prefix, &header));
        Ok(())
    }

    /// Adds one row. Unlike a scan, this asks the filters first.
    fn look_up(
        &mut self,
        prefix: &PartitionPrefix,
        key: &[u8],
        clustering: &[u8],
    ) -> Result<(), StorageError> {
        let Some(value) = self.reader.get(key)? else {
            return Ok(());
        };
        let head = RowRef::trusted(&value);
        if !head.is_head() {
            return self.add_row(key, head);
        }
        self.add_large_row(key, LargeRow::new(head, self.reader, prefix, clustering))
    }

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
            self.chunk.next = Some(cursor_at(key, position));
            return false;
        }
        let left = self
            .bytes_left
            .saturating_sub(key.len() + position.len() + bytes + RepairChunk::FRAGMENT_BYTES);
        if std::mem::replace(&mut self.bytes_left, left) / YIELD_BYTES != left / YIELD_BYTES {
            self.share.yield_cpu();
        }
        true
    }

    fn add_item(&mut self, item: &Item) -> Result<(), StorageError> {
        match item.content(self.reader)? {
            Content::Header(header) => self.add_header(&item.partition.prefix, header),
            Content::LargeRow(_, row) => self.add_large_row(&item.key, row),
            // They were read with their header.
            Content::Tombstones(_) => Ok(()),
        }
    }

    fn add_header(
        &mut self,
        prefix: &PartitionPrefix,
        header: Header<'_>,
    ) -> Result<(), StorageError> {
        let key = prefix.header();
        if let Some(deletion) = header.deletion {
            let update = PartitionUpdate {
                deletion: header.deletion,
                ..PartitionUpdate::default()
            };
            self.add_tombstone(&key, deletion, &update);
        }
        self.deletions = Some(Deletions::new(self.reader, prefix, &header));
        match header.static_row.filter(|_| key[..] >= self.start[..]) {
            Some(StaticRow::Large(row)) => self.add_large_row(&key, row)?,
            Some(StaticRow::Small(row)) => self.add_row(&key, row)?,
            None => {}
        }
        if !header.has_range_tombstones || self.is_full() {
            return Ok(());
        }
        let (whole, start) = (header.deletion, self.start.clone());
        visit_from(self.reader, prefix, &start, |range| {
            let key = prefix.chunk(range.start);
            if key >= start && !whole.is_some_and(|whole| whole.shadows(range.deletion.timestamp)) {
                let update = PartitionUpdate {
                    tombstones: owned(range).into(),
                    ..PartitionUpdate::default()
                };
                self.add_tombstone(&key, range.deletion, &update);
            }
            self.flow()
        })
    }

    fn add_tombstone(&mut self, key: &[u8], deletion: Deletion, update: &PartitionUpdate) {
        if !self.admit(key, TOMBSTONE, update.encoded_len()) {
            return;
        }
        self.chunk.newest = self.chunk.newest.max(Some(deletion.timestamp));
        if self.keep == Keep::Fragments && !self.read.policy.can_purge_deletion(&deletion) {
            let mut bytes = Vec::new();
            update.encode(&mut bytes);
            self.chunk.push(key, TOMBSTONE, &bytes, self.bytes_left);
        }
    }

    fn add_row(&mut self, key: &[u8], row: RowRef<'_>) -> Result<(), StorageError> {
        // A row may have shrunk since the last chunk ended among its cells. As a whole it would lie
        // before the cursor, and its other cells would be skipped.
        let is_resumed = RepairChunk::splits_row(&self.read.from) && key == self.start;
        if row.as_bytes().len() <= WHOLE_ROW_BYTES_MAX && !is_resumed {
            self.add_fragment(key, WHOLE_ROW, row)
        } else {
            self.add_fragment(key, CELL, row_of_head(row).as_ref())?;
            self.add_cells(key, row, None)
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
            return self.add_row(key, row.as_ref());
        }
        self.add_fragment(key, CELL, row.head().as_ref())?;
        let liveness = row.liveness()?;
        if !self.is_full() {
            row.visit(resumed.unwrap_or_default(), |cells| {
                self.add_cells(key, RowRef::trusted(cells), liveness.as_ref())?;
                Ok(self.flow())
            })?;
        }
        Ok(())
    }

    fn add_cells(
        &mut self,
        key: &[u8],
        cells: RowRef<'_>,
        liveness: Option<&RowBuf>,
    ) -> Result<(), StorageError> {
        for (position, mut cell) in single_cells(cells) {
            if let Some(liveness) = liveness {
                cell = cell.merged(liveness);
            }
            self.add_fragment(key, &[CELL, &position].concat(), cell.as_ref())?;
        }
        Ok(())
    }

    fn add_fragment(
        &mut self,
        key: &[u8],
        position: &[u8],
        row: RowRef<'_>,
    ) -> Result<(), StorageError> {
        if !self.admit(key, position, row.as_bytes().len()) {
            return Ok(());
        }
        self.chunk.newest = self.chunk.newest.max(row.max_timestamp());
        if self.keep == Keep::WriteTime {
            return Ok(());
        }
        let deletion = match &mut self.deletions {
            Some(deletions) => deletions.at(key)?,
            None => None,
        };
        let mut changed = match deletion.map(|deletion| shadow(row, deletion)) {
            Some(Shadowed::Gone) => return Ok(()),
            Some(Shadowed::Partly(rest)) => Some(rest),
            Some(Shadowed::Untouched) | None => None,
        };
        let visible = changed.as_ref().map_or(row, RowBuf::as_ref);
        match normalize(visible, self.dropped, &self.read.policy) {
            Purged::Nothing => return Ok(()),
            Purged::Changed(rest) => changed = Some(rest),
            Purged::Unchanged => {}
        }
        self.chunk.push(
            key,
            position,
            changed.as_ref().map_or(row.as_bytes(), RowBuf::as_bytes),
            self.bytes_left,
        );
        Ok(())
    }
}
