//! Whether a tree has values of megabytes, and the turns in which they are written.
//!
//! The tree's own merge holds the current block of each run, and the index of its output keeps up to a
//! hundred more alive through their keys. So a tree with long values is [merged here](crate::in_place).

use std::fs::{self, File};
use std::path::{Path, PathBuf};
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

/// An empty file in the directory of a database that has had a long value. A table does not tell its longest block.
const MARKER_FILE: &str = "long_values";

/// Whether the database in a directory is known to have had a long value.
#[must_use]
pub fn are_marked_in(directory: &Path) -> bool {
    fs::metadata(directory.join(MARKER_FILE)).is_ok()
}

/// What an engine knows of its long values.
pub struct LongValues {
    directory: PathBuf,
    are_present: AtomicBool,
    inspection: Once,
    turn: Mutex<()>,
}

impl LongValues {
    pub(crate) fn new(directory: &Path) -> Self {
        Self {
            directory: directory.to_owned(),
            are_present: AtomicBool::new(are_marked_in(directory)),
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
            self.note();
            self.turn.lock()
        })
    }

    /// Whether one was ever written, or the files that the first call has found had many.
    #[must_use]
    pub fn are_in(&self, tree: &AnyTree) -> bool {
        self.inspection.call_once(|| {
            if tree.current_version().iter_tables().any(has_many) {
                self.note();
            }
        });
        self.are_present.load(Ordering::Acquire)
    }

    fn note(&self) {
        if !self.are_present.swap(true, Ordering::AcqRel) {
            // No write may fail for this: without the file, merges after the next start only take more memory.
            drop(File::create(self.directory.join(MARKER_FILE)));
        }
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
