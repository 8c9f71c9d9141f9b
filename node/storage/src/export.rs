//! Reads a range of the engine as mutations or stored rows, tombstones included, for a stream.
//!
//! Each chunk comes from its own snapshot, and a cursor may stand inside a partition, among its range tombstones, or inside a
//! large row. So an export keeps no state, and its memory does not depend on the size of a partition.

use std::sync::Arc;

use backend::{Direction, Engine, Snapshot};
use bytes::Bytes;
use cql_mutation::{
    ClusteringKey, Mutation, PartitionUpdate, RowBuf, RowRef, liveness_of_parts, row_of_head,
};
use cql_types::{PartitionKey, Partitioner, Space, TableId, Token};

use crate::cpu_priority::YIELD_BYTES;
use crate::error::StorageError;
use crate::flush::decode_header;
use crate::layout::key::{
    FRONT, Kind, PartitionPrefix, STATIC_ROW, SpaceToken, first_key, parse_front, prefix_len,
};
use crate::layout::long_keys::{KeyScan, Reader};
use crate::layout::parts::StoredParts;
use crate::purge::rules::key_bounds;
use crate::space::SpaceRange;
use crate::stored_rows::{StoredRows, StoredRowsBuilder};

/// Where an export goes on. Cursors order as the data does.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExportCursor {
    /// The token of the next entry.
    pub token: Token,
    /// Its key after the token; empty for the first one.
    pub key: Vec<u8>,
    /// Inside a large row: the position of the next cell.
    pub cell: Vec<u8>,
}

impl ExportCursor {
    /// Before everything of a token.
    #[must_use]
    pub const fn before(token: Token) -> Self {
        Self {
            token,
            key: Vec::new(),
            cell: Vec::new(),
        }
    }
}

/// A part of an export.
#[derive(Debug, Default)]
pub struct ExportChunk {
    /// Several may be of one partition. Its deletions come before its rows.
    pub mutations: Vec<Mutation>,
    /// The rows that were not decoded. They come after the mutations.
    pub rows: StoredRows,
    /// `None` at the end of the range.
    pub next: Option<ExportCursor>,
}

/// How an export returns rows that lie in one entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SmallRows {
    /// In mutations, like everything else.
    Decoded,
    /// As [`StoredRows`].
    Stored,
}

/// About what a mutation takes beside its keys and rows.
const MUTATION_BYTES: usize = 32;

struct Partition {
    token: Token,
    key: PartitionKey,
    prefix: PartitionPrefix,
    /// Small rows that are not in a mutation yet.
    rows: Vec<(ClusteringKey, RowBuf)>,
}

struct Export {
    reader: Reader,
    table: TableId,
    mutations: Vec<Mutation>,
    bytes_left: usize,
}

/// Reads about `bytes` from `from` to the end of the range, and at least one entry.
pub(crate) fn export(
    engine: &dyn Engine,
    table: TableId,
    range: SpaceRange,
    from: &ExportCursor,
    bytes: usize,
    small_rows: SmallRows,
) -> Result<ExportChunk, StorageError> {
    export_snapshot(engine.snapshot(), table, range, from, bytes, small_rows)
}

/// As [`Storage::export`](crate::Storage::export), from a snapshot of any engine. Blocks.
///
/// # Errors
/// The engine's; an entry is damaged.
pub fn export_snapshot(
    snapshot: Arc<dyn Snapshot>,
    table: TableId,
    range: SpaceRange,
    from: &ExportCursor,
    bytes: usize,
    small_rows: SmallRows,
) -> Result<ExportChunk, StorageError> {
    let mut export = Export {
        reader: Reader::of(snapshot),
        table,
        mutations: Vec::new(),
        bytes_left: bytes.max(1),
    };
    let (range_start, end) = key_bounds(range);
    let start = entry_key(range.space, from).max(range_start);
    if start >= end {
        return Ok(ExportChunk::default());
    }
    export.resend_chunk_before(&start)?;
    let mut scan = export.scan(start.clone(), &end)?;
    let (mut partition, mut next) = (None::<Partition>, None);
    let mut rows = StoredRowsBuilder::default();
    while let Some((key, value)) = scan.next()? {
        if small_rows == SmallRows::Stored && export.bytes_left > 0 && is_small_row(&key, &value) {
            rows.push(&key, &value, export.bytes_left);
            export.spend(key.len() + value.len());
            continue;
        }
        let open = match partition.take() {
            Some(open) if key.starts_with(open.prefix.as_bytes()) => open,
            other => {
                other
                    .into_iter()
                    .for_each(|mut done| export.add_rows(&mut done));
                Partition::of(&key)?
            }
        };
        let open = partition.insert(open);
        let (kind, clustering) = open
            .prefix
            .split(&key)
            .ok_or(StorageError::corrupt("a key"))?;
        if kind == Kind::Part {
            // They have gone with their heads.
            scan = export.scan(open.prefix.end(), &end)?;
            continue;
        }
        let first_cell = if key == start { &from.cell[..] } else { &[] };
        let stopped_at = match export.bytes_left {
            0 => Some(Vec::new()),
            _ => export.add_entry(open, (kind, clustering), &value, first_cell)?,
        };
        if let Some(cell) = stopped_at {
            let key = key.get(FRONT..).unwrap_or_default().to_vec();
            next = Some(ExportCursor {
                token: open.token,
                key,
                cell,
            });
            break;
        }
    }
    partition
        .into_iter()
        .for_each(|mut done| export.add_rows(&mut done));
    Ok(ExportChunk {
        mutations: export.mutations,
        rows: rows.finish(),
        next,
    })
}

fn is_small_row(key: &[u8], value: &[u8]) -> bool {
    let kind = prefix_len(key).and_then(|at| key.get(at));
    kind == Some(&Kind::Row.byte()) && !RowRef::trusted(value).is_head()
}

pub(crate) fn entry_key(space: Space, cursor: &ExportCursor) -> Vec<u8> {
    [
        &first_key(SpaceToken::new(space, cursor.token))[..],
        &cursor.key,
    ]
    .concat()
}

impl Partition {
    fn of(entry_key: &[u8]) -> Result<Self, StorageError> {
        let (_, token, key, prefix) =
            parse_front(entry_key).ok_or(StorageError::corrupt("a key"))?;
        Ok(Self {
            token,
            key,
            prefix,
            rows: Vec::new(),
        })
    }
}

pub(crate) fn owned_row(bytes: &[u8]) -> Result<RowBuf, StorageError> {
    RowBuf::parse(bytes).map_err(|why| StorageError::undecodable("a row", why))
}

impl Export {
    fn scan(&self, start: Vec<u8>, end: &[u8]) -> Result<KeyScan, StorageError> {
        self.reader.scan(start, end.to_vec(), Direction::Forward)
    }

    /// A flush may have divided the range tombstones anew since the last chunk, and moved some before the cursor.
    fn resend_chunk_before(&mut self, start: &[u8]) -> Result<(), StorageError> {
        let Ok(partition) = Partition::of(start) else {
            return Ok(());
        };
        if !matches!(partition.prefix.split(start), Some((Kind::Chunk, _))) {
            return Ok(());
        }
        let (first, _) = partition.prefix.chunks();
        let mut before = self
            .reader
            .scan(first, start.to_vec(), Direction::Reverse)?;
        if let Some((_, chunk)) = before.next()? {
            self.add_tombstones(&partition, &chunk)?;
        }
        Ok(())
    }

    /// Returns the position of the next cell if the chunk has ended inside a large row.
    fn add_entry(
        &mut self,
        partition: &mut Partition,
        (kind, clustering): (Kind, &[u8]),
        value: &Bytes,
        first_cell: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        self.spend(partition.key.as_bytes().len() + clustering.len() + value.len());
        match kind {
            Kind::Header => {
                let header = decode_header(value)?;
                let (head, whole) = match header.static_row {
                    Some(row) if row.is_head() => (Some(row), None),
                    row => (None, row),
                };
                let update = PartitionUpdate {
                    deletion: header.deletion,
                    static_row: whole.map(RowRef::to_buf),
                    ..PartitionUpdate::default()
                };
                self.add(partition, update);
                head.map_or(Ok(None), |head| {
                    self.add_large_row(partition, None, head, first_cell)
                })
            }
            Kind::Chunk => self.add_tombstones(partition, value).map(|()| None),
            Kind::Row if RowRef::trusted(value).is_head() => {
                self.add_rows(partition);
                self.add_large_row(
                    partition,
                    Some(clustering),
                    RowRef::trusted(value),
                    first_cell,
                )
            }
            Kind::Row => {
                partition
                    .rows
                    .push((ClusteringKey::new(clustering), owned_row(value)?));
                Ok(None)
            }
            Kind::Part => unreachable!("the parts of a large row are read with its head"),
        }
    }

    fn add_tombstones(&mut self, partition: &Partition, chunk: &[u8]) -> Result<(), StorageError> {
        let mut update = PartitionUpdate::default();
        let added = update.tombstones.add_chunk(chunk);
        added.map_err(|why| StorageError::undecodable("a chunk of range tombstones", why))?;
        self.add(partition, update);
        Ok(())
    }

    /// The head, and then a mutation for each part. `clustering` is `None` for the static row.
    fn add_large_row(
        &mut self,
        partition: &Partition,
        clustering: Option<&[u8]>,
        head: RowRef<'_>,
        first_cell: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let update_of = |row: RowBuf| match clustering {
            _ if row.as_ref().is_empty() => PartitionUpdate::default(),
            Some(clustering) => PartitionUpdate::of_row(ClusteringKey::new(clustering), row),
            None => PartitionUpdate {
                static_row: Some(row),
                ..PartitionUpdate::default()
            },
        };
        self.add(partition, update_of(row_of_head(head)));
        let mut parts = StoredParts::new(
            &self.reader,
            &partition.prefix,
            clustering.unwrap_or(STATIC_ROW),
        );
        let liveness = liveness_of_parts(|place| parts.part(place))?;
        let mut position = first_cell.to_vec();
        while let Some(part) = parts.part(&position)? {
            self.spend(part.cells.len());
            if !part.cells.is_empty() {
                let mut piece = owned_row(&part.cells)?;
                if let Some(liveness) = &liveness {
                    piece = piece.merged(liveness);
                }
                self.add(partition, update_of(piece));
            }
            let Some(end) = part.end else { break };
            position = end.into();
            if self.bytes_left == 0 {
                return Ok(Some(position));
            }
        }
        Ok(None)
    }

    fn add_rows(&mut self, partition: &mut Partition) {
        let rows = std::mem::take(&mut partition.rows);
        self.add(
            partition,
            PartitionUpdate {
                rows,
                ..PartitionUpdate::default()
            },
        );
    }

    fn add(&mut self, partition: &Partition, update: PartitionUpdate) {
        if !update.is_empty() {
            self.mutations.push(Mutation {
                table: self.table,
                key: partition.key.clone(),
                token: partition.token,
                partitioner: Partitioner::Murmur3,
                update,
            });
        }
    }

    fn spend(&mut self, bytes: usize) {
        let left = self.bytes_left.saturating_sub(bytes + MUTATION_BYTES);
        if std::mem::replace(&mut self.bytes_left, left) / YIELD_BYTES != left / YIELD_BYTES {
            node_env::spawn::yield_cpu();
        }
    }
}
