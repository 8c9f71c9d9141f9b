//! CPU-heavy work that unauthenticated peers can cause: password hashes, TLS handshakes. It uses at most one thread of the
//! offload pool.

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::spawn::{OffloadError, Spawn, offload};

/// So many jobs of some milliseconds are done before their clients give up.
const QUEUE_MAX: usize = 512;

/// Offloads one job at a time, in the order in which they come. A clone is the same.
#[derive(Debug, Clone)]
pub struct SerialOffload {
    name: &'static str,
    spawn: Arc<dyn Spawn>,
    running: Arc<Semaphore>,
    queue_slots: Arc<Semaphore>,
}

impl SerialOffload {
    /// For jobs of this name.
    #[must_use]
    pub fn new(name: &'static str, spawn: &Arc<dyn Spawn>) -> Self {
        Self {
            name,
            spawn: Arc::clone(spawn),
            running: Arc::new(Semaphore::new(1)),
            queue_slots: Arc::new(Semaphore::new(QUEUE_MAX)),
        }
    }

    /// The result of a job. Poll it whenever it is woken: all others wait behind it.
    ///
    /// # Errors
    /// As [`offload`]; also when too many wait here.
    ///
    /// # Cancel safety
    /// A job that has not begun is not done.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, OffloadError> {
        let _slot = self
            .queue_slots
            .try_acquire()
            .map_err(|_| OffloadError::Overloaded { waiting: QUEUE_MAX })?;
        let running = Arc::clone(&self.running).acquire_owned().await;
        offload(&self.spawn, self.name, move || {
            let _running = running;
            job()
        })
        .await
    }
}
