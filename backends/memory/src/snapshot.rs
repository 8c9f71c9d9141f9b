//! Snapshots and scans: an immutable version and the right to read it.

use std::ops::Bound;
use std::sync::Arc;

use backend::{Bytes, ChangeVisitor, Changes, Direction, Entry, Error, Scan, Snapshot, Visited};

use crate::disk::{DirectoryLock, Lease, MemoryDisk, Operation};
use crate::run::{Cell, Range, Version};

/// The result of reading a damaged value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damaged {
    /// An error.
    Fails,
    /// Nothing, for a flush that overwrites it.
    IsAbsent,
}

impl Damaged {
    /// The value of a cell, as it is read.
    fn read(self, key: &[u8], cell: &Cell) -> Result<Option<Bytes>, Error> {
        match (cell.check(key), self) {
            (Ok(value), _) => Ok(value.clone()),
            (Err(error), Self::Fails) => Err(error),
            (Err(_), Self::IsAbsent) => Ok(None),
        }
    }
}

/// The map at one moment.
#[derive(Clone)]
pub(crate) struct MemorySnapshot {
    pub(crate) damaged: Damaged,
    pub(crate) nonblocking: bool,
    pub(crate) disk: MemoryDisk,
    pub(crate) lease: Arc<Lease>,
    /// `None` when the engine was closed or the machine had crashed when it was taken.
    pub(crate) version: Option<(Arc<Version>, Arc<DirectoryLock>)>,
}

impl MemorySnapshot {
    fn version(&self) -> Result<&Arc<Version>, Error> {
        self.disk.operate(&self.lease, Operation::Read)?;
        if self.nonblocking {
            self.disk.read_cached()?;
        }
        self.version
            .as_ref()
            .map(|(version, _)| version)
            .ok_or(Error::Closed)
    }
}

impl Snapshot for MemorySnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let version = self.version()?;
        let cell = version.newest(key);
        if self.damaged == Damaged::Fails && cell.is_none_or(|cell| cell.value.is_none()) {
            version.check_key(key)?;
        }
        cell.map_or(Ok(None), |cell| self.damaged.read(key, cell))
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        self.version()?;
        Ok(Box::new(MemoryScan {
            snapshot: self.clone(),
            rest: Some(Range::new(start, end)),
            direction,
        }))
    }
}

/// The entries of a snapshot from a sequence number on. The older ones count as unread.
pub(crate) struct MemoryChanges {
    pub(crate) snapshot: MemorySnapshot,
    pub(crate) sequence: u64,
}

impl Changes for MemoryChanges {
    fn visit(
        &self,
        start: &[u8],
        end: &[u8],
        visitor: &mut ChangeVisitor<'_>,
    ) -> Result<(), Error> {
        let version = self.snapshot.version()?;
        let mut rest = Range::new(Bound::Included(start), Bound::Excluded(end));
        while let Some((key, cell)) = version.edge(&rest, Direction::Forward) {
            rest.advance(key.clone(), Direction::Forward);
            if cell.sequence < self.sequence {
                continue;
            }
            let visited = match cell.check(key)? {
                Some(value) => Visited::Changed(value),
                None => Visited::Skipped { bytes: 0 },
            };
            if visitor(key, visited).is_break() {
                break;
            }
        }
        Ok(())
    }
}

/// A scan: the part of the range that is still to come, `None` after the end or an error.
struct MemoryScan {
    snapshot: MemorySnapshot,
    rest: Option<Range>,
    direction: Direction,
}

impl MemoryScan {
    fn step(&mut self, rest: &mut Range) -> Result<Option<Entry>, Error> {
        let version = self.snapshot.version()?;
        loop {
            let next = version.edge(rest, self.direction);
            if self.snapshot.damaged == Damaged::Fails {
                version.check_scan(rest, next.map(|(key, _)| &key[..]), self.direction)?;
            }
            let Some((key, cell)) = next else {
                return Ok(None);
            };
            let value = self.snapshot.damaged.read(key, cell)?;
            rest.advance(key.clone(), self.direction);
            if let Some(value) = value {
                return Ok(Some((key.clone(), value)));
            }
        }
    }
}

impl Scan for MemoryScan {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        let Some(mut rest) = self.rest.take() else {
            return Ok(None);
        };
        let entry = self.step(&mut rest)?;
        if entry.is_some() {
            self.rest = Some(rest);
        }
        Ok(entry)
    }
}
