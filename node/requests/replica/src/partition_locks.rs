//! One shard's locks on partitions. Waiters get them in the order in which they came.

use std::cell::RefCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use cql_types::{TableId, Token};
use tokio::sync::oneshot;

use crate::error::{WriteCause, WriteError};

/// So many requests may wait for one partition.
const WAITERS_MAX: usize = 4_096;

/// Partitions with the same token share a lock.
type LockKey = (TableId, Token);

/// The partitions that are locked, each with those who wait for it.
#[derive(Default)]
pub struct PartitionLocks {
    held: RefCell<BTreeMap<LockKey, VecDeque<oneshot::Sender<PartitionGuard>>>>,
}

/// Holds a lock until it is dropped.
pub struct PartitionGuard {
    /// `None` in a guard that a waiter did not take.
    locks: Option<Rc<PartitionLocks>>,
    key: LockKey,
}

impl PartitionLocks {
    /// Whether somebody holds the lock.
    #[must_use]
    #[inline]
    pub fn is_locked(&self, table: TableId, token: Token) -> bool {
        self.held.borrow().contains_key(&(table, token))
    }

    /// Waits for the lock; the caller sets the deadline.
    ///
    /// # Errors
    /// [`WriteError::Overloaded`] if too many wait already.
    ///
    /// # Cancel safety
    /// Safe; the place in the queue is lost.
    pub async fn lock(
        self: &Rc<Self>,
        table: TableId,
        token: Token,
    ) -> Result<PartitionGuard, WriteError> {
        let key = (table, token);
        let turn = match self.held.borrow_mut().entry(key) {
            Entry::Vacant(free) => {
                free.insert(VecDeque::new());
                return Ok(PartitionGuard {
                    locks: Some(Rc::clone(self)),
                    key,
                });
            }
            Entry::Occupied(held) => {
                let waiters = held.into_mut();
                // Those who have waited longest give up first.
                while waiters.pop_front_if(|waiter| waiter.is_closed()).is_some() {}
                if waiters.len() >= WAITERS_MAX {
                    return Err(WriteError::Overloaded(WriteCause::PartitionQueueFull(
                        WAITERS_MAX,
                    )));
                }
                let (sender, turn) = oneshot::channel();
                waiters.push_back(sender);
                turn
            }
        };
        Ok(turn
            .await
            .unwrap_or_else(|_| unreachable!("a lock was released without its waiters")))
    }
}

impl Drop for PartitionGuard {
    /// Sends the next waiter a guard of its own, which passes the lock on even if the waiter never looks at it.
    fn drop(&mut self) {
        let Some(locks) = self.locks.take() else {
            return;
        };
        let mut held = locks.held.borrow_mut();
        let Entry::Occupied(mut waiters) = held.entry(self.key) else {
            unreachable!("a partition is unlocked twice")
        };
        while let Some(waiter) = waiters.get_mut().pop_front() {
            match waiter.send(Self {
                locks: Some(Rc::clone(&locks)),
                key: self.key,
            }) {
                Ok(()) => return,
                Err(mut unused) => unused.locks = None,
            }
        }
        waiters.remove();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use cql_types::Uuid;
    use futures_util::FutureExt as _;

    use super::*;

    const TABLE: TableId = TableId(Uuid::nil());

    #[test]
    fn the_lock_passes_over_waiters_that_gave_up() {
        let locks = Rc::new(PartitionLocks::default());
        let wait = || Box::pin(locks.lock(TABLE, Token(1)));
        let first = wait().now_or_never().unwrap().unwrap();
        assert!(!locks.is_locked(TABLE, Token(2)));
        let [mut gone_before, mut gone_after, mut third, mut fourth] =
            [wait(), wait(), wait(), wait()];
        for waiter in [&mut gone_before, &mut gone_after, &mut third, &mut fourth] {
            assert!(waiter.now_or_never().is_none());
        }
        drop(gone_before);
        drop(first);
        assert!((&mut third).now_or_never().is_none());
        drop(gone_after);
        assert!((&mut fourth).now_or_never().is_none());
        drop(third.now_or_never().unwrap().unwrap());
        drop(fourth.now_or_never().unwrap().unwrap());
        assert!(!locks.is_locked(TABLE, Token(1)));
    }

    #[test]
    fn a_full_queue_is_refused() {
        let locks = Rc::new(PartitionLocks::default());
        let _held = locks.lock(TABLE, Token(1)).now_or_never();
        let mut waiters =
            Vec::from_iter((0..WAITERS_MAX).map(|_| Box::pin(locks.lock(TABLE, Token(1)))));
        assert!(
            waiters
                .iter_mut()
                .all(|waiter| waiter.now_or_never().is_none())
        );
        let refused = locks.lock(TABLE, Token(1)).now_or_never();
        assert!(matches!(refused, Some(Err(WriteError::Overloaded(_)))));
        drop(waiters.remove(0));
        assert!(pin!(locks.lock(TABLE, Token(1))).now_or_never().is_none());
    }
}
