//! The postings of a memtable: for each index, the terms of every update that it took. Nothing is ever removed from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_mutation::{LongCell, OVERFLOW_TERM, PartitionUpdate, Postings, RowRef};
use cql_schema::{Index, Table};
use cql_types::{PartitionKey, Space, Token, encode_partition_key, encode_token};
use node_layout::space::SpaceRange;
use parking_lot::Mutex;

use super::catalog::{IndexCatalog, attached};
use super::change_bytes::{ChangeBytes, term_bytes, vector_delete_bytes, vector_put_bytes};
use super::layout::{ENTRY_POSTINGS_BYTES_MAX, IndexId, RowKey, ShortKey};
use super::vector::memtable::{MemtableVectors, VectorSet};

/// What a search needs of a memtable.
pub trait IndexedMemtable {
    /// The postings of its updates.
    fn postings(&self) -> &MemtablePostings;

    /// Whether it has a partition in one of the ranges.
    fn has_some_of(&self, ranges: &[SpaceRange]) -> bool;

    /// How many rows it has of a partition.
    fn row_count(&self, space: Space, token: Token, key: &PartitionKey) -> usize;
}

/// About what an entry of a set takes, with its share of a node that is two thirds full.
const ENTRY_BYTES: usize = (size_of::<ShortKey>() + size_of::<usize>()) * 3 / 2;

/// Term and position of each posting, with the length of the term. A read keeps it across turns, while the memtable grows or
/// is flushed.
pub type PostingSet = Arc<Mutex<BTreeMap<ShortKey, usize>>>;

/// What a memtable keeps for one index.
#[derive(Debug)]
enum IndexSet {
    Terms(PostingSet),
    Vectors(VectorSet),
}

impl IndexSet {
    fn new(index: &Index) -> Self {
        match index.vector() {
            Some(vector) => Self::Vectors(Arc::new(Mutex::new(MemtableVectors::new(vector)))),
            None => Self::Terms(PostingSet::default()),
        }
    }
}

/// The posting sets of one memtable.
#[derive(Debug, Default)]
pub struct MemtablePostings {
    /// `None` in a memtable that nobody reads.
    catalog: Option<Arc<IndexCatalog>>,
    /// For each space the table as of its first write, and a set for each of its attached indexes.
    spaces: BTreeMap<Space, (Arc<Table>, Vec<IndexSet>)>,
    bytes: usize,
    /// What the postings take in the flush, if each replaces a stored one.
    in_flush: ChangeBytes,
    has_vector_index: bool,
    allowance: ChangeBytes,
    /// Whether it has as many vectors as a search should scan.
    pub is_full: bool,
    partition: Vec<u8>,
    postings: Postings,
}

impl MemtablePostings {
    /// Keeps postings for the indexes of `catalog`.
    pub fn new(catalog: Arc<IndexCatalog>) -> Self {
        Self {
            catalog: Some(catalog),
            ..Self::default()
        }
    }

    /// Comes before the first cell of a space. An index that is created later has no set in this memtable.
    #[inline]
    pub fn begin_space(&mut self, space: Space) {
        let indexes = self
            .catalog
            .as_ref()
            .map(|catalog| catalog.load_for_thread());
        let Some(table) = indexes.as_ref().and_then(|indexes| indexes.table(space)) else {
            return;
        };
        let sets = Vec::from_iter(attached(table).map(IndexSet::new));
        self.has_vector_index |= attached(table).any(|index| index.vector().is_some());
        if !sets.is_empty() {
            self.spaces.insert(space, (Arc::clone(table), sets));
        }
    }

    /// What its flush needs beside its share of the memory for postings. The memtable counts it as its own.
    ///
    /// Only a memtable with a vector index has any. All shards may wait for the lists at once and leave nothing to borrow,
    /// which must send no index back to its build.
    #[inline]
    pub const fn allowance(&self) -> ChangeBytes {
        self.allowance
    }

    /// Whether any space of the memtable has an index.
    #[inline]
    pub fn has_indexes(&self) -> bool {
        !self.spaces.is_empty()
    }

    /// Whether a space of the memtable has an index.
    #[inline]
    pub fn has_indexes_in(&self, space: Space) -> bool {
        self.spaces.contains_key(&space)
    }

    /// The postings of an index of terms; `None` if the memtable is older than the index.
    pub fn set(&self, id: IndexId) -> Option<&PostingSet> {
        match self.index_set(id)? {
            IndexSet::Terms(set) => Some(set),
            IndexSet::Vectors(_) => None,
        }
    }

    /// The vectors of a vector index; `None` if the memtable is older than the index.
    pub fn vectors(&self, id: IndexId) -> Option<&VectorSet> {
        match self.index_set(id)? {
            IndexSet::Vectors(set) => Some(set),
            IndexSet::Terms(_) => None,
        }
    }

    /// Whether the index is older than the first write to its space.
    pub fn covers(&self, id: IndexId) -> bool {
        self.index_set(id).is_some()
    }

    fn index_set(&self, id: IndexId) -> Option<&IndexSet> {
        let (table, sets) = self.spaces.get(&id.space)?;
        let (_, set) = attached(table)
            .zip(sets)
            .find(|(index, _)| index.number == id.number)?;
        Some(set)
    }

    /// Adds the postings of an update; returns the bytes that they take.
    pub fn add(
        &mut self,
        (space, token, key): (Space, Token, &PartitionKey),
        update: &PartitionUpdate,
        long: &[LongCell],
    ) -> usize {
        let (Some((table, sets)), Some(catalog)) = (self.spaces.get(&space), &self.catalog) else {
            return 0;
        };
        self.partition.clear();
        self.partition.extend(encode_token(token));
        encode_partition_key(key.as_bytes(), &mut self.partition);
        let rows = update
            .rows
            .iter()
            .map(|(clustering, row)| (Some(clustering.as_bytes()), row.as_ref()));
        let static_row = update.static_row.iter().map(|row| (None, row.as_ref()));
        let long = long
            .iter()
            .map(|long| (long.clustering.as_deref(), RowRef::trusted(&long.cell)));
        let before = self.bytes;
        for (clustering, row) in rows.chain(static_row).chain(long) {
            let key = RowKey {
                partition: &self.partition,
                clustering,
                part: None,
            };
            let position = key.position();
            let position_bytes: usize = position.iter().map(|part| part.len()).sum();
            for (index, set) in attached(table).zip(sets) {
                let set = match set {
                    IndexSet::Terms(set) => set,
                    IndexSet::Vectors(set) => {
                        self.postings
                            .set(table, index, &key.with_row(row), usize::MAX);
                        if let Some(vector) = self.postings.vector() {
                            let mut set = set.lock();
                            let before = set.heap_bytes();
                            set.add(&position.concat(), vector);
                            self.bytes += set.heap_bytes().saturating_sub(before);
                            self.is_full |= set.is_full();
                            self.in_flush.puts += vector_put_bytes(position_bytes, vector);
                        }
                        if self.postings.vector().is_some() || row.deletion().is_some() {
                            self.in_flush.deletes += vector_delete_bytes(position_bytes);
                        }
                        continue;
                    }
                };
                // One batch of long texts must not multiply the memtable: without room, rows get overflow postings.
                let room = catalog
                    .buffer_bytes
                    .saturating_sub(self.bytes)
                    .min(ENTRY_POSTINGS_BYTES_MAX);
                self.postings.set(table, index, &key.with_row(row), room);
                let mut set = set.lock();
                for posting in self.postings.iter() {
                    let mut in_flush = term_bytes(&posting, position_bytes);
                    if posting.term == OVERFLOW_TERM {
                        // The flush may have room for the real postings, which are about as long as the row.
                        in_flush += row.as_bytes().len().min(ENTRY_POSTINGS_BYTES_MAX);
                    }
                    self.in_flush.puts += in_flush;
                    self.in_flush.deletes += in_flush;
                    let mut entry = ShortKey::with_capacity(posting.term.len() + position_bytes);
                    entry.extend_from_slice_copy(posting.term);
                    position
                        .iter()
                        .for_each(|part| entry.extend_from_slice_copy(part));
                    let bytes = ENTRY_BYTES + if entry.spilled() { entry.capacity() } else { 0 };
                    if set.insert(entry, posting.term.len()).is_none() {
                        self.bytes += bytes;
                    }
                }
            }
        }
        if self.has_vector_index {
            self.allowance = self.in_flush.beyond(catalog.share_bytes);
        }
        self.bytes - before
    }
}
