//! The memory of a real process.

use node_env::ProcessMemory;

/// Asks the operating system and mimalloc. In a program with another allocator, it releases nothing.
pub(crate) struct SystemMemory;

impl ProcessMemory for SystemMemory {
    fn resident_bytes(&self) -> Option<u64> {
        node_monitor::metrics::resident_bytes()
    }

    fn release_free_pages(&self) {
        mimalloc::collect(true);
    }
}
