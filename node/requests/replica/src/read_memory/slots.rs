//! The slots for responses that exceed their permit. The shards of a node share them.
//!
//! A slot covers the copies that a read makes. A finished response is there only once, so one that waits for its client moves to
//! one of as many places for unsent responses, and frees its slot.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use node_env::Stopwatch;
use node_env::scheduler::FlowId;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use super::budget::Budget;

/// The most that a place for an unsent response covers: the largest write of a node with default options, and a page.
const UNSENT_BYTES_MAX: usize = 18 << 20;

/// A slot that was held for so long goes to the newest waiter. The oldest have little of their timeouts left, and if they stall
/// like the last holder, nobody behind them would be served.
const HELD_LONG: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Slots {
    queue: Mutex<Queue>,
    unsent: Arc<Semaphore>,
}

#[derive(Debug)]
struct Queue {
    free: usize,
    waiters: VecDeque<Waiter>,
}

#[derive(Debug)]
struct Waiter {
    sender: oneshot::Sender<LargeSlot>,
    /// The budget that knows whether `flow` is blocked.
    budget: Arc<Budget>,
    flow: Option<FlowId>,
}

/// One of the node's slots for large responses, or the place that it was exchanged for; released when it is dropped.
#[derive(Debug)]
pub struct LargeSlot {
    slots: Option<Arc<Slots>>,
    unsent: Option<OwnedSemaphorePermit>,
    held: Stopwatch,
}

impl Slots {
    pub(super) fn new(slots: usize) -> Arc<Self> {
        let free = slots.clamp(1, Semaphore::MAX_PERMITS);
        let waiters = VecDeque::new();
        Arc::new(Self {
            queue: Mutex::new(Queue { free, waiters }),
            unsent: Arc::new(Semaphore::new(free)),
        })
    }

    /// Waits for a slot on behalf of a flow of `budget`.
    ///
    /// # Cancel safety
    /// Safe; the position in the queue is lost.
    pub(super) async fn acquire(
        self: &Arc<Self>,
        budget: &Arc<Budget>,
        flow: Option<FlowId>,
    ) -> LargeSlot {
        let granted = {
            let mut queue = self.queue.lock();
            if queue.free > 0 {
                queue.free -= 1;
                return self.slot();
            }
            // Purging only when the queue would grow keeps the cost for each waiter constant.
            if queue.waiters.len() == queue.waiters.capacity() {
                queue.waiters.retain(|waiter| !waiter.sender.is_closed());
            }
            let (sender, receiver) = oneshot::channel();
            let budget = Arc::clone(budget);
            queue.waiters.push_back(Waiter {
                sender,
                budget,
                flow,
            });
            receiver
        };
        let Ok(slot) = granted.await else {
            unreachable!("a waiter leaves the queue only with a slot");
        };
        slot
    }

    fn slot(self: &Arc<Self>) -> LargeSlot {
        LargeSlot {
            slots: Some(Arc::clone(self)),
            unsent: None,
            held: Stopwatch::start(),
        }
    }

    fn release(self: &Arc<Self>, held: Duration) {
        let mut queue = self.queue.lock();
        loop {
            let next = if held >= HELD_LONG {
                queue.waiters.pop_back()
            } else {
                queue.waiters.pop_front()
            };
            let Some(waiter) = next else {
                queue.free += 1;
                return;
            };
            match waiter.sender.send(self.slot()) {
                Ok(()) => return,
                // The waiter has given up. This loop hands the slot on, so dropping it must not.
                Err(mut refused) => refused.slots = None,
            }
        }
    }
}

impl LargeSlot {
    /// Whether it still is a slot, and a read of a flow that is not blocked waits for one.
    #[must_use]
    pub fn is_wanted(&self) -> bool {
        let wants =
            |waiter: &Waiter| !waiter.sender.is_closed() && !waiter.budget.is_blocked(waiter.flow);
        let slots = self.slots.as_ref();
        slots.is_some_and(|slots| slots.queue.lock().waiters.iter().any(wants))
    }

    /// Frees the slot of a finished response of at most so many bytes, if there is a place for it to wait for its client.
    pub fn release_if_unsent_fits(&mut self, bytes: usize) {
        if bytes <= UNSENT_BYTES_MAX
            && let Some(slots) = &self.slots
            && let Ok(place) = Arc::clone(&slots.unsent).try_acquire_owned()
        {
            self.unsent = Some(place);
            self.release();
        }
    }

    fn release(&mut self) {
        if let Some(slots) = self.slots.take() {
            slots.release(self.held.elapsed());
        }
    }
}

impl Drop for LargeSlot {
    fn drop(&mut self) {
        self.release();
    }
}
