//! The bugs that a simulation can inject into this crate.

pub(crate) use node_cluster::bugs::{
    BallotFloorFromClock, RecoverChildOnAnySurvivor, ReuseMemberId,
};

node_env::declare_bugs! {
    /// A follower that is shut out changes the definition of a table.
    AdmitAnyFollower,
    /// A TRUNCATE does not go by the standby state that its table has when it commits.
    TruncateAnyStandby,
    /// A change of a standby state returns without waiting for the writes that were admitted before.
    ChangeStandbyWithoutBarrier,
    /// A conversion ends although its tablets have moved since their replicas were compared.
    ConvertChangedTablets,
    /// Grants do not follow changes of the schema, so those on a renamed table stay with its former name.
    LeaveGrantsAtFormerName,
    /// A TRUNCATE that was planned before a rename is carried out.
    TruncateRenamedTable,
    /// A table is renamed while it is being restored.
    RenameDuringRestore,
    /// A materialized view does not follow a rename, so it goes by what has the former names.
    LeaveViewAtFormerName,
    /// An index does not follow the rename of its column.
    LeaveIndexAtFormerName,
    /// A CREATE MATERIALIZED VIEW that was planned before a rename of its base table is carried out.
    CreateViewOfRenamedTable,
    /// The rename of a table needs only the permission ALTER.
    RenameWithAlterOnly,
    /// A table is renamed before all nodes know renames.
    RenameBeforeUpgrade,
    /// A table is converted before all nodes know conversions.
    ConvertBeforeUpgrade,
    /// The types that names had before a rename are not recorded.
    ForgetFormerTypes,
    /// Clients get no `DROPPED` events, so drivers keep the former name of a table.
    SkipDroppedEvents,
    /// A schema batch may drop a table and give its ID to a new one.
    ReuseIdInBatch,
    /// A schema batch ignores its `IF VERSION`.
    IgnoreBatchVersion,
    /// A schema batch commits the statements before one that fails.
    CommitPartOfBatch,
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
    /// The version of the role tables is switched before the last row is copied.
    SwitchVersionEarly,
    /// A tablet enters its next stage without a barrier.
    SkipTabletBarrier,
    /// An arriving tablet is stored in a space that may have held it before.
    ReuseOldSpace,
    /// A space is discarded whole when one of its ranges leaves, although it has others.
    DiscardSharedSpace,
    /// A tablet is split during its transition.
    SplitInTransition,
    /// A member that is behind rejects the replacement of a node that it does not know yet.
    RejectReplacementBeforeBarrier,
    /// A transition goes on although the replicas that it depends on are excluded.
    IgnoreExcludedReplicas,
    /// A node that returns discards the replicas that were rebuilt without it, and the writes that
    /// only it had.
    DiscardRowsOfHealedReplica,
    /// A barrier bypasses a node that is marked out, although a quorum needs no other replica.
    BypassWithoutQuorums,
    /// A purge hold does not keep the tombstones that a node which was lost earlier delivers.
    HoldOnlySinceRepair,
    /// A node retains the incomplete replica of a transition that was rolled back.
    RetainPendingRanges,
}
