//! Long values as an engine keeps them: in pieces, with a reference among the parts of their row.
//!
//! ```text
//! part        front of a row of one cell │ value ······························ │
//! reference   the same cell, with: length of the value, length of a piece, front of the part
//! pieces                                 │ piece 0 ···· │ piece 1 ···· │ piece 2 │
//! ```
//!
//! The value is the last thing in a row that has nothing but its cell, so a part is its front and the pieces.
//!
//! # Invariants
//! * A reference is stored and nowhere else: not in memory, logs or answers. It stands for the value in all that needs only
//!   position and times of a cell: dividing rows, shadowing, purging, and merging unless the write times are the same.
//! * A piece is a row of one cell with the times of the value, so code that drops what was deleted or has expired does the
//!   same to both without knowing of it, but not always at once. So a value of which a piece is gone is gone.

use bytes::Bytes;
use cql_schema::ColumnNumber;
use cql_types::{length_u32, length_usize};

use super::position::{CellPosition, cell_position};
use super::split::{CellWriter, PositionedCell, only_cell, size};
use crate::codec::{DecodeError, OrTruncated as _, Reader};
use crate::row::{CellValue, HEADER_BYTES, Header, REFERENCE_FORMAT, RowRef};

/// The longest path of an element whose value lies in pieces: each piece has it in its key.
const PATH_MAX: usize = 4096;

/// The stored form of a long value, which an engine keeps instead of the part that contains it.
#[derive(Debug, Clone)]
pub struct LongValue {
    reference: Bytes,
    position: CellPosition,
    /// The part up to the value.
    front: Bytes,
    value_bytes: usize,
    piece_bytes: usize,
}

impl LongValue {
    /// For a part that has only one cell, with a value of more than two pieces; other parts are stored as they are.
    #[must_use]
    pub fn of(part: &Bytes, piece_bytes: usize) -> Option<Self> {
        let row = RowRef::trusted(part);
        let (number, path, cell) = only_cell(row).filter(|_| !row.is_reference())?;
        let CellValue::Live(value) = cell.value else {
            return None;
        };
        let is_long = value.len() / 2 > piece_bytes;
        if !is_long || path.is_some_and(|path| path.len() > PATH_MAX) {
            return None;
        }
        let front = part.slice(..part.len() - value.len());
        let lengths = [value.len(), piece_bytes].map(|bytes| length_u32(bytes).to_le_bytes());
        let stands = [lengths.as_flattened(), &front[..]].concat();
        let value_bytes = value.len();
        let mut reference = row_of(&(number, path, cell.with_value(CellValue::Live(&stands))));
        if let Some(format) = reference.first_mut() {
            *format = REFERENCE_FORMAT;
        }
        Some(Self {
            reference: reference.into(),
            position: cell_position(number, path.unwrap_or_default()),
            front,
            value_bytes,
            piece_bytes,
        })
    }

    /// Reads what is stored as a part; `None` if that has its cells.
    ///
    /// # Errors
    /// [`DecodeError`] for a reference that says nothing.
    pub fn parse(stored: &Bytes) -> Result<Option<Self>, DecodeError> {
        const WHAT: &str = "a reference to a long value";
        let row = RowRef::trusted(stored);
        if !row.is_reference() {
            return Ok(None);
        }
        let (number, path, cell) = only_cell(row).or_truncated(WHAT)?;
        let CellValue::Live(stands) = cell.value else {
            return Err(DecodeError::Invalid { what: WHAT });
        };
        let mut reader = Reader::new(stands);
        let mut length = || Some(u32::from_le_bytes(reader.array()?) as usize);
        let (value_bytes, piece_bytes) = length().zip(length()).or_truncated(WHAT)?;
        if piece_bytes == 0 {
            return Err(DecodeError::Invalid { what: WHAT });
        }
        Ok(Some(Self {
            reference: stored.clone(),
            position: cell_position(number, path.unwrap_or_default()),
            front: stored.slice_ref(reader.rest()),
            value_bytes,
            piece_bytes,
        }))
    }

    /// The reference stored in place of the part.
    #[must_use]
    pub const fn reference(&self) -> &Bytes {
        &self.reference
    }

    /// The position of its cell.
    #[must_use]
    pub const fn position(&self) -> &CellPosition {
        &self.position
    }

    /// The length of the value.
    #[must_use]
    pub const fn value_bytes(&self) -> usize {
        self.value_bytes
    }

    /// How many pieces there are.
    #[must_use]
    pub fn pieces(&self) -> u32 {
        length_u32(self.value_bytes.div_ceil(self.piece_bytes))
    }

    /// A piece, as it is stored, of the part that this was made of.
    #[must_use]
    pub fn piece(&self, part: &[u8], number: u32) -> Bytes {
        let start = self.front.len() + length_usize(u64::from(number)) * self.piece_bytes;
        let end = part.len().min(start + self.piece_bytes);
        let slice = part.get(start..end).unwrap_or_default();
        let (_, _, cell) = self.cell();
        row_of(&(
            ColumnNumber(0),
            None,
            cell.with_value(CellValue::Live(slice)),
        ))
        .into()
    }

    /// Puts the part together, in one allocation of its length, from what is stored of each piece; of one that has lost
    /// pieces only that it has expired. `None` if the pieces have another length than the value.
    ///
    /// # Errors
    /// Those of `piece`.
    pub fn part<E>(
        &self,
        mut piece: impl FnMut(u32) -> Result<Option<Bytes>, E>,
    ) -> Result<Option<Bytes>, E> {
        let mut part = Vec::new();
        for number in 0..self.pieces() {
            let stored = piece(number)?;
            let cell = stored
                .as_ref()
                .and_then(|piece| only_cell(RowRef::trusted(piece)));
            let Some((_, _, cell)) = cell else {
                return Ok(Some(self.remains()));
            };
            let CellValue::Live(slice) = cell.value else {
                return Ok(Some(self.remains()));
            };
            if part.is_empty() {
                part.reserve_exact(self.front.len() + self.value_bytes);
                part.extend_from_slice(&self.front);
            }
            part.extend_from_slice(slice);
        }
        let is_whole = part.len() == self.front.len() + self.value_bytes;
        Ok(is_whole.then(|| part.into()))
    }

    /// What is left when a piece is gone: nothing, or that it has expired, which older values must not outlive.
    fn remains(&self) -> Bytes {
        let (number, path, cell) = self.cell();
        if cell.ttl == 0 {
            return Bytes::new();
        }
        row_of(&(number, path, cell.with_value(CellValue::Expired))).into()
    }

    fn cell(&self) -> PositionedCell<'_> {
        let Some(cell) = only_cell(RowRef::trusted(&self.reference)) else {
            unreachable!("a long value reference has no cell");
        };
        cell
    }
}

/// A row of one cell.
fn row_of(cell: &PositionedCell<'_>) -> Vec<u8> {
    let mut writer = CellWriter::default();
    writer.reserve_whole(size(cell) + 2 * HEADER_BYTES);
    writer.put(Header::default(), *cell);
    writer.finish(Header::default())
}
