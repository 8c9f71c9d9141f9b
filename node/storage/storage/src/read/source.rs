//! Rows of the engine as a source for the reconciler.

use std::ops::Range;

use cql_mutation::{
    Deletion, FirstRanges, Order, RangeTombstoneRef, RowPart, RowRef, RowSource, Slice, SortedRows,
    SourceEnd,
};

use super::cursor::Cursor;
use super::shadowed::Skipper;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::parts::StoredParts;
use crate::layout::range_tombstones::StoredRanges;

/// The rows of one partition, at a cursor that may go on to others.
pub(super) struct EngineRows {
    pub(super) cursor: Cursor,
    prefix: PartitionPrefix,
    /// Where the clustering lies in the current key; `None` if the cursor has left the rows of the partition.
    clustering: Option<Range<usize>>,
    /// The parts of the current row, if it is a large one and they were asked for.
    parts: Option<Box<StoredParts>>,
    /// Range tombstones, if the partition has some.
    ranges: Option<StoredRanges>,
    /// `None` if the partition has no deletion, or the cursor does not show every row.
    skipper: Option<Skipper>,
}

impl EngineRows {
    pub(super) fn new(
        cursor: Cursor,
        prefix: PartitionPrefix,
        ranges: Option<StoredRanges>,
        skipper: Option<Skipper>,
    ) -> Self {
        let mut rows = Self {
            cursor,
            prefix,
            clustering: None,
            parts: None,
            ranges,
            skipper,
        };
        rows.find_clustering();
        rows
    }

    #[inline]
    fn find_clustering(&mut self) {
        self.parts = None;
        self.clustering = self
            .cursor
            .current()
            .and_then(|(key, _)| self.prefix.clustering_of_row(key));
    }

    #[inline]
    fn current(&self) -> Option<(&[u8], RowRef<'_>)> {
        let (key, value) = self.cursor.current()?;
        let clustering = key.get(self.clustering.clone()?)?;
        Some((clustering, RowRef::trusted(value)))
    }

    #[inline]
    fn advance(&mut self) -> Result<(), StorageError> {
        if let Some(skipper) = &mut self.skipper
            && let Some((_, row)) = self.cursor.current()
        {
            skipper.note_passed(RowRef::trusted(row));
        }
        self.cursor.advance()?;
        self.find_clustering();
        Ok(())
    }

    #[inline]
    fn take_while(
        &mut self,
        mut take: impl FnMut(&[u8], RowRef<'_>) -> bool,
    ) -> Result<(), StorageError> {
        self.skipper.iter_mut().for_each(Skipper::end_stretch);
        let prefix = &self.prefix;
        self.cursor.take_while(|key, value| {
            let clustering = prefix
                .clustering_of_row(key)
                .and_then(|range| key.get(range));
            clustering.is_some_and(|clustering| take(clustering, RowRef::trusted(value)))
        })?;
        self.find_clustering();
        Ok(())
    }

    fn part(&mut self, place: &[u8]) -> Result<Option<RowPart>, StorageError> {
        let parts = match self.parts.take() {
            Some(parts) => parts,
            None => {
                let Some((clustering, _)) = self.current() else {
                    return Ok(None);
                };
                let reader = self.cursor.reader();
                Box::new(StoredParts::new(reader, &self.prefix, clustering))
            }
        };
        self.parts.insert(parts).part(place)
    }

    fn skip_shadowed(
        &mut self,
        deleted: Option<RangeTombstoneRef<'_>>,
        order: Order,
    ) -> Result<(), StorageError> {
        let (Some(skipper), Some((key, _)), Some(clustering)) = (
            &mut self.skipper,
            self.cursor.current(),
            self.clustering.clone(),
        ) else {
            return Ok(());
        };
        let position = key.get(clustering).unwrap_or_default();
        let stored = match &mut self.ranges {
            Some(ranges) => ranges.chunk_for(position)?.range_at(position),
            None => None,
        };
        let latest = match (deleted, stored) {
            (Some(one), Some(other)) if one.deletion < other.deletion => other,
            (Some(one), _) | (None, Some(one)) => one,
            (None, None) => return Ok(()),
        };
        let (start, end) = self.prefix.rows_between(latest.start, Some(latest.end));
        let time = latest.deletion.timestamp;
        let target = skipper.behind_shadowed(self.cursor.reader(), key, start..end, time, order);
        self.cursor.seek(&target)?;
        self.find_clustering();
        Ok(())
    }

    fn seek(&mut self, position: &[u8]) -> Result<(), StorageError> {
        self.skipper.iter_mut().for_each(Skipper::end_stretch);
        let key = self.prefix.row(position);
        self.cursor.seek(&key)?;
        self.find_clustering();
        Ok(())
    }
}

/// A source of any kind.
pub(super) enum Source {
    Memory(SortedRows<StorageError>),
    Engine(Box<EngineRows>),
}

impl RowSource for Source {
    type Error = StorageError;

    #[inline]
    fn current(&self) -> Option<(&[u8], RowRef<'_>)> {
        match self {
            Self::Memory(rows) => rows.current(),
            Self::Engine(rows) => rows.current(),
        }
    }

    #[inline]
    fn advance(&mut self) -> Result<(), StorageError> {
        match self {
            Self::Memory(rows) => rows.advance(),
            Self::Engine(rows) => rows.advance(),
        }
    }

    #[inline]
    fn take_while(
        &mut self,
        take: impl FnMut(&[u8], RowRef<'_>) -> bool,
    ) -> Result<(), StorageError> {
        match self {
            Self::Memory(rows) => rows.take_while(take),
            Self::Engine(rows) => rows.take_while(take),
        }
    }

    fn part(&mut self, place: &[u8]) -> Result<Option<RowPart>, StorageError> {
        match self {
            Self::Memory(rows) => rows.part(place),
            Self::Engine(rows) => rows.part(place),
        }
    }

    fn end(&self) -> SourceEnd<'_> {
        match self {
            Self::Memory(rows) => rows.end(),
            Self::Engine(_) => SourceEnd::Complete,
        }
    }

    fn range_deletion(&mut self, key: &[u8]) -> Result<Option<Deletion>, StorageError> {
        match self {
            Self::Engine(rows) => match &mut rows.ranges {
                Some(ranges) => ranges.covering(key),
                None => Ok(None),
            },
            // Those of memtables are in the head of the partition.
            Self::Memory(_) => Ok(None),
        }
    }

    fn ranges(
        &mut self,
        slice: &Slice,
        order: Order,
        bytes: usize,
    ) -> Result<Option<FirstRanges>, StorageError> {
        let Self::Engine(rows) = self else {
            return Ok(None);
        };
        let ranges = rows.ranges.as_ref();
        ranges
            .map(|ranges| ranges.first(slice, order, bytes))
            .transpose()
    }

    fn skip_shadowed(
        &mut self,
        deleted: Option<RangeTombstoneRef<'_>>,
        order: Order,
    ) -> Result<(), StorageError> {
        match self {
            // The memtable drops the shadowed rows that a read has copied.
            Self::Memory(_) => Ok(()),
            Self::Engine(rows) => rows.skip_shadowed(deleted, order),
        }
    }

    fn seek(&mut self, position: &[u8], order: Order) -> Result<(), StorageError> {
        match self {
            Self::Memory(rows) => rows.seek(position, order),
            Self::Engine(rows) => rows.seek(position),
        }
    }
}
