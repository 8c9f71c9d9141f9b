//! Why a write failed, and whether it may have been applied.

use cql_mutation::ConditionError;
use cql_mutation::cdc::CaptureError;
use cql_types::{HostId, KeyError, TableId};
use node_env::{DeadlinePassed, Injected};
use node_paxos::FormatError;
use node_rpc::CallError;
use node_storage::{LogError, WriteError as StorageWriteError};
use system_tables::TableError;
use thiserror::Error;

use super::message::{MessageError, ReplicaBehind};
use super::quorum::{ResponseCounts, Unavailable};
use super::shard::{ApplyError, FetchError, NoResponse};

/// The first words of the limits that a Raft leader checks. Its response has only the text, so its coordinator goes by these.
const ENTRY_TOO_LARGE: &str = "the write to one partition takes";
const CONDITION_TOO_LARGE: &str = "the rows that the statement must read exceed";

/// Why a write failed.
#[derive(Debug, Error)]
pub enum WriteError {
    /// Too few replicas are alive; nothing was written.
    #[error(transparent)]
    Unavailable(Unavailable),
    /// The write is invalid as it is; nothing was written.
    #[error(transparent)]
    Rejected(WriteCause),
    /// The node is overloaded; nothing was written, and the client should retry later.
    #[error(transparent)]
    Overloaded(WriteCause),
    /// It may or may not have been applied.
    #[error("the write may have been applied: {0}")]
    Unknown(WriteCause),
    /// The replica could not write; nothing was written.
    #[error(transparent)]
    Failed(WriteCause),
    /// The write was not sent to a replica. That is no failure of the replica, so the client gets a timeout.
    #[error(transparent)]
    Unreachable(WriteCause),
    /// The write exceeds a replica's message size limit; that replica has written nothing.
    #[error("{0}; write less at a time, or give that node more `memory`")]
    TooLarge(WriteCause),
    /// Fewer replicas than the level requires have acknowledged it. It may be on some.
    #[error("the write may have been applied: {responses}; {cause}")]
    TooFewResponses {
        /// How the replicas responded.
        responses: ResponseCounts,
        /// The most informative of their errors.
        cause: Box<WriteCause>,
    },
    /// A replica has a newer truncation or topology than the coordinator. The write may be on other replicas.
    #[error(
        "the write may have been applied: this node has not applied the latest truncation or topology change yet; \
         retry on another node"
    )]
    Stale,
    /// No node has acknowledged the batchlog entry. The batch will be written completely or not at all.
    #[error("the batch may have been logged, and will then be applied completely: {0}")]
    NotLogged(Box<WriteError>),
}

/// What happened to a write. Large payloads are boxed, since every write returns a `Result` with this in it.
#[derive(Debug, Error)]
pub enum WriteCause {
    /// The table was dropped.
    #[error("unconfigured table (id {0})")]
    NoTable(TableId),
    /// Its CDC log cannot hold it.
    #[error(transparent)]
    Capture(CaptureError),
    /// A transaction with its change records exceeds this limit, of what the text names.
    #[error(
        "a transaction is limited to {0} {1}, with its views and its CDC log rows; write fewer rows at a time, or do without preimage and postimage"
    )]
    CdcTooLarge(u32, &'static str),
    /// Each attempt was so slow that a feed may have passed it.
    #[error(
        "the replicas took over 2 s three times, so change feeds may miss the write; retry when they are less busy"
    )]
    CdcTooLate,
    /// The old rows cannot be read, for this reason.
    #[error("the rows for the CDC images of the write cannot be read: {0}")]
    CdcImages(Box<str>),
    /// Its table has been frozen or converted since it was bound.
    #[error(
        "the write has met the conversion of its table to a strongly consistent one, and nothing was written; retry"
    )]
    Converted,
    /// It might not be admitted any more.
    #[error("the standby state of the table has changed since the write was admitted; retry")]
    StandbyChanged,
    /// The level is for lightweight transactions.
    #[error("You must use conditional updates for serializable writes")]
    SerialConsistency,
    /// A batch mixes virtual and other tables.
    #[error("a batch cannot write to virtual tables and to others")]
    MixedVirtualBatch,
    /// The implementation of a virtual table rejects it.
    #[error(transparent)]
    VirtualTable(Box<dyn std::error::Error + Send + Sync>),
    /// A row does not fit its system table.
    #[error(transparent)]
    SystemTable(TableError),
    /// The owning shard did not apply it.
    #[error(transparent)]
    Apply(Box<ApplyError>),
    /// The owning shard did not respond.
    #[error(transparent)]
    Shard(NoResponse),
    /// The owning shard did not admit it in time.
    #[error(
        "the shard is out of memory or disk space for writes, or its disk is too slow to keep up; try again later"
    )]
    ShardFull,
    /// The same, with the last error of a flush or compaction, as storage reports it.
    #[error(
        "the shard is out of memory or disk space for writes, and the last flush or compaction failed: {0}; writes resume \
         when these succeed"
    )]
    MaintenanceFailed(Box<str>),
    /// The request of another node cannot be decoded.
    #[error(transparent)]
    Malformed(MessageError),
    /// The replica has an older cluster state.
    #[error(transparent)]
    Behind(ReplicaBehind),
    /// The call to a replica failed.
    #[error("node {0}: {1}")]
    Call(HostId, Box<CallError>),
    /// A replica is marked down.
    #[error("node {0} is down")]
    NodeDown(HostId),
    /// A replica did not respond in time.
    #[error("timed out waiting for node {0}")]
    NodeTimeout(HostId),
    /// The deadline passed.
    #[error(transparent)]
    Deadline(DeadlinePassed),
    /// The error text in the response of another node.
    #[error("{0}")]
    Remote(Box<str>),
    /// The same, of a node whose disk is full.
    #[error("{0}")]
    RemoteDiskFull(Box<str>),
    /// Another node responded with no bytes.
    #[error("received an empty response from another node")]
    EmptyResponse,
    /// So many bytes of hints wait for the disk.
    #[error("Too many in flight hints: {0} bytes; nothing was written, try again later")]
    TooManyHints(usize),
    /// Hints were not applied within the sender's margin.
    #[error("the hints timed out before they were applied")]
    HintsTimedOut,
    /// The engine did not take a replayed write, for the reason that storage gives.
    #[error("cannot import a write that is too large for the commit log: {0}")]
    Import(Box<str>),
    /// Why the node cannot tell whether a stored write may still be sent.
    #[error("cannot tell whether an old write may be replayed: {0}")]
    ReplayUndecided(Box<str>),
    /// Other parts of the write were applied.
    #[error("one part was applied and another failed: {0}")]
    Partial(Box<WriteError>),
    /// So many partitions of an unlogged batch were written before the error.
    #[error("failed after writing {0} partitions: {1}")]
    AfterPartitions(usize, Box<WriteError>),
    /// The batch failed after its batchlog entry was written.
    #[error("{0}; the batch is logged, and will be replayed until it is applied completely")]
    BatchLogged(Box<WriteCause>),
    /// An error of another kind, which does not describe the whole write.
    #[error(transparent)]
    Nested(Box<WriteError>),
    /// What a conditional or counter update must read cannot be read.
    #[error(transparent)]
    Fetch(Box<FetchError>),
    /// A conditional update does not fit the rows or the schema.
    #[error(transparent)]
    Condition(ConditionError),
    /// The stored Paxos state cannot be read.
    #[error(transparent)]
    Paxos(FormatError),
    /// So many requests wait for the partition.
    #[error(
        "{0} requests are waiting for this partition; try again later, or spread the writes over more partitions"
    )]
    PartitionQueueFull(usize),
    /// The partition's lock, or memory or disk space, was not free in time.
    #[error(
        "timed out waiting for the partition or for memory or disk space; nothing was written, try again later"
    )]
    PartitionBusy,
    /// The rows of an old Paxos commit cannot be read from a replica that has it.
    #[error("cannot read the rows of the last commit for the replicas that lack it: {0}")]
    CommitUnreadable(Box<str>),
    /// Other proposers kept preempting a lightweight transaction.
    #[error("other lightweight transactions are contending for the partition")]
    Contention,
    /// The node has no replica of the partition.
    #[error("the node is not a replica of the partition")]
    NotReplica,
    /// The consistency level does not go with the kind of write, as the text says.
    #[error("{0}")]
    Consistency(&'static str),
    /// Not all nodes support lightweight transactions.
    #[error(
        "the cluster has not enabled the feature lightweight_transactions; upgrade all nodes first"
    )]
    PaxosDisabled,
    /// The base replica has applied it.
    #[error(
        "its view updates have not reached enough replicas yet; they are retried until they have"
    )]
    ViewsPending,
    /// A row would have an invalid key in this view or global index.
    #[error("{} in {}, whose key is made of the values of this row", .0.1, .0.0)]
    ViewKey(Box<(String, KeyError)>),
    /// Another row has the values in this unique index. Neither is named, since the writer may not be allowed to read them.
    #[error("Duplicate value disallowed by unique index {0}")]
    Duplicate(Box<str>),
    /// A value of this unique index would expire.
    #[error("the values of the unique index {0} cannot expire; write them without a TTL")]
    ExpiringUniqueValue(Box<str>),
    /// A transaction reads by this unique index, which may lack rows.
    #[error(
        "a transaction cannot read by the unique index {0} until it is built; try again later, and see `messina nodetool viewbuildstatus`"
    )]
    UniqueIndexNotBuilt(Box<str>),
    /// This unique index lacks restored rows, so it cannot tell whether a value is taken.
    #[error(
        "the unique index {0} takes no values until a restore of its table has ended, or its copy to a standby, and the index is rebuilt; try again later, and see `messina nodetool health`"
    )]
    UniqueIndexNotRebuilt(Box<str>),
    /// The same, while restored rows violate it.
    #[error(
        "the unique index {0} takes no values, because restored rows violate it; delete the rows that the column violation of system.messina_view_builds names, or set their values to null"
    )]
    UniqueIndexViolated(Box<str>),
    /// A write that changes a strongly consistent view was not sent, because it needs a transaction.
    #[error("the table has a new view or unique index; try again")]
    AffectsViews,
    /// A write with its view updates exceeds this limit of a transaction, of what the text names.
    #[error(
        "a write and the updates of its views and unique indexes are one transaction, which is limited to {0} {1}; write or delete fewer rows at a time"
    )]
    ViewsTooLarge(u32, &'static str),
    /// All replicas of the partition are excluded.
    #[error("the partition has no replica")]
    NoReplicas,
    /// No replica of a strongly consistent tablet has taken the write as its leader.
    #[error(
        "the Raft group of the tablet has no reachable leader to take the write; try again later"
    )]
    NoLeader,
    /// Its strongly consistent tablet has been frozen for a merge until the time was up.
    #[error(
        "the tablet is frozen for a merge, and takes no writes until that ends; try again later, and see `messina nodetool health`"
    )]
    Frozen,
    /// A leader had it when the time was up.
    #[error("its Raft group has not committed it in time")]
    NotCommitted,
    /// It is in the log of a replica that will not learn the outcome.
    #[error("its Raft leader has changed")]
    LeaderChanged,
    /// The replica's member of a Raft group does not run.
    #[error("its replica has stopped after an error, which its log names")]
    ReplicaStopped,
    /// Too many requests wait for one Raft group.
    #[error(
        "too many requests are waiting for this tablet; try again later, or spread them over more partitions"
    )]
    TabletQueueFull,
    /// Its bytes, and the most that a Raft entry has.
    #[error(
        "{words} {0} bytes, and a strongly consistent table allows {1}; write less at a time, or, if commitlog_segment_size_in_mb was reduced, restore it on all nodes",
        words = ENTRY_TOO_LARGE
    )]
    EntryTooLarge(usize, usize),
    /// The bytes of a Paxos value with its headers, and the most that a request to another node has.
    #[error(
        "the conditional write takes {0} bytes, and a message between nodes allows {1}; write less at a time, or give the nodes more `memory`"
    )]
    ProposalTooLarge(usize, usize),
    /// The rows that a Raft leader must read for it exceed so many bytes.
    #[error(
        "{words} {0} bytes or the tombstone limit; test fewer rows or smaller columns",
        words = CONDITION_TOO_LARGE
    )]
    ConditionTooLarge(u64),
    /// The batchlog could not replay what depends on a read.
    #[error(
        "a logged batch over several partitions of strongly consistent tables cannot change lists by index or by value; use an unlogged batch, or one partition"
    )]
    ListsInLoggedBatch,
    /// Not all nodes support transactions.
    #[error("the cluster has not enabled the feature transactions; upgrade all nodes first")]
    TransactionsDisabled,
    /// A transaction exceeds this limit, of what the text names.
    #[error("a transaction is limited to {0} {1}; divide it into several")]
    TransactionTooLarge(u32, &'static str),
    /// A transaction has waited for a lock until the time was up.
    #[error(
        "timed out waiting for a partition that other transactions have locked; try again later, and see `messina nodetool health`"
    )]
    LockTimeout,
    /// No attempt of a transaction was accepted by all its leaders before the time was up.
    #[error(
        "its tablets kept refusing it because of an election, a backup, or a change of schema or topology; try again later"
    )]
    TransactionRefused,
    /// A read has waited for a prepared transaction.
    #[error(
        "the partition is locked by a transaction whose outcome is not known yet; see `messina nodetool health`"
    )]
    TransactionUndecided,
    /// The coordinator of the request has just started, and its clock is unconfirmed or wrong.
    #[error(
        "the other nodes have not confirmed the clock of this node, so nothing was executed; retry on another node, and synchronize the clocks"
    )]
    UncheckedClock,
    /// The records of transactions take all the memory that a tablet or shard has for them.
    #[error("too many transactions are in progress on this tablet or shard; try again later")]
    TooManyTransactions,
    /// An injection point failed it.
    #[error(transparent)]
    Injected(Injected),
}

impl WriteCause {
    /// Whether it is [`WriteCause::EntryTooLarge`], of this node or of another.
    #[must_use]
    pub fn is_entry_too_large(&self) -> bool {
        matches!(self, Self::EntryTooLarge(..))
            || matches!(self, Self::Remote(text) if text.starts_with(ENTRY_TOO_LARGE))
    }
}

impl From<CaptureError> for WriteError {
    fn from(error: CaptureError) -> Self {
        Self::Rejected(WriteCause::Capture(error))
    }
}

impl From<TableError> for WriteError {
    fn from(error: TableError) -> Self {
        Self::Rejected(WriteCause::SystemTable(error))
    }
}

impl From<MessageError> for WriteError {
    fn from(error: MessageError) -> Self {
        Self::Rejected(WriteCause::Malformed(error))
    }
}

impl From<FormatError> for WriteError {
    fn from(error: FormatError) -> Self {
        Self::Failed(WriteCause::Paxos(error))
    }
}

impl From<ReplicaBehind> for WriteError {
    fn from(error: ReplicaBehind) -> Self {
        Self::Failed(WriteCause::Behind(error))
    }
}

impl From<ApplyError> for WriteError {
    #[cold]
    fn from(error: ApplyError) -> Self {
        let kind = match &error {
            ApplyError::Stale => return Self::Stale,
            ApplyError::StandbyChanged => return Self::standby_changed(),
            ApplyError::ViewsPending => return Self::Unknown(WriteCause::ViewsPending),
            ApplyError::Log(_) | ApplyError::DeletionPending | ApplyError::DeletionUnfinished => {
                Self::Unknown
            }
            ApplyError::UnknownColumn | ApplyError::ViewRead(_) => Self::Failed,
            ApplyError::Storage(error) if error.is_unknown() => Self::Unknown,
            ApplyError::NoTable(_)
            | ApplyError::ViewUpdatesTooLarge
            | ApplyError::Storage(StorageWriteError::Log(LogError::TooLarge { .. })) => {
                Self::Rejected
            }
            // Callers that can resend a moved write do so.
            ApplyError::Moved(_)
            | ApplyError::MustWait(_)
            | ApplyError::ViewBacklogFull
            | ApplyError::Storage(_) => Self::Overloaded,
        };
        kind(WriteCause::Apply(Box::new(error)))
    }
}

impl From<NoResponse> for WriteError {
    fn from(error: NoResponse) -> Self {
        let cause = WriteCause::Shard(error);
        match error {
            NoResponse::NotSent => Self::Overloaded(cause),
            NoResponse::Stopping => Self::Failed(cause),
            NoResponse::TimedOut | NoResponse::Dropped => Self::Unknown(cause),
        }
    }
}

impl WriteError {
    /// The table was dropped.
    #[must_use]
    pub fn no_table(table: TableId) -> Self {
        Self::Rejected(WriteCause::NoTable(table))
    }

    /// The standby state of a table has changed since the write was admitted.
    #[must_use]
    pub const fn standby_changed() -> Self {
        Self::Rejected(WriteCause::StandbyChanged)
    }

    /// Whether it may have been applied, or may be later.
    pub fn may_be_applied(&self) -> bool {
        match self {
            Self::Unknown { .. }
            | Self::TooFewResponses { .. }
            | Self::NotLogged { .. }
            | Self::Stale => true,
            Self::Unavailable(_)
            | Self::Rejected { .. }
            | Self::Overloaded { .. }
            | Self::Failed { .. }
            | Self::Unreachable { .. }
            | Self::TooLarge { .. } => false,
        }
    }

    /// Whether the write itself is the reason, and not the state of a node.
    pub fn is_rejection(&self) -> bool {
        matches!(self, Self::Rejected { .. } | Self::TooLarge { .. })
    }

    /// Whether it had no effect, because it exceeds a limit of a strongly consistent table. A smaller one may succeed.
    pub fn exceeds_limit(&self) -> bool {
        match self {
            Self::Rejected(cause) if cause.is_entry_too_large() => true,
            Self::Rejected(WriteCause::Remote(text)) => text.starts_with(CONDITION_TOO_LARGE),
            Self::Rejected(cause) => matches!(
                cause,
                WriteCause::TransactionTooLarge(..)
                    | WriteCause::ViewsTooLarge(..)
                    | WriteCause::CdcTooLarge(..)
                    | WriteCause::ConditionTooLarge(_)
                    | WriteCause::Capture(CaptureError::TooLarge)
            ),
            other => matches!(other, Self::TooLarge(_)),
        }
    }

    /// Whether a replica is known not to take the write, as opposed to one that has not responded.
    pub fn is_failure(&self) -> bool {
        !self.may_be_applied() && !matches!(self, Self::Unreachable { .. })
    }

    /// Whether a node has refused it because its disk is full. Unlike other overloads, that lasts until an operator acts.
    pub fn is_full_disk(&self) -> bool {
        match self {
            Self::Overloaded(WriteCause::Apply(error)) => {
                matches!(
                    **error,
                    ApplyError::Storage(StorageWriteError::DiskFull { .. })
                )
            }
            Self::Overloaded(WriteCause::RemoteDiskFull(_)) => true,
            _ => false,
        }
    }

    /// Whether the replicas have it, and its views are the reason.
    pub fn is_waiting_for_views(&self) -> bool {
        match self {
            Self::Unknown(cause) => matches!(cause, WriteCause::ViewsPending),
            Self::TooFewResponses { cause, .. } => matches!(**cause, WriteCause::ViewsPending),
            Self::Unavailable(_)
            | Self::Rejected(_)
            | Self::Overloaded(_)
            | Self::Failed(_)
            | Self::Unreachable(_)
            | Self::TooLarge(_)
            | Self::Stale
            | Self::NotLogged(_) => false,
        }
    }

    /// Whether a Raft group has left the write undecided or undone, and no batchlog will complete it.
    pub fn is_of_raft_group(&self) -> bool {
        matches!(
            self,
            Self::Unreachable(
                WriteCause::NoLeader
                    | WriteCause::Frozen
                    | WriteCause::UncheckedClock
                    | WriteCause::LockTimeout
                    | WriteCause::TransactionRefused
            ) | Self::Unknown(
                WriteCause::NotCommitted | WriteCause::LeaderChanged | WriteCause::Call(..)
            )
        )
    }

    /// Whether it tells how long a stored list is.
    pub fn is_about_list(&self) -> bool {
        match self {
            Self::Rejected(WriteCause::Condition(error)) => !matches!(
                error,
                ConditionError::DroppedColumn
                    | ConditionError::Calculation(_)
                    | ConditionError::Constraint(_)
            ),
            Self::Unknown(WriteCause::Partial(error)) => error.is_about_list(),
            _ => false,
        }
    }

    /// Whether the same write could succeed later.
    pub fn is_retryable(&self) -> bool {
        !matches!(self, Self::Rejected { .. })
    }

    /// The same, of a write whose other parts were done.
    pub fn into_partial(self) -> Self {
        if self.may_be_applied() {
            return self;
        }
        Self::Unknown(WriteCause::Partial(Box::new(self)))
    }

    /// This error as the cause of another one that already says that the write may have been applied.
    #[must_use]
    pub fn into_cause(self) -> WriteCause {
        match self {
            Self::Unknown(cause) => cause,
            other => WriteCause::Nested(Box::new(other)),
        }
    }
}
