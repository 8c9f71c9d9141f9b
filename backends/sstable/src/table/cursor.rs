//! Scans of an SSTable.

use std::ops::ControlFlow;
use std::sync::Arc;

use backend::ghost_cache::Miss;
use backend::{Bytes, Direction, Error, ReadOptions, Visitor};

use crate::block::data::{DataCursor, Kind};
use crate::block::frame::Part;
use crate::block::input::Malformed;
use crate::cache::recent_blocks::RecentBlocks;
use crate::table::indexes::Access;
use crate::table::position::Position;
use crate::table::read_ahead::ReadAhead;
use crate::table::reader::Table;

/// A longer block has a single long value, unless its table has asked for such blocks.
const LONG_BLOCK_BYTES: usize = 512 << 10;

/// The processor's cache lines have so many bytes.
const LINE_BYTES: usize = 64;

/// The longest block of the usual size, with its restart points. A longer one mostly has a single long value, which a
/// reader of other columns skips.
const TOUCHED_BYTES_MAX: usize = (4 << 10) + 512;

/// Loads the cache lines of a block, so that their misses overlap. A walk over its entries and their cells would wait for
/// one after the other, because each length says where the next one lies. Returns the union of the bits that it has loaded.
fn touch(block: &[u8]) -> u8 {
    if block.len() > TOUCHED_BYTES_MAX {
        return 0;
    }
    let (lines, _) = block.as_chunks::<LINE_BYTES>();
    lines.iter().fold(0_u8, |all, [first, ..]| all | first)
}

/// A position in an SSTable, which may change direction.
///
/// Each move returns whether it is on an entry. A move whose read fails, also with `would_block`, leaves the position as it
/// was, and may be repeated. It may have [released](Cursor::release_long_value) a long value, though.
pub(crate) struct Cursor {
    table: Arc<Table>,
    options: ReadOptions,
    recent: Option<Arc<RecentBlocks>>,
    is_sequential: bool,
    refuses_long_blocks: bool,
    read_ahead: ReadAhead,
    /// The block of `entries`. It stays when the cursor leaves the SSTable.
    position: Option<Position>,
    entries: DataCursor,
    /// A move to another block is prepared in this one.
    spare: DataCursor,
    is_valid: bool,
}

impl Table {
    /// A cursor without a position. It reads ahead once a scan is long.
    pub(crate) fn cursor(self: &Arc<Self>, options: ReadOptions) -> Cursor {
        Cursor {
            table: Arc::clone(self),
            options,
            recent: None,
            is_sequential: false,
            refuses_long_blocks: false,
            read_ahead: ReadAhead::default(),
            position: None,
            entries: DataCursor::default(),
            spare: DataCursor::default(),
            is_valid: false,
        }
    }

    /// A cursor for compactions: it bypasses the cache, counts no lookups, and reads large ranges.
    pub(crate) fn sequential_cursor(self: &Arc<Self>) -> Cursor {
        Cursor {
            is_sequential: true,
            read_ahead: ReadAhead::sequential(),
            ..self.cursor(ReadOptions::default())
        }
    }
}

impl Cursor {
    /// Makes it share the blocks that its seeks find with the other reads of a snapshot.
    pub(crate) fn remembering(self, recent: Option<Arc<RecentBlocks>>) -> Self {
        Self { recent, ..self }
    }

    /// Makes the moves of a sequential cursor fail with `would_block` at a long block.
    pub(crate) fn refuse_long_blocks(&mut self, refuses: bool) {
        self.refuses_long_blocks = refuses;
    }

    /// Frees the value of its entry if that is long, and keeps key and kind. Otherwise a merge would hold one for each run.
    #[inline]
    pub(crate) fn release_long_value(&mut self) {
        if self.entries.block().len() > LONG_BLOCK_BYTES && self.entries.is_on_only_put() {
            self.entries.release();
        }
    }

    /// Reads its value again if that was released.
    #[inline]
    pub(crate) fn load_value(&mut self) -> Result<(), Error> {
        if self.has_block() {
            return Ok(());
        }
        self.load_block()
    }

    #[cold]
    fn load_block(&mut self) -> Result<(), Error> {
        let position = self.position.clone();
        self.enter_from_edge(position, Direction::Forward, None)
            .map(drop)
    }

    #[inline]
    fn has_block(&self) -> bool {
        !self.entries.block().is_empty()
    }

    #[cfg(test)]
    pub(crate) fn set_options(&mut self, options: ReadOptions) {
        self.options = options;
    }

    /// Goes to the first key at or above `key`; an empty key finds the first. It reads nothing if that is in the current block.
    pub(crate) fn seek(&mut self, key: &[u8]) -> Result<bool, Error> {
        if key > &*self.table.descriptor().last_key {
            self.is_valid = false;
            return Ok(false);
        }
        self.seek_with((key, true), Direction::Forward, |entries| entries.seek(key))
    }

    /// Goes to the last key at or below `key`.
    #[cfg(test)]
    pub(crate) fn seek_for_prev(&mut self, key: &[u8]) -> Result<bool, Error> {
        self.seek_backward(key, true)
    }

    /// Goes to the last key below `key`.
    pub(crate) fn seek_before(&mut self, key: &[u8]) -> Result<bool, Error> {
        self.seek_backward(key, false)
    }

    #[cfg(test)]
    pub(crate) fn seek_to_last(&mut self) -> Result<bool, Error> {
        self.seek_for_prev(&self.table.descriptor().last_key.clone())
    }

    fn seek_backward(&mut self, key: &[u8], is_inclusive: bool) -> Result<bool, Error> {
        let first_key = &*self.table.descriptor().first_key;
        if key < first_key || (key == first_key && !is_inclusive) {
            self.is_valid = false;
            return Ok(false);
        }
        self.seek_with((key, is_inclusive), Direction::Reverse, |entries| {
            Ok(!entries.seek(key)? || (is_inclusive && entries.key() == key) || entries.prev()?)
        })
    }

    /// Finds the block of `target` and lets `seek` search it. If that finds nothing, it goes on in `direction`.
    fn seek_with(
        &mut self,
        target: (&[u8], bool),
        direction: Direction,
        seek: impl FnOnce(&mut DataCursor) -> Result<bool, Malformed>,
    ) -> Result<bool, Error> {
        let position = Position::find(&self.table, self.position.as_ref(), target, self.access())?;
        let block = self.read(&position, Some(target.0))?;
        let found = self.spare.load(block).and_then(|()| seek(&mut self.spare));
        if found.map_err(|Malformed| self.malformed(Some(&position)))? {
            return Ok(self.enter(position));
        }
        self.spare.release();
        let neighbour = position.neighbour(&self.table, direction, self.access())?;
        self.enter_from_edge(neighbour, direction, Some(target.0))
    }

    /// Without a position it returns false.
    #[inline]
    pub(crate) fn next(&mut self) -> Result<bool, Error> {
        if !self.is_valid {
            return Ok(false);
        }
        match self.entries.next() {
            Ok(true) => Ok(true),
            Ok(false) => self.leave_block(Direction::Forward),
            Err(Malformed) => Err(self.malformed(self.position.as_ref())),
        }
    }

    /// Visits following entries that are below all `limits`, as the current key must be. It may stop
    /// early, and stays on the last one that it has visited.
    #[inline]
    pub(crate) fn visit_below(
        &mut self,
        limits: [Option<&[u8]>; 2],
        visitor: &mut Visitor<'_>,
    ) -> Result<ControlFlow<()>, Error> {
        let limit = limits.into_iter().flatten().min();
        debug_assert!(
            limit.is_none_or(|limit| self.entries.key() < limit),
            "the cursor has passed a limit"
        );
        let visited = self.entries.visit_below(limit, visitor);
        visited.map_err(|Malformed| self.malformed(self.position.as_ref()))
    }

    /// Without a position it returns false.
    pub(crate) fn prev(&mut self) -> Result<bool, Error> {
        if !self.is_valid {
            return Ok(false);
        }
        match self.entries.prev() {
            Ok(true) => Ok(true),
            Ok(false) => self.leave_block(Direction::Reverse),
            Err(Malformed) => Err(self.malformed(self.position.as_ref())),
        }
    }

    fn leave_block(&mut self, direction: Direction) -> Result<bool, Error> {
        let position = self.position.as_ref().expect("a valid cursor has a block");
        let neighbour = position.neighbour(&self.table, direction, self.access())?;
        self.release_long_value();
        self.enter_from_edge(neighbour, direction, None)
    }

    /// Goes to the first entry of a block that a scan in `direction` meets.
    fn enter_from_edge(
        &mut self,
        position: Option<Position>,
        direction: Direction,
        sought: Option<&[u8]>,
    ) -> Result<bool, Error> {
        let Some(position) = position else {
            self.is_valid = false;
            return Ok(false);
        };
        let block = self.read(&position, sought)?;
        // A compaction has just decoded its block.
        if !self.is_sequential {
            std::hint::black_box(touch(&block));
        }
        let loaded = self.spare.load(block).and_then(|()| match direction {
            Direction::Forward => Ok(()),
            Direction::Reverse => self.spare.seek_to_last(),
        });
        loaded.map_err(|Malformed| self.malformed(Some(&position)))?;
        Ok(self.enter(position))
    }

    fn enter(&mut self, position: Position) -> bool {
        std::mem::swap(&mut self.entries, &mut self.spare);
        self.spare.release();
        (self.position, self.is_valid) = (Some(position), true);
        true
    }

    /// Reads a block. The lookup is counted for the key that is `sought`, or else for the current one.
    fn read(&mut self, position: &Position, sought: Option<&[u8]>) -> Result<Bytes, Error> {
        let (table, handle) = (&*self.table, position.handle());
        if self
            .position
            .as_ref()
            .is_some_and(|current| current.handle() == handle)
            && self.has_block()
        {
            return Ok(self.entries.block().clone());
        }
        let mut read = || {
            self.read_ahead
                .read(&table.source, handle, self.options.nonblocking)
        };
        if self.is_sequential {
            let is_refused =
                |bytes: u64| self.refuses_long_blocks && bytes > LONG_BLOCK_BYTES as u64;
            if is_refused(handle.length) {
                return Err(Error::would_block());
            }
            // The length of a compressed block shows only now.
            let block = read()?;
            if is_refused(block.len() as u64) {
                return Err(Error::would_block());
            }
            return Ok(block);
        }
        let key = sought.map_or(self.entries.key(), |key| {
            key.max(&table.descriptor().first_key)
        });
        // Nobody returns to the blocks that a long scan has passed.
        let recent = self.recent.as_deref().filter(|_| sought.is_some());
        let miss = Miss::Scan {
            is_sought: sought.is_some(),
            nonblocking: self.options.nonblocking,
        };
        table.cached_block(handle, key, miss, self.options, recent, read)
    }

    fn access(&self) -> Access {
        Access {
            nonblocking: self.options.nonblocking,
            fills_cache: !self.is_sequential,
        }
    }

    fn malformed(&self, position: Option<&Position>) -> Error {
        let offset = position.map_or(0, |position| position.handle().offset);
        self.table.source.fault(Part::Data, offset, Malformed)
    }

    #[inline]
    #[cfg(test)]
    pub(crate) fn is_valid(&self) -> bool {
        self.is_valid
    }

    #[inline]
    pub(crate) fn key(&self) -> &[u8] {
        self.entries.key()
    }

    #[inline]
    pub(crate) fn kind(&self) -> Kind {
        self.entries.kind()
    }

    #[inline]
    pub(crate) fn value(&self) -> &[u8] {
        debug_assert!(self.has_block(), "a released value was not loaded");
        self.entries.value()
    }

    /// A copy, since keys are prefix-compressed.
    pub(crate) fn key_bytes(&self) -> Bytes {
        Bytes::copy_from_slice(self.key())
    }

    /// It shares the block.
    pub(crate) fn value_bytes(&self) -> Bytes {
        self.entries.value_bytes()
    }

    /// The bytes of data blocks that it has read from the file.
    #[cfg(test)]
    pub(crate) fn bytes_read(&self) -> u64 {
        self.read_ahead.bytes_read
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_does_not_load_a_long_value_ahead() {
        assert_eq!(touch(&[1; 4_200]), 1);
        assert_eq!(touch(&[1; 6_000]), 0);
    }
}
