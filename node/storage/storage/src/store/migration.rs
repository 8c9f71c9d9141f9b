//! Intra-node tablet migration: a shard's unflushed writes, readable by the shards that its tablets move to.
//!
//! Nothing is copied: the memtables stay with their shard, which flushes them, and others read them until then.
//!
//! Each migration of something written may cost a flush, however little that is, and every read looks into every memtable.
//! So tablets move as quickly as flushes do, and no quicker.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use node_env::{FastPaths, InjectedBugs};

use super::ShardStore;
use super::flush_hold::FlushHold;
use crate::commitlog::LogError;
use crate::error::StorageError;
use crate::memtable::Memtable;
use crate::space::SpaceRange;

/// As many memtables may wait for their flush when another one is sealed to be shared.
const SEALED_MAX: usize = 4;

/// How long a migration waits for flushes: somebody wants to write to the tablet.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Rows that a shard has accepted and the engine does not have yet. They are durable.
#[derive(Debug, Clone, Default)]
pub struct UnflushedRows {
    memtables: Vec<Weak<Memtable>>,
}

impl UnflushedRows {
    /// In how many memtables they are.
    #[must_use]
    pub fn memtables(&self) -> usize {
        self.memtables.len()
    }

    /// Whether the engine has all of them by now.
    #[must_use]
    pub fn is_flushed(&self) -> bool {
        self.memtables.iter().all(|one| one.strong_count() == 0)
    }
}

impl ShardStore {
    /// Waits until tablets can leave without a wait for flushes.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn ready_for_migration(&self) {
        loop {
            let flushed = self.shard.was_flushed.notified();
            if self.shard.sealed.borrow().len() < SEALED_MAX {
                return;
            }
            flushed.await;
        }
    }

    /// Makes what was accepted for some ranges before this call readable for another shard, once it survives a crash. The
    /// caller takes nothing more for them.
    ///
    /// # Errors
    /// [`LogError::Unknown`]: the log has failed, so nobody can say whether it does.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn share_unflushed(&self, ranges: &[SpaceRange]) -> Result<UnflushedRows, LogError> {
        let shard = &self.shard;
        let is_active = || shard.active.borrow().has_some_of(ranges);
        if is_active() {
            // If flushes fail, one more memtable does less harm than a tablet that nobody serves.
            let _is_late = tokio::time::timeout(FLUSH_TIMEOUT, self.ready_for_migration()).await;
        }
        if is_active() {
            shard.seal();
        }
        let last = {
            let sealed = shard.sealed.borrow();
            let wanted = sealed.iter().filter(|one| one.memtable.has_some_of(ranges));
            wanted.map(|one| one.memtable.last()).max()
        };
        let Some(last) = last else {
            return Ok(UnflushedRows::default());
        };
        self.durable(last).await?;
        let durable = shard.log.durable();
        // What was flushed meanwhile is in the engine, and may be there before its log was synced.
        // Its positions mean nothing to other shards, and would still look as if somebody had to wait for them.
        let sealed = shard.sealed.borrow();
        let wanted = sealed
            .iter()
            .filter(|one| one.memtable.last() <= last && one.memtable.has_some_of(ranges));
        let memtables = wanted.map(|one| {
            one.memtable.set_durable(durable);
            Arc::downgrade(&one.memtable)
        });
        Ok(UnflushedRows {
            memtables: memtables.collect(),
        })
    }

    /// Begins to flush all that was written so far, and returns it. Later writes stay out of the engine while the hold lasts.
    #[must_use]
    pub fn seal_and_hold(&self, hold: FlushHold) -> UnflushedRows {
        let shard = &self.shard;
        shard.seal();
        let mut holds = shard.holds.borrow_mut();
        holds.retain(|(_, earlier)| earlier.delays(true));
        holds.push((self.status().accepted, hold));
        let sealed = shard.sealed.borrow();
        UnflushedRows {
            memtables: sealed
                .iter()
                .map(|one| Arc::downgrade(&one.memtable))
                .collect(),
        }
    }

    /// Waits until the engine has all that was written to some ranges so far.
    ///
    /// # Errors
    /// As [`ShardStore::flush`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn flush_ranges(&self, ranges: &[SpaceRange]) -> Result<(), StorageError> {
        self.shard
            .unless_flushes_fail(self.await_ranges(ranges))
            .await
    }

    async fn await_ranges(&self, ranges: &[SpaceRange]) -> Result<(), StorageError> {
        let shard = &self.shard;
        if shard.active.borrow().has_some_of(ranges) {
            self.ready_for_migration().await;
            shard.seal();
        }
        let last = shard
            .sealed
            .borrow()
            .iter()
            .rev()
            .map(|one| &one.memtable)
            .find(|memtable| memtable.has_some_of(ranges))
            .map(Arc::downgrade);
        match last {
            Some(memtable) => self.await_flush(memtable).await,
            None => Ok(()),
        }
    }

    /// Reads what another shard has shared beside its own rows, until it is flushed.
    pub fn attach_unflushed(&self, rows: UnflushedRows) {
        let mut attached = self.shard.attached.borrow_mut();
        // Rows that a shard passes on may be those of the receiver.
        let sealed = self.shard.sealed.borrow();
        let own = sealed.iter().map(|one| Arc::as_ptr(&one.memtable));
        let known: BTreeSet<*const Memtable> =
            attached.iter().map(Weak::as_ptr).chain(own).collect();
        let new = rows.memtables.into_iter();
        attached.extend(new.filter(|memtable| !known.contains(&memtable.as_ptr())));
    }

    /// What other shards have shared with this one.
    #[must_use]
    pub fn attached_rows(&self) -> UnflushedRows {
        let attached = self.shard.attached.borrow();
        let unflushed = attached.iter().filter(|one| one.strong_count() > 0);
        UnflushedRows {
            memtables: unflushed.cloned().collect(),
        }
    }

    /// The bug that a simulation has switched on, if any.
    #[must_use]
    #[inline]
    pub fn bugs(&self) -> InjectedBugs {
        self.shard.node.env.bugs
    }

    /// Whether requests take their fast paths, which only a simulation disables.
    #[must_use]
    #[inline]
    pub fn fast_paths(&self) -> FastPaths {
        self.shard.node.env.fast_paths
    }
}
