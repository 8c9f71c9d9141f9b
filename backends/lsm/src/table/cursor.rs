//! A forward scan of one table that allocates nothing for an entry.

use std::ops::{Bound, Range};
use std::sync::Arc;

use backend::ghost_cache::Miss;
use backend::{Bytes, ReadOptions, Visitor};

use super::block_file::value_in;
use super::block_index::BlockIndex;
use super::data_block::{self, BlockEntry, BlockPosition, Malformed};
use super::reader::TableReader;

/// Stands on the newest version of a key.
pub(crate) struct TableCursor {
    options: ReadOptions,
    /// The number of the block in its index partition.
    at: usize,
    index: Arc<BlockIndex>,
    block: Bytes,
    /// Whether the range may end in this block.
    is_last_block: bool,
    next: BlockPosition,
    key: Vec<u8>,
    value: Option<Range<usize>>,
}

pub(super) fn is_before(key: &[u8], end: Bound<&[u8]>) -> bool {
    match end {
        Bound::Included(end) => key <= end,
        Bound::Excluded(end) => key < end,
        Bound::Unbounded => true,
    }
}

/// How a scan of a table begins.
pub(crate) enum Opened<C> {
    Cursor(C),
    Empty,
    /// The tree's reader takes the scan.
    LeftToTree,
}

impl TableCursor {
    pub(crate) fn open(
        reader: &TableReader,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        options: ReadOptions,
    ) -> lsm_tree::Result<Opened<Self>> {
        let first = match start {
            Bound::Included(key) | Bound::Excluded(key) => key,
            Bound::Unbounded => &[],
        };
        if !reader.is_partitioned() {
            return Ok(Opened::LeftToTree);
        }
        let Some(index) = reader.index_partition(first, options)? else {
            return Ok(Opened::Empty);
        };
        let at = index.find(first);
        // Each block and partition has its end key.
        let handle = index.handle(at).ok_or(Malformed)?;
        if reader.long_starts.is_behind(&handle, end) {
            return Ok(Opened::Empty);
        }
        let miss = Miss::Scan {
            is_sought: true,
            nonblocking: options.nonblocking,
        };
        let block = reader.data_block(&handle, first, miss, options)?;
        let found = data_block::seek(&block, first)?.ok_or(Malformed)?;
        let mut key = Vec::with_capacity(first.len() + found.entry.rest.len());
        key.extend_from_slice(first);
        let mut cursor = Self {
            options,
            at,
            is_last_block: !is_before(index.end_key(at), end),
            index,
            block,
            next: found.next,
            key,
            value: None,
        };
        cursor.enter(found.entry)?;
        let has_entry = match start {
            Bound::Excluded(_) if found.is_equal => cursor.advance(reader, end)?,
            _ => is_before(&cursor.key, end),
        };
        Ok(if has_entry {
            Opened::Cursor(cursor)
        } else {
            Opened::Empty
        })
    }

    #[inline]
    pub(crate) fn key(&self) -> &[u8] {
        &self.key
    }

    /// `None` for a tombstone.
    #[inline]
    pub(crate) fn value(&self) -> Option<&[u8]> {
        self.block.get(self.value.clone()?)
    }

    /// The same, to keep.
    pub(crate) fn shared_value(&self) -> Option<Bytes> {
        Some(value_in(&self.block, self.value.clone()?))
    }

    #[inline]
    pub(crate) fn block_bytes(&self) -> usize {
        self.block.len()
    }

    /// Goes to the next key; `false` at the end of the table or the range.
    #[inline(always)]
    pub(crate) fn advance(
        &mut self,
        reader: &TableReader,
        end: Bound<&[u8]>,
    ) -> lsm_tree::Result<bool> {
        loop {
            let Some(entry) = self.next.next(&self.block)? else {
                if self.next_block(reader, end)? {
                    continue;
                }
                return Ok(false);
            };
            let (old, new) = (
                self.key.get(entry.shared..),
                self.block.get(entry.rest.clone()),
            );
            // The first bytes mostly differ, which spares the call that compares the rest.
            let is_older_version = old
                .zip(new)
                .is_some_and(|(old, new)| old.first() == new.first() && old == new);
            if !is_older_version {
                self.enter(entry)?;
                return Ok(!self.is_last_block || is_before(&self.key, end));
            }
        }
    }

    /// Lends the values behind the current one to `visitor` until it breaks, or up to a delete; `false` if they end before.
    pub(crate) fn visit(
        &mut self,
        reader: &TableReader,
        end: Bound<&[u8]>,
        visitor: &mut Visitor<'_>,
    ) -> lsm_tree::Result<bool> {
        while self.advance(reader, end)? {
            if self
                .value()
                .is_none_or(|value| visitor(&self.key, value).is_break())
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    #[inline(always)]
    fn enter(&mut self, entry: BlockEntry) -> Result<(), Malformed> {
        if entry.shared > self.key.len() {
            return Err(Malformed);
        }
        self.key.truncate(entry.shared);
        self.key
            .extend_from_slice(self.block.get(entry.rest).ok_or(Malformed)?);
        self.value = entry.value;
        Ok(())
    }

    #[inline(never)]
    fn next_block(&mut self, reader: &TableReader, end: Bound<&[u8]>) -> lsm_tree::Result<bool> {
        if self.at + 1 < self.index.len() {
            self.at += 1;
        } else {
            // A partition that ends with the same key has only older versions of it.
            let behind = [self.index.end_key(self.at), &[0]].concat();
            let Some(index) = reader.index_partition(&behind, self.options)? else {
                return Ok(false);
            };
            (self.index, self.at) = (index, 0);
        }
        let handle = self.index.handle(self.at).ok_or(Malformed)?;
        if reader.long_starts.is_behind(&handle, end) {
            return Ok(false);
        }
        let miss = Miss::Scan {
            is_sought: false,
            nonblocking: self.options.nonblocking,
        };
        // It may be long. After an error, nothing uses the cursor.
        self.block = Bytes::new();
        self.block = reader.data_block(&handle, &self.key, miss, self.options)?;
        self.next = BlockPosition::first(&self.block)?;
        self.is_last_block = !is_before(self.index.end_key(self.at), end);
        Ok(true)
    }
}
