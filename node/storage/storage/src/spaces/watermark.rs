//! The purge watermark: the write time below which no write to a partition can still arrive from a commit log or a memtable.
//!
//! Every memtable pins, for each space it has rows of, the smallest write time that it holds. A tombstone may be purged
//! only if it is older than all pins of its space: what a replay, or a later flush, brings is then younger than it.
//! A memtable also notes such a time for each partition, so that an old write does not keep the tombstones of the others.
//! Both times are lower bounds of its writes to a partition, and so the larger one counts there.
//! Code that holds writes back elsewhere (entries of a Raft log that are not applied yet) pins them here too,
//! for all partitions of a space.
//!
//! Until the old logs were replayed at start, every watermark is at the bottom; and as long as somebody pins all of them.
//!
//! Cost: a write loads two times, and seldom stores one; a watermark is the minimum over the memtables of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};

use cql_types::{Space, Token, WriteTime};
use parking_lot::{Mutex, MutexGuard};

use super::partition_times::PartitionTimes;

/// [`SpaceWatermark::typical`] looks at so many tokens, and leaves out the lowest quarter.
const SAMPLED_TOKENS: usize = 32;

#[derive(Debug)]
struct Pinned {
    time: AtomicI64,
    /// Without them, the time holds for every partition.
    partitions: Option<Arc<PartitionTimes>>,
}

impl Pinned {
    fn time(&self) -> WriteTime {
        WriteTime(self.time.load(Ordering::Acquire))
    }

    fn time_at(&self, space: Space, token: Token) -> WriteTime {
        let times = self.partitions.as_ref();
        let own = times.map_or(WriteTime::MIN, |times| times.get(space, token));
        self.time().max(own)
    }
}

/// All pins of a node.
#[derive(Debug, Default)]
pub struct PurgeWatermarks {
    pins: Mutex<BTreeMap<(Space, u64), Arc<Pinned>>>,
    next: AtomicU64,
    /// How many may still bring old writes of any space. The replay of the old logs is one of them.
    all_pinned: AtomicUsize,
}

impl PurgeWatermarks {
    /// Watermarks of a node whose logs are not replayed yet: nothing may be purged anywhere.
    pub(crate) fn before_replay() -> Self {
        Self {
            all_pinned: AtomicUsize::new(1),
            ..Self::default()
        }
    }

    /// All old logs were replayed: what they hold is pinned.
    pub(crate) fn replayed(&self) {
        let before = self.all_pinned.fetch_sub(1, Ordering::AcqRel);
        assert!(before > 0, "the commit logs were replayed twice");
    }

    /// Keeps all tombstones of all spaces until the pin is dropped.
    #[must_use]
    pub fn pin_all(self: &Arc<Self>) -> AllPinned {
        self.all_pinned.fetch_add(1, Ordering::AcqRel);
        AllPinned {
            watermarks: Arc::clone(self),
        }
    }

    fn are_all_pinned(&self) -> bool {
        self.all_pinned.load(Ordering::Acquire) > 0
    }

    /// Pins a space at `time`: tombstones that are not older stay until the pin is dropped.
    #[must_use]
    pub fn pin(self: &Arc<Self>, space: Space, time: WriteTime) -> WatermarkPin {
        self.add_pin(space, time, None)
    }

    /// A pin for the partitions of a memtable, which must [lower](WatermarkPin::lower) it for each write.
    pub(crate) fn pin_partitions(
        self: &Arc<Self>,
        space: Space,
        partitions: &Arc<PartitionTimes>,
    ) -> WatermarkPin {
        self.add_pin(space, WriteTime::MAX, Some(Arc::clone(partitions)))
    }

    fn add_pin(
        self: &Arc<Self>,
        space: Space,
        time: WriteTime,
        partitions: Option<Arc<PartitionTimes>>,
    ) -> WatermarkPin {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let time = AtomicI64::new(time.0);
        let pinned = Arc::new(Pinned { time, partitions });
        self.lock().insert((space, id), Arc::clone(&pinned));
        WatermarkPin {
            watermarks: Arc::clone(self),
            space,
            id,
            pinned,
        }
    }

    /// The watermark of one partition.
    pub(crate) fn of_partition(&self, space: Space, token: Token) -> WriteTime {
        if self.are_all_pinned() {
            return WriteTime::MIN;
        }
        let pins = self.lock();
        let of_space = pins.range((space, 0)..=(space, u64::MAX));
        let times = of_space.map(|(_, pin)| pin.time_at(space, token));
        times.min().unwrap_or(WriteTime::MAX)
    }

    /// The pins that a space has now, for a caller that asks about many partitions.
    pub(crate) fn of_space(&self, space: Space) -> SpaceWatermark {
        let mut found = SpaceWatermark::nothing(space);
        if !self.are_all_pinned() {
            found.of_all = WriteTime::MAX;
            for (_, pin) in self.lock().range((space, 0)..=(space, u64::MAX)) {
                match &pin.partitions {
                    Some(times) => found.memtables.push((pin.time(), Arc::clone(times))),
                    None => found.of_all = found.of_all.min(pin.time()),
                }
            }
            found.memtables.sort_unstable_by_key(|(time, _)| *time);
        }
        found
    }

    /// The lowest watermark among the partitions of a space; [`WriteTime::MAX`] if nobody pins it.
    #[must_use]
    pub(crate) fn watermark(&self, space: Space) -> WriteTime {
        self.watermark_without(space, None)
    }

    /// As [`PurgeWatermarks::watermark`], leaving out one pin.
    pub(crate) fn watermark_without(&self, space: Space, except: Option<u64>) -> WriteTime {
        self.lowest_without(&(space..=space), except)
    }

    fn lowest_without(&self, spaces: &RangeInclusive<Space>, except: Option<u64>) -> WriteTime {
        if self.are_all_pinned() {
            return WriteTime::MIN;
        }
        let pins = self.lock();
        let of_space = pins.range((*spaces.start(), 0)..=(*spaces.end(), u64::MAX));
        let others = of_space.filter(|((_, id), _)| Some(*id) != except);
        others
            .map(|(_, pin)| pin.time())
            .min()
            .unwrap_or(WriteTime::MAX)
    }

    /// The lowest watermark of some spaces.
    pub(crate) fn lowest(&self, spaces: &RangeInclusive<Space>) -> WriteTime {
        self.lowest_without(spaces, None)
    }

    /// A time that the watermarks of most partitions reach in each of some spaces. It serves estimates, and allows no purge.
    pub(crate) fn typical(&self, spaces: &RangeInclusive<Space>) -> WriteTime {
        if self.are_all_pinned() {
            return WriteTime::MIN;
        }
        let keys = (*spaces.start(), 0)..=(*spaces.end(), u64::MAX);
        let mut pinned = BTreeSet::new();
        pinned.extend(self.lock().range(keys).map(|((space, _), _)| *space));
        let times = pinned.into_iter().map(|one| self.of_space(one).typical());
        times.min().unwrap_or(WriteTime::MAX)
    }

    /// Whether anything of the space waits for a flush, or may.
    pub(crate) fn is_pinned(&self, space: Space) -> bool {
        self.are_all_pinned()
            || self
                .lock()
                .range((space, 0)..=(space, u64::MAX))
                .next()
                .is_some()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(Space, u64), Arc<Pinned>>> {
        self.pins.lock()
    }
}

/// The watermarks of the partitions of a space. A pin that was dropped after it was taken still counts.
pub(crate) struct SpaceWatermark {
    space: Space,
    /// The lowest of the pins that hold for every partition.
    of_all: WriteTime,
    /// The others, the lowest first.
    memtables: Vec<(WriteTime, Arc<PartitionTimes>)>,
}

impl SpaceWatermark {
    /// It lets nothing be purged.
    pub(crate) const fn nothing(space: Space) -> Self {
        Self {
            space,
            of_all: WriteTime::MIN,
            memtables: Vec::new(),
        }
    }

    /// The watermark of a partition. If that is above `newest`, this may be a lower time that is above `newest` too, which
    /// spares it a look into most memtables.
    pub(crate) fn at(&self, token: Token, newest: WriteTime) -> WriteTime {
        let mut lowest = self.of_all;
        for (time, partitions) in &self.memtables {
            if *time > newest || *time >= lowest {
                return lowest.min(*time);
            }
            lowest = lowest.min(partitions.get(self.space, token).max(*time));
        }
        lowest
    }

    fn typical(&self) -> WriteTime {
        let mut times: [WriteTime; SAMPLED_TOKENS] =
            std::array::from_fn(|at| self.at(Token::from_unsigned(at as u64), WriteTime::MAX));
        *times.select_nth_unstable(SAMPLED_TOKENS / 4).1
    }
}

/// Holds watermarks of a space down until it is dropped.
#[derive(Debug)]
pub struct WatermarkPin {
    watermarks: Arc<PurgeWatermarks>,
    space: Space,
    id: u64,
    pinned: Arc<Pinned>,
}

impl WatermarkPin {
    /// Lowers the pin for a write to a partition; it never rises.
    #[inline]
    pub(crate) fn lower(&self, token: Token, time: WriteTime) {
        // One writer at a time, so this needs no read-modify-write.
        if time.0 < self.pinned.time.load(Ordering::Relaxed) {
            self.pinned.time.store(time.0, Ordering::Release);
        }
        if let Some(partitions) = &self.pinned.partitions {
            partitions.lower(self.space, token, time);
        }
    }

    /// The lowest pinned time.
    #[must_use]
    pub fn time(&self) -> WriteTime {
        self.pinned.time()
    }

    /// The time that it pins for a partition.
    pub(crate) fn time_at(&self, token: Token) -> WriteTime {
        self.pinned.time_at(self.space, token)
    }

    pub(crate) fn id(&self) -> u64 {
        self.id
    }
}

impl Drop for WatermarkPin {
    fn drop(&mut self) {
        self.watermarks.lock().remove(&(self.space, self.id));
    }
}

/// Holds the watermarks of all spaces down until it is dropped.
#[derive(Debug)]
pub struct AllPinned {
    watermarks: Arc<PurgeWatermarks>,
}

impl Drop for AllPinned {
    fn drop(&mut self) {
        let before = self.watermarks.all_pinned.fetch_sub(1, Ordering::AcqRel);
        debug_assert!(before > 0, "released a pin that was not taken");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watermark_is_the_smallest_pin() {
        let watermarks = Arc::new(PurgeWatermarks::default());
        let (one, two) = (
            watermarks.pin(Space(5), WriteTime(100)),
            watermarks.pin(Space(5), WriteTime(50)),
        );
        let _other = watermarks.pin(Space(6), WriteTime(1));
        assert_eq!(watermarks.watermark(Space(5)), WriteTime(50));
        assert_eq!(
            watermarks.watermark_without(Space(5), Some(two.id())),
            WriteTime(100)
        );
        one.lower(Token(0), WriteTime(20));
        one.lower(Token(0), WriteTime(30));
        assert_eq!(watermarks.watermark(Space(5)), WriteTime(20));
        let early = Arc::new(PurgeWatermarks::before_replay());
        assert_eq!(early.watermark(Space(5)), WriteTime::MIN);
        assert!(early.is_pinned(Space(5)));
        let all = early.pin_all();
        early.replayed();
        assert_eq!(early.watermark(Space(5)), WriteTime::MIN);
        drop(all);
        assert_eq!(early.watermark(Space(5)), WriteTime::MAX);
        drop((one, two));
        assert_eq!(watermarks.watermark(Space(5)), WriteTime::MAX);
        assert!(!watermarks.is_pinned(Space(5)) && watermarks.is_pinned(Space(6)));
    }

    #[test]
    fn a_memtable_pins_its_partitions_and_other_pins_hold_for_all() {
        let (watermarks, space) = (Arc::new(PurgeWatermarks::default()), Space(5));
        let pins = [(1, 10), (2, 20)].map(|(token, time)| {
            let pin = watermarks.pin_partitions(space, &Arc::default());
            pin.lower(Token(token), WriteTime(time));
            pin.lower(Token(3), WriteTime(100 - time));
            pin
        });
        let times = || {
            [1, 2, 3, 4].map(Token).map(|token| {
                let time = watermarks.of_partition(space, token);
                assert_eq!(watermarks.of_space(space).at(token, WriteTime::MAX), time);
                time.0
            })
        };
        assert_eq!(times(), [10, 20, 80, i64::MAX]);
        assert_eq!(watermarks.watermark(space), WriteTime(10));
        let taken = watermarks.of_space(space);
        assert_eq!(taken.typical(), WriteTime::MAX);
        assert_eq!(taken.at(Token(2), WriteTime(15)), WriteTime(20));
        let batch = watermarks.pin(space, WriteTime(15));
        assert_eq!(times(), [10, 15, 15, 15]);
        let all = watermarks.pin_all();
        assert_eq!(times(), [i64::MIN; 4]);
        drop((pins, batch, all));
        assert_eq!(times(), [i64::MAX; 4]);
        assert_eq!(taken.at(Token(1), WriteTime::MAX), WriteTime(10));
    }
}
