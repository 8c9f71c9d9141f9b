//! Whether a tree has values of megabytes, and the turns in which they are written.
//!
//! The tree's own merge holds the current block of each run, and the index of its output keeps up to a
//! hundred more alive through their keys. So a tree with long values is [merged here](crate::in_place).

use std::fs::File;
use std::sync::Once;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::long_blocks::LONG_BYTES;
use lsm_tree::table::{Block, DataBlock};
use lsm_tree::{AbstractTree as _, AnyTree, CompressionType, SeqNo, Table};
use parking_lot::{Mutex, MutexGuard};

/// A table whose blocks are this long on average has many long values.
const MEAN_BLOCK_BYTES: u64 = LONG_BYTES as u64 / 4;

/// Shorter stored blocks are those of ordinary rows, whose files need not be opened.
const MEAN_STORED_BYTES_MIN: u64 = 8 << 10;

/// What an engine knows of its long values. It forgets them only when it is closed.
pub struct LongValues {
    are_present: AtomicBool,
    inspection: Once,
    turn: Mutex<()>,
}

impl LongValues {
    pub(crate) fn new() -> Self {
        Self {
            are_present: AtomicBool::new(false),
            inspection: Once::new(),
            turn: Mutex::new(()),
        }
    }

    /// For a long value or block, waits for the turn to copy it. So an ingest and a merge do not have
    /// their copies at the same time. The holder waits for nothing but the disk.
    #[inline]
    #[must_use]
    pub fn turn_for(&self, bytes: usize) -> Option<MutexGuard<'_, ()>> {
        (bytes > LONG_BYTES).then(|| {
            self.are_present.store(true, Ordering::Release);
            self.turn.lock()
        })
    }

    /// Whether one was written, or the files that the first call has found had many.
    #[must_use]
    pub fn are_in(&self, tree: &AnyTree) -> bool {
        self.inspection.call_once(|| {
            if tree.current_version().iter_tables().any(has_many) {
                self.are_present.store(true, Ordering::Release);
            }
        });
        self.are_present.load(Ordering::Acquire)
    }
}

fn has_many(table: &Table) -> bool {
    let blocks = table.metadata.data_block_count.max(1);
    table.metadata.file_size / blocks >= MEAN_STORED_BYTES_MIN
        && uncompressed_bytes(table).is_some_and(|bytes| bytes / blocks >= MEAN_BLOCK_BYTES)
}

/// The tree stores this with a table, but does not read it.
fn uncompressed_bytes(table: &Table) -> Option<u64> {
    let file = File::open(&*table.path).ok()?;
    let block = Block::from_file(&file, table.regions.metadata, CompressionType::None).ok()?;
    let entry = DataBlock::new(block).point_read(b"user_data_size", SeqNo::MAX)?;
    entry.value.first_chunk().copied().map(u64::from_le_bytes)
}
