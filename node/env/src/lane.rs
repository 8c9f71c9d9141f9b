//! Work that strangers can ask for: hashes of passwords, handshakes. It takes one thread of the offload pool at most.

use std::sync::Arc;

use tokio::sync::Semaphore;

use crate::spawn::{OffloadError, Spawn, offload};

/// So many jobs of some milliseconds are done before their clients give up.
const WAITING_MAX: usize = 512;

/// Offloads one job at a time, in the order in which they come. A clone is the same.
#[derive(Debug, Clone)]
pub struct Lane {
    name: &'static str,
    spawn: Arc<dyn Spawn>,
    turn: Arc<Semaphore>,
    places: Arc<Semaphore>,
}

impl Lane {
    /// For jobs of this name.
    #[must_use]
    pub fn new(name: &'static str, spawn: &Arc<dyn Spawn>) -> Self {
        Self {
            name,
            spawn: Arc::clone(spawn),
            turn: Arc::new(Semaphore::new(1)),
            places: Arc::new(Semaphore::new(WAITING_MAX)),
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
        let _place = self
            .places
            .try_acquire()
            .map_err(|_| OffloadError::Overloaded {
                waiting: WAITING_MAX,
            })?;
        let turn = Arc::clone(&self.turn).acquire_owned().await;
        offload(&self.spawn, self.name, move || {
            let _turn = turn;
            job()
        })
        .await
    }
}
