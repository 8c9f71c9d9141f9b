//! A row as it lies, borrowed or owned.

use std::fmt;

use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};

use super::cell::{Deletion, Liveness};
use super::check::check;
use super::columns::{Cells, ColumnRef, RawColumns};
use super::format::{FLAG_CLUSTERING, FLAG_MARKER, HEAD_FORMAT, REFERENCE_FORMAT, ROW_FORMAT};
use super::front::{Front, WrittenClustering, narrow_base, read_front};
use super::write::HEADER_BYTES;
use crate::codec::{DecodeError, Reader};

/// A borrowed row; copying it copies a pointer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct RowRef<'a>(&'a [u8]);

impl<'a> RowRef<'a> {
    /// Checks every byte: format, flags, order, and that nothing is shadowed by a deletion of the row itself.
    ///
    /// # Errors
    /// [`DecodeError`] says what is wrong. Unknown formats and flags are refused, never skipped.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        check::<true>(bytes, ROW_FORMAT)?;
        Ok(Self(bytes))
    }

    /// As [`RowRef::parse`], for a place where the [head](crate::large) of a large row may be as well. It checks the
    /// elements of collections only with `ELEMENTS`.
    pub(crate) fn parse_stored<const ELEMENTS: bool>(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let row = Self(bytes);
        check::<ELEMENTS>(
            bytes,
            if row.is_head() {
                HEAD_FORMAT
            } else {
                ROW_FORMAT
            },
        )?;
        Ok(row)
    }

    /// Bytes that were checked before or were written by this crate in this process.
    ///
    /// Reading bytes that are not a row ends early; it never panics.
    #[must_use]
    #[inline]
    pub const fn trusted(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// The row as it is stored, logged and sent.
    #[must_use]
    #[inline]
    pub const fn as_bytes(self) -> &'a [u8] {
        self.0
    }

    /// An owned copy; one allocation.
    #[must_use]
    pub fn to_buf(self) -> RowBuf {
        RowBuf::copy_of(self.0)
    }

    /// The row marker.
    #[must_use]
    pub fn liveness(self) -> Option<Liveness> {
        self.front()?.liveness
    }

    /// The row deletion.
    #[must_use]
    pub fn deletion(self) -> Option<Deletion> {
        self.front()?.deletion
    }

    /// The clustering as written, if the key cannot give it back.
    #[must_use]
    #[inline]
    pub fn written_clustering(self) -> Option<WrittenClustering<'a>> {
        // Most rows have none, and say so in their flags.
        match self.0.get(1)? & FLAG_CLUSTERING {
            0 => None,
            _ => self.front()?.clustering,
        }
    }

    /// The columns, ascending by number.
    #[must_use]
    #[inline]
    pub fn cells(self) -> Cells<'a> {
        if let [_, FLAG_MARKER, a, b, c, d, e, f, g, ref columns @ ..] = *self.0 {
            return Cells::new(narrow_base([a, b, c, d, e, f, g]), Reader::new(columns));
        }
        self.cells_behind_front()
    }

    fn cells_behind_front(self) -> Cells<'a> {
        match self.front() {
            Some(front) => Cells::new(front.base, front.columns),
            None => Cells::new(WriteTime(0), Reader::new(&[])),
        }
    }

    /// The columns as they lie.
    #[inline]
    pub(crate) fn raw_columns(self) -> RawColumns<'a> {
        match self.front() {
            Some(front) => front.raw_columns(),
            None => RawColumns::new(WriteTime(0), Reader::new(&[])),
        }
    }

    /// One column; costs a walk over those before it.
    #[must_use]
    pub fn cell(self, number: ColumnNumber) -> Option<ColumnRef<'a>> {
        self.cells()
            .take_while(|(found, _)| *found <= number)
            .find(|(found, _)| *found == number)
            .map(|(_, column)| column)
    }

    /// Whether the row has neither marker nor deletion nor columns; merging it changes nothing.
    #[must_use]
    pub fn is_empty(self) -> bool {
        self.front().is_none_or(|front| {
            front.liveness.is_none() && front.deletion.is_none() && front.columns.is_empty()
        })
    }

    /// Whether a read at second `now` sees the row: by its marker, or by any live cell.
    #[must_use]
    pub fn is_live(self, now: Seconds) -> bool {
        self.liveness().is_some_and(|marker| marker.is_live(now))
            || self.cells().any(|(_, column)| column.is_live(now))
    }

    /// The largest write time of anything in the row; `None` if there is nothing.
    #[must_use]
    pub fn max_timestamp(self) -> Option<WriteTime> {
        self.fold_timestamps(Ord::max)
    }

    /// The smallest write time of anything in the row; `None` if there is nothing.
    #[must_use]
    pub fn min_timestamp(self) -> Option<WriteTime> {
        self.fold_timestamps(Ord::min)
    }

    pub(crate) fn fold_timestamps(
        self,
        pick: impl Fn(WriteTime, WriteTime) -> WriteTime,
    ) -> Option<WriteTime> {
        if let Some((time, _)) = self.plain_columns() {
            return Some(time);
        }
        let front = self.front()?;
        let mut found = None;
        let mut add = |time: WriteTime| found = Some(found.map_or(time, |other| pick(other, time)));
        if let Some(marker) = front.liveness {
            add(marker.timestamp);
        }
        if let Some(deletion) = front.deletion {
            add(deletion.timestamp);
        }
        if let Some(written) = front.clustering {
            add(written.timestamp);
        }
        for (_, column) in Cells::new(front.base, front.columns) {
            match column {
                ColumnRef::Simple(cell) => add(cell.timestamp),
                ColumnRef::Complex(complex) => {
                    if let Some(deletion) = complex.deletion {
                        add(deletion.timestamp);
                    }
                    for (_, cell) in complex.elements() {
                        add(cell.timestamp);
                    }
                }
            }
        }
        found
    }

    /// Whether it is the head of a large row, whose cells lie apart.
    #[must_use]
    #[inline]
    pub fn is_head(self) -> bool {
        self.as_bytes().first() == Some(&HEAD_FORMAT)
    }

    /// Whether it is stored in the place of a [long value](crate::LongValue).
    #[must_use]
    pub fn is_reference(self) -> bool {
        self.as_bytes().first() == Some(&REFERENCE_FORMAT)
    }

    /// Whether it has a deletion, of itself or of a collection.
    #[must_use]
    pub fn has_deletions(self) -> bool {
        self.deletion().is_some() || self.collection_deletions().next().is_some()
    }

    /// The collection deletions, ascending by column.
    pub(crate) fn collection_deletions(self) -> impl Iterator<Item = (ColumnNumber, Deletion)> {
        self.cells().filter_map(|(number, column)| match column {
            ColumnRef::Complex(complex) => Some((number, complex.deletion?)),
            ColumnRef::Simple(_) => None,
        })
    }

    #[inline]
    pub(crate) fn front(self) -> Option<Front<'a>> {
        // Most rows have nothing in their front but the base time.
        if let Some((&[_, flags @ (0 | FLAG_MARKER), base @ ..], columns)) =
            self.0.split_first_chunk::<HEADER_BYTES>()
        {
            let base = narrow_base(base);
            return Some(Front {
                base,
                liveness: (flags == FLAG_MARKER).then_some(Liveness::non_expiring(base)),
                deletion: None,
                clustering: None,
                columns: Reader::new(columns),
            });
        }
        let mut reader = Reader::new(self.0);
        let _format = reader.byte()?;
        let flags = reader.byte()?;
        read_front(flags, &mut reader)
    }
}

/// An owned row: one allocation of exactly its bytes.
///
/// Equal rows are equal bytes.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct RowBuf(Box<[u8]>);

impl RowBuf {
    /// Copies bytes that came from elsewhere, after checking them.
    ///
    /// # Errors
    /// As [`RowRef::parse`].
    pub fn parse(bytes: &[u8]) -> Result<Self, DecodeError> {
        Ok(RowRef::parse(bytes)?.to_buf())
    }

    /// Takes bytes that [`crate::merge()`] or [`RowBuilder`] wrote.
    pub(crate) fn from_written(bytes: Vec<u8>) -> Self {
        Self(bytes.into_boxed_slice())
    }

    /// Copies bytes that were checked before: one allocation of the exact size.
    pub(crate) fn copy_of(bytes: &[u8]) -> Self {
        Self(Box::from(bytes))
    }

    /// Replaces the row with a copy of another, in the same memory if the lengths are equal.
    #[inline]
    pub(crate) fn overwrite(&mut self, new: RowRef<'_>) {
        if self.0.len() == new.0.len() {
            self.0.copy_from_slice(new.0);
        } else {
            *self = new.to_buf();
        }
    }

    /// The view of the row.
    #[must_use]
    #[inline]
    pub fn as_ref(&self) -> RowRef<'_> {
        RowRef::trusted(&self.0)
    }

    /// The row as it is stored, logged and sent.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Gives the bytes away, without copying.
    #[must_use]
    pub fn into_bytes(self) -> Box<[u8]> {
        self.0
    }
}

impl fmt::Debug for RowBuf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_ref().fmt(f)
    }
}
