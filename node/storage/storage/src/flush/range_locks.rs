//! Range locks, which keep jobs of different flush workers off each other's partitions.
//!
//! A job asks once, for all that it writes, and waits only for the earlier requests that overlap its own. So conflicting
//! jobs run in the order of their requests, and the oldest request never waits, which rules out a deadlock.
//!
//! The lists of vector indexes have a second set of locks. Their holder waits for nothing, so they add no deadlock.
//!
//! A flush locks the exact tokens of its memtable. Shards own different tokens however a table is divided among them, so
//! their flushes overlap only after a tablet has moved. Comparing two sets skips the stretches that only one of them has.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use cql_types::{Space, Token};
use node_env::Waker;
use parking_lot::Mutex;

use crate::layout::key::SpaceToken;
use crate::space::SpaceRange;

/// Stands for the next space number, which a job must not overwrite with a lower one.
pub(super) const SPACE_NUMBERS: SpaceRange = metadata_lock(0);

/// Stands for all compression dictionaries.
pub(crate) const DICTIONARIES: SpaceRange = metadata_lock(1);

/// Stands for all repair marks.
pub(super) const REPAIR_MARKS: SpaceRange = metadata_lock(2);

/// The space of the metadata has no partitions, so its tokens are free for other uses.
const fn metadata_lock(number: i64) -> SpaceRange {
    SpaceRange {
        space: Space::STORE,
        first: Token(number),
        last: Token(number),
    }
}

/// The tokens that a job writes. A token includes the postings and the tombstone GC index entries of its partitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct LockSet {
    /// They ascend. A memtable has up to millions, which would take twice the memory as ranges.
    tokens: Vec<SpaceToken>,
    /// They ascend and are disjoint, and include both bounds.
    ranges: Vec<[SpaceToken; 2]>,
}

impl LockSet {
    pub(crate) fn everything() -> Self {
        Self::between(
            SpaceToken::new(Space::STORE, Token::MIN),
            SpaceToken::new(Space::CLEANUP, Token::MAX),
        )
    }

    /// Both bounds are included.
    pub(crate) fn between(first: SpaceToken, last: SpaceToken) -> Self {
        Self {
            tokens: Vec::new(),
            ranges: Vec::from_iter((first <= last).then_some([first, last])),
        }
    }

    pub(crate) fn of_tokens(tokens: impl IntoIterator<Item = SpaceToken>) -> Self {
        let tokens = Vec::from_iter(tokens);
        assert!(tokens.is_sorted(), "the tokens of a lock must ascend");
        Self {
            tokens,
            ranges: Vec::new(),
        }
    }

    pub(crate) fn of_ranges(ranges: impl IntoIterator<Item = SpaceRange>) -> Self {
        Self::default().with_ranges(ranges)
    }

    /// Adds ranges, which may overlap and come in any order.
    pub(crate) fn with_ranges(mut self, ranges: impl IntoIterator<Item = SpaceRange>) -> Self {
        let ranges = ranges.into_iter().filter(|range| range.first <= range.last);
        self.ranges.extend(ranges.map(bounds));
        self.ranges.sort_unstable();
        self.ranges.dedup_by(|[first, last], [_, end]| {
            let overlaps = first <= end;
            if overlaps {
                *end = (*end).max(*last);
            }
            overlaps
        });
        self
    }

    pub(crate) fn touches(&self, space: Space) -> bool {
        let whole = [bounds(SpaceRange::whole(space))];
        overlap(&self.tokens, &whole) || overlap(&self.ranges, &whole)
    }

    fn overlaps(&self, other: &Self) -> bool {
        overlap(&self.ranges, &other.ranges)
            || overlap(&self.ranges, &other.tokens)
            || overlap(&self.tokens, &other.ranges)
            || overlap(&self.tokens, &other.tokens)
    }
}

fn bounds(range: SpaceRange) -> [SpaceToken; 2] {
    [range.first, range.last].map(|token| SpaceToken::new(range.space, token))
}

/// A token or a range of them.
trait Interval: Copy {
    fn bounds(self) -> [SpaceToken; 2];
}

impl Interval for SpaceToken {
    fn bounds(self) -> [SpaceToken; 2] {
        [self, self]
    }
}

impl Interval for [SpaceToken; 2] {
    fn bounds(self) -> Self {
        self
    }
}

fn overlap(mut left: &[impl Interval], mut right: &[impl Interval]) -> bool {
    while let (Some(one), Some(other)) = (left.first(), right.first()) {
        let ([first, last], [other_first, other_last]) = (one.bounds(), other.bounds());
        if last < other_first {
            left = skip_to(left, other_first);
        } else if other_last < first {
            right = skip_to(right, first);
        } else {
            return true;
        }
    }
    false
}

/// Drops the intervals that end before `token`, by an exponential search, so that a short skip is cheap.
fn skip_to<T: Interval>(intervals: &[T], token: SpaceToken) -> &[T] {
    let is_before = |interval: &T| interval.bounds()[1] < token;
    let mut end = 1;
    while intervals.get(end).is_some_and(is_before) {
        end *= 2;
    }
    let near = intervals.get(..end).unwrap_or(intervals);
    intervals.split_at(near.partition_point(is_before)).1
}

struct Request {
    set: LockSet,
    /// The earlier requests that it still waits for.
    blockers: AtomicUsize,
    /// The later requests that wait for it; `None` once it is released.
    blocked: Mutex<Option<Vec<Arc<Request>>>>,
    waker: Waker,
}

#[derive(Default)]
struct Requests {
    by_arrival: BTreeMap<u64, Arc<Request>>,
    arrivals: u64,
}

/// The locks of a node. Cloning shares them.
#[derive(Clone, Default)]
pub(crate) struct RangeLocks(Arc<Mutex<Requests>>);

impl RangeLocks {
    /// Never waits. If the lock is not granted at once, `waker` is woken when it is.
    pub(crate) fn request(&self, set: LockSet, waker: &Waker) -> RangeLock {
        let request = Arc::new(Request {
            set,
            blockers: AtomicUsize::new(0),
            blocked: Mutex::new(Some(Vec::new())),
            waker: waker.clone(),
        });
        let (number, earlier) = {
            let requests = &mut *self.0.lock();
            let earlier = Vec::from_iter(requests.by_arrival.values().cloned());
            requests.arrivals += 1;
            let number = requests.arrivals;
            requests.by_arrival.insert(number, Arc::clone(&request));
            (number, earlier)
        };
        // The sets may be large, so they are compared outside of the node's mutex.
        for other in earlier {
            if other.set.overlaps(&request.set)
                && let Some(blocked) = &mut *other.blocked.lock()
            {
                request.blockers.fetch_add(1, Ordering::AcqRel);
                blocked.push(Arc::clone(&request));
            }
        }
        RangeLock {
            locks: self.clone(),
            number,
            request,
        }
    }

    /// As [`request`](Self::request), but it locks whole each of the `spaces` that the set touches.
    ///
    /// Those are the spaces with a vector index, so it looks at them again once the request has its place. The build of an
    /// index that is created later waits for this lock, and nobody changes lists before that build has begun.
    pub(crate) fn request_whole(
        &self,
        mut set: LockSet,
        spaces: impl Fn() -> BTreeSet<Space>,
        waker: &Waker,
    ) -> RangeLock {
        let mut known = spaces();
        // Only a new index leads to another round.
        loop {
            known.retain(|space| set.touches(*space));
            let whole = known.iter().copied().map(SpaceRange::whole);
            let lock = self.request(set.with_ranges(whole), waker);
            let (asked, now) = (&lock.request.set, spaces());
            if !now.difference(&known).any(|space| asked.touches(*space)) {
                return lock;
            }
            (set, known) = (asked.clone(), now);
        }
    }
}

/// A lock that is held or awaited. Dropping it ends either.
pub(crate) struct RangeLock {
    locks: RangeLocks,
    number: u64,
    request: Arc<Request>,
}

impl RangeLock {
    pub(crate) fn is_granted(&self) -> bool {
        self.request.blockers.load(Ordering::Acquire) == 0
    }

    /// Whether another job waits for it.
    pub(crate) fn is_awaited(&self) -> bool {
        let blocked = self.request.blocked.lock();
        blocked.as_ref().is_some_and(|blocked| !blocked.is_empty())
    }
}

impl Drop for RangeLock {
    fn drop(&mut self) {
        self.locks.0.lock().by_arrival.remove(&self.number);
        let blocked = self.request.blocked.lock().take();
        for later in blocked.into_iter().flatten() {
            if later.blockers.fetch_sub(1, Ordering::AcqRel) == 1 {
                later.waker.wake();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::OnceCell;

    use node_env::spawn::StepSpawn;
    use node_env::{Loop, LoopPoll, Phase, Priority, Rng as _, SeededRng, Spawn as _};

    use super::*;

    const SPACE: Space = Space(1025);

    struct Idle;

    impl Loop for Idle {
        fn poll(&mut self, _: Phase) -> LoopPoll {
            LoopPoll::Idle
        }
    }

    fn range(first: i64, last: i64) -> SpaceRange {
        SpaceRange {
            space: SPACE,
            first: Token(first),
            last: Token(last),
        }
    }

    fn random_set(rng: &mut SeededRng) -> (LockSet, BTreeSet<i64>) {
        let mut below = |end| rng.between(0, end).cast_signed();
        let mut model = BTreeSet::from_iter((0..below(30)).map(|_| below(400)));
        let tokens = model.iter().map(|one| SpaceToken::new(SPACE, Token(*one)));
        let set = LockSet::of_tokens(tokens);
        let ranges = Vec::from_iter((0..below(4)).map(|_| {
            let first = below(400);
            range(first, first + below(20) - 2)
        }));
        model.extend(ranges.iter().flat_map(|one| one.first.0..=one.last.0));
        (set.with_ranges(ranges), model)
    }

    #[test]
    fn sets_overlap_if_they_share_a_token() {
        let (mut rng, mut overlapping) = (SeededRng::new(1), 0);
        for _ in 0..5_000 {
            let ((one, ones), (other, others)) = (random_set(&mut rng), random_set(&mut rng));
            assert_eq!(one.overlaps(&other), !ones.is_disjoint(&others));
            assert_eq!(one.touches(SPACE), !ones.is_empty());
            assert_eq!(one.overlaps(&LockSet::everything()), !ones.is_empty());
            assert!(!one.touches(SPACE.companion()));
            overlapping += usize::from(one.overlaps(&other));
        }
        assert!((1_000..4_000).contains(&overlapping), "{overlapping}");
    }

    #[test]
    fn conflicting_requests_are_granted_in_their_order() {
        let (spawn, locks) = (StepSpawn::new(SeededRng::new(1)), RangeLocks::default());
        let worker = spawn.dedicated("worker", Priority::Foreground, Box::new(Idle));
        let lock =
            |first, last| locks.request(LockSet::of_ranges([range(first, last)]), &worker.waker());
        let (first, second, third, apart) = (lock(0, 5), lock(5, 9), lock(9, 9), lock(10, 20));
        assert!(first.is_granted() && first.is_awaited());
        assert!(apart.is_granted() && !apart.is_awaited());
        assert!(!second.is_granted() && !third.is_granted());
        drop(first);
        assert!(second.is_granted() && !third.is_granted());
        let fourth = lock(5, 9);
        drop(third);
        assert!(!fourth.is_granted());
        drop(second);
        assert!(fourth.is_granted());
    }

    #[test]
    fn a_job_locks_the_space_of_an_index_that_is_created_just_before_its_request() {
        let (spawn, locks) = (StepSpawn::new(SeededRng::new(1)), RangeLocks::default());
        let worker = spawn.dedicated("worker", Priority::Foreground, Box::new(Idle));
        let (waker, flush) = (worker.waker(), OnceCell::new());
        // After the job's first look the index is built, and a flush of other tokens begins.
        let spaces = || {
            let seen = BTreeSet::from_iter(flush.get().map(|_| SPACE));
            flush.get_or_init(|| locks.request(LockSet::of_ranges([range(9, 9)]), &waker));
            seen
        };
        let job = locks.request_whole(LockSet::of_ranges([range(0, 5)]), spaces, &waker);
        assert!(!job.is_granted());
        drop(flush);
        assert!(job.is_granted());
    }

    #[test]
    fn a_build_waits_for_a_job_that_was_waiting_when_its_index_was_created() {
        let (spawn, locks) = (StepSpawn::new(SeededRng::new(1)), RangeLocks::default());
        let worker = spawn.dedicated("worker", Priority::Foreground, Box::new(Idle));
        let lock = |token, indexed: Option<Space>| {
            let set = LockSet::of_ranges([range(token, token)]);
            locks.request_whole(set, || BTreeSet::from_iter(indexed), &worker.waker())
        };
        let (holder, job, build) = (lock(0, None), lock(0, None), lock(9, Some(SPACE)));
        drop(holder);
        assert!(job.is_granted() && !build.is_granted());
        drop(job);
        assert!(build.is_granted());
    }
}
