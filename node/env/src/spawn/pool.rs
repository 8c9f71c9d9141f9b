//! The bounded pool of nice threads behind `offload`.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::real::lower_priority;
use super::{Job, OffloadError, run_job};
use crate::fail_stop::FailStop;

#[derive(Debug)]
pub(super) struct Pool {
    workers: Arc<Workers>,
}

struct Workers {
    queue: Mutex<Queue>,
    work: Condvar,
    /// Jobs that may wait.
    limit: usize,
    fail_stop: FailStop,
}

impl std::fmt::Debug for Workers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pool")
            .field("waiting", &self.lock().jobs.len())
            .finish_non_exhaustive()
    }
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<(&'static str, Job)>,
    stopped: bool,
}

impl Pool {
    /// Starts `threads` threads (at least one).
    pub(super) fn start(threads: usize, limit: usize, fail_stop: &FailStop) -> io::Result<Self> {
        let workers = Arc::new(Workers {
            queue: Mutex::default(),
            work: Condvar::new(),
            limit: limit.max(1),
            fail_stop: fail_stop.clone(),
        });
        let pool = Self {
            workers: workers.clone(),
        };
        for number in 0..threads.max(1) {
            let workers = workers.clone();
            std::thread::Builder::new()
                .name(format!("offload {number}"))
                .spawn(move || {
                    lower_priority();
                    workers.work();
                })?;
        }
        Ok(pool)
    }

    pub(super) fn push(&self, name: &'static str, job: Job) -> Result<(), OffloadError> {
        let mut queue = self.workers.lock();
        if queue.stopped {
            return Err(OffloadError::Stopped);
        }
        if queue.jobs.len() >= self.workers.limit {
            return Err(OffloadError::Overloaded {
                waiting: queue.jobs.len(),
            });
        }
        queue.jobs.push_back((name, job));
        drop(queue);
        self.workers.work.notify_one();
        Ok(())
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        let mut queue = self.workers.lock();
        queue.stopped = true;
        queue.jobs.clear();
        drop(queue);
        self.workers.work.notify_all();
    }
}

impl Workers {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }

    fn work(&self) {
        let mut queue = self.lock();
        while !queue.stopped {
            let Some((name, job)) = queue.jobs.pop_front() else {
                self.work.wait(&mut queue);
                continue;
            };
            drop(queue);
            run_job(name, job, &self.fail_stop);
            queue = self.lock();
        }
    }
}
