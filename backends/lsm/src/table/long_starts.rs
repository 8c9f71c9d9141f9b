//! Where the long blocks of a table begin, as far as they were read.
//!
//! The index has only the last key of a block. So a scan that ends before a long block would load
//! megabytes, in each run, to learn that it has ended.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::OnceLock;

use backend::long_blocks::LONG_BYTES;
use lsm_tree::table::BlockHandle;
use parking_lot::Mutex;

use super::data_block::BlockPosition;

/// No byte of LZ4 stands for more than 255, so a shorter stored block is not long.
pub(super) const LONG_STORED_BYTES_MIN: usize = LONG_BYTES / 255;

/// A table of the usual size has no more long blocks, unless they compress.
const BLOCKS_MAX: usize = 64;

/// The beginning of a key is not behind it, and mostly tells its partition.
const KEY_BYTES_MAX: usize = 64;

type Starts = BTreeMap<u64, Box<[u8]>>;

/// The beginning of the first key of each block, by its offset. Scans of a table without long blocks take no lock.
#[derive(Default)]
pub(super) struct LongStarts(OnceLock<Mutex<Starts>>);

impl LongStarts {
    #[inline]
    pub(super) fn note(&self, handle: &BlockHandle, block: &[u8]) {
        if block.len() > LONG_BYTES
            && let Ok(mut position) = BlockPosition::first(block)
            && let Ok(Some(entry)) = position.next(block)
            && let Some(key) = block.get(entry.rest)
        {
            let mut starts = self.0.get_or_init(Mutex::default).lock();
            if starts.len() < BLOCKS_MAX {
                let start = key.get(..KEY_BYTES_MAX).unwrap_or(key);
                starts.insert(*handle.offset(), start.into());
            }
        }
    }

    /// Whether a block is known to have no key up to `end`.
    #[inline]
    pub(super) fn is_behind(&self, handle: &BlockHandle, end: Bound<&[u8]>) -> bool {
        let may_be_long = handle.size() as usize > LONG_STORED_BYTES_MIN;
        let Some(starts) = self.0.get().filter(|_| may_be_long) else {
            return false;
        };
        let (starts, offset) = (starts.lock(), *handle.offset());
        starts.get(&offset).is_some_and(|start| match end {
            Bound::Included(end) => **start > *end,
            Bound::Excluded(end) => **start >= *end,
            Bound::Unbounded => false,
        })
    }
}
