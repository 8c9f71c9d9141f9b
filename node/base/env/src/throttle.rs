//! The throttle of a background job, and the budget that all jobs of a node share.
//!
//! A job works in steps, and pauses after each for long enough to stay within its *share* of the
//! node's time. On an idle node that is the share that the job asks for. While clients keep the
//! node busy, the jobs divide the limit of the [`BackgroundBudget`] evenly, and what a modest job
//! leaves goes to the others. Every job keeps a share, so none starves, and one with long steps
//! does not hold up one with short steps.
//!
//! The limit grows with the number of shards. A job whose steps run in parallel, such as the streams
//! of all shards, can thus have the time of several threads.
//!
//! # Cost
//! Requests pay nothing, because the budget samples counters that they keep anyway. A job takes one
//! lock for each step. There is no timer besides the pauses.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::metrics::{Counter, Metric};

/// Shares are counted in millionths of a thread's time, so that many jobs can divide one percent.
const WHOLE: u32 = 1_000_000;
const PERCENT: u32 = WHOLE / 100;
/// A job asks for this share if it takes all the threads that it can get.
const UNLIMITED: u32 = u32::MAX;

/// The request rate is measured over at least this time.
pub(crate) const SAMPLE_PERIOD: Duration = Duration::from_millis(100);
/// Clients keep a node busy from this rate on. Heartbeats and monitoring stay below it.
const BUSY_REQUESTS_PER_SHARD_AND_SECOND: u128 = 100;
/// The budget stretches no pause beyond this. A step that would need more has waited, not worked.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// What the budget reads from its node.
#[derive(Clone, Copy, Debug)]
pub struct ClientLoad {
    /// The client requests that all shards have received since the start.
    pub requests: u64,
    /// The number of shards.
    pub shards: usize,
    /// The percentage of the shards' time that all jobs get while the node is busy; 0 is no limit.
    pub limit_percent: u32,
}

type ReadLoad = Box<dyn Fn() -> ClientLoad + Send>;

crate::counters! {
    /// What the throttled jobs of a node have done.
    pub struct BudgetCounters {
        /// Time that throttled background jobs have spent in their steps, including waits for replicas.
        work_micros: Counter = "messina_background_work_microseconds_total",
        /// Time that throttled background jobs have paused for clients, beyond their usual pauses.
        yielded_micros: Counter = "messina_background_yielded_microseconds_total",
    }
}

/// The time that the background jobs of one node may take together. A clone is the same budget.
#[derive(Clone, Default)]
pub struct BackgroundBudget(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    counters: BudgetCounters,
}

#[derive(Default)]
struct State {
    /// The jobs in ascending order of the shares that they ask for.
    jobs: Vec<Job>,
    last_id: u64,
    clients: Option<Clients>,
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

/// The latest sample of the client load.
struct Clients {
    read: ReadLoad,
    sampled: Instant,
    requests: u64,
    is_cpu_short: bool,
    /// The share of all jobs together, while the node is busy.
    limit: Option<u32>,
}

impl BackgroundBudget {
    /// Tells the budget where to read the client load. Until then the node counts as idle.
    pub fn watch_clients(&self, read: impl Fn() -> ClientLoad + Send + 'static) {
        self.0.state.lock().clients = Some(Clients {
            sampled: Instant::now(),
            requests: read().requests,
            read: Box::new(read),
            is_cpu_short: false,
            limit: None,
        });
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
        &self.0.counters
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
        [now, self.0.counters.counts()].concat()
    }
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
    fn pay(&mut self, work: Duration, share_max: Option<u32>, now: Instant) -> Duration {
        let Some(share) = share_max.filter(|share| *share < self.wanted) else {
            self.paid_until = None;
            return Duration::ZERO;
        };
        let cost = work.saturating_mul(WHOLE) / share;
        // The time of the step itself pays too, unless earlier steps have used it.
        let pause = match self.paid_until {
            Some(paid) if paid > now => cost.saturating_add(paid - now),
            Some(paid) => cost.saturating_sub(work.min(now - paid)),
            None => cost.saturating_sub(work),
        };
        let pause = pause.min(PAUSE_MAX);
        self.paid_until = Some(now + pause);
        pause
    }
}

impl Clients {
    /// Takes a sample if one is due, and returns the limit that applies now.
    fn limit(&mut self, now: Instant) -> Option<u32> {
        let period = now.saturating_duration_since(self.sampled);
        if period >= SAMPLE_PERIOD {
            let load = (self.read)();
            let requests = u128::from(load.requests.saturating_sub(self.requests));
            let busy_from = if std::mem::take(&mut self.is_cpu_short) {
                1
            } else {
                BUSY_REQUESTS_PER_SHARD_AND_SECOND * load.shards as u128 * period.as_millis()
                    / 1_000
            };
            let shards = u32::try_from(load.shards).unwrap_or(u32::MAX);
            let limit = load.limit_percent.saturating_mul(PERCENT);
            self.limit = (requests >= busy_from && limit > 0).then(|| limit.saturating_mul(shards));
            (self.sampled, self.requests) = (now, load.requests);
        }
        self.limit
    }
}

/// Keeps one background job within its share of the [`BackgroundBudget`].
#[derive(Debug)]
pub struct Throttle {
    budget: BackgroundBudget,
    id: u64,
}

impl Throttle {
    /// Accounts for a step that took `work`, and returns how long the job must now pause.
    #[must_use]
    pub fn charge(&self, work: Duration) -> Duration {
        self.charge_weighted(work, work)
    }

    /// As [`Self::charge`], for one of several parts of a job that has a percentage. To stay within
    /// that, the part pauses as if it had taken `weighted`, the work of all.
    #[must_use]
    pub fn charge_weighted(&self, work: Duration, weighted: Duration) -> Duration {
        self.charge_within(Duration::MAX, work, weighted)
    }

    fn charge_within(&self, pause_max: Duration, work: Duration, weighted: Duration) -> Duration {
        let (shared, now) = (&self.budget.0, Instant::now());
        let mut state = shared.state.lock();
        state.remove_ended(now);
        let limit = state.clients.as_mut().and_then(|one| one.limit(now));
        let share_max = limit.and_then(|limit| state.share_max(limit));
        let job = state.job(self.id);
        let usual = pause_for(weighted, job.wanted);
        let pause = usual.max(job.pay(work, share_max, now));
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

    /// Runs a step, accounts for all of its time, and then pauses if that is due.
    ///
    /// # Cancel safety
    /// As safe as `step`, whose output is lost if it is cancelled in the pause.
    pub async fn pace<T>(&self, step: impl Future<Output = T>) -> T {
        self.pace_within(Duration::MAX, step).await
    }

    /// As [`Self::pace`], with a limit for the pause. The following steps make up for the rest.
    ///
    /// # Cancel safety
    /// As that of [`Self::pace`].
    pub async fn pace_within<T>(&self, pause_max: Duration, step: impl Future<Output = T>) -> T {
        let began = Instant::now();
        let output = step.await;
        let work = began.elapsed();
        let pause = self.charge_within(pause_max, work, work);
        if !pause.is_zero() {
            sleep(pause).await;
        }
        output
    }

    /// Reports that flushes compete for the CPU. Even a few requests would wait for it then, so in
    /// the next sample any request makes the node busy.
    pub fn report_cpu_shortage(&self) {
        if let Some(clients) = &mut self.budget.0.state.lock().clients {
            clients.is_cpu_short = true;
        }
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.budget.0.state.lock().job(self.id).throttles -= 1;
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
