//! The stored parts of one large row, and the long values among them.
//!
//! ```text
//! [partition] 3 [clustering] 1 [place]            a part: cells, or the reference to a long value
//! [partition] 3 [clustering] 2 [place] [number]   a piece of a long value
//! ```
//!
//! An engine keeps and moves an entry whole, several times at once: in its blocks, in compactions, in reads. So no entry
//! is much longer than a part. Values of more than two parts lie in pieces, behind all parts of their row, and the part has
//! a reference in their place ([`LongValue`]).
//!
//! Who reads puts a value together when it comes to the place of its cell, in one allocation. A merge passes references on:
//! it reads a value only if another one was written to the same cell at the same time.
//!
//! Cost: a look-up for each piece. A row that grows by a long value writes that value and the references around it.
//!
//! # What can go wrong
//! * A piece is damaged: reads of its value fail, all others work. A merge that needs the value does without it.
//! * A piece is gone: only compactions take pieces by themselves, of what was deleted or has expired, so the value is gone.
//! * A value is replaced by a shorter one: the merge that writes it removes the pieces that are left, in the same ingest.

use backend::Direction;
use bytes::Bytes;
use cql_mutation::{CellPosition, LongValue, RowPart};
use cql_types::length_u32;

use super::key::PartitionPrefix;
use super::long_keys::{KeyScan, Reader};
use crate::error::StorageError;

/// So much of a place tells its part, unless long paths begin alike.
const SEARCHED_PLACE_BYTES: usize = 4096;

/// Goes from part to part. Neighbours are read on; any other place costs a search.
pub struct StoredParts {
    reader: Reader,
    /// The key of the first part that there can be; the others have their place behind it.
    start: Vec<u8>,
    end: Vec<u8>,
    /// The common prefix of the keys of pieces.
    pieces: Vec<u8>,
    /// Stands behind `next`.
    scan: Option<KeyScan>,
    current: Option<(CellPosition, Bytes)>,
    next: Option<(CellPosition, Bytes)>,
}

impl StoredParts {
    /// Of the row with this clustering, or of [`STATIC_ROW`](super::key::STATIC_ROW). Reads nothing yet.
    pub fn new(reader: &Reader, prefix: &PartitionPrefix, clustering: &[u8]) -> Self {
        let (start, end) = prefix.parts_of(clustering);
        let (pieces, _) = prefix.pieces_of(clustering);
        Self {
            reader: reader.clone(),
            start,
            end,
            pieces,
            scan: None,
            current: None,
            next: None,
        }
    }

    /// Whether there is any part.
    pub fn exist(&self) -> Result<bool, StorageError> {
        let (start, end) = (self.start.clone(), self.end.clone());
        let mut scan = self.reader.scan(start, end, Direction::Forward)?;
        Ok(scan.next()?.is_some())
    }

    /// The key of the part that begins at a place.
    pub fn key(&self, place: &[u8]) -> Vec<u8> {
        [&self.start, place].concat()
    }

    /// What the keys of the pieces of a value begin with, behind what those of all values of the row have in common; the
    /// number of the piece follows. The length keeps values apart, since one place may be the beginning of another.
    pub fn place_of_pieces(value: &LongValue) -> Vec<u8> {
        let place = value.position();
        [&length_u32(place.len()).to_be_bytes(), &place[..]].concat()
    }

    /// The key of a piece.
    pub fn piece_key(&self, place_of_pieces: &[u8], number: u32) -> Vec<u8> {
        [&self.pieces, place_of_pieces, &number.to_be_bytes()].concat()
    }

    /// The part with a long value, put together.
    pub fn value(&self, value: &LongValue) -> Result<Bytes, StorageError> {
        let place = Self::place_of_pieces(value);
        let piece = |number| self.reader.get(&self.piece_key(&place, number));
        let part = value.part(piece)?;
        part.ok_or(StorageError::corrupt("the pieces of a long value"))
    }

    /// The part that holds a place, or else the next one behind it, as a reader wants it: without a long value that is not
    /// at that place, and with one that is.
    pub fn part(&mut self, place: &[u8]) -> Result<Option<RowPart>, StorageError> {
        let Some(part) = self.stored_part(place)? else {
            return Ok(None);
        };
        let part = part.near(place);
        let cells = match long_value(&part.cells)? {
            Some(value) => self.value(&value)?,
            None => part.cells,
        };
        Ok(Some(RowPart { cells, ..part }))
    }

    /// The part that holds a place, or else the next one behind it, with references as they are stored.
    pub fn stored_part(&mut self, place: &[u8]) -> Result<Option<RowPart>, StorageError> {
        let begins_by = |part: &Option<(CellPosition, Bytes)>| {
            part.as_ref().map(|(start, _)| **start <= *place)
        };
        match (begins_by(&self.current), begins_by(&self.next)) {
            (Some(true), Some(false) | None) if self.scan.is_some() => {}
            (Some(true), Some(true)) if self.next_begins_at(place) => self.advance()?,
            _ => self.seek(place)?,
        }
        Ok(self.current.as_ref().map(|(start, cells)| RowPart {
            start: start.clone(),
            end: self.next.as_ref().map(|(next, _)| next.clone()),
            cells: cells.clone(),
        }))
    }

    fn next_begins_at(&self, place: &[u8]) -> bool {
        self.next.as_ref().is_some_and(|(next, _)| **next == *place)
    }

    /// A scan keeps copies of its bounds, so this leaves out most of a long place if it can.
    fn seek(&mut self, place: &[u8]) -> Result<(), StorageError> {
        if let Some(front) = place.get(..SEARCHED_PLACE_BYTES) {
            self.seek_exactly(front)?;
            if self.next.as_ref().is_none_or(|(next, _)| **next > *place) {
                return Ok(());
            }
        }
        self.seek_exactly(place)
    }

    fn seek_exactly(&mut self, place: &[u8]) -> Result<(), StorageError> {
        // Each of them may hold a long element.
        (self.scan, self.current, self.next) = (None, None, None);
        // Behind the key of a part that begins exactly there.
        let behind = [&self.start, place, &[0]].concat();
        let mut back = self
            .reader
            .scan(self.start.clone(), behind.clone(), Direction::Reverse)?;
        let holds = back.next()?;
        let mut scan = self
            .reader
            .scan(behind, self.end.clone(), Direction::Forward)?;
        self.current = match holds {
            Some(entry) => Some(self.placed(entry)?),
            None => scan.next()?.map(|entry| self.placed(entry)).transpose()?,
        };
        self.next = scan.next()?.map(|entry| self.placed(entry)).transpose()?;
        self.scan = Some(scan);
        Ok(())
    }

    fn advance(&mut self) -> Result<(), StorageError> {
        // It may hold a long element. After an error, the next call seeks.
        self.current = None;
        let entry = match &mut self.scan {
            Some(scan) => scan.next()?,
            None => None,
        };
        let next = entry.map(|entry| self.placed(entry)).transpose()?;
        self.current = std::mem::replace(&mut self.next, next);
        Ok(())
    }

    fn placed(&self, (key, cells): (Bytes, Bytes)) -> Result<(CellPosition, Bytes), StorageError> {
        let place = key
            .strip_prefix(self.start.as_slice())
            .ok_or(StorageError::corrupt("the key of a part of a large row"))?;
        Ok((place.into(), cells))
    }
}

/// The long value that a stored part refers to, if it has no cells itself.
#[inline]
pub fn long_value(cells: &Bytes) -> Result<Option<LongValue>, StorageError> {
    LongValue::parse(cells)
        .map_err(|why| StorageError::undecodable("a reference to a long value", why))
}
