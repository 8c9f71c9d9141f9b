//! Narrowed comparisons: a replica sends no more of a large row than decides the read.
//!
//! ```text
//!  marker, deletions │ wanted cells, dead or alive │ other cells from the cursor up to the cut
//! ```
//!
//! The other cells say whether a row exists that has no marker and no live wanted cell. Without a cursor a replica sends them
//! up to its first live one, and none if the row exists without them. The coordinator merges what lies before the earliest
//! cut ([`reconcile_narrowed`](super::reconcile_narrowed)). If nothing is live there, it asks again with that cut as the
//! row's cursor.
//!
//! Every cell that is sent has its value, so a repair writes nothing that a replica does not have.

use std::collections::BTreeMap;

use bytes::Bytes;
use cql_types::{PartitionKey, length_usize};

use super::ColumnSet;
use crate::clustering::ClusteringKey;
use crate::codec::{
    DecodeError, OrTruncated as _, Reader, put_bytes, put_option, put_varint, take_option,
};
use crate::large::{CellPosition, CellWriter, PositionedCell, cell_position};
use crate::row::{Header, RowBuf};

/// A row of a partition by its clustering key; `None` for the static row.
pub type RowName = Option<ClusteringKey>;

/// How replicas narrow the large rows of a comparison.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Narrowing {
    /// A row that is stored in one piece is sent whole up to this length. Half as many bytes of other cells end at a cut.
    bytes: u64,
    /// Rows whose other cells are known to be dead before a position.
    cursors: BTreeMap<(PartitionKey, RowName), CellPosition>,
}

impl Narrowing {
    /// For the first round: it narrows rows that are stored in parts, or are longer than `bytes`.
    #[must_use]
    pub const fn new(bytes: u64) -> Self {
        Self {
            bytes,
            cursors: BTreeMap::new(),
        }
    }

    pub(super) fn whole_bytes(&self) -> usize {
        length_usize(self.bytes)
    }

    pub(super) fn cursor(&self, key: &PartitionKey, row: &RowName) -> Option<&CellPosition> {
        self.cursors.get(&(key.clone(), row.clone()))
    }

    /// Asks for the other cells of a row from this position on, whether or not the row is known to exist.
    pub fn set_cursor(&mut self, key: PartitionKey, row: RowName, cursor: CellPosition) {
        self.cursors.insert((key, row), cursor);
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        put_varint(out, self.bytes);
        put_varint(out, self.cursors.len() as u64);
        for ((key, row), cursor) in &self.cursors {
            put_bytes(out, key.as_bytes());
            put_option(row.as_deref(), out);
            put_bytes(out, cursor);
        }
    }

    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        const WHAT: &str = "the narrowing of a read command";
        let mut narrowing = Self::new(reader.varint().or_truncated(WHAT)?);
        for _ in 0..reader.count(4).or_truncated(WHAT)? {
            let key = Bytes::copy_from_slice(reader.bytes().or_truncated(WHAT)?);
            let key = PartitionKey::from_bytes(key).map_err(|_| DecodeError::Invalid {
                what: "a read command has an invalid partition key",
            })?;
            let row = take_option(reader)?.map(ClusteringKey::new);
            narrowing.set_cursor(key, row, reader.bytes().or_truncated(WHAT)?.into());
        }
        Ok(narrowing)
    }
}

/// The cells that a replica sends of one large row, while that is read.
#[derive(Debug)]
pub(super) struct NarrowedRow {
    cursor: Option<CellPosition>,
    others_max: usize,
    wanted: CellWriter,
    others: CellWriter,
    cut: Option<CellPosition>,
    /// Whether the search of the other cells has come to the end of the row.
    is_at_end: bool,
}

impl NarrowedRow {
    pub(super) fn new(narrowing: &Narrowing, key: &PartitionKey, row: &RowName) -> Self {
        Self {
            cursor: narrowing.cursor(key, row).cloned(),
            others_max: narrowing.whole_bytes() / 2,
            wanted: CellWriter::default(),
            others: CellWriter::default(),
            cut: None,
            is_at_end: false,
        }
    }

    /// Where the other cells begin.
    pub(super) fn start(&self) -> CellPosition {
        self.cursor.clone().unwrap_or_default()
    }

    /// Whether it has enough of the other cells. Behind a cursor a live cell says nothing: another replica has deleted such
    /// cells before.
    pub(super) fn is_done(&self, is_live: bool) -> bool {
        self.cut.is_some() || is_live && self.cursor.is_none()
    }

    pub(super) fn add_wanted(&mut self, cell: PositionedCell<'_>) {
        self.wanted.put(Header::default(), cell);
    }

    /// Takes a cell that the search behind the wanted ones has found.
    pub(super) fn add_other(
        &mut self,
        cell: PositionedCell<'_>,
        is_live: bool,
        wanted: &ColumnSet,
    ) {
        let (number, path, _) = cell;
        if self.cut.is_some() || wanted.has_cell(number, path) {
            return;
        }
        self.others.put(Header::default(), cell);
        if self.is_done(is_live) || self.others.len() >= self.others_max {
            // Nothing lies between a path and the path with a zero byte behind it.
            let behind = [path.unwrap_or_default(), &[0]].concat();
            self.cut = Some(cell_position(number, &behind));
        }
    }

    pub(super) fn reach_end(&mut self) {
        self.is_at_end = true;
    }

    pub(super) fn len(&self) -> usize {
        self.wanted.len() + self.others.len()
    }

    /// The cells, as pieces of a row, and the cut; `None` if no other cell is left out behind the cursor.
    pub(super) fn finish(self) -> (impl Iterator<Item = RowBuf>, Option<CellPosition>) {
        let unsearched = (!self.is_at_end).then(CellPosition::default);
        let pieces = [self.wanted, self.others].into_iter();
        let pieces = pieces.filter(|cells| cells.len() > 0);
        (
            pieces.map(|cells| RowBuf::from_written(cells.finish(Header::default()))),
            self.cut.or(unsearched),
        )
    }
}
