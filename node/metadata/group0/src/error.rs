//! Why a change fails, why group 0 does not start, and why it stops the node.

use std::time::Duration;

use cql_schema::SchemaError;
use cql_types::{HostId, Uuid};
use node_auth::{AccessError, Unauthorized};
use node_cluster::LoadError;
use node_env::Injected;
use node_local::{LocalStoreError, StorageError};
use node_raft::{GroupId, InvalidState, RaftError};
use node_topology::{OperationError, PlacementError, TabletMoveError};
use system_tables::TableError;
use thiserror::Error;

use crate::command::CommandError;

/// Why a change was not applied. Nothing has changed and nothing will, except after [`Group0Error::OutcomeUnknown`] and after
/// a [`Group0Error::Timeout`] with `may_commit`.
#[derive(Debug, Error)]
pub enum Group0Error {
    /// The change is invalid for the current schema or roles.
    #[error(transparent)]
    Schema(#[from] SchemaError),
    /// The user lacks the right to it.
    #[error(transparent)]
    Unauthorized(Unauthorized),
    /// A schema batch was made for another version of the schema.
    #[error(
        "The schema has changed: its version is {actual}, and the batch is for {expected}; nothing was changed, so read the schema and plan again"
    )]
    SchemaChanged {
        /// The version of `IF VERSION`.
        expected: Uuid,
        /// That of the newest schema.
        actual: Uuid,
    },
    /// The statement of a schema batch with this number, from 1, has failed.
    #[error("statement {0} of the schema batch: {1}")]
    InStatement(usize, Box<Self>),
    /// The tablet cannot be moved as requested.
    #[error(transparent)]
    InvalidMove(#[from] TabletMoveError),
    /// A node operation is refused.
    #[error(transparent)]
    InvalidOperation(#[from] OperationError),
    /// The change does not fit in a Raft entry, or in a commit log frame.
    #[error(
        "the change takes {bytes} bytes in the Raft log, and the limit is {limit}; split it, or shorten comments and names"
    )]
    TooLarge {
        /// Its size in bytes.
        bytes: usize,
        /// The largest size that is possible.
        limit: usize,
    },
    /// The change cannot be made now; a retry may succeed.
    #[error("nothing was changed: {0}")]
    Rejected(#[from] Rejection),
    /// The change timed out in the queue, behind others.
    #[error("nothing was changed: timed out after {} ms behind other changes; try again later", .waited.as_millis())]
    QueueTimeout {
        /// How long it has waited.
        waited: Duration,
    },
    /// The cluster did not complete the change in time.
    #[error("{cause}{}", if *.may_commit { "; the change may still be applied" } else { "" })]
    Timeout {
        /// What took so long.
        cause: TimeoutCause,
        /// Whether it has taken effect, or still may.
        may_commit: bool,
    },
    /// The command could not be applied on any node: a bug.
    #[error("nothing was changed: {0}")]
    Internal(#[from] ApplyError),
    /// The node stops while the change is being persisted: after a restart it is applied, or not.
    #[error("the change may have been applied, but the node is stopping: {0}")]
    OutcomeUnknown(StopCause),
    /// The node is stopping, and did not start the change.
    #[error("the node is shutting down")]
    Stopping,
}

impl Group0Error {
    /// Whether the change is invalid for the state of the cluster, and so has had no effect.
    #[must_use]
    pub fn is_invalid_change(&self) -> bool {
        match self {
            Self::InvalidMove(_)
            | Self::InvalidOperation(_)
            | Self::Schema(_)
            | Self::SchemaChanged { .. } => true,
            Self::InStatement(_, error) => error.is_invalid_change(),
            Self::Stopping
            | Self::Unauthorized(_)
            | Self::TooLarge { .. }
            | Self::Rejected(_)
            | Self::QueueTimeout { .. }
            | Self::Timeout { .. }
            | Self::Internal(_)
            | Self::OutcomeUnknown(_) => false,
        }
    }
}

impl From<TableError> for Group0Error {
    fn from(error: TableError) -> Self {
        Self::Internal(error.into())
    }
}

impl From<AccessError> for Group0Error {
    fn from(error: AccessError) -> Self {
        match error {
            AccessError::Unauthorized(error) => Self::Unauthorized(error),
            AccessError::Invalid(error) => Self::Schema(error),
        }
    }
}

impl From<PlacementError> for Group0Error {
    fn from(error: PlacementError) -> Self {
        Self::Schema(SchemaError::invalid(error.to_string()))
    }
}

/// Why a valid change cannot be made now.
#[derive(Debug, Error)]
pub enum Rejection {
    /// The node has no group 0 tables.
    #[error("this node has not joined its cluster yet")]
    NotJoined,
    /// Only the leader may make the change.
    #[error("this node is not the Raft leader")]
    NotLeader,
    /// A truncation needs this node.
    #[error("host {0} is down and has replicas of the table")]
    ReplicaDown(HostId),
    /// The engine could not reserve a space number.
    #[error("failed to allocate storage for the table: {0}")]
    SpaceAllocation(StorageError),
    /// It did not in time.
    #[error("timed out allocating storage for the table; try again later")]
    SpaceTimeout,
    /// The local store takes no writes.
    #[error(transparent)]
    LocalStore(LocalStoreError),
    /// Its commit log stayed full.
    #[error("timed out waiting for space in the local commit log; try again later")]
    CommitLogTimeout,
    /// An injection point has failed.
    #[error(transparent)]
    Injected(Injected),
}

/// What a change that timed out was waiting for.
#[derive(Debug, Error)]
pub enum TimeoutCause {
    /// Raft.
    #[error(transparent)]
    Raft(#[from] RaftTimeout),
    /// A replica of a truncated table.
    #[error("host {0} is down and keeps its data of the table until it is back")]
    ReplicaDown(HostId),
    /// A replica of a table that is to capture its changes, with enough others for a quorum.
    #[error(
        "host {0} is among unreachable replicas that could acknowledge writes without CDC, or to a read-only standby; start or remove them, and repeat the statement"
    )]
    UncapturedQuorum(HostId),
    /// The node has installed a snapshot whose history does not tell whether the change was applied.
    #[error("too many other changes were applied in the meantime")]
    HistoryExpired,
    /// The node has stopped its group.
    #[error("the node has entered recovery mode")]
    Recovery,
}

/// A Raft operation has timed out. The text is the Raft driver's, and names the dead voters if they are the cause.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct RaftTimeout(pub(crate) String);

/// Why the node is stopping.
#[derive(Debug, Error)]
pub enum StopCause {
    /// An orderly shutdown.
    #[error("shutdown was requested")]
    Shutdown,
    /// A fatal error in any part of the node, as that has reported it.
    #[error("{0}")]
    FailStop(String),
}

/// Why a command is not applied.
#[derive(Debug, Error)]
pub enum ApplyError {
    /// This node must allocate space numbers first, until it has so many.
    #[error("no space number is allocated for it")]
    NeedsSpaces(usize),
    /// Another command came first, so this one does nothing on any node.
    #[error("it was built from a state that is not the newest")]
    StaleState,
    /// A row cannot be stored.
    #[error(transparent)]
    Rows(#[from] TableError),
    /// The tables would form no valid state.
    #[error(transparent)]
    State(#[from] LoadError),
}

/// Why the node cannot take part in group 0 any more, and must stop.
#[derive(Debug, Error)]
pub enum FatalError {
    /// The other nodes have excluded it.
    #[error(
        "this node was removed from the cluster, or replaced; to add it again, start it with an empty data directory"
    )]
    Removed,
    /// It has left at its own request.
    #[error("this node was decommissioned; to add it again, start it with an empty data directory")]
    Decommissioned,
    /// A system table cannot be read or written.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The Raft driver has fenced the group off, for the reason that it gives.
    #[error("Raft group {0} failed: {1}")]
    RaftFailed(GroupId, String),
    /// A sole voter cannot append to its own log.
    #[error(transparent)]
    Raft(#[from] RaftError),
    /// Raft cannot start from the stored state.
    #[error(transparent)]
    RaftState(#[from] InvalidState),
    /// The committed entry with this index cannot be read. Skipping it would leave the node behind for good, while it passes
    /// read barriers.
    #[error(
        "Raft log entry {0} cannot be applied: {1}; run the newest version that the cluster has"
    )]
    Decode(u64, CommandError),
    /// It cannot be applied here, although its proposer could apply it.
    #[error(
        "Raft log entry {0} cannot be applied: {1}; run the newest version that the cluster has"
    )]
    Apply(u64, ApplyError),
    /// The cluster has enabled these features.
    #[error("the cluster uses {}, which this version does not support; run the same version as the other nodes", .0.join(", "))]
    UnsupportedFeatures(Vec<String>),
    /// A member has rejected this node, with that text.
    #[error("join rejected by node {0}: {1}")]
    JoinRejected(HostId, String),
    /// The cluster has given up this node's join, and will never admit its host ID.
    #[error("join rejected by node {0}: {1}")]
    JoinAborted(HostId, String),
    /// The installed tables differ from those of the sender.
    #[error(
        "the group 0 tables do not match the digest of the installed snapshot; remove this node from the cluster, and let it \
         join with an empty data directory"
    )]
    SnapshotDigest,
    /// The tables of a snapshot form no valid state.
    #[error("failed to install group 0 snapshot: {0}")]
    Snapshot(ApplyError),
    /// A frame may or may not be durable.
    #[error("failed to persist group 0 entry: {0}")]
    Persist(LocalStoreError),
    /// A frame is not durable after this time.
    #[error("timed out after {} s persisting a group 0 entry: the commit log disk is stalled", .0.as_secs())]
    PersistTimeout(Duration),
    /// An injection point has failed.
    #[error(transparent)]
    Injected(Injected),
}

/// A peer has seen this node apply more of the Raft log than it has now.
#[derive(Debug, Error)]
#[error(
    "node {witness} has seen this node apply entry {known} of the Raft log, but it is now at entry {applied}: its disk is older \
     than it was"
)]
pub(crate) struct LogRegression {
    pub(crate) witness: HostId,
    pub(crate) known: u64,
    pub(crate) applied: u64,
}

/// Why group 0 does not start, or the node does not join.
#[derive(Debug, Error)]
pub enum StartError {
    /// A system table cannot be read or written.
    #[error(transparent)]
    Table(#[from] TableError),
    /// The system tables form no valid state.
    #[error(transparent)]
    Load(#[from] LoadError),
    /// The local store has failed.
    #[error(transparent)]
    LocalStore(#[from] LocalStoreError),
    /// A change of this start has failed.
    #[error(transparent)]
    Change(#[from] Group0Error),
    /// The node cannot take part in its group.
    #[error(transparent)]
    Fatal(#[from] FatalError),
    /// The node has stopped meanwhile.
    #[error(transparent)]
    Stopped(StopCause),
    /// An earlier run has stored this reason why the node must not start.
    #[error("{0}")]
    Refused(String),
    /// A row of `system.scylla_local` cannot be parsed.
    #[error("invalid stored value {value:?} for {key}: {detail}")]
    InvalidMarker {
        /// Its key.
        key: String,
        /// Its value.
        value: String,
        /// What the parser of its type says.
        detail: String,
    },
    /// The node belongs to this group, and has no Raft state of it.
    #[error(
        "the Raft state of group 0 [{0}] is missing; replace the node, or see docs/operations/recovery.md"
    )]
    MissingGroup(GroupId),
    /// The stored log lacks the entry with this index.
    #[error("the last applied Raft log entry, {0}, is missing")]
    MissingEntry(u64),
    /// A newer version has written the entry with this index.
    #[error("Raft log entry {0} has a type that this version does not know")]
    UnknownEntryType(i64),
    /// The newest state id is not time-based.
    #[error(
        "the newest state id {0} has no timestamp; replace the node, or see docs/operations/recovery.md"
    )]
    InvalidStateId(Uuid),
    /// The first half of the host id is zero.
    #[error("host id {0} is not a valid Raft member id")]
    InvalidHostId(HostId),
    /// The node would create a cluster, although it has begun to join one.
    #[error(
        "this node has begun to join a cluster; set the seeds of that cluster, or start with an empty workdir"
    )]
    JoinInterrupted,
    /// The first node did not persist its first entries in time.
    #[error("{0}: the commit log disk is too slow")]
    SlowDisk(RaftTimeout),
    /// The join has made no progress for as long as a change may take.
    #[error("{timeout}: {wait}; restart this node when the other nodes are back")]
    JoinTimeout {
        /// As group 0 sees it.
        timeout: RaftTimeout,
        /// The node that it has waited for, and the reason.
        wait: String,
    },
}
