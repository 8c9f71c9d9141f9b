//! Reads a range of the engine as mutations or stored rows, tombstones included, for a stream.
//!
//! Each chunk comes from its own snapshot, and a cursor may stand inside a partition, among its range tombstones, or inside a
//! large row. So an export keeps no state, and its memory does not depend on the size of a partition.

use std::ops::ControlFlow;
use std::sync::Arc;

use backend::Snapshot;
use cql_mutation::{ClusteringKey, Mutation, PartitionUpdate, RowBuf, RowRef};
use cql_types::{Space, TableId, Token};
use node_env::spawn::MinimumShare;

use crate::engine::stored_rows::{StoredRows, StoredRowsBuilder, partitioner_of};
use crate::error::StorageError;
use crate::layout::key::{FRONT, SpaceToken, first_key};
use crate::layout::large_row::LargeRow;
use crate::layout::long_keys::Reader;
use crate::layout::range_scan::{Content, Item, RangeScan, StaticRow, StoredPartition};
use crate::layout::range_tombstones::add_chunk;
use crate::layout::value::owned_row;
use crate::scheduling::cpu_priority::YIELD_BYTES;
use crate::space::{SpaceRange, key_bounds};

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

struct Export<'r> {
    reader: &'r Reader,
    table: TableId,
    small_rows: SmallRows,
    bytes_left: usize,
    share: MinimumShare,
    mutations: Vec<Mutation>,
    /// The small rows of one partition that are decoded, and not in a mutation yet.
    decoded: Option<(StoredPartition, Vec<(ClusteringKey, RowBuf)>)>,
    stored: StoredRowsBuilder,
    next: Option<ExportCursor>,
}

/// Reads about `bytes` from `from` to the end of the range, and at least one entry.
pub(crate) fn export_snapshot(
    snapshot: Arc<dyn Snapshot>,
    table: TableId,
    range: SpaceRange,
    from: &ExportCursor,
    bytes: usize,
    small_rows: SmallRows,
) -> Result<ExportChunk, StorageError> {
    let (range_start, end) = key_bounds(range);
    let start = entry_key(range.space, from).max(range_start);
    if start >= end {
        return Ok(ExportChunk::default());
    }
    let reader = Reader::of(snapshot);
    let mut export = Export {
        reader: &reader,
        table,
        small_rows,
        bytes_left: bytes.max(1),
        share: MinimumShare::default(),
        mutations: Vec::new(),
        decoded: None,
        stored: StoredRowsBuilder::default(),
        next: None,
    };
    // A flush may have divided the range tombstones anew since the last chunk, and moved some before the cursor.
    if let Some(tombstones) = Item::tombstones_before(&reader, &start)? {
        export.add_content(&tombstones, &[])?;
    }
    let mut scan = RangeScan::new(&reader, start.clone(), end)?;
    while export.next.is_none()
        && let Some(item) = scan.next_item(|key, row| export.add_small_row(key, row))?
    {
        let first_cell = if item.key == start {
            &from.cell[..]
        } else {
            &[]
        };
        export.add_item(&item, first_cell)?;
    }
    export.add_decoded_rows();
    Ok(ExportChunk {
        mutations: export.mutations,
        rows: export.stored.finish(),
        next: export.next,
    })
}

pub(crate) fn entry_key(space: Space, cursor: &ExportCursor) -> Vec<u8> {
    [
        &first_key(SpaceToken::new(space, cursor.token))[..],
        &cursor.key,
    ]
    .concat()
}

impl Export<'_> {
    fn add_small_row(
        &mut self,
        key: &[u8],
        row: RowRef<'_>,
    ) -> Result<ControlFlow<()>, StorageError> {
        let value = row.as_bytes();
        if self.bytes_left == 0 {
            self.stop_at(&StoredPartition::of(key)?, key, Vec::new());
            return Ok(ControlFlow::Break(()));
        }
        if self.small_rows == SmallRows::Stored {
            self.stored.push(key, value, self.bytes_left);
            self.spend(key.len() + value.len());
            return Ok(ControlFlow::Continue(()));
        }
        let (partition, rows) = match &mut self.decoded {
            Some(open) if key.starts_with(open.0.prefix.as_bytes()) => open,
            _ => {
                self.add_decoded_rows();
                self.decoded.insert((StoredPartition::of(key)?, Vec::new()))
            }
        };
        let (_, clustering) = partition.split(key)?;
        rows.push((ClusteringKey::new(clustering), owned_row(value)?));
        let bytes = partition.key.as_bytes().len() + clustering.len() + value.len();
        self.spend(bytes);
        Ok(ControlFlow::Continue(()))
    }

    fn add_item(&mut self, item: &Item, first_cell: &[u8]) -> Result<(), StorageError> {
        self.add_decoded_rows();
        let stopped_at = if self.bytes_left == 0 {
            Some(Vec::new())
        } else {
            self.spend(item.bytes());
            self.add_content(item, first_cell)?
        };
        if let Some(cell) = stopped_at {
            self.stop_at(&item.partition, &item.key, cell);
        }
        Ok(())
    }

    fn stop_at(&mut self, partition: &StoredPartition, key: &[u8], cell: Vec<u8>) {
        self.next = Some(ExportCursor {
            token: partition.token,
            key: key.get(FRONT..).unwrap_or_default().to_vec(),
            cell,
        });
    }

    /// Returns the position of the next cell if the chunk has ended inside a large row.
    fn add_content(
        &mut self,
        item: &Item,
        first_cell: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let mut update = PartitionUpdate::default();
        let mut large = None;
        match item.content(self.reader)? {
            Content::Header(header) => {
                update.deletion = header.deletion;
                match header.static_row {
                    Some(StaticRow::Small(row)) => update.static_row = Some(row.to_buf()),
                    Some(StaticRow::Large(row)) => large = Some((None, row)),
                    None => {}
                }
            }
            Content::Tombstones(chunk) => add_chunk(chunk, &mut update.tombstones)?,
            Content::LargeRow(clustering, row) => large = Some((Some(clustering), row)),
        }
        self.add(&item.partition, update);
        large.map_or(Ok(None), |(clustering, row)| {
            self.add_large_row(&item.partition, clustering, row, first_cell)
        })
    }

    /// The head, and then a mutation for each part. `clustering` is `None` for the static row.
    fn add_large_row(
        &mut self,
        partition: &StoredPartition,
        clustering: Option<&[u8]>,
        mut row: LargeRow<'_>,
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
        self.add(partition, update_of(row.head()));
        let liveness = row.liveness()?;
        let next = row.visit(first_cell, |cells| {
            self.spend(cells.len());
            if !cells.is_empty() {
                let mut piece = owned_row(cells)?;
                if let Some(liveness) = &liveness {
                    piece = piece.merged(liveness);
                }
                self.add(partition, update_of(piece));
            }
            Ok(match self.bytes_left {
                0 => ControlFlow::Break(()),
                _ => ControlFlow::Continue(()),
            })
        })?;
        Ok(next.map(Vec::from))
    }

    fn add_decoded_rows(&mut self) {
        if let Some((partition, rows)) = self.decoded.take() {
            let update = PartitionUpdate {
                rows,
                ..PartitionUpdate::default()
            };
            self.add(&partition, update);
        }
    }

    fn add(&mut self, partition: &StoredPartition, update: PartitionUpdate) {
        if !update.is_empty() {
            self.mutations.push(Mutation {
                table: self.table,
                key: partition.key.clone(),
                token: partition.token,
                partitioner: partitioner_of(partition.key.as_bytes(), partition.token),
                update,
            });
        }
    }

    fn spend(&mut self, bytes: usize) {
        let left = self.bytes_left.saturating_sub(bytes + MUTATION_BYTES);
        if std::mem::replace(&mut self.bytes_left, left) / YIELD_BYTES != left / YIELD_BYTES {
            self.share.yield_cpu();
        }
    }
}
