//! Where the requests in flight of one connection report back, so that none needs a future.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::{Poll, Waker};

use crate::error::NoResponse;
use crate::request::ReplicaResponse;

/// The outcome of a request to another shard.
pub type ShardResult = Result<ReplicaResponse, NoResponse>;

/// Receives the responses of other shards, and the tags of [completions](crate::Completion). Each
/// request in flight posts once, so their number bounds it. One task waits for it.
#[derive(Default)]
pub struct Mailbox {
    responses: RefCell<VecDeque<ShardResponse>>,
    completed: RefCell<VecDeque<usize>>,
    waker: Cell<Option<Waker>>,
}

/// A response in a mailbox.
pub struct ShardResponse {
    /// The number under which the owner of the mailbox knows the request.
    pub tag: usize,
    /// The outcome of the request.
    pub response: ShardResult,
}

impl Mailbox {
    pub(crate) fn push(&self, response: ShardResponse) {
        self.responses.borrow_mut().push_back(response);
        self.wake();
    }

    #[inline]
    pub(crate) fn push_completed(&self, tag: usize) {
        self.completed.borrow_mut().push_back(tag);
        self.wake();
    }

    #[inline]
    fn wake(&self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    /// Moves all responses into `into`.
    pub fn drain_into(&self, into: &mut VecDeque<ShardResponse>) {
        into.append(&mut self.responses.borrow_mut());
    }

    /// Takes the tag of the oldest completion.
    #[inline]
    pub fn pop_completed(&self) -> Option<usize> {
        self.completed.borrow_mut().pop_front()
    }

    /// Whether the tag of a completion has come.
    #[must_use]
    #[inline]
    pub fn has_completed(&self) -> bool {
        !self.completed.borrow().is_empty()
    }

    /// Waits until there is a response of a shard.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn ready(&self) {
        self.ready_for(false).await;
    }

    /// Waits until there is a response of a shard or, if the owner takes them, a completion.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn ready_for(&self, takes_completions: bool) -> impl Future<Output = ()> {
        poll_fn(move |context| {
            if !self.responses.borrow().is_empty() || takes_completions && self.has_completed() {
                return Poll::Ready(());
            }
            let known = self.waker.take();
            let known = known.filter(|known| known.will_wake(context.waker()));
            self.waker
                .set(known.or_else(|| Some(context.waker().clone())));
            Poll::Pending
        })
    }
}
