//! Lets the blocking reads of repairs, streams and backups take turns for [long blocks](long_blocks).
//!
//! They share the permits of flushes, so the copies that all of these make do not grow with their number.

use backend::long_blocks;
use node_env::MemoryBudget;

use crate::error::StorageError;

/// Runs `read`, and once more with a permit if it has met a long block. Blocks.
///
/// The caller must have no permit, and `read` must wait for nothing but the disk.
pub(crate) fn in_turn<T>(
    memory: &MemoryBudget,
    read: impl Fn() -> Result<T, StorageError>,
) -> Result<T, StorageError> {
    match long_blocks::refusing(&read) {
        Err(error) if error.is_would_block() => {
            let _permit = memory.flush_permit();
            read()
        }
        done => done,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use backend::long_blocks::LONG_BYTES;
    use node_env::ProcessMemory;

    use super::*;

    #[derive(Debug)]
    struct Empty;

    impl ProcessMemory for Empty {
        fn resident_bytes(&self) -> Option<u64> {
            Some(0)
        }

        fn release_free_pages(&self) {}
    }

    #[test]
    fn only_reads_of_long_blocks_take_turns() {
        let memory = MemoryBudget::new(Arc::new(Empty), 256 << 20);
        let readers = AtomicU64::new(0);
        let load = |bytes: usize| -> Result<u64, StorageError> {
            if long_blocks::is_refused(bytes, false) {
                return Err(backend::Error::would_block().into());
            }
            let others = readers.fetch_add(1, Ordering::SeqCst);
            std::thread::yield_now();
            readers.fetch_sub(1, Ordering::SeqCst);
            Ok(others)
        };
        let read_long = || {
            for _ in 0..100 {
                assert_eq!(in_turn(&memory, || load(LONG_BYTES + 1)).unwrap(), 0);
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(read_long);
            read_long();
        });
        let _flush = memory.flush_permit();
        assert_eq!(in_turn(&memory, || load(LONG_BYTES)).unwrap(), 0);
    }
}
