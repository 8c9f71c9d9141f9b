//! A queue between shards that takes many messages at once.
//!
//! Waking another shard costs a system call on each side, which is more than most requests cost. A
//! channel wakes its receiver for the first message, and a receiver that keeps up is woken again
//! for the next. This queue takes the messages of a poll under one lock, with one wake-up at most.
//! Messages are moved between buffers that stay with their owners, so a batch allocates nothing.
//!
//! The queue has no bound of its own; its users bound their messages.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use parking_lot::Mutex;
use tokio::task::coop::cooperative;

/// A batch of this many messages is sent at once, which bounds the buffers of a shard.
const BATCH_MAX: usize = 64;

/// An empty queue keeps the memory for this many messages.
const RETAINED_MAX: usize = 1_024;

struct State<T> {
    messages: VecDeque<T>,
    waker: Option<Waker>,
    is_closed: bool,
}

/// The sending end of a queue.
pub(crate) struct Sender<T>(Arc<Mutex<State<T>>>);

/// The receiving end of a queue. Dropping it drops the queued messages and all later ones.
pub(crate) struct Receiver<T>(Arc<Mutex<State<T>>>);

/// Creates the two ends of a queue.
pub(crate) fn queue<T>() -> (Sender<T>, Receiver<T>) {
    let state = Arc::new(Mutex::new(State {
        messages: VecDeque::new(),
        waker: None,
        is_closed: false,
    }));
    (Sender(Arc::clone(&state)), Receiver(state))
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> Sender<T> {
    /// Appends messages in order, and then wakes the receiver if it waits.
    pub(crate) fn send(&self, messages: impl IntoIterator<Item = T>) {
        let mut state = self.0.lock();
        if state.is_closed {
            return;
        }
        state.messages.extend(messages);
        let waker = state.waker.take();
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl<T> Receiver<T> {
    /// Waits for messages, moves up to `limit` of them into `into`, and returns their number.
    ///
    /// # Cancel safety
    /// Safe.
    pub(crate) async fn recv_many(&self, into: &mut Vec<T>, limit: usize) -> usize {
        let received = poll_fn(|context| {
            let mut state = self.0.lock();
            let count = state.messages.len().min(limit);
            if count == 0 {
                state.messages.shrink_to(RETAINED_MAX);
                let known = state.waker.take();
                let known = known.filter(|known| known.will_wake(context.waker()));
                state.waker = known.or_else(|| Some(context.waker().clone()));
                return Poll::Pending;
            }
            into.extend(state.messages.drain(..count));
            Poll::Ready(count)
        });
        // Senders that never pause must not keep the receiver's task from yielding.
        cooperative(received).await
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.lock().messages.is_empty()
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.is_closed = true;
        let unread = (std::mem::take(&mut state.messages), state.waker.take());
        // Their destructors run without the lock.
        drop(state);
        drop(unread);
    }
}

/// Collects the messages of one shard to the queues of all shards.
pub(crate) struct Outboxes<T> {
    outboxes: Vec<(Sender<T>, RefCell<Vec<T>>)>,
    /// The outboxes that were used since the last flush, so that a flush visits no others.
    used: RefCell<Vec<usize>>,
}

impl<T> Outboxes<T> {
    pub(crate) fn new(senders: impl Iterator<Item = Sender<T>>) -> Self {
        Self {
            outboxes: senders.map(|sender| (sender, RefCell::default())).collect(),
            used: RefCell::default(),
        }
    }

    /// Sends a message to the queue with this index, or keeps it until the next flush if it is part
    /// of a batch. The caller flushes a batch before it sends a message outside of it.
    pub(crate) fn send(&self, index: usize, message: T, is_batched: bool) {
        let (sender, outbox) = self.outbox(index);
        if !is_batched {
            return sender.send([message]);
        }
        let mut outbox = outbox.borrow_mut();
        if outbox.is_empty() {
            self.used.borrow_mut().push(index);
        }
        outbox.push(message);
        if outbox.len() == BATCH_MAX {
            sender.send(outbox.drain(..));
        }
    }

    /// Sends the messages that were kept.
    pub(crate) fn flush(&self) {
        for index in self.used.borrow_mut().drain(..) {
            let (sender, outbox) = self.outbox(index);
            let mut outbox = outbox.borrow_mut();
            if !outbox.is_empty() {
                sender.send(outbox.drain(..));
            }
        }
    }

    fn outbox(&self, index: usize) -> &(Sender<T>, RefCell<Vec<T>>) {
        let Some(outbox) = self.outboxes.get(index) else {
            unreachable!("a message was sent to shard {index}, which does not exist")
        };
        outbox
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::{Context, Wake};

    use futures_util::FutureExt as _;

    use super::*;

    #[derive(Default)]
    struct WakeCount(AtomicUsize);

    impl Wake for WakeCount {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn take_all(receiver: &Receiver<usize>) -> Vec<usize> {
        let mut messages = Vec::new();
        let _ = receiver.recv_many(&mut messages, usize::MAX).now_or_never();
        messages
    }

    #[test]
    fn a_batch_wakes_a_receiver_that_keeps_up_once() {
        for (is_batched, expected) in [(false, 10), (true, 1)] {
            let (sender, receiver) = queue();
            let outboxes = Outboxes::new([sender].into_iter());
            let count = Arc::new(WakeCount::default());
            let waker = Waker::from(Arc::clone(&count));
            let mut messages = Vec::new();
            for number in 0..10 {
                let mut context = Context::from_waker(&waker);
                while pin!(receiver.recv_many(&mut messages, 4))
                    .poll(&mut context)
                    .is_ready()
                {}
                outboxes.send(0, number, is_batched);
            }
            outboxes.flush();
            assert_eq!(count.0.load(Ordering::Relaxed), expected);
            messages.extend(take_all(&receiver));
            assert_eq!(messages, Vec::from_iter(0..10));
        }
    }

    #[test]
    fn a_full_batch_is_sent_early_and_in_order() {
        let ((to_first, first), (to_second, second)) = (queue(), queue());
        let outboxes = Outboxes::new([to_first, to_second].into_iter());
        outboxes.send(1, 7, true);
        for number in 0..=BATCH_MAX {
            outboxes.send(0, number, true);
        }
        assert_eq!(take_all(&first), Vec::from_iter(0..BATCH_MAX));
        assert!(second.is_empty());
        outboxes.flush();
        assert_eq!(take_all(&first), [BATCH_MAX]);
        assert_eq!(take_all(&second), [7]);
    }

    #[test]
    fn a_closed_queue_keeps_no_message() {
        let (sender, receiver) = queue();
        let message = Arc::new(());
        sender.send([Arc::clone(&message)]);
        drop(receiver);
        sender.send([Arc::clone(&message)]);
        assert_eq!(Arc::strong_count(&message), 1);
    }
}
