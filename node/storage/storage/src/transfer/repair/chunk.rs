//! A chunk of a tablet as a set of hashed fragments: rows, cells of large rows, and partition and range tombstones.

use std::collections::BTreeSet;
use std::ops::Range;

use cql_mutation::{ClusteringKey, Mutation, PartitionUpdate, RowRef};
use cql_types::{Space, TableId, WriteTime};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::engine::stored_rows::partitioner_of;
use crate::error::StorageError;
use crate::layout::key::{Kind, parse_front};
use crate::layout::value::owned_row;
use crate::read::export::{ExportCursor, entry_key};

/// The positions of fragments under one key. A cell's is [`CELL`] followed by its position in its row.
pub(super) const TOMBSTONE: &[u8] = &[];
pub(super) const WHOLE_ROW: &[u8] = &[1];
pub(super) const CELL: &[u8] = &[2];

/// Where the key, position and value of a fragment lie, one behind the other.
#[derive(Debug)]
struct Fragment {
    start: usize,
    position: Range<usize>,
    end: usize,
    hash: u64,
}

/// Fragments in ascending order. Replicas with the same data have the same ones, however they store it.
#[derive(Debug)]
pub struct RepairChunk {
    table: TableId,
    space: Space,
    seed: u64,
    bytes: Vec<u8>,
    fragments: Vec<Fragment>,
    /// The bytes of the entries that were read, if it keeps only digests of them.
    pub(super) digested_bytes: Option<usize>,
    /// In a chunk of a snapshot, the latest write time of all that was read, also of what is left out.
    pub newest: Option<WriteTime>,
    /// Where the next chunk begins; `None` at the end of the range.
    pub next: Option<ExportCursor>,
}

impl RepairChunk {
    /// What a fragment takes beside its bytes.
    pub(super) const FRAGMENT_BYTES: usize = size_of::<Fragment>();

    pub(super) const fn new(table: TableId, space: Space, seed: u64) -> Self {
        Self {
            table,
            space,
            seed,
            bytes: Vec::new(),
            fragments: Vec::new(),
            digested_bytes: None,
            newest: None,
            next: None,
        }
    }

    /// `expected` is about how many bytes are still to come.
    pub(super) fn push(&mut self, key: &[u8], position: &[u8], value: &[u8], expected: usize) {
        let start = self.bytes.len();
        if start == 0 {
            self.bytes.reserve(expected);
        }
        for piece in [key, position, value] {
            self.bytes.extend_from_slice(piece);
        }
        let end = self.bytes.len();
        // Without the space, whose number differs between nodes.
        let hash = xxh3_64_with_seed(self.slice(start + size_of::<Space>()..end), self.seed);
        self.fragments.push(Fragment {
            start,
            position: start + key.len()..end - value.len(),
            end,
            hash,
        });
    }

    /// The bytes of its keys and values.
    #[must_use]
    pub fn byte_count(&self) -> usize {
        self.digested_bytes.unwrap_or(self.bytes.len())
    }

    /// The hashes of the fragments before `end`.
    pub fn hashes(&self, end: Option<&ExportCursor>) -> impl ExactSizeIterator<Item = u64> + Clone {
        self.before(end).iter().map(|fragment| fragment.hash)
    }

    /// The keys of the fragments with some hashes, ascending.
    pub(super) fn keys_of(&self, hashes: &BTreeSet<u64>) -> Vec<(u64, &[u8])> {
        let found = self
            .fragments
            .iter()
            .filter(|one| hashes.contains(&one.hash));
        found.map(|one| (one.hash, self.pieces(one).0)).collect()
    }

    /// The fragments with some hashes.
    ///
    /// # Errors
    /// One is damaged.
    pub fn mutations(&self, hashes: &BTreeSet<u64>) -> Result<Vec<(u64, Mutation)>, StorageError> {
        self.fragments
            .iter()
            .filter(|one| hashes.contains(&one.hash))
            .map(|one| self.decode(one))
            .collect()
    }

    /// The rows before `end` that are one fragment, and pass a test.
    ///
    /// # Errors
    /// One is damaged.
    pub fn rows(
        &self,
        end: Option<&ExportCursor>,
        is_wanted: &dyn Fn(RowRef<'_>) -> bool,
    ) -> Result<Vec<(u64, Mutation)>, StorageError> {
        let wanted = self.before(end).iter().filter(|one| {
            let (_, position, value) = self.pieces(one);
            position == WHOLE_ROW && is_wanted(RowRef::trusted(value))
        });
        wanted.map(|one| self.decode(one)).collect()
    }

    /// Whether a cursor may have cells of one row on both sides.
    #[must_use]
    pub fn splits_row(cursor: &ExportCursor) -> bool {
        cursor.cell.starts_with(CELL)
    }

    fn before(&self, end: Option<&ExportCursor>) -> &[Fragment] {
        let Some(end) = end else {
            return &self.fragments;
        };
        let end_key = entry_key(self.space, end);
        let count = self.fragments.partition_point(|one| {
            let (key, position, _) = self.pieces(one);
            (key, position) < (&end_key, &end.cell)
        });
        self.fragments.split_at(count).0
    }

    fn slice(&self, range: Range<usize>) -> &[u8] {
        self.bytes.split_at(range.end).0.split_at(range.start).1
    }

    fn pieces(
        &self,
        Fragment {
            start,
            position,
            end,
            ..
        }: &Fragment,
    ) -> (&[u8], &[u8], &[u8]) {
        (
            self.slice(*start..position.start),
            self.slice(position.clone()),
            self.slice(position.end..*end),
        )
    }

    fn decode(&self, fragment: &Fragment) -> Result<(u64, Mutation), StorageError> {
        let (entry, position, value) = self.pieces(fragment);
        let (_, token, key, prefix) = parse_front(entry).ok_or(StorageError::corrupt("a key"))?;
        let (kind, clustering) = prefix.split(entry).ok_or(StorageError::corrupt("a key"))?;
        let update = if position == TOMBSTONE {
            PartitionUpdate::from_bytes(value)
                .map_err(|why| StorageError::undecodable("a tombstone", why))?
        } else if kind == Kind::Header {
            PartitionUpdate {
                static_row: Some(owned_row(value)?),
                ..PartitionUpdate::default()
            }
        } else {
            PartitionUpdate::of_row(ClusteringKey::new(clustering), owned_row(value)?)
        };
        Ok((
            fragment.hash,
            Mutation {
                table: self.table,
                partitioner: partitioner_of(key.as_bytes(), token),
                key,
                token,
                update,
            },
        ))
    }
}
