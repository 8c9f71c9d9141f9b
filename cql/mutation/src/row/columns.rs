//! Walking over the columns of a row, decoded or as they lie.

use std::fmt;

use cql_schema::ColumnNumber;
use cql_types::{Seconds, WriteTime};

use super::cell::{CellRef, CellValue, Deletion};
use super::format::{
    HEAD_COMPLEX, HEAD_COMPLEX_DELETION, HEAD_KIND_MASK, HEAD_KIND_SHIFT, HEAD_SKIP_MASK,
    HEAD_TIME, KIND_EXPIRING, KIND_LIVE, KIND_TOMBSTONE,
};
use super::front::{Front, read_deletion, read_expiry, read_second, read_time};
use crate::codec::Reader;

/// A column of a row.
#[derive(Debug, Clone, Copy)]
pub enum ColumnRef<'a> {
    /// One cell.
    Simple(CellRef<'a>),
    /// A collection or user type that is not frozen: a cell for each element.
    Complex(ComplexRef<'a>),
}

impl ColumnRef<'_> {
    /// Whether a read at second `now` sees anything of it.
    #[must_use]
    pub fn is_live(&self, now: Seconds) -> bool {
        match self {
            Self::Simple(cell) => cell.is_live(now),
            Self::Complex(complex) => complex.elements().any(|(_, cell)| cell.is_live(now)),
        }
    }
}

/// A complex column.
#[derive(Clone, Copy)]
pub struct ComplexRef<'a> {
    /// The collection deletion: what is older than it and not listed is gone.
    pub deletion: Option<Deletion>,
    base: WriteTime,
    body: &'a [u8],
}

impl<'a> ComplexRef<'a> {
    const fn new(deletion: Option<Deletion>, base: WriteTime, body: &'a [u8]) -> Self {
        Self {
            deletion,
            base,
            body,
        }
    }

    /// The bytes of its elements.
    pub(crate) const fn body_bytes(&self) -> usize {
        self.body.len()
    }

    /// The elements, ascending by the bytes of their path.
    #[must_use]
    pub const fn elements(&self) -> Elements<'a> {
        Elements::new(self.base, self.body)
    }
}

impl fmt::Debug for ComplexRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ComplexRef")
            .field("deletion", &self.deletion)
            .field("elements", &self.elements().collect::<Vec<_>>())
            .finish()
    }
}

/// The columns of a row.
#[derive(Debug, Clone)]
pub struct Cells<'a> {
    base: WriteTime,
    next_number: u32,
    reader: Reader<'a>,
}

impl<'a> Cells<'a> {
    pub(super) const fn new(base: WriteTime, reader: Reader<'a>) -> Self {
        Self {
            base,
            next_number: 0,
            reader,
        }
    }

    pub(super) const fn rest(&self) -> &'a [u8] {
        self.reader.rest()
    }

    #[inline]
    fn read_plain(&mut self) -> Option<(ColumnNumber, ColumnRef<'a>)> {
        let (number, bytes, rest) = split_plain(self.reader.rest(), self.next_number)?;
        self.reader = Reader::new(rest);
        self.next_number = u32::from(number) + 1;
        let value = bytes.get(1..).unwrap_or_default();
        let cell = CellRef::live(self.base, value);
        Some((ColumnNumber(number), ColumnRef::Simple(cell)))
    }

    #[inline(never)]
    fn read_any(&mut self) -> Option<(ColumnNumber, ColumnRef<'a>)> {
        let (head, number) = read_head(&mut self.reader, &mut self.next_number)?;
        let column = if head & HEAD_COMPLEX == 0 {
            ColumnRef::Simple(read_cell(head, self.base, &mut self.reader)?)
        } else {
            let deletion = match head & HEAD_COMPLEX_DELETION {
                0 => None,
                _ => Some(read_deletion(self.base, &mut self.reader)?),
            };
            let len = u32::from_le_bytes(self.reader.array()?);
            let body = self.reader.take(usize::try_from(len).ok()?)?;
            ColumnRef::Complex(ComplexRef::new(deletion, self.base, body))
        };
        Some((number, column))
    }
}

impl<'a> Iterator for Cells<'a> {
    type Item = (ColumnNumber, ColumnRef<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        match self.read_plain() {
            Some(plain) => Some(plain),
            None if self.reader.is_empty() => None,
            None => self.read_any(),
        }
    }
}

/// The elements of a complex column: path and cell.
#[derive(Debug, Clone)]
pub struct Elements<'a> {
    base: WriteTime,
    reader: Reader<'a>,
}

/// A search compares the path of at least one in so many elements.
const STRIDE_MAX: usize = 32;

impl<'a> Elements<'a> {
    pub(crate) const NONE: Self = Self::new(WriteTime(0), &[]);

    pub(super) const fn new(base: WriteTime, body: &'a [u8]) -> Self {
        Self {
            base,
            reader: Reader::new(body),
        }
    }

    pub(super) const fn rest(&self) -> &'a [u8] {
        self.reader.rest()
    }

    /// The time from which the write times in its bytes count.
    pub(crate) const fn base_time(&self) -> WriteTime {
        self.base
    }

    /// Passes the elements before a path, or else all, and returns their bytes. It decodes none of them.
    pub(crate) fn pass_before(&mut self, path: Option<&[u8]>) -> &'a [u8] {
        let all = self.reader.rest();
        let Some(path) = path else {
            self.reader = Reader::new(&[]);
            return all;
        };
        let mut stride = 1;
        loop {
            let mut ahead = self.reader;
            let last = (1..stride)
                .try_for_each(|_| skip_element(&mut ahead).map(|_| ()))
                .and_then(|()| skip_element(&mut ahead));
            if last.is_some_and(|last| last < path) {
                self.reader = ahead;
                stride = STRIDE_MAX.min(2 * stride);
            } else if stride > 1 {
                stride = 1;
            } else {
                return all.get(..all.len() - self.reader.len()).unwrap_or_default();
            }
        }
    }
}

/// Steps over an element, and returns its path.
#[inline]
fn skip_element<'a>(reader: &mut Reader<'a>) -> Option<&'a [u8]> {
    let head = reader.byte()?;
    let path = reader.bytes()?;
    if head & HEAD_TIME != 0 {
        while reader.byte()? >= 0x80 {}
    }
    skip_cell(head, reader)?;
    Some(path)
}

impl<'a> Iterator for Elements<'a> {
    type Item = (&'a [u8], CellRef<'a>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let head = self.reader.byte()?;
        let path = self.reader.bytes()?;
        let cell = read_cell(head, self.base, &mut self.reader)?;
        Some((path, cell))
    }
}

/// A column as it lies in a row: enough to order it, to compare its time, and to copy it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RawColumn<'a> {
    pub(crate) number: ColumnNumber,
    /// The write time of a simple column; of a complex one it means nothing.
    pub(crate) timestamp: WriteTime,
    /// The head without the bits of the number.
    pub(crate) kind: u8,
    /// The base time of the row it lies in.
    pub(crate) base: WriteTime,
    /// The column behind its head and number.
    pub(crate) bytes: &'a [u8],
}

impl<'a> RawColumn<'a> {
    pub(crate) const fn is_complex(&self) -> bool {
        self.kind & HEAD_COMPLEX != 0
    }

    /// Whether it is a simple column with a value that stays.
    pub(crate) const fn is_non_expiring(&self) -> bool {
        self.kind & (HEAD_COMPLEX | HEAD_KIND_MASK) == 0
    }

    /// The cell of a simple column.
    pub(crate) fn cell(&self) -> Option<CellRef<'a>> {
        read_cell(self.kind, self.base, &mut Reader::new(self.bytes))
    }

    /// The parts of a complex column.
    pub(crate) fn complex(&self) -> Option<ComplexRef<'a>> {
        let mut reader = Reader::new(self.bytes);
        let deletion = match self.kind & HEAD_COMPLEX_DELETION {
            0 => None,
            _ => Some(read_deletion(self.base, &mut reader)?),
        };
        let _len: [u8; 4] = reader.array()?;
        Some(ComplexRef::new(deletion, self.base, reader.rest()))
    }
}

/// The columns of a row as they lie.
#[derive(Debug, Clone)]
pub(crate) struct RawColumns<'a> {
    base: WriteTime,
    next_number: u32,
    reader: Reader<'a>,
}

impl<'a> RawColumns<'a> {
    pub(super) const fn new(base: WriteTime, reader: Reader<'a>) -> Self {
        Self {
            base,
            next_number: 0,
            reader,
        }
    }

    /// The bytes of the columns that are left.
    pub(super) const fn rest_len(&self) -> usize {
        self.reader.len()
    }
}

impl<'a> Iterator for RawColumns<'a> {
    type Item = RawColumn<'a>;

    #[inline]
    fn next(&mut self) -> Option<RawColumn<'a>> {
        let Some((number, bytes, rest)) = split_plain(self.reader.rest(), self.next_number) else {
            return if self.reader.is_empty() {
                None
            } else {
                self.next_any()
            };
        };
        self.reader = Reader::new(rest);
        self.next_number = u32::from(number) + 1;
        let (number, base) = (ColumnNumber(number), self.base);
        Some(RawColumn {
            number,
            timestamp: base,
            kind: 0,
            base,
            bytes,
        })
    }
}

impl<'a> RawColumns<'a> {
    #[inline(never)]
    fn next_any(&mut self) -> Option<RawColumn<'a>> {
        let (head, number) = read_head(&mut self.reader, &mut self.next_number)?;
        let start = self.reader.rest();
        let mut timestamp = self.base;
        if head & HEAD_COMPLEX == 0 {
            if head & HEAD_TIME != 0 {
                timestamp = read_time(self.base, &mut self.reader)?;
            }
            skip_cell(head, &mut self.reader)?;
        } else {
            if head & HEAD_COMPLEX_DELETION != 0 {
                self.reader.varint()?;
                self.reader.varint()?;
            }
            let len = u32::from_le_bytes(self.reader.array()?);
            self.reader.take(usize::try_from(len).ok()?)?;
        }
        let bytes = start.get(..start.len() - self.reader.len())?;
        let kind = head & !HEAD_SKIP_MASK;
        Some(RawColumn {
            number,
            timestamp,
            kind,
            base: self.base,
            bytes,
        })
    }
}

/// Splits off a live cell of the base time with a short value and no long gap before it, which most are.
///
/// Answers its number, its bytes after the head (length, value), and the rest.
#[inline]
pub(super) fn split_plain(bytes: &[u8], next_number: u32) -> Option<(u16, &[u8], &[u8])> {
    let (head, body) = bytes.split_first()?;
    let len = *body.first()?;
    if *head >= HEAD_SKIP_MASK || len >= 0x80 {
        return None;
    }
    let (bytes, rest) = body.split_at_checked(1 + usize::from(len))?;
    let number = u16::try_from(next_number + u32::from(*head)).ok()?;
    Some((number, bytes, rest))
}

/// The head of a column, and its number.
#[inline]
fn read_head(reader: &mut Reader<'_>, next_number: &mut u32) -> Option<(u8, ColumnNumber)> {
    let head = reader.byte()?;
    let skipped = match head & HEAD_SKIP_MASK {
        HEAD_SKIP_MASK => u32::try_from(reader.varint()?).ok()?.checked_add(7)?,
        skipped => u32::from(skipped),
    };
    let number = u16::try_from(next_number.checked_add(skipped)?).ok()?;
    *next_number = u32::from(number) + 1;
    Some((head, ColumnNumber(number)))
}

/// Steps over what follows the write time of a cell.
#[inline]
fn skip_cell(head: u8, reader: &mut Reader<'_>) -> Option<()> {
    match (head & HEAD_KIND_MASK) >> HEAD_KIND_SHIFT {
        KIND_LIVE => {
            reader.bytes()?;
        }
        KIND_EXPIRING => {
            reader.varint()?;
            reader.varint()?;
            reader.bytes()?;
        }
        KIND_TOMBSTONE => {
            reader.varint()?;
        }
        _ => {
            reader.varint()?;
            reader.varint()?;
        }
    }
    Some(())
}

#[inline]
fn read_cell<'a>(head: u8, base: WriteTime, reader: &mut Reader<'a>) -> Option<CellRef<'a>> {
    let timestamp = match head & HEAD_TIME {
        0 => base,
        _ => read_time(base, reader)?,
    };
    Some(match (head & HEAD_KIND_MASK) >> HEAD_KIND_SHIFT {
        KIND_LIVE => CellRef::live(timestamp, reader.bytes()?),
        KIND_EXPIRING => {
            let (ttl, expires_at) = read_expiry(timestamp, reader)?;
            CellRef {
                timestamp,
                ttl,
                expires_at,
                value: CellValue::Live(reader.bytes()?),
            }
        }
        KIND_TOMBSTONE => CellRef::tombstone(timestamp, read_second(timestamp, reader)?),
        _ => {
            let (ttl, expires_at) = read_expiry(timestamp, reader)?;
            CellRef {
                timestamp,
                ttl,
                expires_at,
                value: CellValue::Expired,
            }
        }
    })
}

impl<'a> Front<'a> {
    /// The columns as they lie.
    pub(crate) const fn raw_columns(&self) -> RawColumns<'a> {
        RawColumns::new(self.base, self.columns)
    }
}
