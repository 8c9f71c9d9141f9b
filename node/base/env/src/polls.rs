//! Measures the polls of a shard's tasks, and finds the long ones.
//!
//! A shard does nothing else during a poll, so a long one delays all of its requests. Only a shard with a thread of its own
//! calls [`measure_thread`]; the polls of a simulation take no time.
//!
//! # Cost
//! Two clock reads and two uncontended stores for each poll. The thread's CPU clock is a system call, so it is read at most
//! every 2 ms.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::cpu_watch::thread_time;
use crate::metrics::{Counter, Histogram, Metric, Reading};

/// A poll is long if it uses this much CPU time.
pub const LONG_POLL: Duration = Duration::from_millis(20);

/// The CPU time of a poll is known to within this.
const CPU_CLOCK_PERIOD: Duration = Duration::from_millis(2);

/// The first bucket ends here, and each other one at twice the time of the one before.
const FIRST_MICROS: u64 = 16;

/// The last but one ends at a second.
const BUCKETS: usize = 18;

/// A connection checks its time slice every few requests, so the one that took long is among the last of its poll.
const STATEMENTS_MAX: usize = 4;

thread_local! {
    static METER: RefCell<Option<PollMeter>> = const { RefCell::new(None) };
    /// The digests of the last statements of this poll, newest first; 0 is none.
    static STATEMENTS: Cell<[u64; STATEMENTS_MAX]> = const { Cell::new([0; STATEMENTS_MAX]) };
}

/// The polls of one shard. Only its thread writes them.
#[derive(Debug, Default)]
pub struct PollStats {
    counts: [AtomicU64; BUCKETS],
    nanos: AtomicU64,
    /// The number of long polls.
    pub long: Counter,
}

impl PollStats {
    fn record(&self, took: Duration) {
        // With one writer, no locked instruction is needed.
        let add = |sum: &AtomicU64, more: u64| {
            let before = sum.load(Ordering::Relaxed);
            sum.store(before.wrapping_add(more), Ordering::Relaxed);
        };
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        let doublings = (nanos / (FIRST_MICROS * 1_000)).checked_ilog2();
        let bucket = doublings.map_or(0, |doublings| doublings as usize + 1);
        if let Some(count) = self.counts.get(bucket.min(BUCKETS - 1)) {
            add(count, 1);
        }
        add(&self.nanos, nanos);
    }

    fn histogram(&self) -> Histogram {
        let ends = (0..BUCKETS - 1).map(|index| (FIRST_MICROS << index) as f64 / 1e6);
        let counts = self.counts.iter().map(|one| one.load(Ordering::Relaxed));
        Histogram {
            sum: self.nanos.load(Ordering::Relaxed) as f64 / 1e9,
            buckets: ends.chain([f64::INFINITY]).zip(counts).collect(),
        }
    }

    /// The metrics of the shard's polls.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        vec![
            Metric::new(
                "messina_shard_poll_seconds",
                "Duration of the polls of the shard's tasks, during which its other work waits",
                Reading::Histogram(self.histogram()),
            ),
            Metric::new(
                "messina_shard_long_polls_total",
                "Polls of the shard's tasks that used at least 20 ms of CPU time",
                self.long.read(),
            ),
        ]
    }
}

/// A poll that has used at least [`LONG_POLL`] of CPU time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LongPoll {
    /// The name of its task.
    pub task: String,
    /// How long it took.
    pub took: Duration,
    /// How much of that the thread has run, at least.
    pub cpu: Duration,
    /// The digests of the last statements that it worked on, newest first.
    pub statements: Vec<u64>,
}

struct PollMeter {
    stats: Arc<PollStats>,
    report: Box<dyn Fn(LongPoll)>,
    /// When the CPU clock was last read, and what it showed.
    cpu_read_at: Instant,
    cpu: Duration,
    /// The time of the polls since then.
    polled: Duration,
}

impl PollMeter {
    /// Returns the CPU time of the poll if that is long.
    fn record(
        &mut self,
        took: Duration,
        now: Instant,
        cpu_clock: impl FnOnce() -> Duration,
    ) -> Option<Duration> {
        self.stats.record(took);
        if now < self.cpu_read_at + CPU_CLOCK_PERIOD {
            self.polled += took;
            return None;
        }
        self.cpu_read_at = now;
        let before = std::mem::replace(&mut self.cpu, cpu_clock());
        let others = std::mem::take(&mut self.polled);
        // A thread that was preempted has taken long too, but no statement is to blame.
        let cpu = self.cpu.saturating_sub(before + others).min(took);
        (cpu >= LONG_POLL).then_some(cpu)
    }

    #[cold]
    fn report_long(&self, task: String, took: Duration, cpu: Duration) {
        self.stats.long.add(1);
        let statements = STATEMENTS.get().into_iter().filter(|digest| *digest != 0);
        (self.report)(LongPoll {
            task,
            took,
            cpu,
            statements: statements.collect(),
        });
    }
}

/// Measures the polls of all [`TaskGroup`](crate::TaskGroup)s of this thread from now on, and reports the long ones.
pub fn measure_thread(stats: Arc<PollStats>, report: Box<dyn Fn(LongPoll)>) {
    METER.set(Some(PollMeter {
        stats,
        report,
        cpu_read_at: Instant::now(),
        cpu: thread_time(),
        polled: Duration::ZERO,
    }));
}

/// Notes that the present poll has worked on the statement with this digest; 0 is none.
#[inline]
pub fn note_statement(digest: u64) {
    let [first, second, third, _] = STATEMENTS.get();
    if digest != first && digest != 0 {
        STATEMENTS.set(if digest == second {
            [digest, first, third, 0]
        } else if digest == third {
            [digest, first, second, 0]
        } else {
            [digest, first, second, third]
        });
    }
}

/// Begins a poll. Returns `None` if this thread is not measured.
#[inline]
pub(crate) fn begin() -> Option<Instant> {
    STATEMENTS.set([0; STATEMENTS_MAX]);
    METER.with_borrow(Option::is_some).then(Instant::now)
}

/// Ends the poll that began at `start`.
#[inline]
pub(crate) fn end(start: Instant, task: impl FnOnce() -> String) {
    let now = Instant::now();
    let took = now.saturating_duration_since(start);
    METER.with_borrow_mut(|meter| {
        if let Some(meter) = meter
            && let Some(cpu) = meter.record(took, now, thread_time)
        {
            meter.report_long(task(), took, cpu);
        }
    });
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::*;
    use crate::TaskGroup;
    use crate::spawn::local_runtime;

    #[test]
    fn a_poll_is_long_only_if_its_own_cpu_time_is() {
        let (ms, start) = (Duration::from_millis, Instant::now());
        let mut meter = PollMeter {
            stats: Arc::default(),
            report: Box::new(|_| ()),
            cpu_read_at: start,
            cpu: Duration::ZERO,
            polled: Duration::ZERO,
        };
        // The host is busy.
        assert_eq!(meter.record(ms(100), start + ms(100), || ms(3)), None);
        // The CPU time of a short poll is not blamed on the next one.
        assert_eq!(meter.record(ms(1), start + ms(101), || ms(4)), None);
        assert_eq!(meter.record(ms(50), start + ms(151), || ms(23)), None);
        let long = meter.record(ms(30), start + ms(200), || ms(48));
        assert_eq!(long, Some(ms(25)));
        let buckets = meter.stats.histogram().buckets;
        let below = |most: f64| -> u64 {
            let below = buckets.iter().filter(|(end, _)| *end <= most);
            below.map(|(_, count)| count).sum()
        };
        assert_eq!([0.001, 0.002, 0.04, 1.0].map(below), [0, 1, 2, 4]);
    }

    #[test]
    fn a_long_poll_is_reported_with_its_task_and_statements() {
        local_runtime().unwrap().block_on(async {
            let (stats, reported) = (Arc::<PollStats>::default(), Rc::new(Cell::new(None)));
            let last = Rc::clone(&reported);
            let report = move |poll: LongPoll| last.set(Some(poll));
            measure_thread(Arc::clone(&stats), Box::new(report));
            let group = TaskGroup::new("shard 0");
            let (done, ended) = tokio::sync::oneshot::channel();
            let work = async move {
                note_statement(5);
                tokio::task::yield_now().await;
                [7, 0, 9, 7].into_iter().for_each(note_statement);
                let end = thread_time() + LONG_POLL * 2;
                while thread_time() < end {
                    std::hint::spin_loop();
                }
                done.send(()).unwrap();
            };
            group.spawn("hog", work).unwrap();
            ended.await.unwrap();
            let poll = reported.take().unwrap();
            assert_eq!((&*poll.task, poll.statements), ("hog", vec![7, 9]));
            assert_eq!(stats.long.get(), 1);
        });
    }
}
