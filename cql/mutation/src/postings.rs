//! The postings of a row in an attached index, and the terms that a read looks up.
//!
//! ```text
//! term   00                   overflow: the row has too much to index, so every lookup finds it
//!        01, three bytes      a trigram of analyzed text
//!        02                   a vector, whose digest is the path
//!        3F or 40, ...        a value or token (`encode_term`); for a map entry, its key and then its value
//! ```
//!
//! No term of an index is a prefix of another. A posting belongs to one cell: where a term does not identify the cell, the
//! posting has its path, or removing one of two equal elements would remove the posting of both.

mod lookup;

use bytes::Bytes;
use cql_schema::{Column, ColumnId, ColumnKind, Index, IndexClass, IndexTarget, SasiMode, Table};
use cql_types::{
    ClusteringDecoder, CqlType, ListIter, MapIter, PartitionKey, Seconds, decode_partition_key,
};
pub use lookup::{Lookup, TermSet, lookups, prefix_end};

use crate::collection::is_written_key;
use crate::digest::digest_128;
use crate::large::cells;
use crate::row::{CellRef, CellValue, ColumnRef, RowRef};
use crate::terms::{TERM_BYTES_MAX, analyze, encode_term};

/// Changes whenever a value may get other terms; indexes are then built again. It follows the Unicode tables by itself: raise its
/// first byte for another stemmer or analysis. Only that byte counts for an index whose analysis uses no such tables.
pub const ANALYSIS_VERSION: u32 = u32::from_be_bytes([
    1,
    char::UNICODE_VERSION.0,
    unicode_normalization::UNICODE_VERSION.0,
    unicode_segmentation::UNICODE_VERSION.0.to_le_bytes()[0],
]);

/// The term of a row that every lookup must find.
pub const OVERFLOW_TERM: &[u8] = &[0];
/// The term of a vector in a vector index.
pub const VECTOR_TERM: &[u8] = &[2];
const TRIGRAM_TAG: u8 = 1;
const TRIGRAM_BYTES: usize = 3;

/// Longer text is not split into tokens or trigrams.
const ANALYZED_BYTES_MAX: usize = 64 << 10;

/// A longer path is replaced by its digest, which has this length.
const PATH_BYTES_MAX: usize = size_of::<u128>();

/// About what a posting takes in memory beside its term, its path and the key of its row.
const POSTING_BYTES: usize = 48;

/// A row, a static row, or a part of a large one.
#[derive(Debug, Clone, Copy)]
pub struct IndexedRow<'a> {
    /// The encoded partition key.
    pub partition: &'a [u8],
    /// The encoded clustering key; `None` for the static row.
    pub clustering: Option<&'a [u8]>,
    /// Where it begins, if it is a part.
    pub part: Option<&'a [u8]>,
    /// Its content.
    pub row: RowRef<'a>,
}

/// One posting of a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Posting<'a> {
    /// What finds it.
    pub term: &'a [u8],
    /// Tells it from other postings of the same term and row; at most 16 bytes.
    pub path: &'a [u8],
    /// The second in which its cell expires; [`Posting::NEVER`] if it does not.
    pub expires_at: Seconds,
}

impl Posting<'_> {
    /// The expiry of a cell without a TTL.
    pub const NEVER: Seconds = Seconds(i64::MAX);
}

/// The postings of one row in one index, ascending by term and path. Its buffers serve one row after the other.
#[derive(Debug, Default)]
pub struct Postings {
    bytes: Vec<u8>,
    entries: Vec<Entry>,
    /// Bytes that more postings may take.
    room: usize,
    /// Of the row's key, which each posting repeats.
    key_bytes: usize,
    vector: Vec<u8>,
}

/// Where the term and then the path of a posting lie.
#[derive(Debug, Clone, Copy)]
struct Entry {
    start: usize,
    term_end: usize,
    end: usize,
    expires_at: Seconds,
}

impl Entry {
    fn posting<'a>(&self, bytes: &'a [u8]) -> Posting<'a> {
        Posting {
            term: bytes.get(self.start..self.term_end).unwrap_or_default(),
            path: bytes.get(self.term_end..self.end).unwrap_or_default(),
            expires_at: self.expires_at,
        }
    }
}

/// What the postings of one cell have in common.
#[derive(Clone, Copy)]
struct Origin<'a> {
    path: &'a [u8],
    /// Whether the value is the path, so that a whole term identifies the cell.
    is_path: bool,
    expires_at: Seconds,
}

impl Origin<'_> {
    const fn of_row(expires_at: Seconds) -> Self {
        Self {
            path: &[],
            is_path: false,
            expires_at,
        }
    }
}

impl Postings {
    /// Takes those of a row. If they would exceed `bytes_max`, or a value cannot be indexed, it gets one overflow posting.
    pub fn set(&mut self, table: &Table, index: &Index, row: &IndexedRow<'_>, bytes_max: usize) {
        self.clear();
        self.room = bytes_max;
        self.key_bytes = row.partition.len() + row.clustering.map_or(0, <[u8]>::len);
        let Some(column) = table.column_by_id(index.column) else {
            return;
        };
        let is_here = match column.kind {
            ColumnKind::PartitionKey => row.part.is_none(),
            ColumnKind::Clustering => row.part.is_none() && row.clustering.is_some(),
            ColumnKind::Static => row.clustering.is_none(),
            ColumnKind::Regular => row.clustering.is_some(),
        };
        if !is_here {
            return;
        }
        let overflow = match index.column {
            ColumnId::Cell(_) => self.add_cells(table, index, column, row.row),
            ColumnId::PartitionKey(_) | ColumnId::Clustering(_) => {
                row_expiry(row.row).filter(|expires_at| {
                    let origin = Origin::of_row(*expires_at);
                    let value = key_component(table, index.column, row);
                    value
                        .and_then(|value| self.add_value(index, &column.ty, &value, origin))
                        .is_none()
                })
            }
        };
        if let Some(expires_at) = overflow {
            self.clear();
            self.bytes.extend_from_slice(OVERFLOW_TERM);
            self.push(0, row.part.unwrap_or_default(), expires_at);
        }
        if self.entries.len() > 1 {
            let name = |entry: &Entry| self.bytes.get(entry.start..entry.end);
            self.entries.sort_unstable_by(|a, b| name(a).cmp(&name(b)));
            self.entries.dedup_by(|a, b| name(a) == name(b));
        }
    }

    /// Takes those of a row that does not exist.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.entries.clear();
        self.vector.clear();
    }

    /// The postings.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = Posting<'_>> {
        self.entries.iter().map(|entry| entry.posting(&self.bytes))
    }

    /// The value behind the posting with [`VECTOR_TERM`], if there is one.
    #[must_use]
    pub fn vector(&self) -> Option<&[u8]> {
        (!self.vector.is_empty()).then_some(&self.vector)
    }

    /// Returns the expiry of the overflow posting, if one is needed.
    fn add_cells(
        &mut self,
        table: &Table,
        index: &Index,
        column: &Column,
        row: RowRef<'_>,
    ) -> Option<Seconds> {
        let ColumnId::Cell(number) = index.column else {
            return None;
        };
        let void = table.void().iter().find(|(void, _)| *void == number);
        let (mut overflows, mut last_expiry) = (row.is_reference(), None);
        let (simple, elements) = match row.cell(number)? {
            ColumnRef::Simple(cell) => (Some((None, cell)), None),
            ColumnRef::Complex(complex) => (None, Some(complex.elements())),
        };
        let elements = elements
            .into_iter()
            .flatten()
            .map(|(path, cell)| (Some(path), cell));
        for (path, cell) in simple.into_iter().chain(elements) {
            let CellValue::Live(value) = cell.value else {
                continue;
            };
            if void.is_some_and(|(_, until)| cell.timestamp <= *until) {
                continue;
            }
            let origin = Origin {
                path: path.unwrap_or_default(),
                is_path: false,
                expires_at: cell_expiry(&cell),
            };
            last_expiry = last_expiry.max(Some(origin.expires_at));
            overflows = overflows
                || match path {
                    None => self.add_value(index, &column.ty, value, origin),
                    Some(_) => self.add_element(index, &column.ty, value, origin),
                }
                .is_none();
        }
        last_expiry.filter(|_| overflows)
    }

    /// Adds a value that is one cell. Here and below, `None` means overflow.
    fn add_value(
        &mut self,
        index: &Index,
        ty: &CqlType,
        value: &[u8],
        origin: Origin<'_>,
    ) -> Option<()> {
        match (index.target, ty) {
            _ if index.vector().is_some() => {
                if !value.is_empty() {
                    self.vector.extend_from_slice(value);
                    self.bytes.extend_from_slice(VECTOR_TERM);
                    // With 64 bits, the delete of an older vector never meets the posting of a newer one.
                    let digest = digest_128(value).to_le_bytes();
                    self.push(0, digest.split_at(size_of::<u64>()).0, origin.expires_at);
                }
                Some(())
            }
            (IndexTarget::Whole, _) => self.add_terms(index, ty, value, origin),
            (IndexTarget::Values, CqlType::List { element, .. } | CqlType::Set { element, .. }) => {
                let mut parts = ListIter::trusted(value).flatten();
                parts.try_for_each(|part| self.add_terms(index, element, part, origin))
            }
            (
                _,
                CqlType::Map {
                    key: key_ty,
                    value: ty,
                    ..
                },
            ) => MapIter::trusted(value).try_for_each(|(key, value)| {
                self.add_entry(index, (key_ty, key), (ty, value), origin)
            }),
            _ => None,
        }
    }

    /// Adds one cell of a collection that is not frozen.
    fn add_element(
        &mut self,
        index: &Index,
        ty: &CqlType,
        value: &[u8],
        origin: Origin<'_>,
    ) -> Option<()> {
        let by_path = Origin {
            is_path: true,
            ..origin
        };
        match (index.target, ty) {
            (IndexTarget::Values, CqlType::List { element, .. }) => {
                self.add_terms(index, element, value, origin)
            }
            (IndexTarget::Values, CqlType::Set { element, .. }) => {
                self.add_terms(index, element, origin.path, by_path)
            }
            (_, CqlType::Map { key, .. }) if is_written_key(key, origin.path) => Some(()),
            (_, CqlType::Map { key, value: ty, .. }) => {
                self.add_entry(index, (key, origin.path), (ty, value), by_path)
            }
            _ => None,
        }
    }

    fn add_entry(
        &mut self,
        index: &Index,
        (key_ty, key): (&CqlType, &[u8]),
        (ty, value): (&CqlType, &[u8]),
        origin: Origin<'_>,
    ) -> Option<()> {
        match index.target {
            IndexTarget::Keys => self.add_terms(index, key_ty, key, origin),
            IndexTarget::Values => self.add_terms(
                index,
                ty,
                value,
                Origin {
                    is_path: false,
                    ..origin
                },
            ),
            IndexTarget::Entries => {
                let start = self.bytes.len();
                encode_term(key_ty, key, &mut self.bytes).ok()?;
                encode_term(ty, value, &mut self.bytes).ok()?;
                self.end_term(start, origin)
            }
            IndexTarget::Whole => None,
        }
    }

    fn add_terms(
        &mut self,
        index: &Index,
        ty: &CqlType,
        value: &[u8],
        origin: Origin<'_>,
    ) -> Option<()> {
        let has_trigrams = has_trigrams(index, ty);
        if index.analysis.is_identity() && !has_trigrams {
            return self.add_term(ty, value, origin);
        }
        let text = str::from_utf8(value)
            .ok()
            .filter(|text| text.len() <= ANALYZED_BYTES_MAX)?;
        let origin = Origin {
            is_path: false,
            ..origin
        };
        for token in analyze(&index.analysis, text) {
            self.add_term(ty, token.as_bytes(), origin)?;
            for trigram in token
                .as_bytes()
                .windows(TRIGRAM_BYTES)
                .filter(|_| has_trigrams)
            {
                let start = self.bytes.len();
                self.bytes.push(TRIGRAM_TAG);
                self.bytes.extend_from_slice(trigram);
                self.end_term(start, origin)?;
            }
        }
        Some(())
    }

    fn add_term(&mut self, ty: &CqlType, value: &[u8], origin: Origin<'_>) -> Option<()> {
        let start = self.bytes.len();
        encode_term(ty, value, &mut self.bytes).ok()?;
        self.end_term(start, origin)
    }

    /// Makes a posting of the term that was appended at `start`.
    fn end_term(&mut self, start: usize, origin: Origin<'_>) -> Option<()> {
        let is_unique = origin.is_path && self.bytes.len() - start < TERM_BYTES_MAX;
        self.push(
            start,
            if is_unique { &[] } else { origin.path },
            origin.expires_at,
        );
        let taken = self.bytes.len() - start + self.key_bytes + POSTING_BYTES;
        self.room = self.room.checked_sub(taken)?;
        Some(())
    }

    fn push(&mut self, start: usize, path: &[u8], expires_at: Seconds) {
        let term_end = self.bytes.len();
        if path.len() <= PATH_BYTES_MAX {
            self.bytes.extend_from_slice(path);
        } else {
            self.bytes.extend(digest_128(path).to_le_bytes());
        }
        self.entries.push(Entry {
            start,
            term_end,
            end: self.bytes.len(),
            expires_at,
        });
    }
}

const fn is_text(ty: &CqlType) -> bool {
    matches!(ty, CqlType::Text | CqlType::Ascii)
}

fn has_trigrams(index: &Index, ty: &CqlType) -> bool {
    index.class == IndexClass::Sasi(SasiMode::Contains) && is_text(ty)
}

const fn cell_expiry(cell: &CellRef<'_>) -> Seconds {
    match cell.ttl {
        0 => Posting::NEVER,
        _ => cell.expires_at,
    }
}

/// When the last cell or marker of a row expires; `None` if it has only tombstones. The head of a large row cannot tell.
fn row_expiry(row: RowRef<'_>) -> Option<Seconds> {
    let marker = row.liveness();
    if row.is_head() || marker.is_some_and(|marker| marker.ttl == 0) {
        return Some(Posting::NEVER);
    }
    let live = cells(row).filter(|(.., cell)| matches!(cell.value, CellValue::Live(_)));
    let of_cells = live.map(|(.., cell)| cell_expiry(&cell)).max();
    of_cells.max(marker.map(|marker| marker.expires_at))
}

fn key_component(table: &Table, column: ColumnId, row: &IndexedRow<'_>) -> Option<Vec<u8>> {
    match column {
        ColumnId::PartitionKey(position) => {
            let (key, _) = decode_partition_key(row.partition).ok()?;
            let key = PartitionKey::from_bytes(Bytes::from(key)).ok()?;
            let mut components = key.components(table.partition_key().len()).ok()?;
            Some(components.nth(position.into())?.to_vec())
        }
        ColumnId::Clustering(position) => {
            let mut decoder = ClusteringDecoder::new(table.clustering_types(), row.clustering?);
            let mut value = Vec::new();
            for _ in 0..=position {
                value.clear();
                decoder.next_into(&mut value).ok()?;
            }
            Some(value)
        }
        ColumnId::Cell(_) => None,
    }
}
