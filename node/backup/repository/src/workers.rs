//! The threads on which a node talks to locations, so that no shard waits for files, TLS, signatures or encryption.

use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use node_env::{Deadline, Spawn};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::error::{Error, Fault};
use crate::location::Location;

/// Each request counts as a multiple of so many bytes, which also bounds the number of small ones.
const PERMIT_BYTES: usize = 1 << 20;

/// It is longer than the retries of S3 take, so it ends the wait for a file system that hangs.
const TIMEOUT: Duration = Duration::from_secs(600);

type Job = BoxFuture<'static, ()>;

#[derive(Debug)]
struct Worker {
    /// The permits of the queues bound its length.
    jobs: mpsc::UnboundedSender<Job>,
    /// Each unfinished job has a clone.
    load: Arc<()>,
}

#[derive(Debug)]
pub(crate) struct Workers {
    spawn: Arc<dyn Spawn>,
    threads_max: usize,
    permits_max: u32,
    started: Mutex<Vec<Worker>>,
    /// Each location that is in use has its own permits, so that one which hangs does not hold up the others.
    permits: Mutex<BTreeMap<Location, Weak<Semaphore>>>,
}

/// Ends when the node has dropped its last handle.
async fn run_jobs(mut jobs: mpsc::UnboundedReceiver<Job>) {
    let mut running = FuturesUnordered::<Job>::new();
    loop {
        tokio::select! {
            biased;
            job = jobs.recv() => match job {
                Some(job) => running.push(job),
                None => return,
            },
            Some(()) = running.next() => {}
        }
    }
}

impl Workers {
    pub(crate) fn new(spawn: Arc<dyn Spawn>, threads_max: usize, bytes_in_flight: usize) -> Self {
        Self {
            spawn,
            threads_max: threads_max.max(1),
            permits_max: u32::try_from(bytes_in_flight / PERMIT_BYTES)
                .unwrap_or(u32::MAX)
                .clamp(1, 1 << 10),
            started: Mutex::default(),
            permits: Mutex::default(),
        }
    }

    /// Gives a job to the least busy thread, and first starts one if none is idle.
    fn push(&self, job: Job) {
        let mut started = self.started.lock();
        let is_busy = |worker: &Worker| Arc::strong_count(&worker.load) > 1;
        if started.len() < self.threads_max && started.iter().all(is_busy) {
            let (jobs, received) = mpsc::unbounded_channel();
            let start = move || Box::pin(run_jobs(received)) as Pin<Box<dyn Future<Output = ()>>>;
            let name = format!("backup {}", started.len());
            drop(self.spawn.shard(&name, Box::new(start)));
            let load = Arc::default();
            started.push(Worker { jobs, load });
        }
        let least_busy = started
            .iter()
            .min_by_key(|one| Arc::strong_count(&one.load));
        let Some(worker) = least_busy else {
            unreachable!("a thread has been started")
        };
        let load = Arc::clone(&worker.load);
        // If the thread has ended, the caller finds its job dropped.
        let _is_sent = worker.jobs.send(Box::pin(async move {
            job.await;
            drop(load);
        }));
    }
}

/// The way to the threads for the requests of one location.
#[derive(Clone, Debug)]
pub(crate) struct Queue {
    workers: Arc<Workers>,
    permits: Arc<Semaphore>,
}

impl Queue {
    pub(crate) fn new(workers: &Arc<Workers>, location: &Location) -> Self {
        let mut all = workers.permits.lock();
        all.retain(|_, permits| permits.strong_count() > 0);
        let permits = (all.get(location).and_then(Weak::upgrade))
            .unwrap_or_else(|| Arc::new(Semaphore::new(workers.permits_max as usize)));
        all.insert(location.clone(), Arc::downgrade(&permits));
        let workers = Arc::clone(workers);
        Self { workers, permits }
    }

    /// Runs a request once there is room for its bytes. If the caller stops waiting, a request that has begun goes on, and keeps
    /// its room.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        bytes: usize,
        request: BoxFuture<'static, Result<T, Error>>,
    ) -> Result<T, Error> {
        let count = u32::try_from(bytes.div_ceil(PERMIT_BYTES)).unwrap_or(u32::MAX);
        let count = count.clamp(1, self.workers.permits_max);
        let deadline = Deadline::after(TIMEOUT);
        let timed_out = || {
            let why = format!("the storage has not responded for {} s", TIMEOUT.as_secs());
            Error::new(Fault::Unreachable, why)
        };
        let permit = Arc::clone(&self.permits).acquire_many_owned(count);
        let permit = deadline.run(permit).await.map_err(|_| timed_out())?;
        let (sender, receiver) = oneshot::channel();
        // The library panics on some URLs and responses, and a location must not be able to end a node.
        let request = AssertUnwindSafe(request).catch_unwind();
        self.workers.push(Box::pin(request.map(move |outcome| {
            drop(permit);
            if let Ok(result) = outcome {
                let _is_received = sender.send(result);
            }
        })));
        let result = deadline.run(receiver).await.map_err(|_| timed_out())?;
        result
            .map_err(|_| Error::new(Fault::Unreachable, "the request was aborted; see the log"))?
    }
}
