//! Counts the bytes that the current attempt of a task's transaction has read and is writing.

use std::cell::Cell;
use std::rc::Rc;

tokio::task_local! {
    static CURRENT: AttemptBytes;
}

/// The bytes of the rows and mutations of an attempt. Its clones share the count.
#[derive(Clone, Debug, Default)]
pub struct AttemptBytes(Rc<Cell<usize>>);

impl AttemptBytes {
    /// Counts for the transactions that `work` runs, one after the other.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    /// The count so far.
    #[must_use]
    pub fn get(&self) -> usize {
        self.0.get()
    }

    /// Changes the count of the current scope, if there is one.
    pub(super) fn update(change: impl FnOnce(usize) -> usize) {
        let _in_scope = CURRENT.try_with(|bytes| bytes.0.update(change));
    }
}
