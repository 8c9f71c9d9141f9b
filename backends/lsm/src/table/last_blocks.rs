//! The data blocks that this thread has read last without caching them. Lookups of ascending keys need each several times.

use std::cell::RefCell;

use backend::Bytes;
use lsm_tree::table::GlobalTableId;

/// One block for each of so many tables, which is more than a key usually has runs.
const TABLES_MAX: usize = 8;

/// A longer block has a single large value, and is not worth its memory.
const BLOCK_BYTES_MAX: usize = 32 << 10;

thread_local! {
    /// Each with its table and offset; the oldest first.
    static BLOCKS: RefCell<Vec<(GlobalTableId, u64, Bytes)>> = const { RefCell::new(Vec::new()) };
}

pub(super) fn get(table: GlobalTableId, offset: u64) -> Option<Bytes> {
    BLOCKS.with_borrow(|blocks| {
        let found = blocks
            .iter()
            .find(|(id, at, _)| (*id, *at) == (table, offset));
        found.map(|(.., block)| block.clone())
    })
}

pub(super) fn put(table: GlobalTableId, offset: u64, block: &Bytes) {
    if block.len() > BLOCK_BYTES_MAX {
        return;
    }
    BLOCKS.with_borrow_mut(|blocks| {
        blocks.retain(|(id, ..)| *id != table);
        if blocks.len() == TABLES_MAX {
            blocks.remove(0);
        }
        blocks.push((table, offset, block.clone()));
    });
}
