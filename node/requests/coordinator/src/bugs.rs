//! The bugs that a simulation can inject into this crate.

pub(crate) use node_replica::bugs::{AcknowledgeDeferredDeletion, CdcWithoutLateCopy};
pub(crate) use node_strong::bugs::CdcFeedWithoutCoverage;

node_env::declare_bugs! {
    /// The leader of group 0 vouches for the schema without half of the members.
    VouchWithoutMajority,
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
    /// The acknowledgement of one replica counts twice.
    CountAckTwice,
    /// A coordinator that is not a replica counts as one.
    CountNonReplica,
    /// Hints wait for the disk no longer than a client would.
    DropHintsWhileDiskStalls,
    /// A vector search returns what is left of the first candidates, though stale replicas have named some.
    TrustNearestCandidates,
    /// A SERIAL read does not finish the value that is in progress.
    SkipPaxosRecoveryOnRead,
    /// While a tablet changes its replicas, only the new ones vote.
    OneReplicaSetVotes,
    /// A counter update is retried although too few of its new replicas are up.
    RetryCounterWithoutReplicas,
    /// A coordinator takes any digest of a row for that of its own row.
    IgnoreRowDigest,
    /// While a tablet is written to two sets of replicas, a quorum read counts only the old one.
    ReadOneReplicaSet,
    /// A node that has left is an unknown one for the tablets that still name it.
    ForgetLeftNode,
    /// While a replication factor changes, consistency levels count from the new one.
    CountFromNewFactor,
    /// A repair flushes the batchlog while another shard replays it, and may miss the entries that move.
    FlushBesideBatchlogReplay,
    /// View updates are sent before their base write is durable.
    SendViewUpdatesEarly,
    /// A build does not compare its base rows with those of the other replicas.
    BuildFromOwnRows,
    /// A build leaves the base replicas as different as it has found them.
    BuildWithoutRepair,
    /// The time of a logged batch does not pass through the Raft logs of its tablets.
    BatchTimeOutsideTabletLog,
    /// An old Paxos commit is sent again without its update.
    CommitWithoutUpdate,
    /// A proposer that finishes the Paxos value of another leaves out its change records.
    CdcPaxosRecoveryWithoutLog,
    /// A read of a CDC stream skips the partitions that splits have left.
    CdcMergeSkipsPartition,
    /// A feed reads up to a time that not all tablets have committed.
    CdcFeedWithoutEmptyEntry,
    /// `frontier()` takes the last write times without waiting for the transactions that are prepared.
    CdcFrontierWithoutWait,
    /// `frontier()` responds although a transaction that was prepared meanwhile is undecided.
    CdcFrontierUndecided,
    /// `created()` does not check that the log has all writes of its table.
    CdcCreatedWithoutCheck,
}
