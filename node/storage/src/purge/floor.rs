//! The replay floor: below which write time nothing of a space can still arrive from a log.
//!
//! Every memtable pins, for each space it has rows of, the smallest write time that it holds. A tombstone may be purged
//! only if it is older than all pins of its space: what a replay, or a later flush, brings is then younger than it.
//! Code that holds writes back elsewhere (entries of a Raft log that are not applied yet) pins them here too.
//!
//! Until the old logs were replayed at start, every floor is at the bottom; and as long as somebody pins all of them.
//!
//! Cost: a pin lowers its time by a relaxed store; a floor is the minimum over the memtables of a node.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cql_types::{Space, WriteTime};

/// All pins of a node.
#[derive(Debug, Default)]
pub struct Floors {
    pins: Mutex<BTreeMap<(Space, u64), Arc<AtomicI64>>>,
    next: AtomicU64,
    /// How many may still bring old writes of any space. The replay of the old logs is one of them.
    all_pinned: AtomicUsize,
}

impl Floors {
    /// Floors of a node whose logs are not replayed yet: nothing may be purged anywhere.
    pub(crate) fn before_replay() -> Self {
        Self {
            all_pinned: AtomicUsize::new(1),
            ..Self::default()
        }
    }

    /// All old logs were replayed: what they hold is pinned.
    pub(crate) fn replayed(&self) {
        let before = self.all_pinned.fetch_sub(1, Ordering::AcqRel);
        assert!(before > 0, "the logs of a run are replayed once");
    }

    /// Keeps all tombstones of all spaces until the pin is dropped.
    #[must_use]
    pub fn pin_all(self: &Arc<Self>) -> AllPinned {
        self.all_pinned.fetch_add(1, Ordering::AcqRel);
        AllPinned {
            floors: Arc::clone(self),
        }
    }

    fn are_all_pinned(&self) -> bool {
        self.all_pinned.load(Ordering::Acquire) > 0
    }

    /// Pins a space at `time`: tombstones that are not older stay until the pin is dropped.
    #[must_use]
    pub fn pin(self: &Arc<Self>, space: Space, time: WriteTime) -> FloorPin {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let time = Arc::new(AtomicI64::new(time.0));
        self.lock().insert((space, id), Arc::clone(&time));
        FloorPin {
            floors: Arc::clone(self),
            space,
            id,
            time,
        }
    }

    /// The smallest pinned time of the space; [`WriteTime::MAX`] if nobody pins it.
    #[must_use]
    pub fn floor(&self, space: Space) -> WriteTime {
        self.floor_without(space, None)
    }

    /// As [`Floors::floor`], leaving out one pin.
    pub(crate) fn floor_without(&self, space: Space, except: Option<u64>) -> WriteTime {
        if self.are_all_pinned() {
            return WriteTime::MIN;
        }
        let pins = self.lock();
        let of_space = pins.range((space, 0)..=(space, u64::MAX));
        let others = of_space.filter(|((_, id), _)| Some(*id) != except);
        others
            .map(|(_, time)| WriteTime(time.load(Ordering::Acquire)))
            .min()
            .unwrap_or(WriteTime::MAX)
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
        self.pins.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Holds the floor of a space down until it is dropped.
#[derive(Debug)]
pub struct FloorPin {
    floors: Arc<Floors>,
    space: Space,
    id: u64,
    time: Arc<AtomicI64>,
}

impl FloorPin {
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

impl Drop for FloorPin {
    fn drop(&mut self) {
        self.floors.lock().remove(&(self.space, self.id));
    }
}

/// Holds the floors of all spaces down until it is dropped.
#[derive(Debug)]
pub struct AllPinned {
    floors: Arc<Floors>,
}

impl Drop for AllPinned {
    fn drop(&mut self) {
        self.floors.all_pinned.fetch_sub(1, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_floor_is_the_smallest_pin() {
        let floors = Arc::new(Floors::default());
        let (one, two) = (
            floors.pin(Space(5), WriteTime(100)),
            floors.pin(Space(5), WriteTime(50)),
        );
        let _other = floors.pin(Space(6), WriteTime(1));
        assert_eq!(floors.floor(Space(5)), WriteTime(50));
        assert_eq!(
            floors.floor_without(Space(5), Some(two.id())),
            WriteTime(100)
        );
        one.lower(WriteTime(20));
        one.lower(WriteTime(30));
        assert_eq!(floors.floor(Space(5)), WriteTime(20));
        let early = Arc::new(Floors::before_replay());
        assert_eq!(early.floor(Space(5)), WriteTime::MIN);
        assert!(early.is_pinned(Space(5)));
        let all = early.pin_all();
        early.replayed();
        assert_eq!(early.floor(Space(5)), WriteTime::MIN);
        drop(all);
        assert_eq!(early.floor(Space(5)), WriteTime::MAX);
        drop((one, two));
        assert_eq!(floors.floor(Space(5)), WriteTime::MAX);
        assert!(!floors.is_pinned(Space(5)) && floors.is_pinned(Space(6)));
    }
}
