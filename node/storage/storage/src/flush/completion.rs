//! The way in which a job tells its caller that it has ended.

use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::error::StorageError;

/// The waiter for a job, and the place that the job takes until then.
pub(crate) struct Completion {
    pub(crate) sender: oneshot::Sender<Result<(), StorageError>>,
    pub(crate) _permit: OwnedSemaphorePermit,
}

impl Completion {
    pub(crate) fn complete(self, result: Result<(), StorageError>) {
        // The caller may have gone; the work is done all the same.
        drop(self.sender.send(result));
    }
}
