//! Write backpressure and the memory budget of memtables: when to seal one, and how long to delay a write.
//!
//! A write is delayed the longer the more is unflushed, or the more runs wait to be compacted, so that writers slow down
//! smoothly to what flushes and compactions can take, instead of running into a wall. When memory is full they wait for a
//! flush, at most [`ADMISSION_TIMEOUT`]. Without the second rule flushes would at some number of runs wait for a whole compaction,
//! for seconds, and all writers with them. If the engine tells which key ranges are behind, only the shards that write to them
//! are delayed, and only the background jobs that write to them wait.

use std::cell::Cell;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use backend::{Backlog, Engine, Published};
use cql_types::{Space, Token};
use parking_lot::Mutex;

use crate::layout::key::{FRONT, SpaceToken};
use crate::space::SpaceRange;
use crate::spaces::tablets::position_of;

/// Nothing is delayed below this part of a limit, in permille.
pub(crate) const UNTHROTTLED: u64 = 500;
/// Index builds and tombstone GC wait from this part of the limit of runs on, in permille. With so many runs a compaction is
/// due, even where it is disabled; and one flush of each of 32 shards stays below it.
const JOBS_WAIT: u64 = 375;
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
    /// The congestion is up to date only from [`JOBS_WAIT`] on.
    congestion: Published<Arc<Congestion>, Arc<Congestion>>,
    /// Without this lock, an older look could be stored last, and delay writes until the next flush.
    updating: Mutex<()>,
    /// A flush has failed while the engine had damage that awaits a compaction.
    has_blocked_flush: AtomicBool,
}

/// The key ranges that are behind, each with its backlog.
#[derive(Debug, Default)]
struct Congestion {
    /// The backlog of the keys that any flush may write.
    everywhere: u64,
    /// Their starts and their ends ascend. Neighbours share the token in which they meet.
    ranges: Vec<(Range<SpaceToken>, u64)>,
}

impl Congestion {
    fn of(backlogs: Vec<Backlog>, runs_limit: u64) -> Self {
        let mut congestion = Self::default();
        for Backlog { start, end, runs } in backlogs {
            let (start, behind) = (position_of(&start), permille(runs, runs_limit));
            if !start.space().is_for_data() && start.space() != Space::POSTINGS {
                congestion.everywhere = congestion.everywhere.max(behind);
            }
            let range = start..end.map_or(SpaceToken::after(Space::CLEANUP), |end| end_of(&end));
            match congestion.ranges.last_mut() {
                // All postings of an index have one token, and may fill hundreds of ranges.
                Some((last, worst)) if *last == range => *worst = behind.max(*worst),
                Some(_) | None => congestion.ranges.push((range, behind)),
            }
        }
        congestion
    }

    fn overlapping(&self, keys: SpaceRange) -> impl Iterator<Item = &(Range<SpaceToken>, u64)> {
        let [first, last] = [keys.first, keys.last].map(|at| SpaceToken::new(keys.space, at));
        let below = self.ranges.partition_point(|(range, _)| range.end <= first);
        let rest = self.ranges.iter().skip(below);
        rest.take_while(move |(range, _)| range.start <= last)
    }

    /// The backlog of some keys, and of the postings that go with them if they are rows.
    fn within(&self, keys: SpaceRange) -> u64 {
        let postings = self.overlapping(postings_of(keys.space, 0..=u32::MAX));
        // The last range of rows reaches over the place of all postings while there are hardly any.
        let postings = postings.filter(|(range, _)| range.start.space() == Space::POSTINGS);
        let all = self
            .overlapping(keys)
            .chain(postings.filter(|_| keys.space.is_for_data()));
        all.map(|(_, behind)| *behind).max().unwrap_or(0)
    }

    /// The backlog of the flush of a memtable that has a row there.
    fn at(&self, position: Option<SpaceToken>) -> u64 {
        let behind = position.map(|at| {
            let (space, first, last) = (at.space(), at.token(), at.token());
            self.within(SpaceRange { space, first, last })
        });
        self.everywhere.max(behind.unwrap_or(0))
    }
}

/// The first position of which no key lies below `end`.
fn end_of(end: &[u8]) -> SpaceToken {
    let at = position_of(end);
    match at.token().next() {
        _ if end.len() <= FRONT => at,
        Some(next) => SpaceToken::new(at.space(), next),
        None => SpaceToken::after(at.space()),
    }
}

/// The keys of some indexes of a space. Their numbers stand where a row has its token.
pub(crate) fn postings_of(space: Space, indexes: RangeInclusive<u32>) -> SpaceRange {
    let token = |index: &u32| Token::from_unsigned(u64::from(space.0) << 32 | u64::from(*index));
    SpaceRange {
        space: Space::POSTINGS,
        first: token(indexes.start()),
        last: token(indexes.end()),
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
        if behind >= JOBS_WAIT {
            let (start, end) = (Vec::new(), None);
            let backlogs = above(
                limit
                    .saturating_mul(JOBS_WAIT)
                    .div_ceil(1000)
                    .saturating_sub(1),
            );
            let backlogs = backlogs.unwrap_or_else(|| vec![Backlog { start, end, runs }]);
            self.congestion
                .replace(Arc::new(Congestion::of(backlogs, limit)));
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

    /// The backlog of the keys that a job writes, if that is enough for any job to wait.
    fn within(&self, keys: SpaceRange) -> u64 {
        if self.permille() < JOBS_WAIT {
            return 0;
        }
        self.congestion.with(Arc::clone, |all| all.within(keys))
    }

    /// Whether these keys are so far behind that writes to them are delayed. Compactions then run even if they are paused.
    pub(crate) fn delays_writes_to(&self, keys: SpaceRange) -> bool {
        self.within(keys) > UNTHROTTLED
    }

    /// Whether compactions of these keys must go before background work on them, or they would soon delay writes.
    pub(crate) fn holds_up_jobs_in(&self, keys: SpaceRange) -> bool {
        self.within(keys) >= JOBS_WAIT
    }

    /// Whether runs pile up anywhere, so that compactions should not rest.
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
    use crate::index::layout::IndexId;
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
            node.set(30, 40, |runs| congested.filter(|_| runs == 14));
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
    fn postings_that_are_behind_concern_only_their_own_table() {
        let id = IndexId {
            space: Space(2_000),
            number: 7,
        };
        let (start, end, runs) = (id.key(&[b"a"]), Some(id.key(&[b"b"])), 30);
        let node = CompactionBacklog::default();
        node.set(30, 40, |_| Some(vec![Backlog { start, end, runs }]));
        let delay = |space| {
            let shard = ShardBacklog::default();
            shard.note_write(&node, Space(space), Token(0));
            shard.permille(&node)
        };
        assert_eq!([1_999, 2_000, 2_001].map(delay), [0, 750, 0]);
        let waits = |number| node.holds_up_jobs_in(postings_of(id.space, number..=number));
        assert_eq!([6, 7, 8].map(waits), [false, true, false]);
    }

    #[test]
    fn a_quarter_of_the_limit_is_one_memtable() {
        let budget = MemtableBudget {
            limit_bytes: 10_000,
        };
        assert!(!budget.is_full(2_500) && budget.is_full(2_501));
    }
}
