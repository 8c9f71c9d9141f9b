//! A value that is replaced whole, and read often.
//!
//! ```text
//!   Published<T>  one writer side, any thread        publish(new)  → version + 1, subscribers wake
//!   Reader<T>     one per shard, keeps its own Arc   load()        → one atomic load while nothing changed
//!   Setting<T>    the same for small values          get()         → a copy
//! ```
//!
//! # Why not `arc-swap` with `tokio::sync::watch`
//! [`Reader::load`] is on the path of every request and costs one atomic load. `ArcSwap::load` and `watch::Receiver::borrow`
//! cost atomic read-modify-writes. `arc_swap::Cache` does not, but it has no version: a load would also have to update a
//! `watch::Receiver`, without a race between the two, so that [`Reader::changed`] knows what was seen.

use std::cell::RefCell;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// A snapshot that all can see; a clone is the same place.
pub struct Published<T> {
    slot: Arc<Slot<T>>,
}

struct Slot<T> {
    /// Grows by one with each publication, after the value has changed.
    version: AtomicU64,
    value: Mutex<Arc<T>>,
    changed: Notify,
}

impl<T> Slot<T> {
    fn lock(&self) -> MutexGuard<'_, Arc<T>> {
        self.value.lock()
    }
}

impl<T> Clone for Published<T> {
    fn clone(&self) -> Self {
        Self {
            slot: self.slot.clone(),
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Published<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Published")
            .field("version", &self.version())
            .field("value", &self.load())
            .finish()
    }
}

impl<T> Published<T> {
    /// The first value, version 0.
    #[must_use]
    pub fn new(value: T) -> Self {
        let value = Mutex::new(Arc::new(value));
        Self {
            slot: Arc::new(Slot {
                version: AtomicU64::new(0),
                value,
                changed: Notify::new(),
            }),
        }
    }

    /// Replaces the value and wakes subscribers; returns the new version.
    pub fn publish(&self, value: impl Into<Arc<T>>) -> u64 {
        let value = value.into();
        self.publish_with(|_| value)
    }

    /// Replaces the value by one made of it, while nobody else can; returns the new version.
    pub fn publish_with(&self, make: impl FnOnce(&Arc<T>) -> Arc<T>) -> u64 {
        let mut guard = self.slot.lock();
        let new = make(&guard);
        let old = std::mem::replace(&mut *guard, new);
        let version = self.slot.version.fetch_add(1, Ordering::AcqRel) + 1;
        drop(guard);
        // Outside the lock: the last owner of a large value pays for freeing it.
        drop(old);
        self.slot.changed.notify_waiters();
        version
    }

    /// The value now. Takes a lock; where it matters, use a [`Reader`].
    #[must_use]
    pub fn load(&self) -> Arc<T> {
        self.slot.lock().clone()
    }

    /// How often it was replaced.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.slot.version.load(Ordering::Acquire)
    }

    /// Waits until it has another version than `seen`. Unlike a [`Reader`], this keeps no value alive.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn replaced_since(&self, seen: u64) {
        loop {
            let changed = self.slot.changed.notified();
            if self.version() != seen {
                return;
            }
            changed.await;
        }
    }

    /// A reader with its own copy of the `Arc`, that has seen what is there now.
    #[must_use]
    pub fn subscribe(&self) -> Reader<T> {
        let guard = self.slot.lock();
        let (cached, seen) = (guard.clone(), self.version());
        drop(guard);
        Reader {
            slot: self.slot.clone(),
            cached,
            seen,
        }
    }
}

/// One user's view of a [`Published`] value.
pub struct Reader<T> {
    slot: Arc<Slot<T>>,
    cached: Arc<T>,
    seen: u64,
}

impl<T> Clone for Reader<T> {
    fn clone(&self) -> Self {
        Self {
            slot: self.slot.clone(),
            cached: self.cached.clone(),
            seen: self.seen,
        }
    }
}

impl<T: fmt::Debug> fmt::Debug for Reader<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reader")
            .field("seen", &self.seen)
            .field("value", &self.cached)
            .finish()
    }
}

impl<T> Reader<T> {
    /// The value now; one atomic load unless it was replaced since the last call.
    #[inline]
    pub fn load(&mut self) -> &Arc<T> {
        if self.slot.version.load(Ordering::Acquire) != self.seen {
            self.refresh();
        }
        &self.cached
    }

    #[cold]
    #[inline(never)]
    fn refresh(&mut self) {
        let guard = self.slot.lock();
        self.seen = self.slot.version.load(Ordering::Acquire);
        let old = std::mem::replace(&mut self.cached, guard.clone());
        drop(guard);
        drop(old);
    }

    /// The value that this reader saw last, without looking for a newer one.
    #[must_use]
    pub fn seen(&self) -> &Arc<T> {
        &self.cached
    }

    /// The version of [`Reader::seen`].
    #[must_use]
    pub fn version(&self) -> u64 {
        self.seen
    }

    /// Waits until the value was replaced since this reader looked last, and returns it.
    /// Several replacements can be seen as one.
    ///
    /// # Cancel safety
    /// Safe: what was not returned is still new.
    pub async fn changed(&mut self) -> &Arc<T> {
        let slot = self.slot.clone();
        loop {
            let changed = slot.changed.notified();
            if slot.version.load(Ordering::Acquire) != self.seen {
                return self.load();
            }
            changed.await;
        }
    }
}

/// One user's view of a small [`Published`] value that seldom changes, such as options of a running node.
#[derive(Clone, Debug)]
pub struct Setting<T> {
    reader: RefCell<Reader<T>>,
}

impl<T: Copy> Setting<T> {
    /// The value now; costs as much as [`Reader::load`].
    #[must_use]
    #[inline]
    pub fn get(&self) -> T {
        **self.reader.borrow_mut().load()
    }
}

impl<T> From<&Published<T>> for Setting<T> {
    fn from(published: &Published<T>) -> Self {
        Self {
            reader: RefCell::new(published.subscribe()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulation::run;
    use crate::tasks::TaskGroup;

    #[test]
    fn a_reader_sees_what_was_published() {
        let guard = Published::new(1);
        let mut reader = guard.subscribe();
        assert_eq!(**reader.load(), 1);
        assert_eq!(guard.publish(2), 1);
        assert_eq!((**reader.seen(), reader.version()), (1, 0));
        assert_eq!(**reader.load(), 2);
        guard.publish_with(|old| Arc::new(**old + 10));
        assert_eq!((**reader.load(), reader.version()), (12, 2));
        assert_eq!(*guard.load(), 12);
    }

    #[test]
    fn a_subscriber_wakes_and_misses_nothing() {
        run(async {
            let guard = Published::new(0);
            let mut reader = guard.subscribe();
            let group = TaskGroup::new("test");
            let writer = guard.clone();
            group
                .spawn("writer", async move {
                    for value in 1..=5 {
                        writer.publish(value);
                        tokio::task::yield_now().await;
                    }
                })
                .unwrap();
            let mut last = 0;
            while last < 5 {
                let now = **reader.changed().await;
                assert!(now > last);
                last = now;
            }
        });
    }

    #[test]
    fn threads_see_whole_values_in_order() {
        let guard = Published::new((0_u64, 0_u64));
        std::thread::scope(|scope| {
            for _ in 0..3 {
                let mut reader = guard.subscribe();
                scope.spawn(move || {
                    let mut last = 0;
                    while last < 2_000 {
                        let (a, b) = **reader.load();
                        assert!(a == b && a >= last);
                        last = a;
                    }
                });
            }
            for value in 1..=2_000 {
                guard.publish((value, value));
            }
        });
    }
}
