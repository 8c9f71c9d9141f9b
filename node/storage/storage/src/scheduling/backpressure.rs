//! Write backpressure and the memory budget of memtables: when to seal one, and how long to delay a write.
//!
//! A write is delayed the longer the more is unflushed, or the more runs wait to be compacted, so that writers slow down
//! smoothly to what flushes and compactions can take, instead of running into a wall. When memory is full they wait for a
//! flush, at most [`ADMISSION_TIMEOUT`]. Without the second rule flushes would at some number of runs wait for a whole compaction,
//! for seconds, and all writers with them. If the engine tells which key ranges are behind, only the shards that write to them
//! are delayed.

use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use backend::{Backlog, Engine, Published};
use cql_types::{Space, Token};
use parking_lot::Mutex;

use crate::layout::key::SpaceToken;
use crate::spaces::tablets::position_of;

/// Nothing is delayed below this part of a limit, in permille.
pub(crate) const UNTHROTTLED: u64 = 500;
/// The square of how far a limit can be over [`UNTHROTTLED`].
const OVER_MAX_SQUARED: u32 = 500 * 500;
/// The longest delay of a write before the limit is reached.
const DELAY_MAX: Duration = Duration::from_millis(40);
/// How long a write waits at the limit before it is refused.
pub(crate) const ADMISSION_TIMEOUT: Duration = Duration::from_secs(5);
/// A memtable is sealed when it takes this part of the limit, in percent.
const SEAL_PERCENT: u64 = 25;

/// The step before a write is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Admission {
    Now,
    After(Duration),
    /// When something was flushed.
    Wait,
}

/// How far compactions are behind, in permille of what makes flushes wait for them.
#[derive(Debug)]
pub(crate) struct CompactionBacklog {
    /// This is the backlog of the key range that is furthest behind.
    permille: AtomicU64,
    /// The congestion is up to date only while writes are delayed.
    congestion: Published<Arc<Congestion>, Arc<Congestion>>,
    /// Without this lock, an older look could be stored last, and delay writes until the next flush.
    updating: Mutex<()>,
    /// A flush has failed while the engine had damage that awaits a compaction.
    has_blocked_flush: AtomicBool,
}

/// The key ranges that delay writes, each with its backlog.
#[derive(Debug, Default)]
struct Congestion {
    /// The backlog of the keys that any flush may write.
    everywhere: u64,
    /// They are disjoint, and ascend.
    ranges: Vec<(Range<SpaceToken>, u64)>,
}

impl Congestion {
    fn of(backlogs: Vec<Backlog>, runs_limit: u64) -> Self {
        let mut congestion = Self::default();
        for Backlog { start, end, runs } in backlogs {
            let (start, behind) = (position_of(&start), permille(runs, runs_limit));
            if start.space().is_for_data() {
                let end = end.map_or(SpaceToken::after(Space::CLEANUP), |end| position_of(&end));
                congestion.ranges.push((start..end, behind));
            } else {
                congestion.everywhere = congestion.everywhere.max(behind);
            }
        }
        congestion
    }

    fn at(&self, position: Option<SpaceToken>) -> u64 {
        let behind = position.and_then(|at| {
            let index = self.ranges.partition_point(|(range, _)| range.end <= at);
            let (range, behind) = self.ranges.get(index)?;
            range.contains(&at).then_some(*behind)
        });
        self.everywhere.max(behind.unwrap_or(0))
    }
}

impl Default for CompactionBacklog {
    fn default() -> Self {
        Self {
            permille: AtomicU64::new(0),
            congestion: Published::new(Arc::default()),
            updating: Mutex::new(()),
            has_blocked_flush: AtomicBool::new(false),
        }
    }
}

impl CompactionBacklog {
    /// Looks again; code that changes the runs of the engine calls it.
    pub(crate) fn update(&self, engine: &dyn Engine) {
        let _alone = self.updating.lock();
        let stats = engine.stats();
        let limit = stats.runs_limit.unwrap_or(u64::MAX);
        self.set(stats.runs, limit, |runs| engine.backlog_above(runs));
    }

    fn set(&self, runs: u64, limit: u64, above: impl FnOnce(u64) -> Option<Vec<Backlog>>) {
        let behind = permille(runs, limit);
        if behind > UNTHROTTLED {
            let congestion = match above(limit.saturating_mul(UNTHROTTLED) / 1000) {
                Some(backlogs) => Congestion::of(backlogs, limit),
                None => Congestion {
                    everywhere: behind,
                    ranges: Vec::new(),
                },
            };
            self.congestion.replace(Arc::new(congestion));
        }
        self.permille.store(behind, Ordering::Release);
    }

    pub(crate) fn note_blocked_flush(&self) {
        self.has_blocked_flush.store(true, Ordering::Release);
    }

    /// Whether a flush may need a bad sector, and so fails until a compaction has given that up.
    pub(crate) fn blocks_flushes(&self, engine: &dyn Engine) -> bool {
        let is_blocked = self.has_blocked_flush.swap(false, Ordering::AcqRel)
            && engine.damage().awaits_compaction;
        if is_blocked {
            self.note_blocked_flush();
        }
        is_blocked
    }

    /// Whether compactions must go before other background work, or they would soon delay writes.
    pub(crate) fn is_growing(&self) -> bool {
        /// The limit is in permille of the runs that make flushes wait.
        const BACKLOG_MAX: u64 = 250;
        self.permille() >= BACKLOG_MAX
    }

    pub(crate) fn delays_writes(&self) -> bool {
        self.permille() > UNTHROTTLED
    }

    pub(crate) fn permille(&self) -> u64 {
        self.permille.load(Ordering::Acquire)
    }
}

/// The most congested place that the active memtable of a shard has a row for.
#[derive(Default)]
pub(crate) struct ShardBacklog(Cell<Option<SpaceToken>>);

impl ShardBacklog {
    #[inline]
    pub(crate) fn note_write(&self, node: &CompactionBacklog, space: Space, token: Token) {
        if node.delays_writes() {
            let written = Some(SpaceToken::new(space, token));
            let is_worse = |all: &Arc<Congestion>| all.at(written) > all.at(self.0.get());
            if node.congestion.with(Arc::clone, is_worse) {
                self.0.set(written);
            }
        }
    }

    /// The shard begins a new memtable.
    pub(crate) fn clear(&self) {
        self.0.set(None);
    }

    /// The backlog by which the shard's writes are delayed.
    #[inline]
    pub(crate) fn permille(&self, node: &CompactionBacklog) -> u64 {
        if !node.delays_writes() {
            return 0;
        }
        node.congestion.with(Arc::clone, |all| all.at(self.0.get()))
    }
}

/// The memory budget for unflushed rows of one shard.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemtableBudget {
    pub(crate) limit_bytes: u64,
}

impl MemtableBudget {
    /// How near memory or `backlog` is to its limit. Both are in permille.
    pub(crate) fn pressure(self, unflushed_bytes: u64, backlog: u64) -> u64 {
        permille(unflushed_bytes, self.limit_bytes).max(backlog)
    }

    pub(crate) fn admission(self, unflushed_bytes: u64, backlog: u64) -> Admission {
        if unflushed_bytes >= self.limit_bytes {
            return Admission::Wait;
        }
        let full = self.pressure(unflushed_bytes, backlog);
        // Quadratic: hardly anything at first, all of it at the limit.
        let over = u32::try_from(full.clamp(UNTHROTTLED, 1000) - UNTHROTTLED).unwrap_or(0);
        match over {
            0 => Admission::Now,
            over => Admission::After(DELAY_MAX * (over * over) / OVER_MAX_SQUARED),
        }
    }

    /// When a memtable of so many bytes is to be sealed.
    pub(crate) fn is_full(self, active_bytes: u64) -> bool {
        active_bytes > (self.limit_bytes / 100 * SEAL_PERCENT).max(1)
    }
}

/// `part` of `whole`, in permille.
fn permille(part: u64, whole: u64) -> u64 {
    part.saturating_mul(1000) / whole.max(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::key::first_key;

    #[test]
    fn delays_grow_smoothly_up_to_the_limit() {
        let budget = MemtableBudget {
            limit_bytes: 10_000,
        };
        let delay = |unflushed, backlog| match budget.admission(unflushed, backlog) {
            Admission::Now => Duration::ZERO,
            Admission::After(time) => time,
            Admission::Wait => panic!("{unflushed} of 10,000 bytes have to wait"),
        };
        let of_memory: Vec<Duration> = (5_000..10_000).map(|bytes| delay(bytes, 0)).collect();
        let of_backlog: Vec<Duration> = (500..=1_000).map(|backlog| delay(0, backlog)).collect();
        for delays in [&of_memory, &of_backlog] {
            assert!(delays.is_sorted());
            assert_eq!(delays[0], Duration::ZERO);
            assert!(delays[delays.len() / 10] < Duration::from_millis(1));
            assert!(delays[delays.len() - 1] > Duration::from_millis(39));
        }
        assert_eq!(delay(9_000, 800), delay(9_000, 0), "the larger one counts");
        assert_eq!(delay(0, 5_000), DELAY_MAX);
        assert_eq!(budget.admission(10_000, 0), Admission::Wait);
    }

    #[test]
    fn only_the_shards_that_write_to_a_congested_range_are_delayed() {
        const TABLE: Space = Space(2_000);
        let key = |space, token| first_key(SpaceToken::new(space, Token(token)));
        let backlog = |start, end, runs| Backlog { start, end, runs };
        let tablet = backlog(key(TABLE, 10), Some(key(TABLE, 20)), 30);
        let metadata = backlog(Vec::new(), Some(key(Space::FIRST_DYNAMIC, 0)), 24);
        let cases = [
            (Some(vec![tablet.clone()]), [0, 750, 750, 0]),
            (Some(vec![metadata, tablet]), [600, 750, 750, 600]),
            (None, [750; 4]),
        ];
        for (congested, delays) in cases {
            let node = CompactionBacklog::default();
            node.set(30, 40, |runs| congested.filter(|_| runs == 20));
            let shards = [9, 10, 19, 20].map(|token| {
                let shard = ShardBacklog::default();
                shard.note_write(&node, TABLE, Token(token));
                shard.note_write(&node, TABLE, Token(0));
                shard
            });
            assert_eq!(shards.each_ref().map(|one| one.permille(&node)), delays);
            node.set(20, 40, |_| None);
            assert_eq!(shards.each_ref().map(|one| one.permille(&node)), [0; 4]);
        }
    }

    #[test]
    fn a_quarter_of_the_limit_is_one_memtable() {
        let budget = MemtableBudget {
            limit_bytes: 10_000,
        };
        assert!(!budget.is_full(2_500) && budget.is_full(2_501));
    }
}
