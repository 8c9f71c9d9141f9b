//! The bugs that a simulation can inject into this crate.

pub(crate) use node_cluster::bugs::BallotFloorFromClock;

node_env::declare_bugs! {
    /// A replica ignores the fencing token of a write.
    SkipWriteFence,
    /// A hint from before a truncation is applied.
    ReplayTruncatedHints,
    /// A shard serves an arriving tablet before it can read the previous owner's unflushed rows.
    SkipMigrationWait,
    /// An acceptor responds before its promise or accepted value is durable.
    SkipPaxosSync,
    /// A replica releases the partition lock between its read and its write.
    UnlockBeforeAppend,
    /// A counter's writer id is used again after a restart.
    ReuseCounterWriterId,
    /// A replica serves a read that was routed by a topology before the fence.
    SkipReadFence,
    /// A former replica fails an update from an older topology, and does not call it stale.
    RejectUpdateAtFormerReplica,
    /// A stream imports its rows after its session was closed.
    IgnoreClosedSession,
    /// Pending view updates are not in the commit log frame of their base write.
    ViewUpdatesOutsideFrame,
    /// A base replica takes no lock between reading rows and appending the view updates that follow from them.
    SkipViewLock,
    /// A retraction goes only to the partner of its base replica.
    RetractAtPartnerOnly,
    /// A node stores data that depends on a change of group 0 which it has not applied.
    StoreAheadOfGroup0,
    /// A deferred deletion is acknowledged before it is applied, and can expire.
    AcknowledgeDeferredDeletion,
    /// A replica logs the change records of a write in a later frame than the write.
    CdcLogInOwnFrame,
    /// A write that is acknowledged late gets no copy for the feed.
    CdcWithoutLateCopy,
    /// A write that is retried after its log has got full deltas keeps its capture of only the keys.
    CdcRetryWithoutValues,
    /// A replica takes writes while its table is frozen for a conversion, and past the Raft log afterwards.
    WriteToFrozenTable,
}
