//! A reverse scan of one table. Entries can only be decoded forward, so it decodes a block at a time.

use std::ops::{Bound, Range};

use backend::ghost_cache::Miss;
use backend::{Bytes, ReadOptions};

use super::block_file::value_in;
use super::cursor::{Opened, is_before};
use super::data_block::{BlockPosition, Malformed};
use super::reader::TableReader;

/// Stands on the newest version of a key.
#[derive(Default)]
pub(crate) struct ReverseCursor {
    options: ReadOptions,
    block: Bytes,
    /// The keys of `entries`, one behind the other.
    keys: Vec<u8>,
    /// The entries of the block that are left, ascending. The last is the current one.
    entries: Vec<DecodedEntry>,
    /// The last key of the earlier blocks; `None` if they have nothing of the range.
    earlier_key: Option<Vec<u8>>,
}

struct DecodedEntry {
    key: Range<usize>,
    /// Where the value is in the block; `None` for a tombstone.
    value: Option<Range<usize>>,
}

impl ReverseCursor {
    pub(crate) fn open(
        reader: &TableReader,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        options: ReadOptions,
    ) -> lsm_tree::Result<Opened<Self>> {
        let max = &reader.table().metadata.key_range.max()[..];
        let last = match end {
            Bound::Included(key) | Bound::Excluded(key) => key.min(max),
            Bound::Unbounded => max,
        };
        if !reader.is_partitioned() {
            return Ok(Opened::LeftToTree);
        }
        let mut cursor = Self {
            options,
            ..Self::default()
        };
        cursor.decode_block(reader, last, start, end)?;
        Ok(if cursor.find_entry(reader, start)? {
            Opened::Cursor(cursor)
        } else {
            Opened::Empty
        })
    }

    /// The key is empty without an entry.
    pub(crate) fn key(&self) -> &[u8] {
        let entry = self.entries.last();
        let key = entry.and_then(|entry| self.keys.get(entry.key.clone()));
        key.unwrap_or_default()
    }

    /// `None` for a tombstone.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        self.block.get(self.entries.last()?.value.clone()?)
    }

    /// As [`Self::value`], to keep.
    pub(crate) fn shared_value(&self) -> Option<Bytes> {
        Some(value_in(&self.block, self.entries.last()?.value.clone()?))
    }

    #[inline]
    pub(crate) fn block_bytes(&self) -> usize {
        self.block.len()
    }

    /// Goes to the previous key; `false` at the start of the table or the range.
    pub(crate) fn advance(
        &mut self,
        reader: &TableReader,
        start: Bound<&[u8]>,
    ) -> lsm_tree::Result<bool> {
        self.entries.pop();
        self.find_entry(reader, start)
    }

    /// Goes back through the blocks until it has an entry, and returns whether it has one.
    fn find_entry(&mut self, reader: &TableReader, start: Bound<&[u8]>) -> lsm_tree::Result<bool> {
        while self.entries.is_empty()
            && let Some(last) = self.earlier_key.take()
        {
            self.decode_block(reader, &last, start, Bound::Included(&last[..]))?;
        }
        Ok(!self.entries.is_empty())
    }

    /// Takes the entries between the bounds from the first block that ends at or behind `last`.
    fn decode_block(
        &mut self,
        reader: &TableReader,
        last: &[u8],
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
    ) -> lsm_tree::Result<()> {
        let is_from_start = |key: &[u8]| match start {
            Bound::Included(start) => key >= start,
            Bound::Excluded(start) => key > start,
            Bound::Unbounded => true,
        };
        let index = reader.index_partition(last, self.options)?;
        let index = index.ok_or(Malformed)?;
        let at = index.find(last);
        let earlier_key = match at.checked_sub(1) {
            Some(before) => Some(index.end_key(before).to_vec()),
            None => reader.key_before_partition(last, self.options)?,
        };
        // With an index that is out of order, the scan would not end.
        if earlier_key.as_deref() >= Some(last) {
            return Err(Malformed.into());
        }
        let miss = Miss::Scan {
            // Only a new cursor has no block.
            is_sought: self.block.is_empty(),
            nonblocking: self.options.nonblocking,
        };
        let handle = index.handle(at).ok_or(Malformed)?;
        if reader.long_starts.is_behind(&handle, end) {
            self.earlier_key = earlier_key.filter(|key| is_from_start(key.as_slice()));
            return Ok(());
        }
        // It may be long. After an error, nothing uses the cursor.
        self.block = Bytes::new();
        self.block = reader.data_block(&handle, last, miss, self.options)?;
        self.keys.clear();
        let (mut next, mut key) = (BlockPosition::first(&self.block)?, Vec::<u8>::new());
        while let Some(entry) = next.next(&self.block)? {
            if entry.shared > key.len() {
                return Err(Malformed.into());
            }
            key.truncate(entry.shared);
            key.extend_from_slice(self.block.get(entry.rest).ok_or(Malformed)?);
            if !is_before(&key, end) {
                break;
            }
            // The newest version of a key comes first, and may end an earlier block.
            let is_older_version =
                self.key() == key.as_slice() || earlier_key.as_ref() == Some(&key);
            if !is_older_version && is_from_start(key.as_slice()) {
                self.entries.push(DecodedEntry {
                    key: self.keys.len()..self.keys.len() + key.len(),
                    value: entry.value,
                });
                self.keys.extend_from_slice(&key);
            }
        }
        self.earlier_key = earlier_key.filter(|key| is_from_start(key.as_slice()));
        Ok(())
    }
}
