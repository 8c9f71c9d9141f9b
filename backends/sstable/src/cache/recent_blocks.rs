//! The data blocks that one snapshot has read last, if it bypasses the block cache.
//!
//! A read of a partition looks up its header, its range tombstones and its rows, which mostly lie in one block of each run.

use backend::Bytes;
use parking_lot::Mutex;
use smallvec::SmallVec;

/// This is two blocks for each run of a usual group.
const BLOCKS_MAX: usize = 16;

/// A longer block is not kept, which bounds the memory of a snapshot.
const BLOCK_BYTES_MAX: usize = 64 << 10;

/// The ID of an SSTable, an offset in it, and the block there.
type Entry = (u64, u64, Bytes);

/// The oldest block comes first.
#[derive(Default)]
pub(crate) struct RecentBlocks(Mutex<SmallVec<[Entry; 2]>>);

impl RecentBlocks {
    pub(crate) fn get(&self, table: u64, offset: u64) -> Option<Bytes> {
        let blocks = self.0.lock();
        let found = blocks.iter().find(|it| (it.0, it.1) == (table, offset));
        found.map(|(.., block)| block.clone())
    }

    pub(crate) fn insert(&self, table: u64, offset: u64, block: &Bytes) {
        if block.len() <= BLOCK_BYTES_MAX {
            let mut blocks = self.0.lock();
            if blocks.len() == BLOCKS_MAX {
                blocks.remove(0);
            }
            blocks.push((table, offset, block.clone()));
        }
    }
}
