//! A scan of one run: its tables one after the other.

use std::ops::Bound;

use backend::long_blocks::LONG_BYTES;
use backend::{Bytes, Direction, Entry, ReadOptions, Visitor};
use lsm_tree::{InternalValue, UserKey};

use crate::losses::Loss;
use crate::table::{Opened, ReverseCursor, TableCursor, TableReader, check_may_block};
use crate::view::Run;

type TableIter = Box<dyn DoubleEndedIterator<Item = lsm_tree::Result<InternalValue>> + Send>;

/// The bounds of a scan, and how it reads between them.
pub(crate) struct Bounds {
    start: Bound<UserKey>,
    end: Bound<UserKey>,
    pub(crate) direction: Direction,
    pub(crate) options: ReadOptions,
}

impl Bounds {
    pub(crate) fn new(
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
        options: ReadOptions,
    ) -> Self {
        Self {
            start: start.map(UserKey::new),
            end: end.map(UserKey::new),
            direction,
            options,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        match (&self.start, &self.end) {
            (Bound::Included(start), Bound::Included(end)) => start[..] > end[..],
            (Bound::Included(start), Bound::Excluded(end))
            | (Bound::Excluded(start), Bound::Included(end) | Bound::Excluded(end)) => {
                start[..] >= end[..]
            }
            (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        }
    }

    /// Leaves out all keys that the scan comes to up to `key`, and that one.
    pub(crate) fn skip_through(&mut self, key: &[u8]) {
        let bound = Bound::Excluded(UserKey::new(key));
        match self.direction {
            Direction::Forward => self.start = bound,
            Direction::Reverse => self.end = bound,
        }
    }

    /// Of the losses that the range touches, the one that a scan comes to first.
    pub(crate) fn first_loss(&self, losses: &[Loss]) -> Option<Loss> {
        let [start, end] = [&self.start, &self.end].map(|bound| bound.as_ref().map(|key| &key[..]));
        Loss::first_in_scan(losses, start, end, self.direction)
    }

    /// The tables of a run that the range touches.
    fn tables(&self, run: &Run) -> std::ops::Range<usize> {
        let start = match &self.start {
            Bound::Unbounded => 0,
            Bound::Included(key) => {
                run.partition_point(|reader| reader.table().metadata.key_range.max()[..] < key[..])
            }
            Bound::Excluded(key) => {
                run.partition_point(|reader| reader.table().metadata.key_range.max()[..] <= key[..])
            }
        };
        let end = match &self.end {
            Bound::Unbounded => run.len(),
            Bound::Included(key) => {
                run.partition_point(|reader| reader.table().metadata.key_range.min()[..] <= key[..])
            }
            Bound::Excluded(key) => {
                run.partition_point(|reader| reader.table().metadata.key_range.min()[..] < key[..])
            }
        };
        start..end.max(start)
    }
}

fn borrowed(bound: &Bound<UserKey>) -> Bound<&[u8]> {
    bound.as_ref().map(|key| &key[..])
}

/// Stands on an entry of a table.
enum TableScan {
    Cursor(TableCursor),
    Reverse(Box<ReverseCursor>),
    /// The tree's reader, for files without partitions.
    Iter(TableIter, InternalValue),
    /// A cursor that has freed its long block, and kept only its key.
    Released(UserKey),
}

fn next_item(
    iter: &mut TableIter,
    direction: Direction,
) -> lsm_tree::Result<Option<InternalValue>> {
    match direction {
        Direction::Forward => iter.next().transpose(),
        Direction::Reverse => iter.next_back().transpose(),
    }
}

impl TableScan {
    fn open(reader: &TableReader, bounds: &Bounds) -> lsm_tree::Result<Option<Self>> {
        let (start, end) = (borrowed(&bounds.start), borrowed(&bounds.end));
        match bounds.direction {
            Direction::Forward => match TableCursor::open(reader, start, end, bounds.options)? {
                Opened::Cursor(cursor) => return Ok(Some(Self::Cursor(cursor))),
                Opened::Empty => return Ok(None),
                Opened::LeftToTree => {}
            },
            Direction::Reverse => match ReverseCursor::open(reader, start, end, bounds.options)? {
                Opened::Cursor(cursor) => return Ok(Some(Self::Reverse(Box::new(cursor)))),
                Opened::Empty => return Ok(None),
                Opened::LeftToTree => {}
            },
        }
        check_may_block(bounds.options)?;
        let mut iter: TableIter = Box::new(
            reader
                .table()
                .range((bounds.start.clone(), bounds.end.clone())),
        );
        Ok(reader
            .checked(next_item(&mut iter, bounds.direction))?
            .map(|head| Self::Iter(iter, head)))
    }

    #[inline]
    fn advance(&mut self, reader: &TableReader, bounds: &Bounds) -> lsm_tree::Result<bool> {
        match self {
            Self::Cursor(cursor) => cursor.advance(reader, borrowed(&bounds.end)),
            Self::Reverse(cursor) => cursor.advance(reader, borrowed(&bounds.start)),
            Self::Iter(iter, head) => {
                while let Some(item) = reader.checked(next_item(iter, bounds.direction))? {
                    if item.key.user_key != head.key.user_key {
                        *head = item;
                        return Ok(true);
                    }
                }
                Ok(false)
            }
            Self::Released(_) => unreachable!("a released block was not loaded"),
        }
    }

    /// Reads the block again if it was released.
    #[cold]
    fn load(&mut self, reader: &TableReader, bounds: &Bounds) -> lsm_tree::Result<()> {
        let Self::Released(key) = self else {
            return Ok(());
        };
        let here = Bound::Included(key.clone());
        let (start, end) = match bounds.direction {
            Direction::Forward => (here, bounds.end.clone()),
            Direction::Reverse => (bounds.start.clone(), here),
        };
        let rest = Bounds {
            start,
            end,
            ..*bounds
        };
        *self = Self::open(reader, &rest)?.ok_or(lsm_tree::Error::InvalidHeader("DataBlock"))?;
        Ok(())
    }
}

/// Stands on an entry of a run.
pub(crate) struct RunScan {
    /// Which run of the view.
    run: usize,
    /// Which table of the run, and those that are left.
    table: usize,
    tables: std::ops::Range<usize>,
    scan: TableScan,
}

impl RunScan {
    /// `None` if the run has nothing within the bounds.
    pub(crate) fn open(
        runs: &[Run],
        run: usize,
        bounds: &Bounds,
    ) -> lsm_tree::Result<Option<Self>> {
        let tables = runs.get(run).map_or(0..0, |run| bounds.tables(run));
        Self::open_tables(runs, run, tables, bounds)
    }

    fn open_tables(
        runs: &[Run],
        run: usize,
        mut tables: std::ops::Range<usize>,
        bounds: &Bounds,
    ) -> lsm_tree::Result<Option<Self>> {
        while let Some(table) = match bounds.direction {
            Direction::Forward => tables.next(),
            Direction::Reverse => tables.next_back(),
        } {
            if let Some(scan) = TableScan::open(reader(runs, run, table), bounds)? {
                return Ok(Some(Self {
                    run,
                    table,
                    tables,
                    scan,
                }));
            }
        }
        Ok(None)
    }

    /// Goes to the next key; `false` if there is none.
    #[inline]
    pub(crate) fn advance(&mut self, runs: &[Run], bounds: &Bounds) -> lsm_tree::Result<bool> {
        if self.is_released() {
            self.load(runs, bounds)?;
        }
        if self
            .scan
            .advance(reader(runs, self.run, self.table), bounds)?
        {
            return Ok(true);
        }
        let next = Self::open_tables(runs, self.run, self.tables.clone(), bounds)?;
        Ok(next.map(|next| *self = next).is_some())
    }

    #[inline]
    pub(crate) fn has_long_block(&self) -> bool {
        match &self.scan {
            TableScan::Cursor(cursor) => cursor.block_bytes() > LONG_BYTES,
            TableScan::Reverse(cursor) => cursor.block_bytes() > LONG_BYTES,
            TableScan::Iter(..) | TableScan::Released(_) => false,
        }
    }

    /// Frees its block if that is long. It has no value then until [`Self::load`].
    pub(crate) fn release_long_block(&mut self) {
        if self.has_long_block() {
            self.scan = TableScan::Released(UserKey::new(self.key()));
        }
    }

    #[inline]
    pub(crate) fn is_released(&self) -> bool {
        matches!(self.scan, TableScan::Released(_))
    }

    /// Reads the block again if it was released.
    pub(crate) fn load(&mut self, runs: &[Run], bounds: &Bounds) -> lsm_tree::Result<()> {
        self.scan.load(reader(runs, self.run, self.table), bounds)
    }

    /// [`TableCursor::visit`], if a cursor reads the last table of the range.
    #[inline]
    pub(crate) fn visit_table(
        &mut self,
        runs: &[Run],
        bounds: &Bounds,
        visitor: &mut Visitor<'_>,
    ) -> Option<lsm_tree::Result<bool>> {
        let (TableScan::Cursor(cursor), true) = (&mut self.scan, self.tables.is_empty()) else {
            return None;
        };
        Some(cursor.visit(
            reader(runs, self.run, self.table),
            borrowed(&bounds.end),
            visitor,
        ))
    }

    #[inline]
    pub(crate) fn key(&self) -> &[u8] {
        match &self.scan {
            TableScan::Cursor(cursor) => cursor.key(),
            TableScan::Reverse(cursor) => cursor.key(),
            TableScan::Iter(_, head) => &head.key.user_key,
            TableScan::Released(key) => key,
        }
    }

    /// `None` for a tombstone.
    #[inline]
    pub(crate) fn value(&self) -> Option<&[u8]> {
        match &self.scan {
            TableScan::Cursor(cursor) => cursor.value(),
            TableScan::Reverse(cursor) => cursor.value(),
            TableScan::Iter(_, head) => (!head.key.is_tombstone()).then_some(&head.value),
            TableScan::Released(_) => unreachable!("a released value was not loaded"),
        }
    }

    /// Key and value, to keep; `None` for a tombstone.
    #[inline]
    pub(crate) fn entry(&self) -> Option<Entry> {
        match &self.scan {
            TableScan::Cursor(cursor) => cursor
                .shared_value()
                .map(|value| (Bytes::copy_from_slice(cursor.key()), value)),
            TableScan::Reverse(cursor) => cursor
                .shared_value()
                .map(|value| (Bytes::copy_from_slice(cursor.key()), value)),
            TableScan::Iter(_, head) => (!head.key.is_tombstone())
                .then(|| (head.key.user_key.clone().into(), head.value.clone().into())),
            TableScan::Released(_) => unreachable!("a released value was not loaded"),
        }
    }
}

#[inline]
fn reader(runs: &[Run], run: usize, table: usize) -> &TableReader {
    match runs.get(run).and_then(|run| run.get(table)) {
        Some(reader) => reader,
        None => unreachable!("the view has no table {table} in run {run}"),
    }
}
