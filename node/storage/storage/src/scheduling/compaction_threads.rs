//! The threads of the compaction pool, as those who wake them see them.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, OnceLock};

use node_env::LoopHandle;

/// A slot for each thread that the pool may have. Cloning shares them.
#[derive(Clone)]
pub(crate) struct CompactionThreads(Arc<[Slot]>);

#[derive(Default)]
struct Slot {
    handle: OnceLock<LoopHandle>,
    is_in_step: AtomicBool,
}

impl CompactionThreads {
    pub(crate) fn new(count: usize) -> Self {
        Self((0..count).map(|_| Slot::default()).collect())
    }

    pub(crate) fn capacity(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn add(&self, number: usize, handle: LoopHandle) {
        let is_new = self.slot(number).handle.set(handle).is_ok();
        assert!(is_new, "compaction thread {number} was started twice");
    }

    /// The threads that were started. The first one starts the others, so the list is final once that one has ended.
    pub(crate) fn started(&self) -> impl Iterator<Item = &LoopHandle> {
        self.0.iter().filter_map(|slot| slot.handle.get())
    }

    /// Makes one thread look for work after this call. If it finds some, it wakes the next one.
    pub(crate) fn wake(&self) {
        if !self.wake_idle() {
            self.started().for_each(|handle| handle.waker().wake());
        }
    }

    /// Wakes a thread that is in no step; returns whether there is one.
    pub(crate) fn wake_idle(&self) -> bool {
        let mut idle = self.0.iter().filter(|slot| !slot.is_in_step.load(SeqCst));
        let handle = idle.find_map(|slot| slot.handle.get());
        handle.inspect(|handle| handle.waker().wake()).is_some()
    }

    pub(crate) fn wake_first(&self) {
        if let Some(handle) = self.slot(0).handle.get() {
            handle.waker().wake();
        }
    }

    pub(crate) fn set_in_step(&self, number: usize, is_in_step: bool) {
        self.slot(number).is_in_step.store(is_in_step, SeqCst);
    }

    fn slot(&self, number: usize) -> &Slot {
        match self.0.get(number) {
            Some(slot) => slot,
            None => unreachable!("there is no compaction thread {number}"),
        }
    }
}
