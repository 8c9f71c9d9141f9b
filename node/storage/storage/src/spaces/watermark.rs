//! The purge watermark: the write time below which no write to a space can still arrive from a commit log or a memtable.
//!
//! Every memtable pins, for each space it has rows of, the smallest write time that it holds. A tombstone may be purged
//! only if it is older than all pins of its space: what a replay, or a later flush, brings is then younger than it.
//! Code that holds writes back elsewhere (entries of a Raft log that are not applied yet) pins them here too.
//!
//! Until the old logs were replayed at start, every watermark is at the bottom; and as long as somebody pins all of them.
//!
//! Cost: a pin lowers its time by a relaxed store; a watermark is the minimum over the memtables of a node.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};

use cql_types::{Space, WriteTime};
use parking_lot::{Mutex, MutexGuard};

/// All pins of a node.
#[derive(Debug, Default)]
pub struct PurgeWatermarks {
    pins: Mutex<BTreeMap<(Space, u64), Arc<AtomicI64>>>,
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
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let time = Arc::new(AtomicI64::new(time.0));
        self.lock().insert((space, id), Arc::clone(&time));
        WatermarkPin {
            watermarks: Arc::clone(self),
            space,
            id,
            time,
        }
    }

    /// The smallest pinned time of the space; [`WriteTime::MAX`] if nobody pins it.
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
            .map(|(_, time)| WriteTime(time.load(Ordering::Acquire)))
            .min()
            .unwrap_or(WriteTime::MAX)
    }

    /// The lowest watermark of some spaces.
    pub(crate) fn lowest(&self, spaces: &RangeInclusive<Space>) -> WriteTime {
        self.lowest_without(spaces, None)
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

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(Space, u64), Arc<AtomicI64>>> {
        self.pins.lock()
    }
}

/// Holds the watermark of a space down until it is dropped.
#[derive(Debug)]
pub struct WatermarkPin {
    watermarks: Arc<PurgeWatermarks>,
    space: Space,
    id: u64,
    time: Arc<AtomicI64>,
}

impl WatermarkPin {
    /// Lowers the pin; it never rises.
    pub fn lower(&self, WriteTime(time): WriteTime) {
        // One writer at a time, so this needs no read-modify-write.
        if time < self.time.load(Ordering::Relaxed) {
            self.time.store(time, Ordering::Release);
        }
    }

    /// The pinned time.
    #[must_use]
    pub fn time(&self) -> WriteTime {
        WriteTime(self.time.load(Ordering::Acquire))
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
        one.lower(WriteTime(20));
        one.lower(WriteTime(30));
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
}
