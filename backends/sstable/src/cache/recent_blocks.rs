//! The data blocks that one snapshot has read last, if it bypasses the block cache.
//!
//! A read of a partition looks up its header, its range tombstones and its rows, which mostly lie in one block of each run.

use std::sync::atomic::{AtomicBool, Ordering};

use backend::Bytes;
use parking_lot::Mutex;
use smallvec::SmallVec;

/// This is two blocks for each run of a usual group.
const BLOCKS_MAX: usize = 16;

/// A longer block is not kept, which bounds the memory of a snapshot.
const BLOCK_BYTES_MAX: usize = 64 << 10;

/// The ID of an SSTable, an offset in it, and the block there.
type Entry = (u64, u64, Bytes);

#[derive(Default)]
pub(crate) struct RecentBlocks {
    /// The oldest block comes first.
    blocks: Mutex<SmallVec<Entry, 2>>,
    /// Whether the snapshot has read any block, even one that it did not keep.
    has_read: AtomicBool,
}

impl RecentBlocks {
    /// Notes that the snapshot reads a block, and returns whether it is the first.
    #[inline]
    pub(crate) fn note_read(&self) -> bool {
        let is_first = !self.has_read.load(Ordering::Relaxed);
        self.has_read.store(true, Ordering::Relaxed);
        is_first
    }

    /// Forgets all reads, so that the snapshot can be used again.
    pub(crate) fn clear(&self) {
        self.blocks.lock().clear();
        self.has_read.store(false, Ordering::Relaxed);
    }

    pub(crate) fn get(&self, table: u64, offset: u64) -> Option<Bytes> {
        let blocks = self.blocks.lock();
        let found = blocks.iter().find(|it| (it.0, it.1) == (table, offset));
        found.map(|(.., block)| block.clone())
    }

    pub(crate) fn insert(&self, table: u64, offset: u64, block: &Bytes) {
        self.note_read();
        if block.len() <= BLOCK_BYTES_MAX {
            let mut blocks = self.blocks.lock();
            if blocks.len() == BLOCKS_MAX {
                blocks.remove(0);
            }
            blocks.push((table, offset, block.clone()));
        }
    }
}
