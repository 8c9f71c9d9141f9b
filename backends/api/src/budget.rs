//! The disk space that a compaction step may use.

/// What the caller of [`Engine::compact_within`](crate::Engine::compact_within) can spare of the disk.
pub trait DiskBudget {
    /// Whether space is so short that freeing some is worth extra work.
    fn is_short(&self) -> bool;

    /// The bytes that any step may write, even if it frees none.
    fn spare_bytes(&self) -> u64;

    /// The bytes that a step may write if it then frees at least as many; not less than [`spare_bytes`](Self::spare_bytes).
    fn loan_bytes_max(&self) -> u64;

    /// Makes room for such a step, and for the engine's own records of it. Call it before the step writes anything.
    fn borrow(&self, bytes: u64);
}
