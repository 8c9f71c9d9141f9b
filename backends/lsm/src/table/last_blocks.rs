//! The data blocks that a snapshot has read last without caching them. Lookups of ascending keys need each several times.

use backend::Bytes;
use backend::long_blocks::LONG_BYTES;
use lsm_tree::TableId;
use parking_lot::Mutex;

/// One block for each of so many tables, which is more than a key usually has runs.
const TABLES_MAX: usize = 8;

/// Each with its table and offset; the oldest first.
#[derive(Default)]
pub(crate) struct LastBlocks(Mutex<Vec<(TableId, u64, Bytes)>>);

impl LastBlocks {
    pub(super) fn get(&self, table: TableId, offset: u64) -> Option<Bytes> {
        let blocks = self.0.lock();
        let found = blocks
            .iter()
            .find(|(id, at, _)| (*id, *at) == (table, offset));
        found.map(|(.., block)| block.clone())
    }

    pub(super) fn put(&self, table: TableId, offset: u64, block: Bytes) {
        if block.len() > LONG_BYTES {
            return;
        }
        let mut blocks = self.0.lock();
        blocks.retain(|(id, ..)| *id != table);
        if blocks.len() == TABLES_MAX {
            blocks.remove(0);
        }
        blocks.push((table, offset, block));
    }
}
