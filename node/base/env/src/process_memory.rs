//! The memory of the node's process, as the operating system counts it.

/// Tells the resident size, which includes what no budget counts, such as fragmentation.
pub trait ProcessMemory: Send + Sync {
    /// The resident size in bytes; `None` if the system does not tell it.
    fn resident_bytes(&self) -> Option<u64>;

    /// Returns to the system the free pages that the allocator keeps for reuse. It may take long.
    fn release_free_pages(&self);
}
