//! Bugs that a simulation switches on, one at a time, to prove that it would detect them.
//!
//! They exist only with the feature `simulation`. Without it [`InjectedBugs`] is an empty type that nothing can set, and
//! [`injected_bug!`](crate::injected_bug!) is the constant `false`, so the compiler drops the faulty branches.

/// A deliberate violation of a safety rule.
#[cfg(feature = "simulation")]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InjectedBug {
    /// A member of group 0 forgets the other members at a restart.
    ForgetMembers,
    /// It forgets its vote at a restart.
    ForgetVote,
    /// It forgets its commit index at a restart.
    ForgetCommitIndex,
    /// A change is acknowledged when it is proposed, not when it is applied.
    RespondBeforeCommit,
    /// Startup writes a row of a group 0 table without a Raft entry.
    WriteOutsideRaftLog,
    /// A command is applied to another state than the one it was made from.
    SkipStateIdCheck,
    /// A command that does not fit into a commit log frame is proposed.
    SkipCommandSizeCheck,
    /// Installing a snapshot keeps the rows that the snapshot lacks.
    KeepRowsMissingInSnapshot,
    /// A partly installed snapshot is not marked as such.
    SkipPartialSnapshotMark,
    /// A snapshot is installed in mutations that are too large for a small commit log frame.
    OversizedSnapshotChunks,
    /// The clock of group 0 follows a snapshot only with its last frame, so the earlier frames move
    /// this node's clock.
    FollowSnapshotClockLate,
    /// A leader waits for the response to a snapshot although the member reports progress.
    AwaitLostSnapshotResponse,
    /// The time of another node's change moves this node's clock.
    AdoptRemoteClock,
    /// A node that has lost entries of its Raft log takes part in group 0.
    AcceptStaleDataDirectory,
    /// A recovery starts from the oldest survivor, so the others install tables older than their own.
    InstallOlderTables,
    /// After a recovery, the members of the former group are still accepted.
    AcceptFormerGroup,
    /// A node that the relays hear counts as up, although this node cannot reach it.
    TrustRelaysOverLinks,
    /// The clock of a relay is taken for that of every other node.
    TakeRelayClockForAll,
    /// The leader of group 0 vouches for the schema without half of the members.
    VouchWithoutMajority,
    /// A starting node is content with the first member that accepts it, although only the relays
    /// hear a node of which it may be a copy.
    StartAfterFirstPing,
    /// Replicas that differ are reconciled without their partition tombstones.
    ReconcileWithoutTombstones,
    /// The digest of a read by index leaves out the rows that only its driving condition accepts.
    DigestWithoutRejected,
    /// Replicas that differ name only the rows that satisfy all conditions there.
    CandidatesByWholeFilter,
    /// A read responds without repairing the replicas that it has read.
    SkipReadRepair,
    /// A view check reads a base row before the view row that it compares with it.
    ReadBaseBeforeView,
    /// A view check resumes where one of its nodes has got to, although others are behind.
    ResumeCheckOfFastestNode,
    /// The acknowledgement of one replica counts twice.
    CountAckTwice,
    /// A coordinator that is not a replica counts as one.
    CountNonReplica,
    /// A replica ignores the fencing token of a write.
    SkipWriteFence,
    /// A hint from before a truncation is applied.
    ReplayTruncatedHints,
    /// Hints wait for the disk no longer than a client would.
    DropHintsWhileDiskStalls,
    /// Requests are authorized with the permissions at login, not with the current ones.
    KeepStalePermissions,
    /// The version of the role tables is switched before the last row is copied.
    SwitchVersionEarly,
    /// The flush worker runs two jobs at a time, so the second misses the rows of the first.
    ConcurrentFlushes,
    /// Tombstones above the purge watermark are purged, so a replay resurrects deleted data.
    IgnorePurgeWatermark,
    /// A compaction purges a tombstone without regard to older SSTables that have its row.
    PurgeWithoutOlderSstables,
    /// A compaction purges a tombstone without regard to newer SSTables that have its row.
    PurgeWithoutNewerSstables,
    /// An expired SSTable is dropped although it shadows data in another one.
    ExpireWithoutOverlaps,
    /// A flush of merge operands takes no range lock, so a concurrent put hides them.
    OperandWithoutRangeLock,
    /// Metadata that all flushes write is put, not merged by maximum, so it can go backwards.
    SharedKeysWithoutMaximum,
    /// A merge operand is written over the head of a large row.
    OperandOnLargeRow,
    /// The row cache keeps its entry when a flush writes an operand for it.
    RowCacheWithoutOperand,
    /// An index build does not wait for the flushes that began before its index existed.
    IndexWithoutFlushWait,
    /// An index build moves its mark over a part that the offload threads have not read to its end.
    IndexSkipsUnreadPart,
    /// A flush changes no postings ahead of the mark, where parallel slices may have written some.
    IndexFlushStopsAtMark,
    /// A mark passes rows that were built ahead of it, although a flush has left out their new postings.
    IndexMarkPassesSkippedRows,
    /// The postings of a flush are ingested after its rows, not with them.
    PostingsInSecondIngest,
    /// The postings of equal elements of a collection share one key.
    PostingWithoutPath,
    /// The rows that an index proposes are returned without being filtered.
    TrustPostings,
    /// A vector search misses the memtables that wait for their flush.
    SearchWithoutSealedMemtables,
    /// A vector search returns what is left of the first candidates, though stale replicas have named some.
    TrustNearestCandidates,
    /// The conditions of a read are intersected in memtables and in the engine separately.
    IntersectBeforeUnion,
    /// A shard serves an arriving tablet before it can read the previous owner's unflushed rows.
    SkipMigrationWait,
    /// An acceptor responds before its promise or accepted value is durable.
    SkipPaxosSync,
    /// A SERIAL read does not finish the value that is in progress.
    SkipPaxosRecoveryOnRead,
    /// While a tablet changes its replicas, only the new ones vote.
    OneReplicaSetVotes,
    /// A replica releases the partition lock between its read and its write.
    UnlockBeforeAppend,
    /// A counter's writer id is used again after a restart.
    ReuseCounterWriterId,
    /// A counter update is retried although too few of its new replicas are up.
    RetryCounterWithoutReplicas,
    /// A replica serves a read that was routed by a topology before the fence.
    SkipReadFence,
    /// A coordinator takes any digest of a row for that of its own row.
    IgnoreRowDigest,
    /// A former replica fails an update from an older topology, and does not call it stale.
    RejectUpdateAtFormerReplica,
    /// A tablet enters its next stage without a barrier.
    SkipTabletBarrier,
    /// A tablet's Paxos state is not streamed.
    SkipPaxosStream,
    /// A tablet's Paxos state is streamed after its rows.
    StreamPaxosLast,
    /// A rebuild copies one of the old replicas.
    RebuildFromOneSource,
    /// A source that has read less than the receiver has hashed goes on from the receiver's end.
    CompareToEndOfReceiver,
    /// A stream that compares replicas leaves out their tombstones.
    CompareWithoutTombstones,
    /// A chunk that begins within a partition lacks the deletions that lie before its cursor.
    SkipPassedDeletions,
    /// A replica is dropped without streaming its data to those that stay.
    DropWithoutStreaming,
    /// A stream begins without a flush of its source.
    ExportWithoutFlush,
    /// Tombstones are purged in the space of a tablet that is still arriving.
    PurgePendingSpace,
    /// A stream imports its rows after its session was closed.
    IgnoreClosedSession,
    /// Streamed files replace the rows that their receiver has of the range.
    FilesReplaceOwnRows,
    /// Streamed files are installed without a range lock, so a concurrent flush is replaced too.
    FilesWithoutRangeLock,
    /// The partition and range tombstones of streamed files get no entry in the tombstone GC index.
    FilesWithoutTombstoneIndex,
    /// A table with an attached index takes streamed files, which have no postings.
    FilesWithoutPostings,
    /// The base of a view takes streamed files, from which no view updates are derived.
    FilesWithoutViewUpdates,
    /// A strongly consistent replica installs files without raising its last write time to theirs.
    FilesWithoutWriteTime,
    /// Tombstones are purged while files are on their way in that may have the deleted rows.
    PurgeBeforeFiles,
    /// The install of files leaves the row cache as it is.
    FilesKeepCachedRows,
    /// It leaves those rows in the row cache that a deletion in the files shadows.
    FilesKeepShadowedRows,
    /// The files of another replica stand in for the rows of the source whose files were refused.
    SkipSourceOfRefusedFiles,
    /// While a tablet is written to two sets of replicas, a quorum read counts only the old one.
    ReadOneReplicaSet,
    /// The commit log replay drops the writes of a tablet that is still arriving.
    ReplayDropsPendingWrites,
    /// An arriving tablet is stored in a space that may have held it before.
    ReuseOldSpace,
    /// A space is discarded whole when one of its ranges leaves, although it has others.
    DiscardSharedSpace,
    /// A node that has left is an unknown one for the tablets that still name it.
    ForgetLeftNode,
    /// A member tells new nodes that it has no cluster until it has loaded its tables.
    DenyClusterWhileStarting,
    /// A new node serves clients before it has the tables of group 0.
    ServeBeforeJoin,
    /// A tablet is split during its transition.
    SplitInTransition,
    /// A member that is behind rejects the replacement of a node that it does not know yet.
    RejectReplacementBeforeBarrier,
    /// While a replication factor changes, consistency levels count from the new one.
    CountFromNewFactor,
    /// The repair time advances although hints or logged batches were not flushed.
    RepairTimeAfterFailedFlush,
    /// The repair time advances although a replica was left out.
    RepairTimeWithoutReplica,
    /// The repair time is the end of the repair.
    RepairTimeAtEnd,
    /// Tombstones are purged that no repair has covered.
    IgnoreRepairTime,
    /// Hints, logged batches and view updates are replayed although a repair has let later tombstones go.
    ReplayAfterRepair,
    /// Tombstones are purged between a repair's read and its write.
    PurgeDuringRepair,
    /// A repair flushes the batchlog while another shard replays it, and may miss the entries that move.
    FlushBesideBatchlogReplay,
    /// A repair compares only changes although a replica has no mark of the same session.
    IgnoreMissingRepairMark,
    /// A replica keeps the repair marks of a range that it has lost.
    KeepRepairMarkAfterLoss,
    /// A repair mark has the sequence number of the session's end, not that of its snapshot.
    RepairMarkAtEnd,
    /// A session marks the tablets that it has not finished.
    RepairMarkWithoutComparison,
    /// A replica sets repair marks before it has flushed what the session wrote.
    RepairMarkBeforeFlush,
    /// A merged tablet has the repair mark of its first part.
    RepairMarkOfOnePart,
    /// A conversion copies the repair marks, whose sequence numbers are those of the former engine.
    ConversionKeepsRepairMarks,
    /// A repair compares only changes although a delete that no repair has covered is past its grace.
    IncrementalRepairAfterGrace,
    /// A repair compares only changes although the tablet's repair time is ahead of the clocks.
    IncrementalRepairWithTimeAhead,
    /// Where changes differ, a replica compares only the rows that it has changed itself, and so
    /// gets the others again at every repair.
    CompareOnlyOwnChanges,
    /// Pending view updates are not in the commit log frame of their base write.
    ViewUpdatesOutsideFrame,
    /// View updates are sent before their base write is durable.
    SendViewUpdatesEarly,
    /// A base replica takes no lock between reading rows and appending the view updates that follow from them.
    SkipViewLock,
    /// A retraction goes only to the partner of its base replica.
    RetractAtPartnerOnly,
    /// A node that has reported the build of a view ignores the base ranges that come to it later.
    BuildForgetsRange,
    /// A build does not compare its base rows with those of the other replicas.
    BuildFromOwnRows,
    /// A build leaves the base replicas as different as it has found them.
    BuildWithoutRepair,
    /// A page of a view build counts for all lower tokens, which other shards may still be building.
    ReportUnbuiltParts,
    /// Streamed rows derive no view updates where they meet the rows of their pending replica.
    StreamWithoutViewUpdates,
    /// A member of a tablet's Raft group does not store its vote.
    ForgetTabletVote,
    /// It acknowledges entries before they are synced.
    AcknowledgeEntryBeforeSync,
    /// A new replica takes the member id of the one that it replaces.
    ReuseMemberId,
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
    /// The time of a logged batch does not pass through the Raft logs of its tablets.
    BatchTimeOutsideTabletLog,
    /// A node that may have lost Raft entries resumes under its old member ids.
    KeepMemberIdsAfterLoss,
    /// A leader takes writes while its tablet is frozen for a merge.
    WriteWhileFrozen,
    /// Strongly consistent tablets are merged as soon as a majority of their replicas agrees.
    MergeWithMajority,
    /// The group of a merged tablet begins without the last write time of its parts.
    MergeWithoutWriteTime,
    /// A replica that has not seen the end of a merge offers the log of a part to a recovery.
    ReportFrozenLog,
    /// A node that may have lost Raft state founds the group of a merge that it had agreed to.
    MergeAfterLoss,
    /// The new shard of a tablet starts its group without waiting for the shard that has its Raft state.
    RunGroupOnTwoShards,
    /// The new shard of a tablet does not store the Raft state that it is handed.
    MoveGroupInMemory,
    /// It does not read the rows that the former shard has applied since the tablet left it.
    MoveGroupWithoutRows,
    /// The child of a split that no replica has applied is recovered on any survivor.
    RecoverChildOnAnySurvivor,
    /// A node stores data that depends on a change of group 0 which it has not applied.
    StoreAheadOfGroup0,
    /// An old Paxos commit is sent again without its update.
    CommitWithoutUpdate,
    /// A deferred deletion is acknowledged before it is applied, and can expire.
    AcknowledgeDeferredDeletion,
    /// The balancer sends a tablet home to a shard that it makes hot.
    GoHomeToHotShard,
    /// A transition goes on although the replicas that it depends on are excluded.
    IgnoreExcludedReplicas,
    /// A sole replica reports its clock as the ballot floor, not the times that it has used.
    BallotFloorFromClock,
    /// Self-healing rebuilds a replica of a tablet that has no live majority.
    HealWithoutMajority,
    /// It goes on while nodes are down in several racks.
    HealSeveralRacks,
    /// It puts a replica into the rack of another one, which leaves the tablet in fewer racks.
    HealIntoUsedRack,
    /// It ignores an announced maintenance.
    HealDuringMaintenance,
    /// A node that returns discards the replicas that were rebuilt without it, and the writes that
    /// only it had.
    DiscardRowsOfHealedReplica,
    /// The new replicas purge tombstones that such a node has never seen, before it has delivered.
    PurgeDuringHold,
    /// They take its rows although the hold on those tombstones is released.
    DeliverAfterHold,
    /// It delivers rows from before a truncation.
    DeliverTruncatedRows,
    /// It serves after a restart with the tablets that it knew, although a peer says that it is out.
    ServeBeforeCatchUp,
    /// A repair folds the shards of counters that such a node has yet to deliver.
    FoldDuringHold,
    /// It is decommissioned before it has delivered.
    LeaveWithRetainedRows,
    /// A node that is cut off goes on answering alone, although it may have been marked out.
    ServeAloneWhileCutOff,
    /// A barrier bypasses a node that is marked out, although a quorum needs no other replica.
    BypassWithoutQuorums,
    /// A starting node that is marked out takes recovery mode for having caught up.
    ServeDuringRecovery,
    /// The deletes that a node delivers after the release of its hold are purged at once.
    PurgeLateDeletes,
    /// A purge hold lasts only as long as the grace of its table, however short that is.
    ReleaseHoldEarly,
    /// A purge hold does not keep the tombstones that a node which was lost earlier delivers.
    HoldOnlySinceRepair,
    /// A node retains the incomplete replica of a transition that was rolled back.
    RetainPendingRanges,
    /// The tombstones of counters that are too old are delivered without their totals.
    DeliverOldCounterTombstones,
    /// A transition goes on although its new replica is marked out.
    MoveToNodeThatIsOut,
    /// A stream leaves out the sources that are marked out, although they are a quorum.
    StreamWithoutQuorums,
    /// A node that starts without a leader judges its absence by a clock that is known to be wrong.
    TrustWrongClockAtStart,
    /// Such a node gives up its quorums for a peer that says that it is marked out.
    IgnorePeerThatSaysOut,
    /// An undecided Paxos value of one tablet takes back the repair times of the others in its session.
    RepairTimeOfOtherTablet,
    /// The archive takes the writes of a tablet's Raft entry when it is stored, not when it is applied.
    ArchiveUncommittedEntry,
    /// It takes a Paxos value when it is accepted, not when it is committed.
    ArchiveUndecidedValue,
    /// It dates a write by its timestamp, which a client may have chosen.
    ArchiveByWriteTime,
    /// A node that was killed does not archive the rest of its commit logs.
    ArchiveWithoutOldLogs,
    /// A node that has given writes up continues its chain without a gap.
    IgnoreArchiveGap,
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
    /// A backup takes its snapshots while transactions are in flight.
    BackupWithoutDraining,
    /// The archive dates each part of a transaction by itself.
    ArchiveTransactionInParts,
    /// A leader takes a write whose coordinator does not know all views of the table.
    WriteWithoutNewView,
    /// A replica logs the change records of a write in a later frame than the write.
    CdcLogInOwnFrame,
    /// A proposer that finishes the Paxos value of another leaves out its change records.
    CdcPaxosRecoveryWithoutLog,
    /// A read of a CDC stream skips the partitions that splits have left.
    CdcMergeSkipsPartition,
    /// A feed reads up to a time that not all tablets have committed.
    CdcFeedWithoutEmptyEntry,
    /// A feed does not check that the responses of tablets cover its tokens.
    CdcFeedWithoutCoverage,
    /// A write that is acknowledged late gets no copy for the feed.
    CdcWithoutLateCopy,
    /// A tablet moves without its CDC log.
    CdcMoveWithoutLog,
    /// An expired row is deleted at the current time and without a condition, which undoes a renewal.
    ExpireAtCurrentTime,
    /// A row is deleted because one replica has it as expired.
    ExpireByOneReplica,
    /// Rows expire by a clock that has not proved stable.
    ExpireByUnprovenClock,
}

/// Which [`injected_bug!`](crate::injected_bug!) is switched on in a node: one at most, and none outside of simulations.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InjectedBugs {
    #[cfg(feature = "simulation")]
    enabled: Option<InjectedBug>,
}

#[cfg(not(feature = "simulation"))]
impl InjectedBugs {
    /// No bug is switched on.
    pub const NONE: Self = Self {};

    /// Whether a bug is switched on: never in this build.
    #[must_use]
    #[inline]
    pub const fn any(self) -> bool {
        false
    }
}

#[cfg(feature = "simulation")]
impl InjectedBugs {
    /// No bug is switched on.
    pub const NONE: Self = Self { enabled: None };

    /// Switches one bug on.
    #[must_use]
    pub const fn only(bug: InjectedBug) -> Self {
        Self { enabled: Some(bug) }
    }

    /// Whether a bug is switched on.
    #[must_use]
    pub const fn any(self) -> bool {
        self.enabled.is_some()
    }
}

/// Whether the named `InjectedBug` is switched on in an [`InjectedBugs`]: `if injected_bug!(env.bugs, ForgetVote) { .. }`.
#[cfg(feature = "simulation")]
#[macro_export]
macro_rules! injected_bug {
    ($bugs:expr, $bug:ident) => {
        $bugs == $crate::InjectedBugs::only($crate::InjectedBug::$bug)
    };
}

/// Whether the named `InjectedBug` is switched on in an [`InjectedBugs`]: the constant `false` in this build.
#[cfg(not(feature = "simulation"))]
#[macro_export]
macro_rules! injected_bug {
    ($bugs:expr, $bug:ident) => {{
        // Uses the operand, so that callers have no unused fields or variables in this build.
        let _: $crate::InjectedBugs = $bugs;
        false
    }};
}

#[cfg(not(feature = "simulation"))]
const _: () =
    assert!(size_of::<InjectedBugs>() == 0 && !injected_bug!(InjectedBugs::NONE, ForgetVote));
