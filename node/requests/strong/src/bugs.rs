//! The bugs that a simulation can inject into this crate.

pub(crate) use node_cluster::bugs::{RecoverChildOnAnySurvivor, ReuseMemberId};
pub(crate) use node_replica::bugs::StoreAheadOfGroup0;

node_env::declare_bugs! {
    /// A member of a tablet's Raft group does not store its vote.
    ForgetTabletVote,
    /// It acknowledges entries before they are synced.
    AcknowledgeEntryBeforeSync,
    /// A follower that has not applied the entries of a snapshot is the source of its rows.
    CopyFromLaggingFollower,
    /// A leader evaluates conditions before it has applied the entries of earlier terms.
    LeadBeforeApplying,
    /// It evaluates them beside an unapplied write to the same partition.
    EvaluateBesideUnapplied,
    /// It reports a failed condition without confirming that it still leads.
    TrustFormerLeader,
    /// It reports one before the writes that it has seen are committed.
    ReportUncommittedRows,
    /// A linearizable read passes no read barrier.
    SkipTabletReadBarrier,
    /// The write times of imported rows do not pass through the tablet's Raft log.
    ImportOutsideTabletLog,
    /// A node that may have lost Raft entries resumes under its old member ids.
    KeepMemberIdsAfterLoss,
    /// A leader takes writes while its tablet is frozen for a merge.
    WriteWhileFrozen,
    /// A replica that has not seen the end of a merge offers the log of a part to a recovery.
    ReportFrozenLog,
    /// The new shard of a tablet starts its group without waiting for the shard that has its Raft state.
    RunGroupOnTwoShards,
    /// The new shard of a tablet does not store the Raft state that it is handed.
    MoveGroupInMemory,
    /// It does not read the rows that the former shard has applied since the tablet left it.
    MoveGroupWithoutRows,
    /// A leader prepares a transaction whose lock it has not granted in its own term.
    PrepareInAnotherTerm,
    /// A partition that a transaction only reads gets no record.
    NoRecordForReads,
    /// A linearizable read does not wait for prepared transactions.
    ReadIgnoresRecords,
    /// A read-only transaction responds without confirming its locks.
    UnconfirmedReadOnly,
    /// It confirms them before the writes that it has seen are committed.
    ConfirmBeforeCommit,
    /// A coordinator aborts a transaction when a prepare gets no response.
    AbortOnTimeout,
    /// A leader answers a recovery before it has committed an entry.
    RefuseWithoutEntry,
    /// A leader that has told a recovery of no record still accepts the prepare.
    PrepareAfterRefusal,
    /// A partition forgets a commit while others are still prepared.
    ForgetCommitEarly,
    /// A commit does not raise the last write time of its tablet.
    CommitKeepsWriteTime,
    /// The Raft snapshot of a tablet lacks the records of transactions.
    SnapshotWithoutRecords,
    /// The children of a split lack them.
    SplitWithoutRecords,
    /// Tablets are merged although they have such records.
    MergeWithRecords,
    /// A new leader does not lock the partitions of prepared transactions.
    LeadWithoutLocks,
    /// The barrier of a repair does not wait for prepared transactions.
    RepairIgnoresRecords,
    /// The archive dates each part of a transaction by itself.
    ArchiveTransactionInParts,
    /// A leader takes a write whose coordinator does not know all views of the table.
    WriteWithoutNewView,
    /// The fence of a build is an entry that members take without knowing the view.
    FenceWithoutSchema,
    /// A feed does not check that the responses of tablets cover its tokens.
    CdcFeedWithoutCoverage,
}
