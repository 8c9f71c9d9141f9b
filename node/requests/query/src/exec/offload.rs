//! Long work of a shard, done on an offload thread.
//!
//! One piece is done at a time, whoever waits for it, and connections take turns.
//! So it never fills the queue of those threads, in which the node's own work waits, too, and no client that does not go
//! on blocks the others.

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::rc::Rc;
use std::sync::Arc;

use cql_protocol::{ErrorBody, ErrorKind};
use node_env::Spawn;
use node_env::scheduler::{FlowId, Scheduler};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::oneshot;

/// With more bytes than this values take a time slice's time to bind; a text takes that with a quarter of it.
pub(super) const VALUES_PER_SLICE: usize = 256 << 10;

type Job = Box<dyn FnOnce() + Send>;

/// Takes the long work of one shard.
pub(crate) struct OffloadQueue {
    scheduler: Rc<Scheduler>,
    worker: Worker,
}

/// The part that goes to the offload thread with a job, and starts the next one from there.
#[derive(Clone)]
struct Worker {
    spawn: Arc<dyn Spawn>,
    queue: Arc<Mutex<Queue>>,
}

#[derive(Default)]
struct Queue {
    is_busy: bool,
    /// No flow is listed without a job.
    waiting: BTreeMap<Option<FlowId>, VecDeque<Job>>,
    /// The same flows, in the order of their next turns.
    turns: VecDeque<Option<FlowId>>,
}

impl Queue {
    fn push(&mut self, flow: Option<FlowId>, job: Job) {
        let jobs = self.waiting.entry(flow).or_default();
        if jobs.is_empty() {
            self.turns.push_back(flow);
        }
        jobs.push_back(job);
    }

    /// Takes the oldest job of the flow whose turn it is.
    fn pop(&mut self) -> Option<Job> {
        let flow = self.turns.pop_front()?;
        let jobs = self.waiting.get_mut(&flow)?;
        let job = jobs.pop_front();
        if jobs.is_empty() {
            self.waiting.remove(&flow);
        } else {
            self.turns.push_back(flow);
        }
        job
    }
}

impl OffloadQueue {
    pub(crate) fn new(spawn: Arc<dyn Spawn>, scheduler: Rc<Scheduler>) -> Self {
        let queue = Arc::default();
        Self {
            scheduler,
            worker: Worker { spawn, queue },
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
        let job: Job = Box::new(move || {
            if sender.is_closed() {
                return;
            }
            let done = catch_unwind(AssertUnwindSafe(work));
            // A requester that is gone wants no result.
            drop(sender.send(done));
        });
        self.worker.push(self.scheduler.current_flow(), job);
        match result.await {
            Ok(done) => Ok(done.unwrap_or_else(|panic| resume_unwind(panic))),
            Err(_) => {
                let why = "the offload queue is full; retry later";
                Err(ErrorBody::new(ErrorKind::Overloaded, why))
            }
        }
    }
}

impl Worker {
    fn push(&self, flow: Option<FlowId>, job: Job) {
        let mut queue = self.queue.lock();
        queue.push(flow, job);
        if !queue.is_busy {
            self.start_next(queue);
        }
    }

    /// Begins the next job, when nothing is in flight.
    fn start_next(&self, mut queue: MutexGuard<'_, Queue>) {
        queue.is_busy = false;
        while let Some(job) = queue.pop() {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flows_take_turns() {
        let scheduler = Rc::<Scheduler>::default();
        let (busy, other) = (scheduler.flow(), scheduler.flow());
        let (mut queue, done) = (Queue::default(), Arc::new(Mutex::new(Vec::new())));
        for (number, flow) in [&busy, &busy, &busy, &other].into_iter().enumerate() {
            let done = Arc::clone(&done);
            queue.push(Some(flow.id()), Box::new(move || done.lock().push(number)));
        }
        while let Some(job) = queue.pop() {
            job();
        }
        assert_eq!(*done.lock(), [0, 3, 1, 2]);
        assert!(queue.waiting.is_empty());
    }
}
