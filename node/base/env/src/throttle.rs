//! The budget that the background jobs of a node share, and the throttle of one job.
//!
//! On a shard, jobs are one class of the scheduler, with [`BackgroundBudget::share`]. They never pause there.
//!
//! On other threads, a job works in steps, and pauses after each for long enough to stay within its *share* of the
//! node's time. On an idle node that is the share that the job asks for, in wall time. While requests wait
//! for a shard, the jobs divide the limit of the [`BackgroundBudget`] evenly, in CPU time, and what a modest job
//! leaves goes to the others. Every job keeps a share, so none starves, and one with long steps
//! does not hold up one with short steps.
//!
//! The limit grows with the number of shards. A job whose steps run in parallel, such as the streams
//! of all shards, can thus have the time of several threads.
//!
//! # Cost
//! Requests pay nothing, because the budget samples counters that the schedulers keep anyway. A job takes one
//! lock and a few reads of its thread's clock for each step. There is no timer besides the pauses.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::cpu_watch::CpuWatch;
use crate::metrics::{Counter, Metric};
use crate::scheduler::Share;
use crate::spawn::{OffloadError, Spawn, offload};

/// Shares are counted in millionths of a thread's time, so that many jobs can divide one percent.
const WHOLE: u32 = 1_000_000;
const PERCENT: u32 = WHOLE / 100;
/// A job asks for this share if it takes all the threads that it can get.
const UNLIMITED: u32 = u32::MAX;

/// The weight of a service level with all shares.
const LEVEL_WEIGHT: u32 = 1_000;

/// The waits of requests are measured over at least this time.
const SAMPLE_PERIOD: Duration = Duration::from_millis(100);
/// A node is busy if the waits on one of its shards add up to this part of the time. A rare stall stays below it.
const BUSY_WAIT_DIVISOR: u32 = 20;
/// The budget stretches no pause beyond this, so that no job counts as stalled.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// About what a flush worker takes to write a byte of rows into the engine.
const IMPORT_NANOS_PER_BYTE: u64 = 10;

crate::counters! {
    /// What the background jobs of a node have done.
    pub struct BudgetCounters {
        /// Time that background jobs have worked: their turns on the shards, and the CPU time of their steps on other threads.
        work_micros: Counter = "messina_background_work_microseconds_total",
        /// Time that background jobs off the shards have paused because requests were waiting, beyond their usual pauses.
        yielded_micros: Counter = "messina_background_yielded_microseconds_total",
    }
}

/// The time that the background jobs of one node may take together. A clone is the same budget.
#[derive(Clone, Default)]
pub struct BackgroundBudget(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    counters: BudgetCounters,
    share: Arc<Share>,
    /// Whether its threads have CPU clocks, which those of a simulation lack.
    is_real: bool,
}

impl Default for Shared {
    fn default() -> Self {
        Self {
            state: Mutex::default(),
            counters: BudgetCounters::default(),
            share: Arc::new(Share::background()),
            is_real: false,
        }
    }
}

#[derive(Default)]
struct State {
    /// The jobs in ascending order of the shares that they ask for.
    jobs: Vec<Job>,
    last_id: u64,
    load: Load,
    /// How much of the time of the shards' class is in the counter of work.
    counted_shard_micros: u64,
}

struct Job {
    id: u64,
    /// The parts of a job that run in parallel find it by this name.
    name: Option<&'static str>,
    wanted: u32,
    /// The time at which its share of the limit has paid for all its steps.
    paid_until: Option<Instant>,
    /// A job keeps its share until its last pause is over, even if its throttles are dropped.
    paused_until: Instant,
    throttles: usize,
}

/// The latest sample of the waits of requests.
#[derive(Default)]
struct Load {
    /// The counter of each shard, and what it was at the sample.
    delays: Vec<(Arc<Counter>, u64)>,
    sampled: Option<Instant>,
    is_busy: bool,
    /// A test says that requests wait.
    is_always_busy: bool,
    limit_percent: u32,
}

impl BackgroundBudget {
    pub(crate) fn on_real_threads() -> Self {
        Self(Arc::new(Shared {
            is_real: true,
            ..Shared::default()
        }))
    }

    /// The level in which the jobs take their turns on a shard.
    #[must_use]
    pub fn share(&self) -> Arc<Share> {
        Arc::clone(&self.0.share)
    }

    /// Sets the percentage of a busy shard's time that the jobs get. It is 0 at first, which is no limit.
    pub fn set_limit(&self, percent: u32) {
        self.0.state.lock().load.limit_percent = percent;
        self.0.share.set_weight(weight_of(percent));
    }

    /// Adds a shard, by the microseconds that its requests have waited.
    pub fn watch_shard(&self, delay_micros: Arc<Counter>) {
        let (load, so_far) = (&mut self.0.state.lock().load, delay_micros.get());
        load.delays.push((delay_micros, so_far));
        load.sampled.get_or_insert_with(Instant::now);
    }

    #[cfg(feature = "simulation")]
    fn simulate_waits(&self) {
        self.0.state.lock().load.is_always_busy = true;
    }

    /// Begins to measure a step on the calling thread.
    #[must_use]
    pub fn cpu_watch(&self) -> CpuWatch {
        CpuWatch::start(self.0.is_real)
    }

    /// As [`offload`], and also returns the CPU time of the job.
    ///
    /// # Errors
    /// As [`offload`].
    ///
    /// # Cancel safety
    /// As that of [`offload`].
    pub async fn measure<T: Send + 'static>(
        &self,
        spawn: &Arc<dyn Spawn>,
        name: &'static str,
        job: impl FnOnce() -> T + Send + 'static,
    ) -> Result<(T, Duration), OffloadError> {
        let mut watch = self.cpu_watch();
        let measured = move || {
            watch.resume();
            (job(), watch.cpu_time())
        };
        offload(spawn, name, measured).await
    }

    /// Returns the throttle of a job that takes at most `percent` of a thread's time, even on an
    /// idle node. The job has a part of the budget until the throttle is dropped.
    ///
    /// # Panics
    /// The percentage is not from 1 to 100.
    #[must_use]
    pub fn throttle(&self, percent: u32) -> Throttle {
        self.join(None, share_of(percent))
    }

    /// As [`Self::throttle`], for one part of the job with this name. All parts together have the
    /// share of one job, however many there are.
    ///
    /// # Panics
    /// The percentage is not from 1 to 100, or differs from that of the other parts.
    #[must_use]
    pub fn shared_throttle(&self, name: &'static str, percent: u32) -> Throttle {
        self.join(Some(name), share_of(percent))
    }

    /// As [`Self::shared_throttle`], for a job whose parts never pause on an idle node.
    #[must_use]
    pub fn parallel_throttle(&self, name: &'static str) -> Throttle {
        self.join(Some(name), UNLIMITED)
    }

    fn join(&self, name: Option<&'static str>, wanted: u32) -> Throttle {
        let (mut state, now) = (self.0.state.lock(), Instant::now());
        state.remove_ended(now);
        let mut jobs = state.jobs.iter_mut();
        let id = if let Some(job) = jobs.find(|job| name.is_some() && job.name == name) {
            assert_eq!(job.wanted, wanted, "the parts of {name:?} differ");
            job.throttles += 1;
            job.id
        } else {
            state.add(name, wanted, now)
        };
        Throttle {
            budget: self.clone(),
            id,
        }
    }

    /// Returns what the jobs have done since the start.
    #[must_use]
    pub fn counters(&self) -> &BudgetCounters {
        let mut state = self.0.state.lock();
        let on_shards = self.0.share.counters.micros.get();
        let counted = std::mem::replace(&mut state.counted_shard_micros, on_shards);
        let counters = &self.0.counters;
        counters.work_micros.add(on_shards.saturating_sub(counted));
        counters
    }

    /// Returns how many jobs have a part of the budget.
    #[must_use]
    pub fn jobs(&self) -> usize {
        let mut state = self.0.state.lock();
        state.remove_ended(Instant::now());
        state.jobs.len()
    }

    /// Returns the metrics of the budget.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        let now = crate::metrics! {
            /// Background jobs that share the budget for background work.
            Gauge "messina_background_jobs" = self.jobs(),
        };
        [now, self.counters().counts()].concat()
    }
}

/// Makes a budget see requests that wait from now on. A node whose own shards it does not watch has one shard.
#[cfg(feature = "simulation")]
pub async fn keep_busy(budget: &BackgroundBudget, limit_percent: u32) {
    budget.set_limit(limit_percent);
    budget.simulate_waits();
    sleep(SAMPLE_PERIOD).await;
}

impl fmt::Debug for BackgroundBudget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackgroundBudget").finish_non_exhaustive()
    }
}

impl State {
    fn add(&mut self, name: Option<&'static str>, wanted: u32, now: Instant) -> u64 {
        self.last_id += 1;
        let at = self.jobs.partition_point(|job| job.wanted <= wanted);
        let job = Job {
            id: self.last_id,
            name,
            wanted,
            paid_until: None,
            paused_until: now,
            throttles: 1,
        };
        self.jobs.insert(at, job);
        self.last_id
    }

    fn remove_ended(&mut self, now: Instant) {
        self.jobs
            .retain(|job| job.throttles > 0 || job.paused_until > now);
    }

    /// Returns the largest share that a job may have, if `limit` is not enough for all.
    fn share_max(&self, limit: u32) -> Option<u32> {
        let (mut left, mut jobs) = (limit, u32::try_from(self.jobs.len()).unwrap_or(u32::MAX));
        for job in &self.jobs {
            if job.wanted > left / jobs {
                return Some((left / jobs).max(1));
            }
            (left, jobs) = (left - job.wanted, jobs - 1);
        }
        None
    }

    fn job(&mut self, id: u64) -> &mut Job {
        let job = self.jobs.iter_mut().find(|job| job.id == id);
        job.unwrap_or_else(|| unreachable!("a job is listed for as long as its throttle exists"))
    }
}

impl Job {
    /// Adds a step that ends now to the job's debt, and returns the time until that is paid. Steps
    /// that run in parallel are paid one after the other, so their sum keeps to the share.
    fn pay(
        &mut self,
        work: Duration,
        elapsed: Duration,
        share_max: Option<u32>,
        now: Instant,
    ) -> Duration {
        let Some(share) = share_max.filter(|share| *share < self.wanted) else {
            self.paid_until = None;
            return Duration::ZERO;
        };
        let cost = work.saturating_mul(WHOLE) / share;
        // The time of the step itself pays too, with its waits, unless earlier steps have used it.
        let elapsed = elapsed.max(work);
        let pause = match self.paid_until {
            Some(paid) if paid > now => cost.saturating_add(paid - now),
            Some(paid) => cost.saturating_sub(elapsed.min(now - paid)),
            None => cost.saturating_sub(elapsed),
        };
        let pause = pause.min(PAUSE_MAX);
        self.paid_until = Some(now + pause);
        pause
    }
}

impl Load {
    /// Takes a sample if one is due, and returns the share of all jobs together if requests wait.
    fn limit(&mut self, now: Instant) -> Option<u32> {
        let period = now.saturating_duration_since(self.sampled.unwrap_or(now));
        if period >= SAMPLE_PERIOD {
            let mut longest: u64 = 0;
            for (counter, sampled) in &mut self.delays {
                let before = std::mem::replace(sampled, counter.get());
                longest = (*sampled).saturating_sub(before).max(longest);
            }
            self.is_busy = longest >= micros(period / BUSY_WAIT_DIVISOR);
            self.sampled = Some(now);
        }
        let shards = u32::try_from(self.delays.len().max(1)).unwrap_or(u32::MAX);
        let limit = self.limit_percent.saturating_mul(PERCENT);
        ((self.is_busy || self.is_always_busy) && limit > 0).then(|| limit.saturating_mul(shards))
    }
}

/// Keeps one background job within its share of the [`BackgroundBudget`].
#[derive(Debug)]
pub struct Throttle {
    budget: BackgroundBudget,
    id: u64,
}

impl Throttle {
    /// Accounts for a step that took `work` of CPU time, and returns how long the job must now pause.
    #[must_use]
    pub fn charge(&self, work: Duration) -> Duration {
        self.charge_weighted(work, work)
    }

    /// As [`Self::charge`], for the step that `watch` has measured.
    #[must_use]
    pub fn charge_step(&self, watch: &CpuWatch) -> Duration {
        self.charge_weighted(watch.cpu_time(), watch.wall_time())
    }

    /// As [`Self::charge`], for rows that were imported. A flush worker does that between its flushes, so the time is an estimate.
    #[must_use]
    pub fn charge_import(&self, bytes: u64) -> Duration {
        self.charge(Duration::from_nanos(
            bytes.saturating_mul(IMPORT_NANOS_PER_BYTE),
        ))
    }

    /// As [`Self::charge`], for a step whose wall time is `weighted`. A job that has a percentage keeps to it by that time, so
    /// one of several parts passes the time of all.
    #[must_use]
    pub fn charge_weighted(&self, work: Duration, weighted: Duration) -> Duration {
        self.charge_within(Duration::MAX, work, weighted)
    }

    fn charge_within(&self, pause_max: Duration, work: Duration, weighted: Duration) -> Duration {
        let (shared, now) = (&self.budget.0, Instant::now());
        let mut state = shared.state.lock();
        state.remove_ended(now);
        let limit = state.load.limit(now);
        let share_max = limit.and_then(|limit| state.share_max(limit));
        let job = state.job(self.id);
        let usual = pause_for(weighted, job.wanted);
        let pause = usual.max(job.pay(work, weighted, share_max, now));
        job.paused_until = job.paused_until.max(now + pause.min(PAUSE_MAX));
        drop(state);
        let (usual, pause) = (usual.min(pause_max), pause.min(pause_max));
        shared.counters.work_micros.add(micros(work));
        shared.counters.yielded_micros.add(micros(pause - usual));
        pause
    }

    /// Accounts for a step that took `work`, and pauses. It yields to other tasks even if no pause
    /// is due.
    ///
    /// # Cancel safety
    /// Safe; the rest of the pause is left out.
    pub async fn pause(&self, work: Duration) {
        match self.charge(work) {
            Duration::ZERO => tokio::task::yield_now().await,
            pause => sleep(pause).await,
        }
    }

    /// Runs a step on an offload thread, accounts for its CPU time, and then pauses if that is due.
    ///
    /// # Errors
    /// As [`offload`].
    ///
    /// # Cancel safety
    /// As that of [`offload`]; the output is also lost if it is cancelled in the pause.
    pub async fn offload<T: Send + 'static>(
        &self,
        spawn: &Arc<dyn Spawn>,
        name: &'static str,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, OffloadError> {
        self.offload_within(Duration::MAX, spawn, name, step).await
    }

    /// As [`Self::offload`], with a limit for the pause. The following steps make up for the rest.
    ///
    /// # Errors
    /// As [`offload`].
    ///
    /// # Cancel safety
    /// As that of [`Self::offload`].
    pub async fn offload_within<T: Send + 'static>(
        &self,
        pause_max: Duration,
        spawn: &Arc<dyn Spawn>,
        name: &'static str,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, OffloadError> {
        let began = Instant::now();
        let (output, work) = self.budget.measure(spawn, name, step).await?;
        let pause = self.charge_within(pause_max, work, began.elapsed());
        if !pause.is_zero() {
            sleep(pause).await;
        }
        Ok(output)
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.budget.0.state.lock().job(self.id).throttles -= 1;
    }
}

/// The weight that has so many percent of a shard beside a level with all shares. No class outweighs such a level.
fn weight_of(percent: u32) -> u32 {
    if (1..50).contains(&percent) {
        LEVEL_WEIGHT * percent / (100 - percent)
    } else {
        LEVEL_WEIGHT
    }
}

fn share_of(percent: u32) -> u32 {
    assert!((1..=100).contains(&percent), "a share of {percent}%");
    percent * PERCENT
}

/// Returns the pause after which `work` is `share` of the time.
fn pause_for(work: Duration, share: u32) -> Duration {
    work.saturating_mul(WHOLE.saturating_sub(share)) / share
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
