//! Making a row from the parts of a statement.

use std::ops::Range;

use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};

use super::cell::{CellRef, Deletion, Liveness};
use super::front::WrittenClustering;
use super::view::RowBuf;
use super::write::{HEADER_BYTES, Header, RowWriter};
use crate::codec::{bytes_len, varint_len};

/// Collects marker, deletions and cells into one row.
///
/// Everything may come in any order and more than once; what meets is merged, as everywhere.
/// The cheap order is: marker, row deletion, written clustering, then columns ascending by number,
/// a collection deletion before the elements of its column, elements ascending by path.
/// In that order each byte is written once; anything else begins a new piece, merged at the end.
#[derive(Debug, Clone, Default)]
pub struct RowBuilder {
    liveness: Option<Liveness>,
    deletion: Option<Deletion>,
    clustering: Option<(WriteTime, Vec<u8>)>,
    out: Vec<u8>,
    /// Present as soon as the header of this piece is in `out`.
    writer: Option<RowWriter<'static>>,
    last_number: Option<ColumnNumber>,
    complex: Complex,
    pieces: Vec<RowBuf>,
}

/// The complex column that came last, if the last column is complex.
#[derive(Debug, Clone, Default)]
struct Complex {
    number: Option<ColumnNumber>,
    deletion: Option<Deletion>,
    /// Where it lies in `out`.
    last_path: Option<Range<usize>>,
}

impl RowBuilder {
    /// A builder for a row without anything.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// As [`RowBuilder::new`], with the capacity that cells with values of these lengths take if they neither expire nor have
    /// write times of their own. A row of such cells is not copied again when it is finished.
    #[must_use]
    pub fn with_capacity(value_lens: impl Iterator<Item = usize>) -> Self {
        let cells = value_lens.map(|len| 1 + varint_len(len as u64) + len);
        Self {
            out: Vec::with_capacity(HEADER_BYTES + cells.sum::<usize>()),
            ..Self::default()
        }
    }

    /// The row that a builder makes of these values, which must ascend by column. `stamp` has their
    /// write time and expiry, and is also the row marker if `has_marker` is set.
    #[must_use]
    pub fn row_of_values(
        stamp: Liveness,
        has_marker: bool,
        values: &[(ColumnNumber, &[u8])],
    ) -> RowBuf {
        // An expiry is the time to live, and a difference of seconds that is usually 0.
        let expiry = match stamp.ttl {
            0 => 0,
            ttl => varint_len(ttl.into()) + 1,
        };
        let cells = values
            .iter()
            .map(|(_, value)| 1 + expiry + bytes_len(value));
        let front = HEADER_BYTES + if has_marker { expiry } else { 0 };
        let mut out = Vec::with_capacity(front + cells.sum::<usize>());
        let header = Header {
            liveness: has_marker.then_some(stamp),
            ..Header::default()
        };
        let mut writer = RowWriter::begin(header, stamp.timestamp, &mut out);
        for (number, value) in values {
            let cell = CellRef::expiring(stamp.timestamp, stamp.ttl, stamp.expires_at, value);
            writer.cell(*number, &cell, &mut out);
        }
        RowBuf::from_written(out)
    }

    /// Adds the row marker of an INSERT.
    pub fn liveness(&mut self, marker: Liveness) -> &mut Self {
        self.before_header();
        self.liveness = self.liveness.max(Some(marker));
        self
    }

    /// Deletes the row.
    pub fn delete_row(&mut self, deletion: Deletion) -> &mut Self {
        self.before_header();
        self.deletion = self.deletion.max(Some(deletion));
        self
    }

    /// Keeps the clustering key as the client wrote it, where the encoded key cannot give it back.
    ///
    /// `timestamp` must be at least that of everything else in this row: that of the statement.
    pub fn written_clustering(&mut self, timestamp: WriteTime, bytes: &[u8]) -> &mut Self {
        self.before_header();
        let new = (timestamp, bytes);
        if self
            .clustering
            .as_ref()
            .is_none_or(|(time, old)| (*time, old.as_slice()) < new)
        {
            self.clustering = Some((timestamp, bytes.to_vec()));
        }
        self
    }

    /// Sets or deletes a simple column.
    pub fn cell(&mut self, number: ColumnNumber, cell: CellRef<'_>) -> &mut Self {
        self.before_column(number);
        if !self.is_deleted(cell.timestamp) {
            self.put(cell.timestamp, |writer, out| {
                writer.cell(number, &cell, out)
            });
            self.last_number = Some(number);
        }
        self
    }

    /// Sets a simple column to a value that stays.
    pub fn set(&mut self, number: ColumnNumber, timestamp: WriteTime, value: &[u8]) -> &mut Self {
        self.cell(number, CellRef::live(timestamp, value))
    }

    /// Deletes a simple column.
    pub fn tombstone(
        &mut self,
        number: ColumnNumber,
        timestamp: WriteTime,
        deleted_at: Seconds,
    ) -> &mut Self {
        self.cell(number, CellRef::tombstone(timestamp, deleted_at))
    }

    /// Deletes all elements of a complex column that are not younger.
    pub fn collection_deletion(&mut self, number: ColumnNumber, deletion: Deletion) -> &mut Self {
        self.before_column(number);
        if !self.is_deleted(deletion.timestamp) {
            self.open(number, Some(deletion), deletion.timestamp);
        }
        self
    }

    /// Sets or deletes one element of a complex column.
    pub fn element(&mut self, number: ColumnNumber, path: &[u8], cell: CellRef<'_>) -> &mut Self {
        let continues = self.complex.number == Some(number)
            && self
                .complex
                .last_path
                .clone()
                .and_then(|last| self.out.get(last))
                .is_none_or(|last| last < path);
        if !continues {
            self.before_column(number);
        }
        let cleared = self.complex.deletion.filter(|_| continues);
        if self.is_deleted(cell.timestamp)
            || cleared.is_some_and(|deletion| deletion.shadows(cell.timestamp))
        {
            return self;
        }
        if !continues {
            self.open(number, None, cell.timestamp);
        }
        // The column is open, so the element begins here, with one byte and then its path.
        let end = self.out.len() + 1 + bytes_len(path);
        self.put(cell.timestamp, |writer, out| {
            writer.element(path, &cell, out)
        });
        debug_assert!(
            self.out.get(end - path.len()..end) == Some(path),
            "a path is not where it was expected"
        );
        self.complex.last_path = Some(end - path.len()..end);
        self
    }

    /// The column that came last, if any did.
    #[must_use]
    pub const fn last_column(&self) -> Option<ColumnNumber> {
        self.last_number
    }

    /// The row. One allocation, if everything came in order and fitted into the capacity exactly.
    #[must_use]
    pub fn finish(mut self) -> RowBuf {
        self.finish_piece();
        if self.pieces.is_empty() {
            RowBuf::from_written(self.out)
        } else {
            self.merge_pieces()
        }
    }

    /// The row, in one allocation of its size; the builder is empty afterwards and keeps its buffer.
    #[must_use]
    pub fn take(&mut self) -> RowBuf {
        self.finish_piece();
        let row = if self.pieces.is_empty() {
            RowBuf::copy_of(&self.out)
        } else {
            self.merge_pieces()
        };
        self.out.clear();
        row
    }

    fn is_deleted(&self, timestamp: WriteTime) -> bool {
        self.deletion
            .is_some_and(|deletion| deletion.shadows(timestamp))
    }

    /// A part of the header comes after columns: it goes into a piece of its own.
    fn before_header(&mut self) {
        if self.writer.is_some() {
            self.split();
        }
    }

    /// A column begins; one that does not ascend goes into a new piece.
    fn before_column(&mut self, number: ColumnNumber) {
        if self.last_number.is_some_and(|last| last >= number) {
            self.split();
        }
        if let Some(writer) = &mut self.writer {
            writer.close_complex(&mut self.out);
        }
        self.complex.number = None;
    }

    fn open(&mut self, number: ColumnNumber, deletion: Option<Deletion>, first: WriteTime) {
        self.put(first, |writer, out| {
            writer.open_complex(number, deletion, first, out)
        });
        self.last_number = Some(number);
        self.complex.number = Some(number);
        self.complex.deletion = deletion;
        self.complex.last_path = None;
    }

    /// Writes after the header, which is written first if it is not there yet.
    fn put(&mut self, first: WriteTime, write: impl FnOnce(&mut RowWriter<'static>, &mut Vec<u8>)) {
        if self.writer.is_none() {
            let mut out = std::mem::take(&mut self.out);
            self.writer = Some(RowWriter::begin(self.header(), first, &mut out));
            self.out = out;
        }
        if let Some(writer) = &mut self.writer {
            write(writer, &mut self.out);
        }
    }

    fn header(&self) -> Header<'_> {
        let clustering = self.clustering.as_ref();
        Header {
            liveness: self.liveness,
            deletion: self.deletion,
            clustering: clustering.map(|(timestamp, bytes)| WrittenClustering {
                timestamp: *timestamp,
                bytes,
            }),
        }
        .normalized()
    }

    /// Ends what is in `out` and makes the state that of an empty builder, `out` and `pieces` apart.
    fn finish_piece(&mut self) {
        match self.writer.take() {
            Some(writer) => writer.finish(&mut self.out),
            None => {
                let mut out = std::mem::take(&mut self.out);
                RowWriter::new(self.header()).finish(&mut out);
                self.out = out;
            }
        }
        (self.liveness, self.deletion, self.clustering) = (None, None, None);
        (self.last_number, self.complex.number) = (None, None);
    }

    fn split(&mut self) {
        self.finish_piece();
        self.pieces.push(RowBuf::copy_of(&self.out));
        self.out.clear();
    }

    fn merge_pieces(&mut self) -> RowBuf {
        let mut pieces = std::mem::take(&mut self.pieces);
        pieces.push(RowBuf::copy_of(&self.out));
        RowBuf::merged_all(pieces)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typical_row_fills_its_capacity() {
        let values = [&[1; 34][..], &[], &[2; 300]];
        let mut row = RowBuilder::with_capacity(values.iter().map(|value| value.len()));
        row.liveness(Liveness::non_expiring(WriteTime(5)));
        for (number, value) in (0..).zip(values) {
            row.set(ColumnNumber(number), WriteTime(5), value);
        }
        assert_eq!(row.out.len(), row.out.capacity());
    }
}
