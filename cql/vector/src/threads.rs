//! Lets the caller decide which threads do the work of a batch.

use std::sync::Arc;

/// Computes independent results, perhaps side by side.
pub trait Threads {
    /// The result for each item, in their order. A thread takes `per_task` items at a time.
    ///
    /// `work` must depend on nothing that changes: it may run more than once for an item, and after this has returned.
    ///
    /// # Errors
    /// One of `work`.
    fn map_items<I: Send + Sync + 'static, T: Send + 'static, E: 'static>(
        &self,
        items: Arc<[I]>,
        per_task: usize,
        work: impl Fn(&I) -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Vec<T>, E>;
}

/// Does all work on the thread of the caller.
#[derive(Debug, Clone, Copy)]
pub struct OneThread;

impl Threads for OneThread {
    fn map_items<I: Send + Sync + 'static, T: Send + 'static, E: 'static>(
        &self,
        items: Arc<[I]>,
        _: usize,
        work: impl Fn(&I) -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Vec<T>, E> {
        items.iter().map(work).collect()
    }
}
