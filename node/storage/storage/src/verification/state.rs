//! What the threads of verification share: the next job, an operator's request, and the tasks of the background work.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use backend::VerifyReport;
use node_env::task_manager::{Abortable, Progress, Task, TaskLimits};
use node_env::{Env, LoopHandle, TaskManager};
use tokio::sync::oneshot;

use super::pacer::Cancellation;
use super::schedule::{Outcome, Schedule, Step};

/// Damaged places that [`Findings`] describe.
const DESCRIBED_MAX: usize = 20;

const TASK_LIMITS: TaskLimits = TaskLimits {
    queued_max: 0,
    ended_max: 16,
};

/// What the verification of all files has found.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// The number of damaged places.
    pub places: usize,
    /// A line for each of the first ones.
    pub lines: Vec<String>,
}

impl Findings {
    pub(super) fn extend(&mut self, lines: impl IntoIterator<Item = String>) {
        for line in lines {
            self.places += 1;
            if self.lines.len() < DESCRIBED_MAX {
                self.lines.push(line);
            }
        }
    }
}

/// Why not all files were verified.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// One request runs at a time.
    #[error("another verification is running; wait until it has ended")]
    Running,
    /// The node is going down.
    #[error("the node is shutting down")]
    Stopped,
    /// The first error of the engine.
    #[error("failed to read the data files: {0}")]
    Engine(#[from] backend::Error),
}

type Response = Result<Findings, backend::Error>;

/// What a thread does without the lock.
pub(super) enum Job {
    Save,
    List { is_requested: bool },
    Due(u64, Arc<Cancellation>),
    Requested(u64, Arc<Cancellation>, Arc<AtomicU64>),
}

/// An operator's verification of all files.
struct Request {
    cancellation: Arc<Cancellation>,
    read_bytes: Arc<AtomicU64>,
    is_listed: bool,
    waiting: VecDeque<u64>,
    /// Its jobs that threads have taken.
    running: usize,
    response: Response,
    done: oneshot::Sender<Response>,
}

/// The background work from the first file that is due until none is planned.
struct Batch {
    task: Arc<Task<()>>,
    done_bytes: u64,
    has_failed: bool,
}

pub(super) struct State {
    pub(super) schedule: Schedule,
    pub(super) tasks: TaskManager<()>,
    pub(super) threads: Vec<LoopHandle>,
    /// The threads that have a job.
    pub(super) busy: usize,
    pub(super) is_stopped: bool,
    /// It ends the background work that is in progress.
    background: Arc<Cancellation>,
    batch: Option<Batch>,
    request: Option<Request>,
}

impl State {
    pub(super) fn new(env: &Env, now: Duration) -> Self {
        Self {
            schedule: Schedule::new(now),
            tasks: TaskManager::new(env, "background verification", TASK_LIMITS),
            threads: Vec::new(),
            busy: 0,
            is_stopped: false,
            background: Arc::default(),
            batch: None,
            request: None,
        }
    }

    pub(super) fn set_interval(&mut self, interval: Option<Duration>, now: Duration) {
        self.schedule.set_interval(interval, now);
        if interval.is_none() {
            std::mem::take(&mut self.background).cancel();
            if let Some(batch) = self.batch.take() {
                let why = "verify_interval_in_seconds was set to 0";
                self.tasks.end(&batch.task, Err(why.to_owned()));
            }
        }
    }

    pub(super) fn stop(&mut self) {
        self.is_stopped = true;
        self.background.cancel();
        if let Some(request) = self.request.take() {
            request.cancellation.cancel();
        }
    }

    pub(super) fn request(
        &mut self,
        read_bytes: Arc<AtomicU64>,
    ) -> Result<(Arc<Cancellation>, oneshot::Receiver<Response>), VerifyError> {
        // One that was aborted may have ended without a thread having noticed.
        self.request
            .take_if(|it| it.running == 0 && it.cancellation.is_cancelled());
        if self.is_stopped {
            return Err(VerifyError::Stopped);
        } else if self.request.is_some() {
            return Err(VerifyError::Running);
        }
        let (cancellation, (done, response)) = (Arc::default(), oneshot::channel());
        self.request = Some(Request {
            cancellation: Arc::clone(&cancellation),
            read_bytes,
            is_listed: false,
            waiting: VecDeque::new(),
            running: 0,
            response: Ok(Findings::default()),
            done,
        });
        Ok((cancellation, response))
    }

    /// Whether another thread could get a file before the files are listed again.
    pub(super) fn has_waiting_files(&self) -> bool {
        let request = self.request.as_ref();
        request.is_some_and(|it| !it.waiting.is_empty()) || self.schedule.has_planned_files()
    }

    /// The next job, or else the time at which there may be one. `is_isolating` says that the engine knows of damage, and awaits
    /// the compaction that isolates it.
    pub(super) fn take_job(
        &mut self,
        now: Duration,
        is_isolating: bool,
    ) -> Result<Job, Option<Duration>> {
        if self.is_stopped {
            return Err(None);
        }
        // A request can take hours, and its progress counts too.
        if self.schedule.begin_save(now) {
            return Ok(Job::Save);
        }
        if let Some(job) = self.take_requested() {
            return Ok(job);
        }
        let job = self
            .schedule
            .next(now, is_isolating)
            .map(|step| match step {
                Step::List => Job::List {
                    is_requested: false,
                },
                Step::Verify(number) => {
                    self.batch.get_or_insert_with(|| Batch {
                        task: self.tasks.start((), Abortable::No),
                        done_bytes: 0,
                        has_failed: false,
                    });
                    Job::Due(number, Arc::clone(&self.background))
                }
            });
        self.update_task();
        job
    }

    /// It also answers a request that has no job left.
    fn take_requested(&mut self) -> Option<Job> {
        let request = self.request.as_mut()?;
        let job = if request.cancellation.is_cancelled() {
            None
        } else if std::mem::replace(&mut request.is_listed, true) {
            request.waiting.pop_front().map(|number| {
                let cancellation = Arc::clone(&request.cancellation);
                Job::Requested(number, cancellation, Arc::clone(&request.read_bytes))
            })
        } else {
            Some(Job::List { is_requested: true })
        };
        request.running += usize::from(job.is_some());
        if let Some(request) = self.request.take_if(|it| it.running == 0) {
            // The operator may have gone.
            drop(request.done.send(request.response));
        }
        job
    }

    pub(super) fn end_listing(&mut self, listed: Result<Vec<u64>, backend::Error>) {
        if let Some(request) = &mut self.request {
            request.running -= 1;
            match listed {
                Ok(numbers) => request.waiting = numbers.into(),
                Err(error) => request.response = Err(error),
            }
        }
    }

    pub(super) fn end_requested(&mut self, report: Result<VerifyReport, backend::Error>) {
        let Some(request) = &mut self.request else {
            return;
        };
        request.running -= 1;
        match (&mut request.response, report) {
            (Ok(findings), Ok(report)) => {
                let is_cut_short = !report.complete && report.damage.is_empty();
                let cut_short = || "the storage engine has stopped before the end".to_owned();
                findings.extend(
                    report
                        .damage
                        .into_iter()
                        .chain(is_cut_short.then(cut_short)),
                );
            }
            (response @ Ok(_), Err(error)) => *response = Err(error),
            (Err(_), _) => {}
        }
    }

    /// Notes how the verification of a file has ended.
    pub(super) fn end(
        &mut self,
        number: u64,
        outcome: Outcome,
        is_background: bool,
        now: Duration,
    ) {
        let bytes = self.schedule.end(number, outcome, now);
        if let Some(batch) = self.batch.as_mut().filter(|_| is_background) {
            batch.done_bytes += bytes;
            batch.has_failed |= matches!(outcome, Outcome::Failed { .. });
        }
    }

    fn update_task(&mut self) {
        let Some(batch) = &self.batch else {
            return;
        };
        let left_bytes = self.schedule.planned_bytes();
        batch.task.set_progress(Progress {
            units: "bytes",
            completed: batch.done_bytes,
            total: batch.done_bytes + left_bytes.unwrap_or(0),
        });
        if left_bytes.is_none() {
            let why = || "it found a damaged or unreadable file, which the log names".to_owned();
            let outcome = batch.has_failed.then(why).map_or(Ok(()), Err);
            self.tasks.end(&batch.task, outcome);
            self.batch = None;
        }
    }
}
