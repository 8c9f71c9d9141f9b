//! Verification of the data files, in the background and on request.
//!
//! Both kinds go file by file, on up to one thread for each shard. The first thread starts when there is an interval or a request,
//! and each further one when all others are busy. Damage needs no handling here: the engine marks it, and compaction isolates it.

mod pacer;
mod record;
mod repaired;
mod schedule;
mod state;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use backend::{Engine, LiveFile, VerifyReport};
use node_env::task_manager::Task;
use node_env::{
    Counter, Env, Loop, LoopHandle, LoopPoll, Metric, Phase, Priority, counters, metrics,
};
use parking_lot::Mutex;

use self::pacer::{Cancellation, Pacer};
use self::record::Record;
pub use self::record::fuzz_verified;
use self::schedule::Outcome;
pub use self::schedule::VerifyProblem;
pub use self::state::{Findings, VerifyError};
use self::state::{Job, State};
use crate::disk::{DiskSpace, DiskState};
use crate::metrics::last_error::LastError;
use crate::node::Node;
use crate::read::export::entry_key;
use crate::scheduling::compaction_threads::CompactionThreads;
use crate::space::key_bounds;
use crate::transfer::repair::{RepairChunk, RepairRead};

/// Operators set the level of these lines with the logger `messina`.
const LOGGER: &str = "messina::damage";

counters! {
    /// What verifications have done, in the background and on request.
    pub struct VerifyCounters {
        /// Bytes of data files that verifications have read.
        read_bytes: Counter = "messina_verify_read_bytes_total",
        /// Verifications of a data file or the manifest that found damage, or could not read it.
        failures: Counter = "messina_verify_failures_total",
    }
}

/// Verifies the data files of a node. Cloning shares it.
#[derive(Clone)]
pub struct Verifier(Arc<Pool>);

struct Pool {
    env: Env,
    engine: Arc<dyn Engine>,
    disk: Arc<DiskSpace>,
    compactor: CompactionThreads,
    directory: PathBuf,
    threads_max: usize,
    /// The wall clock's time at the start of the monotonic one, so that no jump of the wall clock makes files look old.
    origin: Duration,
    counters: VerifyCounters,
    /// Shards take this lock, so it is never held while the disk is waited for.
    state: Mutex<State>,
    /// It is held while the files are listed or the record is saved, and is locked before `state`.
    save_error: Mutex<LastError>,
}

impl Verifier {
    /// It starts no thread, and reads nothing.
    pub(crate) fn new(node: &Node) -> Self {
        let (env, uptime) = (&node.env, node.env.clock.monotonic());
        let wall = Duration::from_micros(env.clock.newest_time().0.try_into().unwrap_or(0));
        let origin = wall.saturating_sub(uptime);
        Self(Arc::new(Pool {
            env: env.clone(),
            engine: Arc::clone(&node.engine),
            disk: Arc::clone(&node.disk),
            compactor: node.compactor.threads().clone(),
            directory: node.options.directory.clone(),
            threads_max: node.options.shards as usize,
            origin,
            counters: VerifyCounters::default(),
            state: Mutex::new(State::new(env, origin + uptime)),
            save_error: Mutex::default(),
        }))
    }

    /// Sets the time within which every block is verified; zero turns that off.
    pub fn set_interval(&self, interval: Duration) {
        let (pool, interval) = (&self.0, (!interval.is_zero()).then_some(interval));
        let mut state = pool.state.lock();
        if state.schedule.interval() != interval {
            state.set_interval(interval, pool.now());
            pool.wake(&mut state);
        }
    }

    /// Verifies all files now. `read_bytes` counts what has been read.
    ///
    /// # Errors
    /// [`VerifyError`]; damage is not an error.
    ///
    /// # Cancel safety
    /// Safe; the verification stops.
    pub async fn verify_all(&self, read_bytes: Arc<AtomicU64>) -> Result<Findings, VerifyError> {
        let (_running, response) = {
            let mut state = self.0.state.lock();
            let (cancellation, response) = state.request(read_bytes)?;
            self.0.wake(&mut state);
            (CancelOnDrop(cancellation), response)
        };
        let mut findings = response.await.map_err(|_| VerifyError::Stopped)??;
        let lost = self.0.engine.damage().lost.into_iter();
        findings.extend(lost.map(|keys| {
            let (start, end) = (keys.start.escape_ascii(), keys.end.escape_ascii());
            format!("keys {start} to {end} were lost with a damaged block")
        }));
        Ok(findings)
    }

    /// Says that a repair has read all rows of a chunk. Files that it has read to their end can then wait.
    pub fn note_repaired(&self, read: &RepairRead, chunk: &RepairChunk) {
        let (space, (start, end)) = (read.range.space, key_bounds(read.range));
        let from = entry_key(space, &read.from);
        let to = chunk.next.as_ref().map_or(end, |it| entry_key(space, it));
        let mut state = self.0.state.lock();
        state.schedule.note_repaired(start, from..to, self.0.now());
    }

    /// The running and the latest tasks of the background verification.
    #[must_use]
    pub fn tasks(&self) -> Vec<Arc<Task<()>>> {
        self.0.state.lock().tasks.list()
    }

    /// What an operator has to look after.
    #[must_use]
    pub fn problem(&self) -> Option<VerifyProblem> {
        self.0.state.lock().schedule.problem(self.0.now())
    }

    /// The time for which the oldest data has not been verified; `None` while that is off or not known yet.
    #[must_use]
    pub fn unverified_age(&self) -> Option<Duration> {
        self.0.state.lock().schedule.oldest_age(self.0.now())
    }

    /// What it has done since the start.
    #[must_use]
    pub fn counters(&self) -> &VerifyCounters {
        &self.0.counters
    }

    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let interval = self.0.state.lock().schedule.interval();
        let now = metrics! {
            /// The longest time for which a data file has been neither written, verified nor read by a full repair; absent while background verification is off.
            Gauge "messina_unverified_age_seconds" = self.unverified_age().map(|age| age.as_secs()),
            /// The option `verify_interval_in_seconds`.
            Gauge "messina_verify_interval_seconds" = interval.unwrap_or_default().as_secs(),
        };
        [now, self.0.counters.counts()].concat()
    }

    /// Asks all threads to end, and returns them.
    pub(crate) fn stop(&self) -> Vec<LoopHandle> {
        let mut state = self.0.state.lock();
        state.stop();
        state.threads.iter().for_each(LoopHandle::stop);
        state.threads.clone()
    }
}

/// Stops a verification when its command is dropped, as by an abort.
struct CancelOnDrop(Arc<Cancellation>);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

impl Pool {
    /// The time since the epoch.
    fn now(&self) -> Duration {
        self.origin + self.env.clock.monotonic()
    }

    /// Makes all threads look for work, and starts the first.
    fn wake(self: &Arc<Self>, state: &mut State) {
        if state.threads.is_empty() {
            self.start_thread(state);
        }
        state.threads.iter().for_each(|it| it.waker().wake());
    }

    fn start_thread(self: &Arc<Self>, state: &mut State) {
        if !state.is_stopped && state.threads.len() < self.threads_max {
            let name = format!("verify-{}", state.threads.len());
            let body = Box::new(VerifyLoop(Arc::clone(self)));
            let thread = self.env.spawn.dedicated(&name, Priority::Background, body);
            state.threads.push(thread);
        }
    }

    /// Tells the schedule which files there are, and returns their numbers.
    fn list(&self) -> Result<Vec<u64>, backend::Error> {
        let _alone = self.save_error.lock();
        let began = self.now();
        let files = self.engine.live_files()?;
        let is_first = !self.state.lock().schedule.has_listed();
        let stored = is_first.then(|| Record::load(&self.env, &self.directory));
        let mut state = self.state.lock();
        match stored {
            Some(Ok(record)) => state.schedule.resume(record, began),
            Some(Err(error)) => {
                tracing::warn!(
                    target: LOGGER,
                    error,
                    "cannot tell when the data files were verified; verifying them again"
                );
                state.schedule.resume_without_record(began);
            }
            None => {}
        }
        state.schedule.update(&files, began);
        Ok(files.iter().map(|file| file.number).collect())
    }

    fn save(&self) {
        let mut last_error = self.save_error.lock();
        let Some(record) = self.state.lock().schedule.take_unsaved() else {
            return;
        };
        if let Err(error) = record.save(&self.env, &self.directory) {
            self.state.lock().schedule.note_unsaved();
            if last_error.record(&error) {
                tracing::warn!(target: LOGGER, %error, "failed to save the progress of verification, will retry");
            }
        } else {
            last_error.clear();
        }
    }

    /// Verifies one file, and tells the schedule.
    fn verify(
        &self,
        number: u64,
        cancellation: &Cancellation,
        read_bytes: Option<&AtomicU64>,
    ) -> Result<VerifyReport, backend::Error> {
        let (began, is_known) = (self.now(), self.engine.damage().awaits_compaction);
        let mut pacer = Pacer::start(&self.env, cancellation);
        // An engine that verifies everything at once may free no replaced file until that has ended.
        let may_pause = || number != LiveFile::REST || self.disk.state() == DiskState::Ok;
        let count = |bytes| {
            self.counters.read_bytes.add(bytes);
            if let Some(count) = read_bytes {
                count.fetch_add(bytes, Ordering::Relaxed);
            }
        };
        let mut on_read = |bytes| {
            if let Some(bytes) = pacer.read(bytes, may_pause) {
                count(bytes);
            }
        };
        let report = self
            .engine
            .verify_file(number, cancellation.flag(), &mut on_read);
        count(pacer.take_bytes());
        let finding = match &report {
            Ok(report) => report.damage.first().cloned().or_else(|| {
                let is_cut_short = !report.complete && !cancellation.is_cancelled();
                is_cut_short.then(|| "the storage engine has stopped before the end".to_owned())
            }),
            Err(backend::Error::Closed) => None,
            Err(error) => Some(error.to_string()),
        };
        let outcome = if let Some(error) = finding {
            self.counters.failures.add(1);
            tracing::warn!(
                target: LOGGER,
                error,
                "verification found a damaged or unreadable file; see docs/operations/repair.md#background-verification"
            );
            self.compactor.wake();
            Outcome::Failed { is_known }
        } else if report.as_ref().is_ok_and(|report| report.complete) {
            Outcome::Intact { began }
        } else {
            Outcome::Cancelled
        };
        let is_background = read_bytes.is_none();
        let now = self.now();
        self.state.lock().end(number, outcome, is_background, now);
        pacer.finish();
        report
    }

    fn run(self: &Arc<Self>, job: Job) {
        match job {
            Job::Save => self.save(),
            Job::List { is_requested } => {
                let listed = self.list();
                let mut state = self.state.lock();
                if is_requested {
                    state.end_listing(listed);
                } else if let Err(error) = listed {
                    tracing::warn!(target: LOGGER, %error, "failed to list the files to verify");
                }
                self.wake(&mut state);
            }
            Job::Due(number, cancellation) => drop(self.verify(number, &cancellation, None)),
            Job::Requested(number, cancellation, read_bytes) => {
                let report = self.verify(number, &cancellation, Some(&read_bytes));
                self.state.lock().end_requested(report);
            }
        }
    }
}

struct VerifyLoop(Arc<Pool>);

impl Loop for VerifyLoop {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        let pool = &self.0;
        if phase == Phase::Stopping {
            pool.save();
            return LoopPoll::Done;
        }
        let is_isolating = pool.engine.damage().awaits_compaction;
        let (mut state, now) = (pool.state.lock(), pool.now());
        let job = match state.take_job(now, is_isolating) {
            Ok(job) => job,
            Err(None) => return LoopPoll::Idle,
            Err(Some(time)) => return LoopPoll::IdleFor(time.saturating_sub(now)),
        };
        state.busy += 1;
        if state.busy == state.threads.len() && state.has_waiting_files() {
            pool.start_thread(&mut state);
        }
        drop(state);
        pool.run(job);
        pool.state.lock().busy -= 1;
        LoopPoll::Again
    }
}
