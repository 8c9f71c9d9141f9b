//! Where the rows of one partition come from.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::sync::Arc;

use cql_schema::Table;
use cql_types::WriteTime;

use super::Order;
use super::partition_state::slices_up_to;
use crate::clustering::{ClusteringKey, Slice};
use crate::large::{RowPart, RowParts, generation_of_parts};
use crate::range::{RangeTombstoneRef, RangeTombstones};
use crate::row::{Deletion, RowRef};

/// A cursor over rows of one partition, in the order of the command, without repeats.
///
/// It stands on its first row when it is handed over. Two sources may have the same row; the rows are merged.
/// A row that is shadowed or dead may be delivered or not, as long as something older than its deletion in
/// another source cannot show through: deletions of rows are part of the row.
pub trait RowSource {
    /// A failure to fetch; passed through.
    type Error;

    /// The encoded clustering key and the row at the cursor; `None` behind the last.
    fn current(&self) -> Option<(&[u8], RowRef<'_>)>;

    /// Goes to the next row. May wait for a disk.
    ///
    /// # Errors
    /// The next row could not be fetched; the read fails.
    fn advance(&mut self) -> Result<(), Self::Error>;

    /// Passes rows while `take` accepts them. The source then stands on the one that it declined.
    ///
    /// # Errors
    /// As [`RowSource::advance`].
    #[inline]
    fn take_while(
        &mut self,
        mut take: impl FnMut(&[u8], RowRef<'_>) -> bool,
    ) -> Result<(), Self::Error>
    where
        Self: Sized,
    {
        while self.current().is_some_and(|(key, row)| take(key, row)) {
            self.advance()?;
        }
        Ok(())
    }

    /// The part of the current row that holds a [position](crate::CellPosition), or else the next one behind it.
    ///
    /// Asked only while the current row is the head of a large one.
    ///
    /// # Errors
    /// The part could not be fetched; the read fails.
    fn part(&mut self, place: &[u8]) -> Result<Option<RowPart>, Self::Error>;

    /// See [`generation_of_parts`]; asked as [`RowSource::part`] is.
    ///
    /// # Errors
    /// As [`RowSource::part`].
    fn generation(&mut self) -> Result<Option<WriteTime>, Self::Error> {
        generation_of_parts(|place| self.part(place))
    }

    /// Why there is no current row. Asked only then.
    fn end(&self) -> SourceEnd<'_> {
        SourceEnd::Complete
    }

    /// The deletion at the row `key` by the range tombstones that only this source knows, whether it has the row or
    /// not. Asked if the head of the partition says that there are some, with keys in reading order.
    ///
    /// # Errors
    /// As [`RowSource::advance`].
    fn range_deletion(&mut self, _key: &[u8]) -> Result<Option<Deletion>, Self::Error> {
        Ok(None)
    }

    /// The first range tombstones that only this source knows in a slice, of about so many bytes: those whose effect on
    /// single rows [`RowSource::range_deletion`] tells. `None` if it has none of its own.
    ///
    /// Asked only by a reconciler that [retains](super::Reconciler::retaining) what it reads, before any row of the slice.
    ///
    /// # Errors
    /// As [`RowSource::advance`].
    fn ranges(
        &mut self,
        _slice: &Slice,
        _order: Order,
        _bytes: usize,
    ) -> Result<Option<FirstRanges>, Self::Error> {
        Ok(None)
    }

    /// Seeks past rows that a deletion shadows entirely, as far as it can tell without reading them. `deleted` is the
    /// latest one at its current row that the head of the partition has.
    ///
    /// Asked only where [`may_omit_shadowed`] allows it.
    ///
    /// # Errors
    /// As [`RowSource::advance`].
    fn skip_shadowed(
        &mut self,
        _deleted: Option<RangeTombstoneRef<'_>>,
        _order: Order,
    ) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Goes forward to the first row at or behind `position` in reading order: not before it going
    /// forward, before it in reverse.
    ///
    /// # Errors
    /// As [`RowSource::advance`].
    fn seek(&mut self, position: &[u8], order: Order) -> Result<(), Self::Error> {
        while let Some((key, _)) = self.current() {
            let reached = match order {
                Order::Forward => key >= position,
                Order::Reverse => key < position,
            };
            if reached {
                break;
            }
            self.advance()?;
        }
        Ok(())
    }
}

/// Whether a read gives the same rows without the versions that a deletion shadows entirely. Counters and the generations of
/// view rows are not merged by their write times alone.
#[must_use]
pub fn may_omit_shadowed(table: &Table) -> bool {
    !table.is_counter() && !table.view.as_ref().is_some_and(|view| view.has_liveness())
}

/// Why a source has no more rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceEnd<'a> {
    /// There are none in the range of the read.
    Complete,
    /// It was copied up to this row only (which it has delivered), and what follows may have changed by
    /// now: the page must not go past it.
    Cut(&'a [u8]),
}

/// The range tombstones of a slice that come first in reading order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FirstRanges {
    /// The ranges, cut at `end`.
    pub ranges: RangeTombstones,
    /// The position up to and including which they are complete; `None` if they are all there are.
    pub end: Option<ClusteringKey>,
}

impl FirstRanges {
    /// As many ranges as have about so many bytes, but at least two, so that a reader that resumes after them makes
    /// progress.
    #[must_use]
    pub fn of(ranges: &RangeTombstones, slice: &Slice, order: Order, bytes: usize) -> Self {
        /// About what a range takes beside its positions.
        const RANGE_BYTES: usize = 32;
        let mut left = ranges.within(slice);
        let mut next = || match order {
            Order::Forward => left.next(),
            Order::Reverse => left.next_back(),
        };
        let (mut count, mut taken, mut last) = (0, 0, None);
        while let Some(range) = next() {
            if count >= 2 && taken >= bytes {
                let end = last.map(ClusteringKey::new);
                let read = slices_up_to(std::slice::from_ref(slice), order, end.as_ref());
                return Self {
                    ranges: ranges.in_slices(&read),
                    end,
                };
            }
            count += 1;
            taken += RANGE_BYTES + range.start.len() + range.end.len();
            last = Some(range.start);
        }
        Self {
            ranges: ranges.in_slices(std::slice::from_ref(slice)),
            end: None,
        }
    }
}

impl<S: RowSource + ?Sized> RowSource for &mut S {
    type Error = S::Error;

    fn current(&self) -> Option<(&[u8], RowRef<'_>)> {
        (**self).current()
    }

    fn advance(&mut self) -> Result<(), Self::Error> {
        (**self).advance()
    }

    fn part(&mut self, place: &[u8]) -> Result<Option<RowPart>, Self::Error> {
        (**self).part(place)
    }

    fn generation(&mut self) -> Result<Option<WriteTime>, Self::Error> {
        (**self).generation()
    }

    fn end(&self) -> SourceEnd<'_> {
        (**self).end()
    }

    fn range_deletion(&mut self, key: &[u8]) -> Result<Option<Deletion>, Self::Error> {
        (**self).range_deletion(key)
    }

    fn ranges(
        &mut self,
        slice: &Slice,
        order: Order,
        bytes: usize,
    ) -> Result<Option<FirstRanges>, Self::Error> {
        (**self).ranges(slice, order, bytes)
    }

    fn skip_shadowed(
        &mut self,
        deleted: Option<RangeTombstoneRef<'_>>,
        order: Order,
    ) -> Result<(), Self::Error> {
        (**self).skip_shadowed(deleted, order)
    }

    fn seek(&mut self, position: &[u8], order: Order) -> Result<(), Self::Error> {
        (**self).seek(position, order)
    }
}

impl<S: RowSource + ?Sized> RowSource for Box<S> {
    type Error = S::Error;

    fn current(&self) -> Option<(&[u8], RowRef<'_>)> {
        (**self).current()
    }

    fn advance(&mut self) -> Result<(), Self::Error> {
        (**self).advance()
    }

    fn part(&mut self, place: &[u8]) -> Result<Option<RowPart>, Self::Error> {
        (**self).part(place)
    }

    fn generation(&mut self) -> Result<Option<WriteTime>, Self::Error> {
        (**self).generation()
    }

    fn end(&self) -> SourceEnd<'_> {
        (**self).end()
    }

    fn range_deletion(&mut self, key: &[u8]) -> Result<Option<Deletion>, Self::Error> {
        (**self).range_deletion(key)
    }

    fn ranges(
        &mut self,
        slice: &Slice,
        order: Order,
        bytes: usize,
    ) -> Result<Option<FirstRanges>, Self::Error> {
        (**self).ranges(slice, order, bytes)
    }

    fn skip_shadowed(
        &mut self,
        deleted: Option<RangeTombstoneRef<'_>>,
        order: Order,
    ) -> Result<(), Self::Error> {
        (**self).skip_shadowed(deleted, order)
    }

    fn seek(&mut self, position: &[u8], order: Order) -> Result<(), Self::Error> {
        (**self).seek(position, order)
    }
}

/// Copies of rows of one partition, one behind the other in one allocation.
#[derive(Debug, Clone, Default)]
pub struct RowCopies {
    /// Key, row, key, row.
    bytes: Vec<u8>,
    /// Where each key and each row ends.
    ends: Vec<(usize, usize)>,
    /// The parts of large rows, ascending by the number of the row, whose head is among the others.
    parts: Vec<(usize, Arc<RowParts>)>,
}

impl RowCopies {
    /// With capacity for so many rows of common size, before it has to grow.
    #[must_use]
    pub fn with_capacity(rows: usize) -> Self {
        Self {
            bytes: Vec::with_capacity(rows * 64),
            ends: Vec::with_capacity(rows),
            parts: Vec::new(),
        }
    }

    /// Adds a row behind the others.
    #[inline]
    pub fn push(&mut self, key: &[u8], row: RowRef<'_>) {
        self.bytes.extend_from_slice(key);
        let key_end = self.bytes.len();
        self.bytes.extend_from_slice(row.as_bytes());
        self.ends.push((key_end, self.bytes.len()));
    }

    /// Adds a large row behind the others: its head is copied, its parts are shared.
    pub fn push_large(&mut self, key: &[u8], head: RowRef<'_>, parts: &Arc<RowParts>) {
        self.parts.push((self.ends.len(), Arc::clone(parts)));
        self.push(key, head);
    }

    fn part(&self, index: usize, place: &[u8]) -> Option<RowPart> {
        let at = self.parts.binary_search_by_key(&index, |(row, _)| *row);
        self.parts.get(at.ok()?)?.1.part(place)
    }

    /// Bytes of the copies.
    #[must_use]
    pub fn heap_bytes(&self) -> usize {
        self.bytes.capacity() + self.ends.capacity() * size_of::<(usize, usize)>()
    }

    /// Whether there is no row.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    fn len(&self) -> usize {
        self.ends.len()
    }

    #[inline]
    fn get(&self, index: usize) -> Option<(&[u8], RowRef<'_>)> {
        let (key_end, row_end) = *self.ends.get(index)?;
        let start = match index.checked_sub(1) {
            Some(before) => self.ends.get(before)?.1,
            None => 0,
        };
        let key = self.bytes.get(start..key_end)?;
        let row = self.bytes.get(key_end..row_end)?;
        Some((key, RowRef::trusted(row)))
    }
}

/// Rows copied out of a memtable, in reading order. Never fails; `E` is the error of the sources beside it.
#[derive(Debug, Clone)]
pub struct SortedRows<E = Infallible> {
    rows: RowCopies,
    at: usize,
    cut: bool,
    error: PhantomData<fn() -> E>,
}

impl<E> SortedRows<E> {
    /// All rows there are, in reading order (descending for a reverse read).
    #[must_use]
    pub const fn complete(rows: RowCopies) -> Self {
        Self {
            rows,
            at: 0,
            cut: false,
            error: PhantomData,
        }
    }

    /// As many rows as were copied; there may be more behind the last. Must not be empty.
    #[must_use]
    pub const fn cut(rows: RowCopies) -> Self {
        Self {
            rows,
            at: 0,
            cut: true,
            error: PhantomData,
        }
    }
}

impl<E> RowSource for SortedRows<E> {
    type Error = E;

    #[inline]
    fn take_while(&mut self, mut take: impl FnMut(&[u8], RowRef<'_>) -> bool) -> Result<(), E> {
        let RowCopies { bytes, ends, .. } = &self.rows;
        let before = self.at.checked_sub(1).and_then(|before| ends.get(before));
        let mut start = before.map_or(0, |(_, end)| *end);
        for &(key_end, row_end) in ends.get(self.at..).unwrap_or_default() {
            let row = bytes.get(start..key_end).zip(bytes.get(key_end..row_end));
            if !row.is_some_and(|(key, row)| take(key, RowRef::trusted(row))) {
                break;
            }
            (start, self.at) = (row_end, self.at + 1);
        }
        Ok(())
    }

    fn current(&self) -> Option<(&[u8], RowRef<'_>)> {
        self.rows.get(self.at)
    }

    fn advance(&mut self) -> Result<(), Self::Error> {
        self.at += 1;
        Ok(())
    }

    fn part(&mut self, place: &[u8]) -> Result<Option<RowPart>, Self::Error> {
        Ok(self.rows.part(self.at, place))
    }

    fn end(&self) -> SourceEnd<'_> {
        match self.rows.get(self.rows.len().wrapping_sub(1)) {
            Some((key, _)) if self.cut => SourceEnd::Cut(key),
            _ => SourceEnd::Complete,
        }
    }

    fn seek(&mut self, position: &[u8], order: Order) -> Result<(), Self::Error> {
        let is_before = |index: usize| {
            self.rows.get(index).is_some_and(|(key, _)| match order {
                Order::Forward => key < position,
                Order::Reverse => key >= position,
            })
        };
        let (mut low, mut high) = (self.at, self.rows.len());
        while low < high {
            let middle = low.midpoint(high);
            if is_before(middle) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        self.at = low;
        Ok(())
    }
}
