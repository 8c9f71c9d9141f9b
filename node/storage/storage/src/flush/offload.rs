//! The offload threads that help flush workers.
//!
//! A worker never waits for them: they have a low priority, their pool may be busy, and in a simulation they run only after
//! its step. So it does whatever they have not finished, and no result depends on who has computed it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use backend::long_blocks;
use node_env::spawn::yield_cpu;
use node_env::{BackgroundBudget, Spawn};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// The CPU time that offload threads have spent on the tasks of one worker. A clone is the same sum.
#[derive(Clone)]
pub(crate) struct OffloadedTime {
    background: BackgroundBudget,
    sum: Arc<Mutex<Duration>>,
    left: Arc<Mutex<Duration>>,
}

impl OffloadedTime {
    pub(crate) fn new(background: &BackgroundBudget) -> Self {
        Self {
            background: background.clone(),
            sum: Arc::default(),
            left: Arc::default(),
        }
    }

    /// The sum so far, which never falls.
    pub(crate) fn so_far(&self) -> Duration {
        *self.sum.lock()
    }

    /// The CPU time that the worker has spent on tasks that enough free threads would have taken. It never falls.
    pub(crate) fn left_to_worker(&self) -> Duration {
        *self.left.lock()
    }

    fn measure_task<T>(&self, task: impl FnOnce() -> T) -> T {
        let watch = self.background.cpu_watch();
        let result = task();
        let time = watch.cpu_time();
        *self.sum.lock() += time;
        result
    }
}

/// The offload threads that one kind of work may use: one less than the node has shards.
pub(crate) struct OffloadThreads {
    spawn: Arc<dyn Spawn>,
    pub(crate) count: usize,
    /// A job holds one from the time that it is queued, so that a busy pool gets no more of them.
    permits: Arc<Semaphore>,
}

impl OffloadThreads {
    pub(crate) fn new(spawn: &Arc<dyn Spawn>, shards: u32) -> Self {
        let count = shards.saturating_sub(1) as usize;
        Self {
            spawn: Arc::clone(spawn),
            count,
            permits: Arc::new(Semaphore::new(count)),
        }
    }

    /// Queues a job for at most so many threads.
    pub(crate) fn start_jobs(
        &self,
        name: &'static str,
        most: usize,
        job: impl FnOnce() + Clone + Send + 'static,
    ) {
        for _ in 0..self.count.min(most) {
            let Ok(permit) = Arc::clone(&self.permits).try_acquire_owned() else {
                break;
            };
            let job = job.clone();
            let job = Box::new(move || {
                job();
                drop(permit);
            });
            // The worker does what a full pool does not.
            drop(self.spawn.offload_job(name, job));
        }
    }

    /// The results of `count` tasks, in their order. The caller calls `pause` after each that it has taken.
    pub(crate) fn run_tasks<T: Send + 'static, E: 'static>(
        &self,
        name: &'static str,
        time: &OffloadedTime,
        count: usize,
        task: impl Fn(usize) -> Result<T, E> + Send + Sync + 'static,
        pause: impl Fn(),
    ) -> Result<Vec<T>, E> {
        let tasks = Arc::new(Tasks {
            task: Box::new(task),
            results: (0..count).map(|_| Mutex::new(None)).collect(),
            next: AtomicUsize::new(0),
        });
        let (shared, offloaded) = (Arc::downgrade(&tasks), time.clone());
        self.start_jobs(name, count.saturating_sub(1), move || {
            // A task that fails here is left to the worker. That includes those with long blocks, whose copies must not grow
            // with the number of threads.
            let run_next = |tasks: Arc<Tasks<T, E>>| {
                offloaded
                    .measure_task(|| long_blocks::refusing(|| tasks.run_next()).unwrap_or(false))
            };
            while shared.upgrade().is_some_and(run_next) {
                yield_cpu();
            }
        });
        // With any number of threads, the worker would take one task and repeat those that are unfinished.
        let mut has_run = tasks.run_next()?;
        let watch = time.background.cpu_watch();
        while has_run {
            pause();
            has_run = tasks.run_next()?;
        }
        *time.left.lock() += watch.cpu_time();
        let mut results = Vec::with_capacity(count);
        for (at, slot) in tasks.results.iter().enumerate() {
            let finished = slot.lock().take();
            results.push(match finished {
                Some(result) => result,
                None => (tasks.task)(at)?,
            });
        }
        Ok(results)
    }
}

type Task<T, E> = Box<dyn Fn(usize) -> Result<T, E> + Send + Sync>;

struct Tasks<T, E> {
    task: Task<T, E>,
    results: Vec<Mutex<Option<T>>>,
    /// The first that nobody has begun.
    next: AtomicUsize,
}

impl<T, E> Tasks<T, E> {
    /// Returns whether one was left.
    fn run_next(&self) -> Result<bool, E> {
        let at = self.next.fetch_add(1, Ordering::Relaxed);
        let Some(slot) = self.results.get(at) else {
            return Ok(false);
        };
        let result = (self.task)(at)?;
        *slot.lock() = Some(result);
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use node_env::SeededRng;
    use node_env::spawn::StepSpawn;

    use super::*;

    fn threads() -> (Arc<StepSpawn>, OffloadThreads) {
        let steps = Arc::new(StepSpawn::new(SeededRng::new(1)));
        let spawn: Arc<dyn Spawn> = Arc::<StepSpawn>::clone(&steps);
        (steps, OffloadThreads::new(&spawn, 4))
    }

    #[test]
    fn the_worker_does_what_offload_threads_leave() {
        for (do_threads_run, own_tasks) in [(false, 20), (true, 1)] {
            let ((steps, threads), pauses) = (threads(), AtomicUsize::new(0));
            let pause = || {
                pauses.fetch_add(1, Ordering::Relaxed);
                assert!(!do_threads_run || steps.settle(10));
            };
            let time = OffloadedTime::new(&BackgroundBudget::default());
            let task = |at: usize| {
                let watch = BackgroundBudget::default().cpu_watch();
                while watch.cpu_time().is_zero() {}
                Ok::<usize, ()>(at)
            };
            let results = threads.run_tasks("test", &time, 20, task, pause);
            assert_eq!(time.so_far() > Duration::ZERO, do_threads_run);
            assert_eq!(results, Ok(Vec::from_iter(0..20)));
            assert_eq!(pauses.into_inner(), own_tasks);
            assert!(steps.settle(10));
            assert_eq!(threads.permits.available_permits(), 3);
        }
    }

    #[test]
    fn only_the_tasks_after_its_first_count_as_left_to_the_worker() {
        const TASK: Duration = Duration::from_millis(2);
        let ((_steps, threads), background) = (threads(), BackgroundBudget::default());
        let (time, all) = (OffloadedTime::new(&background), background.cpu_watch());
        let task = move |_: usize| {
            let watch = background.cpu_watch();
            while watch.cpu_time() < TASK {}
            Ok::<(), ()>(())
        };
        threads.run_tasks("test", &time, 2, task, || ()).unwrap();
        let left = time.left_to_worker();
        assert!(TASK <= left && left + TASK <= all.cpu_time(), "{left:?}");
    }

    #[test]
    fn the_worker_repeats_a_task_that_has_failed_on_an_offload_thread() {
        for (failures, expected) in [(1, Ok(vec![0, 1, 2])), (2, Err("failed"))] {
            let ((steps, threads), tries) = (threads(), AtomicUsize::new(0));
            let task = move |at: usize| {
                let fails = at == 1 && tries.fetch_add(1, Ordering::Relaxed) < failures;
                if fails { Err("failed") } else { Ok(at) }
            };
            let time = OffloadedTime::new(&BackgroundBudget::default());
            let results = threads.run_tasks("test", &time, 3, task, || assert!(steps.settle(10)));
            assert_eq!(results, expected);
        }
    }
}
