//! The flush task of a shard: sends sealed memtables to its flush worker, oldest first, and releases their memory and commit
//! log segments afterwards.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use backend::Health;
use node_env::Deadline;

use super::shard::{Sealed, Shard};
use crate::error::StorageError;
use crate::memtable::Origin;
use crate::metrics::last_error::LastError;

/// After a failed flush.
const RETRY: Duration = Duration::from_millis(500);

/// When flushes have failed for so long, those who wait for one get its error. Shorter trouble heals by itself, such as a disk that
/// had to borrow from the reserve.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a flush that is held asks again.
const HOLD_INTERVAL: Duration = Duration::from_millis(10);

impl Shard {
    /// Flushes sealed memtables, oldest first, one at a time.
    pub(super) async fn flush_sealed(self: Rc<Self>) {
        let (mut last_error, mut deadline) = (LastError::default(), None);
        loop {
            let oldest = self.sealed.borrow().front().cloned();
            let Some(oldest) = oldest else {
                self.to_flush.notified().await;
                continue;
            };
            while self.is_held(&oldest.memtable) {
                tokio::time::sleep(HOLD_INTERVAL).await;
            }
            oldest.memtable.set_durable(self.log.durable());
            let next_segment = self.log.segment_after(oldest.memtable.last());
            oldest.memtable.set_first_segment(next_segment);
            match self
                .node
                .flush_workers
                .flush(self.log.id().shard, Arc::clone(&oldest.memtable))
                .await
            {
                Ok(()) => {
                    deadline = None;
                    if last_error.clear() {
                        tracing::info!(log = %self.log.id(), "memtable flush recovered");
                    }
                    self.flushed(oldest).await;
                }
                Err(StorageError::Stopped) => {
                    self.was_flushed.notify_waiters();
                    std::future::pending::<()>().await;
                }
                Err(error) => {
                    self.counters.flush_failures.add(1);
                    if last_error.record(&error) {
                        tracing::warn!(log = %self.log.id(), %error, "memtable flush failed, will retry");
                    }
                    if deadline
                        .get_or_insert_with(|| Deadline::after(FAILURE_TIMEOUT))
                        .has_passed()
                    {
                        self.flush_error.replace(error.to_string());
                        self.keeps_failing.notify_waiters();
                    }
                    // Retrying helps only an engine that is there.
                    if let Health::Failed { reason } = self.node.engine.health() {
                        let fail_stop = &self.node.env.fail_stop;
                        fail_stop.end(format_args!("the storage engine has failed: {reason}"));
                        std::future::pending::<()>().await;
                    }
                    // If a block that the flush reads is damaged, the next compaction puts it out of the way.
                    self.node.compactor.wake();
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    /// Returns the bytes of a flushed memtable to the memory budget.
    fn release_sealed_bytes(&self, released: u64) {
        let reserved = self.sealed_bytes.get();
        assert!(
            released <= reserved,
            "released {released} bytes of sealed memtables, but only {reserved} were reserved"
        );
        self.sealed_bytes.set(reserved - released);
        let sealed = self.sealed.borrow();
        let held: u64 = sealed.iter().map(|one| one.memtable.bytes() as u64).sum();
        assert_eq!(
            self.sealed_bytes.get(),
            held,
            "the memory budget does not match the sealed memtables"
        );
    }

    /// The oldest memtable is in the engine: from this turn on reads find its rows there.
    async fn flushed(&self, Sealed { memtable, group }: Sealed) {
        let oldest = self.sealed.borrow_mut().pop_front();
        assert!(
            oldest.is_some_and(|oldest| Arc::ptr_eq(&oldest.memtable, &memtable)),
            "memtables must be flushed oldest first"
        );
        self.release_sealed_bytes(memtable.bytes() as u64);
        self.resize_row_cache();
        self.counters.flushes.add(1);
        if matches!(memtable.origin(), Origin::Log(_)) {
            let before = self.flushed.replace(memtable.last());
            assert!(
                before <= memtable.last(),
                "flushed position regressed from {before:?} to {:?}",
                memtable.last()
            );
            self.log.release(memtable.last(), memtable.first_segment());
            self.waiters.wake_up_to(self.flushed.get());
        }
        // Freeing a large memtable takes long, so not here.
        self.free(memtable);
        let retired = match group {
            Some(group) => group.done().await,
            None => self.node.retire(None).await,
        };
        if let Err(error) = retired {
            tracing::warn!(%error, "failed to remove old commit logs, will retry after the next flush");
        }
        self.was_flushed.notify_waiters();
    }
}
