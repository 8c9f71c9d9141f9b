//! The outcomes of requests that wait for other nodes, on their way to whoever has made them.
//!
//! ```text
//!  Completions::begin ─┬► Promise ─ complete ─► slot ─► the tag goes to a Mailbox, or a task is woken
//!                      └► Completion ─ take, or await ◄┘
//! ```
//!
//! All of it stays on one shard, and a request costs a slot of a slab: no allocation, task or timer.
//!
//! # Invariants
//! * A slot is free again when both halves are gone, so no outcome reaches another request.
//! * An outcome that nobody waits for is dropped at once.
//! * An outcome may wait for as long as a client reads no responses, so it must not hold a
//!   topology version.

use std::cell::RefCell;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use slab::Slab;

use crate::error::NoResponse;
use crate::mailbox::Mailbox;

/// The slots for the outcomes of one kind of request.
pub struct Completions<T>(Rc<RefCell<Slab<Slot<T>>>>);

struct Slot<T> {
    outcome: Option<T>,
    waiter: Waiter,
    /// Whether one of the two halves is gone.
    is_half_closed: bool,
}

/// Who is told that the outcome is there.
enum Waiter {
    Nobody,
    Mailbox(Rc<Mailbox>, usize),
    Task(Waker),
}

/// The half that provides the outcome. Its owner must complete it by the request's deadline.
pub struct Promise<T> {
    slots: Rc<RefCell<Slab<Slot<T>>>>,
    index: usize,
}

/// The half that receives the outcome, as a future or through a [`Mailbox`].
///
/// # Cancel safety
/// The outcome is lost; the request goes on.
#[must_use = "the outcome is lost unless it is taken"]
pub struct Completion<T> {
    slots: Rc<RefCell<Slab<Slot<T>>>>,
    index: usize,
}

impl<T> Default for Completions<T> {
    fn default() -> Self {
        Self(Rc::default())
    }
}

impl<T> Completions<T> {
    /// Takes a slot for the outcome of a request.
    #[inline]
    pub fn begin(&self) -> (Promise<T>, Completion<T>) {
        let index = self.0.borrow_mut().insert(Slot {
            outcome: None,
            waiter: Waiter::Nobody,
            is_half_closed: false,
        });
        let promise = Promise {
            slots: Rc::clone(&self.0),
            index,
        };
        let slots = Rc::clone(&self.0);
        (promise, Completion { slots, index })
    }

    /// Whether no request has a slot.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }
}

#[inline]
fn slot_at<T>(slots: &mut Slab<Slot<T>>, index: usize) -> &mut Slot<T> {
    match slots.get_mut(index) {
        Some(slot) => slot,
        None => unreachable!("slot {index} was released while a request had it"),
    }
}

/// Gives up one half of a slot. Returns its waiter if the other half is still there.
#[inline]
fn close<T>(slots: &RefCell<Slab<Slot<T>>>, index: usize) -> Waiter {
    let mut slots = slots.borrow_mut();
    let slot = slot_at(&mut slots, index);
    if !slot.is_half_closed {
        slot.is_half_closed = true;
        return std::mem::replace(&mut slot.waiter, Waiter::Nobody);
    }
    let released = slots.remove(index);
    // The outcome may own another slot.
    drop(slots);
    drop(released);
    Waiter::Nobody
}

impl<T> Promise<T> {
    /// Posts the outcome. It runs no code of the receiver, so a callback of a connection may call it.
    #[inline]
    pub fn complete(self, outcome: T) {
        slot_at(&mut self.slots.borrow_mut(), self.index).outcome = Some(outcome);
    }

    /// Whether nobody waits for the outcome any more.
    #[must_use]
    pub fn is_abandoned(&self) -> bool {
        slot_at(&mut self.slots.borrow_mut(), self.index).is_half_closed
    }
}

impl<T> Drop for Promise<T> {
    #[inline]
    fn drop(&mut self) {
        match close(&self.slots, self.index) {
            Waiter::Nobody => {}
            Waiter::Mailbox(mailbox, tag) => mailbox.push_completed(tag),
            Waiter::Task(waker) => waker.wake(),
        }
    }
}

impl<T> Completion<T> {
    /// Has `tag` posted to a mailbox when the outcome is there, which it may be already.
    #[inline]
    pub fn deliver(&self, mailbox: &Rc<Mailbox>, tag: usize) {
        let mut slots = self.slots.borrow_mut();
        let slot = slot_at(&mut slots, self.index);
        if slot.is_half_closed {
            mailbox.push_completed(tag);
        } else {
            slot.waiter = Waiter::Mailbox(Rc::clone(mailbox), tag);
        }
    }

    /// Takes the outcome, after its tag has come.
    ///
    /// # Errors
    /// The promise was dropped, as it is when its shard stops.
    #[inline]
    pub fn take(self) -> Result<T, NoResponse> {
        let mut slots = self.slots.borrow_mut();
        let slot = slot_at(&mut slots, self.index);
        debug_assert!(slot.is_half_closed, "an outcome was taken before it came");
        slot.outcome.take().ok_or(NoResponse::Dropped)
    }
}

impl<T> Future for Completion<T> {
    type Output = Result<T, NoResponse>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut slots = self.slots.borrow_mut();
        let slot = slot_at(&mut slots, self.index);
        if slot.is_half_closed {
            return Poll::Ready(slot.outcome.take().ok_or(NoResponse::Dropped));
        }
        slot.waiter = Waiter::Task(context.waker().clone());
        Poll::Pending
    }
}

impl<T> Drop for Completion<T> {
    #[inline]
    fn drop(&mut self) {
        close(&self.slots, self.index);
    }
}

#[cfg(test)]
mod tests {
    use node_env::simulation::run;

    use super::*;

    #[test]
    fn outcomes_reach_a_mailbox_whether_they_come_early_or_late() {
        let (completions, mailbox) = (Completions::default(), Rc::new(Mailbox::default()));
        let (early, first) = completions.begin();
        let (late, second) = completions.begin();
        early.complete("early");
        second.deliver(&mailbox, 20);
        assert_eq!(mailbox.pop_completed(), None);
        first.deliver(&mailbox, 10);
        late.complete("late");
        let tags = Vec::from_iter(std::iter::from_fn(|| mailbox.pop_completed()));
        assert_eq!(tags, [10, 20]);
        assert_eq!((first.take(), second.take()), (Ok("early"), Ok("late")));
        assert!(completions.is_empty());
    }

    #[test]
    fn a_future_gets_the_outcome_or_hears_that_there_is_none() {
        run(async {
            let completions = Completions::default();
            let (kept, first) = completions.begin();
            let (broken, second) = completions.begin();
            let provide = async {
                tokio::task::yield_now().await;
                kept.complete(7);
                drop(broken);
            };
            let (first, second, ()) = tokio::join!(first, second, provide);
            assert_eq!((first, second), (Ok(7), Err(NoResponse::Dropped)));
            assert!(completions.is_empty());
        });
    }

    #[test]
    fn a_closed_connection_keeps_nothing_and_its_slot_serves_no_other_request() {
        let (completions, mailbox) = (Completions::default(), Rc::new(Mailbox::default()));
        let (promise, completion) = completions.begin();
        completion.deliver(&mailbox, 1);
        drop(completion);
        assert!(promise.is_abandoned());
        assert_eq!(Rc::strong_count(&mailbox), 1);
        let (other, next) = completions.begin();
        let outcome = Rc::new(());
        promise.complete(Rc::clone(&outcome));
        assert_eq!(Rc::strong_count(&outcome), 1);
        assert_eq!(mailbox.pop_completed(), None);
        drop(other);
        assert_eq!(next.take(), Err(NoResponse::Dropped));
        assert!(completions.is_empty());
    }
}
