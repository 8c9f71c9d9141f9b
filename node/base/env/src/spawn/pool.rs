//! Bounded thread pools: the nice threads behind `offload`, and those that wait for the disk.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex, MutexGuard};

use super::real::lower_priority;
use super::{Job, OffloadError, Priority, run_job};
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
    name: &'static str,
    priority: Priority,
    threads_max: usize,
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
    threads: usize,
    /// Those of them that have no job.
    idle_threads: usize,
    stopped: bool,
}

impl Pool {
    /// Starts `threads` nice threads (at least one).
    pub(super) fn start(threads: usize, limit: usize, fail_stop: &FailStop) -> io::Result<Self> {
        let pool = Self::new("offload", Priority::Background, threads, limit, fail_stop);
        for _ in 0..pool.workers.threads_max {
            pool.add_thread(&mut pool.workers.lock())?;
        }
        Ok(pool)
    }

    /// A pool that starts a thread whenever a job finds none idle.
    pub(super) fn on_demand(
        name: &'static str,
        threads_max: usize,
        limit: usize,
        fail_stop: &FailStop,
    ) -> Self {
        Self::new(name, Priority::Foreground, threads_max, limit, fail_stop)
    }

    fn new(
        name: &'static str,
        priority: Priority,
        threads_max: usize,
        limit: usize,
        fail_stop: &FailStop,
    ) -> Self {
        let workers = Arc::new(Workers {
            queue: Mutex::default(),
            work: Condvar::new(),
            limit: limit.max(1),
            name,
            priority,
            threads_max: threads_max.max(1),
            fail_stop: fail_stop.clone(),
        });
        Self { workers }
    }

    fn add_thread(&self, queue: &mut Queue) -> io::Result<()> {
        let workers = self.workers.clone();
        std::thread::Builder::new()
            .name(format!("{} {}", workers.name, queue.threads))
            .spawn(move || {
                if workers.priority == Priority::Background {
                    lower_priority();
                }
                workers.work();
            })?;
        queue.threads += 1;
        queue.idle_threads += 1;
        Ok(())
    }

    pub(super) fn push(&self, name: &'static str, job: Job) -> Result<(), OffloadError> {
        let mut queue = self.workers.lock();
        if queue.stopped {
            return Err(OffloadError::Stopped);
        }
        if queue.jobs.len() >= queue.idle_threads
            && queue.threads < self.workers.threads_max
            && let Err(error) = self.add_thread(&mut queue)
        {
            tracing::debug!(%error, "failed to start a thread; the job waits for another one");
        }
        if queue.jobs.len() >= self.workers.limit || queue.threads == 0 {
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
            queue.idle_threads -= 1;
            drop(queue);
            run_job(name, job, &self.fail_stop);
            queue = self.lock();
            queue.idle_threads += 1;
        }
    }
}
