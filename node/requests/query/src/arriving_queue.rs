//! The memory of requests that have not arrived whole, and the queue for it.
//!
//! A sender shows that it has stalled only by holding the memory for a second, and senders stall together, as when a switch
//! fails. In the order of arrival, a later request would wait that second for each of them. So the queue is an adaptive LIFO: from
//! a request that failed to arrive until the next that does, the newest one goes first.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// Units of memory that all shards share.
#[derive(Debug)]
pub(crate) struct ArrivingQueue {
    units: u32,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    taken: u32,
    /// By their tickets.
    waiters: BTreeMap<u64, Arc<Notify>>,
    next_ticket: u64,
    is_newest_first: bool,
}

impl State {
    fn head(&self) -> Option<(&u64, &Arc<Notify>)> {
        if self.is_newest_first {
            self.waiters.last_key_value()
        } else {
            self.waiters.first_key_value()
        }
    }

    fn wake_head(&self) {
        if let Some((_, turn)) = self.head() {
            turn.notify_one();
        }
    }
}

/// The memory of one request; released on drop.
#[derive(Debug)]
pub(crate) struct ArrivingPermit {
    queue: Arc<ArrivingQueue>,
    units: u32,
    has_arrived: bool,
}

impl ArrivingPermit {
    /// Releases the memory of a request that is whole.
    pub(crate) fn arrived(mut self) {
        self.has_arrived = true;
    }
}

impl Drop for ArrivingPermit {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock();
        state.taken -= self.units;
        state.is_newest_first = !self.has_arrived;
        state.wake_head();
    }
}

/// A place in the queue, which is left on drop.
struct Place<'q> {
    queue: &'q ArrivingQueue,
    ticket: u64,
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock();
        state.waiters.remove(&self.ticket);
        state.wake_head();
    }
}

impl ArrivingQueue {
    pub(crate) fn new(units: u32) -> Arc<Self> {
        let state = Mutex::default();
        Arc::new(Self { units, state })
    }

    /// Waits for memory, and keeps the result of `on_wait` meanwhile. A request that takes more than there is gets all of it.
    ///
    /// # Cancel safety
    /// The request loses its place.
    pub(crate) async fn acquire<T>(
        self: &Arc<Self>,
        units: u32,
        on_wait: impl Fn() -> T,
    ) -> ArrivingPermit {
        let (units, turn) = (units.min(self.units), Arc::new(Notify::new()));
        let (place, mut waiting) = (self.enter(&turn), None);
        while !self.try_take(place.ticket, units) {
            waiting.get_or_insert_with(&on_wait);
            turn.notified().await;
        }
        ArrivingPermit {
            queue: Arc::clone(self),
            units,
            has_arrived: false,
        }
    }

    fn enter(&self, turn: &Arc<Notify>) -> Place<'_> {
        let mut state = self.state.lock();
        let ticket = state.next_ticket;
        state.next_ticket += 1;
        state.waiters.insert(ticket, Arc::clone(turn));
        Place {
            queue: self,
            ticket,
        }
    }

    fn try_take(&self, ticket: u64, units: u32) -> bool {
        let mut state = self.state.lock();
        let is_head = state.head().is_some_and(|(head, _)| *head == ticket);
        let fits = is_head && units <= self.units - state.taken;
        if fits {
            state.taken += units;
        }
        fits
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn the_newest_request_goes_first_from_a_stall_until_an_arrival() {
        let queue = ArrivingQueue::new(10);
        let acquire = || Box::pin(queue.acquire(7, || ()));
        let first = acquire().now_or_never().unwrap();
        let mut waiters = BTreeMap::from_iter((0..4).map(|number| (number, acquire())));
        let mut next = || {
            let mut polled = waiters.iter_mut();
            let found = polled.find_map(|(number, it)| Some((*number, it.now_or_never()?)))?;
            waiters.remove(&found.0);
            Some(found)
        };
        assert!(next().is_none());

        first.arrived();
        let (number, stalled) = next().unwrap();
        assert_eq!(number, 0);
        assert!(next().is_none());
        drop(stalled);
        let (number, newest) = next().unwrap();
        assert_eq!(number, 3);
        newest.arrived();
        assert_eq!(next().unwrap().0, 1);
    }

    #[test]
    fn a_request_that_gives_up_lets_the_next_one_go() {
        let queue = ArrivingQueue::new(10);
        let acquire = |units| Box::pin(queue.acquire(units, || ()));
        let _held = acquire(5).now_or_never().unwrap();
        let (mut long, mut short) = (acquire(99), acquire(5));
        assert!((&mut long).now_or_never().is_none());
        assert!((&mut short).now_or_never().is_none());
        drop(long);
        assert!(short.now_or_never().is_some());
    }
}
