//! A shard's accepted but unflushed writes, readable by the shards that its tablets move to.
//!
//! Nothing is copied: the memtables stay with their shard, which flushes them, and others read them until then.
//!
//! Each hand-over of something written may cost a flush, however little that is, and every read looks into every memtable.
//! So tablets move as quickly as flushes do, and no quicker.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::ShardStore;
use crate::log::LogError;
use crate::memtable::Memtable;
use crate::options::HandOverRule;
use crate::space::SpaceRange;

/// As many memtables may wait for their flush when another one is sealed to be handed over.
const WAITING_MAX: usize = 4;

/// How long a hand-over waits for flushes: somebody wants to write to the tablet.
const PATIENCE: Duration = Duration::from_secs(1);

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
}

impl ShardStore {
    /// Waits until tablets can leave without a wait for flushes.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn can_hand_over(&self) {
        loop {
            let flushed = self.shard.was_flushed.notified();
            if self.shard.sealed.borrow().len() < WAITING_MAX {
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
    pub async fn hand_over(&self, ranges: &[SpaceRange]) -> Result<UnflushedRows, LogError> {
        let shard = &self.shard;
        let is_active = || shard.active.borrow().has_some_of(ranges);
        if is_active() {
            // If flushes fail, one more memtable does less harm than a tablet that nobody serves.
            let _is_late = tokio::time::timeout(PATIENCE, self.can_hand_over()).await;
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
            one.memtable.log_is_durable(durable);
            Arc::downgrade(&one.memtable)
        });
        Ok(UnflushedRows {
            memtables: memtables.collect(),
        })
    }

    /// Reads what another shard has handed over beside its own rows, until it is flushed.
    pub fn take_over(&self, rows: UnflushedRows) {
        let mut taken_over = self.shard.taken_over.borrow_mut();
        let known: BTreeSet<*const Memtable> = taken_over.iter().map(Weak::as_ptr).collect();
        let new = rows.memtables.into_iter();
        taken_over.extend(new.filter(|memtable| !known.contains(&memtable.as_ptr())));
    }

    /// Whether tests have switched off that a shard waits for what it takes over.
    #[doc(hidden)]
    #[must_use]
    pub fn hand_over_rule(&self) -> HandOverRule {
        self.shard.node.options.broken.hand_over
    }
}
