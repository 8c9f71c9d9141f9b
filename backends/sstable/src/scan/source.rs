//! One sorted run as the source of a scan. Each SSTable is opened only when the scan reaches it.

use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use backend::{Direction, Error, ReadOptions, Visitor};

use super::bounds::Bounds;
use crate::cache::recent_blocks::RecentBlocks;
use crate::table::Cursor;
use crate::version::{Group, VirtualSstable};

/// It is either on an entry, or in front of an SSTable that it has not opened.
pub(super) struct Source {
    /// Its position among the runs of the group.
    run: usize,
    /// The positions of the SSTables that are left, with the current one.
    sstables: Range<usize>,
    cursor: Option<Cursor>,
    limit: Limit,
}

/// Which bound the cursor meets first.
#[derive(Clone, Copy)]
enum Limit {
    /// The physical SSTable ends before any bound.
    None,
    Sstable,
    Scan,
}

impl Source {
    pub(super) fn new(run: usize, sstables: Range<usize>) -> Self {
        Self {
            run,
            sstables,
            cursor: None,
            limit: Limit::None,
        }
    }

    #[inline]
    pub(super) fn cursor(&self) -> Option<&Cursor> {
        self.cursor.as_ref()
    }

    #[inline]
    pub(super) fn release_long_value(&mut self) {
        if let Some(cursor) = &mut self.cursor {
            cursor.release_long_value();
        }
    }

    #[inline]
    pub(super) fn load_value(&mut self) -> Result<(), Error> {
        self.cursor.as_mut().map_or(Ok(()), Cursor::load_value)
    }

    /// The key of its entry, or a key that none of its entries comes before.
    #[inline]
    pub(super) fn key<'a>(&'a self, group: &'a Group, direction: Direction) -> &'a [u8] {
        match (&self.cursor, direction) {
            (Some(cursor), _) => cursor.key(),
            (None, Direction::Forward) => &self.sstable(group, direction).start,
            (None, Direction::Reverse) => &self.sstable(group, direction).end,
        }
    }

    /// Opens the SSTable in front of it, or leaves its entry. Returns `false` at its end.
    #[inline]
    pub(super) fn advance(
        &mut self,
        group: &Group,
        bounds: &Bounds,
        options: ReadOptions,
        recent: Option<&Arc<RecentBlocks>>,
    ) -> Result<bool, Error> {
        let direction = bounds.direction;
        let has_entry = match (&mut self.cursor, direction) {
            (Some(cursor), Direction::Forward) => cursor.next()?,
            (Some(cursor), Direction::Reverse) => cursor.prev()?,
            (None, _) => self.open(group, bounds, options, recent)?,
        };
        if has_entry && self.is_within_limit(group, bounds) {
            return Ok(true);
        }
        self.cursor = None;
        match direction {
            Direction::Forward => self.sstables.start += 1,
            Direction::Reverse => self.sstables.end -= 1,
        }
        Ok(!self.sstables.is_empty())
    }

    /// Visits entries of a forward scan that follow its own and come before `next_key`, which is
    /// that of the nearest other source. It may stop early.
    #[inline]
    pub(super) fn visit_before(
        &mut self,
        next_key: Option<&[u8]>,
        group: &Group,
        bounds: &Bounds,
        visitor: &mut Visitor<'_>,
    ) -> Result<ControlFlow<()>, Error> {
        let end = match self.limit {
            Limit::None => None,
            Limit::Scan => bounds.end(),
            Limit::Sstable => Some(&*self.sstable(group, Direction::Forward).end),
        };
        match &mut self.cursor {
            Some(cursor) => cursor.visit_below([end, next_key], visitor),
            None => unreachable!("a taken source is on an entry"),
        }
    }

    #[inline]
    fn is_within_limit(&self, group: &Group, bounds: &Bounds) -> bool {
        let direction = bounds.direction;
        let key = || self.key(group, direction);
        match (self.limit, direction) {
            (Limit::None, _) => true,
            (Limit::Scan, Direction::Forward) => bounds.ends_after(key()),
            (Limit::Scan, Direction::Reverse) => bounds.start() <= key(),
            (Limit::Sstable, Direction::Forward) => *key() < *self.sstable(group, direction).end,
            (Limit::Sstable, Direction::Reverse) => *self.sstable(group, direction).start <= *key(),
        }
    }

    fn open(
        &mut self,
        group: &Group,
        bounds: &Bounds,
        options: ReadOptions,
        recent: Option<&Arc<RecentBlocks>>,
    ) -> Result<bool, Error> {
        let sstable = self.sstable(group, bounds.direction);
        if sstable.sequence < bounds.sequence_min {
            return Ok(false);
        }
        let table = &sstable.physical.table;
        let (start, lower) = match bounds.start() {
            start if *start > *sstable.start => (start, Limit::Scan),
            _ => (&*sstable.start, Limit::Sstable),
        };
        let (end, upper) = match bounds.end() {
            Some(end) if *end < *sstable.end => (end, Limit::Scan),
            Some(_) | None => (&*sstable.end, Limit::Sstable),
        };
        let descriptor = table.descriptor();
        self.limit = match bounds.direction {
            Direction::Forward if *end <= *descriptor.last_key => upper,
            Direction::Reverse if *start > *descriptor.first_key => lower,
            Direction::Forward | Direction::Reverse => Limit::None,
        };
        let cursor = self
            .cursor
            .insert(table.cursor(options).remembering(recent.cloned()));
        match bounds.direction {
            Direction::Forward => cursor.seek(start),
            Direction::Reverse => cursor.seek_before(end),
        }
    }

    #[inline]
    fn sstable<'a>(&self, group: &'a Group, direction: Direction) -> &'a VirtualSstable {
        let position = match direction {
            Direction::Forward => self.sstables.start,
            Direction::Reverse => self.sstables.end - 1,
        };
        match group
            .runs
            .get(self.run)
            .and_then(|run| run.sstables.get(position))
        {
            Some(sstable) => sstable,
            None => unreachable!("a source that has not ended has an SSTable"),
        }
    }
}
