//! The bugs that a simulation can inject into this crate.

pub(crate) use node_replica::bugs::{AcknowledgeDeferredDeletion, IgnoreClosedSession};
pub(crate) use node_storage::bugs::LocalLossWithoutRemedy;

node_env::declare_bugs! {
    /// The repair time advances although hints or logged batches were not flushed.
    RepairTimeAfterFailedFlush,
    /// The repair time advances although a replica was left out.
    RepairTimeWithoutReplica,
    /// The repair time is the end of the repair.
    RepairTimeAtEnd,
    /// Tombstones are purged between a repair's read and its write.
    PurgeDuringRepair,
    /// A repair compares only changes although a replica has no mark of the same session.
    IgnoreMissingRepairMark,
    /// A repair mark has the sequence number of the session's end, not that of its snapshot.
    RepairMarkAtEnd,
    /// A session marks the tablets that it has not finished.
    RepairMarkWithoutComparison,
    /// A replica sets repair marks before it has flushed what the session wrote.
    RepairMarkBeforeFlush,
    /// A merged tablet has the repair mark of its first part.
    RepairMarkOfOnePart,
    /// A repair compares only changes although a delete that no repair has covered is past its grace.
    IncrementalRepairAfterGrace,
    /// A repair compares only changes although the tablet's repair time is ahead of the clocks.
    IncrementalRepairWithTimeAhead,
    /// Where changes differ, a replica compares only the rows that it has changed itself, and so
    /// gets the others again at every repair.
    CompareOnlyOwnChanges,
    /// New replicas take the rows of a node that returns although the hold on their tombstones is released.
    DeliverAfterHold,
    /// A node that returns delivers rows from before a truncation.
    DeliverTruncatedRows,
    /// A repair folds the shards of counters that a node which is marked out has yet to deliver.
    FoldDuringHold,
    /// The tombstones of counters that are too old are delivered without their totals.
    DeliverOldCounterTombstones,
    /// An undecided Paxos value of one tablet takes back the repair times of the others in its session.
    RepairTimeOfOtherTablet,
    /// The restore of a damaged range waits for a replica that is out or excluded.
    RestoreWaitsForDeadReplica,
    /// The restore of a damaged range waits until its tablet has no transition.
    RestoreWaitsForTransition,
    /// A restore leaves out a replica that has lost any of its tokens, also for the others.
    RestoreSkipsDamagedReplica,
    /// A replica adds to its own counter totals after they were restored from other replicas.
    ContinueRestoredTotals,
    /// A conversion ends without a last repair of what was written before the table was frozen.
    ConvertWithoutLastRepair,
    /// A conversion ends although Paxos values are undecided.
    ConvertWithUndecidedValues,
    /// A conversion ends although a hint is the only copy of a write at ANY.
    ConvertWithOnlyCopies,
    /// A conversion ends although logged batches have not been replayed.
    ConvertWithLoggedBatches,
    /// A conversion ends although view updates are pending.
    ConvertWithViewUpdates,
    /// The groups of a converted table begin at the time of the clocks, whatever the write times of its rows are.
    ConvertAtClockTime,
}
