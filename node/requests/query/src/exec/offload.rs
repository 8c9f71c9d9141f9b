//! Long work of a shard, done on an offload thread.
//!
//! One piece is done at a time, whoever waits for it.
//! So it never fills the queue of those threads, in which the node's own work waits, too, and no client that does not go
//! on blocks the others.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;

use cql_protocol::{ErrorBody, ErrorKind};
use node_env::Spawn;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// With more bytes than this values take a time slice's time to bind; a text takes that with a quarter of it.
pub(super) const VALUES_PER_SLICE: usize = 256 << 10;

type Job = Box<dyn FnOnce() + Send>;

/// Takes the long work of one shard. A clone stands for the same.
#[derive(Clone)]
pub(crate) struct OffloadQueue {
    spawn: Arc<dyn Spawn>,
    queue: Arc<Mutex<Queue>>,
}

#[derive(Default)]
struct Queue {
    is_busy: bool,
    waiting: VecDeque<Job>,
}

impl OffloadQueue {
    pub(crate) fn new(spawn: Arc<dyn Spawn>) -> Self {
        Self {
            spawn,
            queue: Arc::default(),
        }
    }

    /// The result of `work`. The caller bounds how much waits.
    ///
    /// # Errors
    /// `OVERLOADED` if the offload threads take no more.
    ///
    /// # Panics
    /// If `work` does: as on the shard, that costs one connection.
    ///
    /// # Cancel safety
    /// Dropping the future forgets the result; work that has not begun is not done.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ErrorBody> {
        let (sender, result) = oneshot::channel();
        self.push(Box::new(move || {
            if sender.is_closed() {
                return;
            }
            let done = catch_unwind(AssertUnwindSafe(work));
            // A requester that is gone wants no result.
            drop(sender.send(done));
        }));
        match result.await {
            Ok(done) => Ok(done.unwrap_or_else(|panic| resume_unwind(panic))),
            Err(_) => {
                let why = "the offload queue is full; retry later";
                Err(ErrorBody::new(ErrorKind::Overloaded, why))
            }
        }
    }

    fn push(&self, job: Job) {
        let mut queue = self.queue.lock();
        queue.waiting.push_back(job);
        if !queue.is_busy {
            self.start_next(queue);
        }
    }

    /// Begins what has waited longest, when nothing is in flight.
    fn start_next(&self, mut queue: MutexGuard<'_, Queue>) {
        queue.is_busy = false;
        while let Some(job) = queue.waiting.pop_front() {
            let offload = self.clone();
            let started = self.spawn.offload_job(
                "offloaded request work",
                Box::new(move || {
                    job();
                    offload.start_next(offload.queue.lock());
                }),
            );
            // A job that is rejected is dropped, which tells its requester.
            if started.is_ok() {
                queue.is_busy = true;
                return;
            }
        }
    }
}
