//! The write times of conditional updates that a sole replica has applied without storing a ballot.
//!
//! # Invariant
//! Later ballots must be above these times, and a ballot is the write time of user data. So the bound comes only from times
//! that such updates have used, and never from a clock as such, which may have been wrong in a run that applied none.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64};

use cql_types::WriteTime;

/// An upper bound on those times, one for all shards.
#[derive(Debug, Default)]
pub struct ConditionalTimes {
    earlier_runs: AtomicI64,
    this_run: AtomicI64,
    is_resumed: AtomicBool,
    /// While the bound is on disk it must not grow, so updates store their ballots.
    is_frozen: AtomicBool,
    was_refused: AtomicBool,
}

impl ConditionalTimes {
    /// Notes the time of an update that would store no ballot. If this returns `false`, the update must store one.
    #[must_use]
    pub fn try_use(&self, time: WriteTime) -> bool {
        if !self.is_frozen.load(SeqCst) {
            self.this_run.fetch_max(time.0, SeqCst);
            // A freeze in between may not have seen the time.
            if !self.is_frozen.load(SeqCst) {
                return true;
            }
        }
        self.was_refused.store(true, SeqCst);
        false
    }

    /// Sets the bound of the node's earlier runs.
    pub fn resume(&self, bound: WriteTime) {
        self.earlier_runs.store(bound.0, SeqCst);
        self.is_resumed.store(true, SeqCst);
    }

    /// Whether the bound of the earlier runs is known yet.
    #[must_use]
    pub fn is_resumed(&self) -> bool {
        self.is_resumed.load(SeqCst)
    }

    /// The bound of the node's earlier runs.
    #[must_use]
    pub fn of_earlier_runs(&self) -> WriteTime {
        WriteTime(self.earlier_runs.load(SeqCst))
    }

    /// The bound of all runs.
    #[must_use]
    pub fn bound(&self) -> WriteTime {
        WriteTime(self.this_run.load(SeqCst)).max(self.of_earlier_runs())
    }

    /// Keeps [`ConditionalTimes::bound`] from growing, so that it can be stored.
    pub fn freeze(&self) {
        self.is_frozen.store(true, SeqCst);
    }

    /// Lets it grow again, once the stored bound is gone.
    pub fn thaw(&self) {
        self.is_frozen.store(false, SeqCst);
        self.was_refused.store(false, SeqCst);
    }

    /// Whether an update had to store its ballot since the last [`ConditionalTimes::thaw`].
    #[must_use]
    pub fn was_refused(&self) -> bool {
        self.was_refused.load(SeqCst)
    }
}
