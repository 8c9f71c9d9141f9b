//! Lets the computations of a shard take turns, so that its other work never waits for a slice of each.
//!
//! A connection polls all of its requests that have yielded in one go, and it can have hundreds. So a round of the runtime has room for
//! one full first slice and one full later slice. The later ones go in the order of their arrival.
//! This is no lock, since the requests of a slow client are not polled: whoever returns from a yield begins the next round.

use parking_lot::Mutex;
use tokio::task::yield_now;

/// The turns of one shard.
#[derive(Default)]
pub(super) struct Turns(Mutex<Round>);

#[derive(Default)]
struct Round {
    number: u64,
    /// The last round that was promised to a later slice.
    promised: u64,
    has_first_slice: bool,
    has_later_slice: bool,
}

impl Round {
    fn is_spent(&mut self, is_first: bool) -> &mut bool {
        if is_first {
            &mut self.has_first_slice
        } else {
            &mut self.has_later_slice
        }
    }
}

impl Turns {
    /// Waits until a slice may run. A later slice always yields.
    pub(super) async fn wait(&self, is_first: bool) {
        let earliest = if is_first { 0 } else { self.promise() };
        while let Some(number) = self.closed_round(earliest, is_first) {
            yield_now().await;
            let mut round = self.0.lock();
            if round.number == number {
                *round = Round {
                    number: number + 1,
                    promised: round.promised,
                    ..Round::default()
                };
            }
        }
    }

    /// Notes that a slice has used all of its steps.
    pub(super) fn spend(&self, is_first: bool) {
        *self.0.lock().is_spent(is_first) = true;
    }

    fn promise(&self) -> u64 {
        let mut round = self.0.lock();
        round.promised = round.promised.max(round.number) + 1;
        round.promised
    }

    /// The number of the current round, unless the slice may run in it.
    fn closed_round(&self, earliest: u64, is_first: bool) -> Option<u64> {
        let mut round = self.0.lock();
        (round.number < earliest || *round.is_spent(is_first)).then_some(round.number)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_round_has_two_slices_and_nobody_waits_for_a_stalled_request() {
        let (turns, ran) = (&Turns::default(), &RefCell::new(Vec::new()));
        let mut stalled = Box::pin(turns.wait(false));
        assert_eq!(stalled.as_mut().now_or_never(), None);
        let compute = |index| async move {
            for is_first in [true, false, false] {
                turns.wait(is_first).await;
                ran.borrow_mut().push(index);
                turns.spend(is_first);
            }
        };
        let mut requests = Vec::from_iter((0..10).map(compute).map(Box::pin));
        for _ in 0..40 {
            requests.retain_mut(|request| request.now_or_never().is_none());
            let slices = ran.take();
            assert!(slices.len() <= 2, "{slices:?}");
        }
        assert!(requests.is_empty());
    }
}
