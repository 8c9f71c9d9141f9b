//! A value that writers replace and many threads read, without a cache line that all readers write to.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::{Mutex, RwLock};

/// Threads beyond this many share slots.
const SLOTS: usize = 128;

/// The current value, and for each thread a handle `H` that was derived from it.
///
/// Cloning one `Arc` on every core makes them take turns for its count. So each thread clones a handle of its own, such as an
/// `Arc` around that `Arc`. Replacing the value drops all handles, so an idle thread keeps nothing alive.
#[derive(Debug)]
pub struct Published<T, H> {
    value: RwLock<T>,
    /// Changes only under the write lock of `value`.
    epoch: AtomicU64,
    slots: Box<[Slot<H>]>,
}

/// Aligned to two cache lines, which processors fetch in pairs.
#[derive(Debug)]
#[repr(align(128))]
struct Slot<H>(Mutex<Option<(u64, H)>>);

impl<T, H> Published<T, H> {
    /// Publishes a first value.
    pub fn new(value: T) -> Self {
        Self {
            value: RwLock::new(value),
            epoch: AtomicU64::new(0),
            slots: (0..SLOTS).map(|_| Slot(Mutex::new(None))).collect(),
        }
    }

    /// Clones the current value, which all threads share. It is for writers and statistics.
    pub fn load(&self) -> T
    where
        T: Clone,
    {
        self.value.read().clone()
    }

    /// Counts the replacements. A [`load`](Self::load) after this call has all that it has counted.
    #[inline]
    pub fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::SeqCst)
    }

    /// Shows `read` this thread's handle of the current value; `derive` makes it after each change. Neither may block or use
    /// this value.
    #[inline]
    pub fn with<R>(&self, derive: impl FnOnce(&T) -> H, read: impl FnOnce(&H) -> R) -> R {
        let Some(Slot(slot)) = self.slots.get(slot_of_thread()) else {
            unreachable!("there are {SLOTS} slots");
        };
        let mut slot = slot.lock();
        match &*slot {
            Some((epoch, handle)) if *epoch == self.epoch.load(Ordering::SeqCst) => read(handle),
            Some(_) | None => {
                let fresh = {
                    let value = self.value.read();
                    (self.epoch.load(Ordering::SeqCst), derive(&value))
                };
                read(&slot.insert(fresh).1)
            }
        }
    }

    /// Replaces the value for all threads at once, and returns the old one.
    pub fn replace(&self, value: T) -> T {
        let old = {
            let mut current = self.value.write();
            self.epoch.fetch_add(1, Ordering::SeqCst);
            std::mem::replace(&mut *current, value)
        };
        for Slot(slot) in &self.slots {
            let handle = slot.lock().take();
            drop(handle);
        }
        old
    }
}

#[inline]
fn slot_of_thread() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    thread_local! {
        static SLOT: usize = NEXT.fetch_add(1, Ordering::Relaxed) % SLOTS;
    }
    SLOT.with(|slot| *slot)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[test]
    fn a_handle_is_derived_once_and_dropped_with_its_value() {
        let published = Published::<Arc<u8>, Arc<u8>>::new(Arc::new(1));
        assert_eq!(published.with(Arc::clone, |handle| **handle), 1);
        assert_eq!(published.with(|_| unreachable!(), |handle| **handle), 1);
        let old = published.replace(Arc::new(2));
        assert_eq!(Arc::strong_count(&old), 1);
        assert_eq!(published.with(Arc::clone, |handle| **handle), 2);
    }
}
