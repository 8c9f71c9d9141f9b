//! Finishes the transactions of disconnected clients within a budget, because no connection's memory limit counts them.

use std::cell::Cell;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

/// What the abandoned transactions of a shard may hold. The largest transaction fits.
const BYTES_MAX: usize = 8 << 20;

/// Each counts with at least so many bytes, for its task and its steps.
const BYTES_MIN: usize = 32 << 10;

/// The bytes that the abandoned transactions of one shard hold.
#[derive(Default)]
pub(crate) struct Abandoned(Cell<usize>);

/// The part of one transaction, which it gives back when it is dropped.
struct Reservation<'a> {
    total: &'a Cell<usize>,
    bytes: usize,
}

impl Reservation<'_> {
    fn try_resize(&mut self, bytes: usize) -> bool {
        let total = (self.total.get() - self.bytes).saturating_add(bytes);
        if total > BYTES_MAX {
            return false;
        }
        self.total.set(total);
        self.bytes = bytes;
        true
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        self.total.set(self.total.get() - self.bytes);
    }
}

impl Abandoned {
    /// Runs a transaction to its end, or cancels it as soon as its `bytes` do not fit. Its locks then end with their timeouts.
    pub(crate) async fn finish(&self, transaction: impl Future, bytes: impl Fn() -> usize) {
        let mut reservation = Reservation {
            total: &self.0,
            bytes: 0,
        };
        let mut transaction = pin!(transaction);
        poll_fn(|context| {
            let has_ended = transaction.as_mut().poll(context).is_ready();
            if has_ended || !reservation.try_resize(bytes().max(BYTES_MIN)) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use futures_util::FutureExt as _;

    use super::*;

    /// How many of a thousand transactions of this size go on.
    fn count_kept(abandoned: &Abandoned, bytes: usize) -> usize {
        let finish = |_| Box::pin(abandoned.finish(pending::<()>(), move || bytes));
        let mut all = Vec::from_iter((0..1_000).map(finish));
        all.retain_mut(|one| one.as_mut().now_or_never().is_none());
        all.len()
    }

    #[test]
    fn fewer_large_transactions_are_finished_than_small_ones() {
        let abandoned = Abandoned::default();
        let counts = [100, 1 << 20, 9 << 20].map(|bytes| count_kept(&abandoned, bytes));
        assert_eq!(counts, [256, 8, 0]);
        assert_eq!(abandoned.0.get(), 0);
    }

    #[test]
    fn a_transaction_is_cancelled_once_its_reads_exceed_the_budget() {
        let (abandoned, bytes) = (Abandoned::default(), Cell::new(1 << 20));
        let finish = || Box::pin(abandoned.finish(pending::<()>(), || bytes.get()));
        let mut both = [finish(), finish()];
        let mut poll = || both.each_mut().map(|one| one.as_mut().now_or_never());
        assert_eq!(poll(), [None, None]);
        bytes.set(5 << 20);
        assert_eq!(poll(), [None, Some(())]);
        assert_eq!(abandoned.0.get(), 5 << 20);
    }
}
