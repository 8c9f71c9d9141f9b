//! The coordinator: writes and reads at a consistency level.
//!
//! ```text
//! query ─► plan ─► Coordinator ─ owned by this shard ──► Replica ─► a commit log position, inline
//!                              ├ owned by one other shard ─► ShardClient ─► a request id
//!                              └ several shards or nodes ─► a completion or a future, with a RequestContext
//! ```
//!
//! `plan` chooses the path of each request, and [`Coordinator`] executes it. It serves the first two
//! cases itself, and wires the components that serve the third. Each component holds only those
//! that it calls, which are below it in this table:
//!
//! | component | module | job |
//! |---|---|---|
//! | [`Paxos`], `CounterCoordinator` | `paxos`, `counter_write` | conditional updates and SERIAL reads; counter updates |
//! | [`ParallelAggregation`] | `aggregate` | has the shards of replicas aggregate their tablets |
//! | [`ViewCheck`] | `view_check` | compares a view with its base table, and repairs it |
//! | `ViewSender`, [`ViewBuilder`], [`ViewDelivery`] | `views` | pending view updates, builds of views, and the writes of both |
//! | [`BatchlogManager`] | `batchlog` | logged batches and their replay |
//! | `StrongWriter` | `strong_write` | sends the writes of strongly consistent tables to their Raft leaders |
//! | `StrongViewWriter` | `strong_views` | adds the updates of their views and unique indexes to transactions |
//! | `ReplicatedWriter`, `InFlightWrites` | `write` | sends a write to all replicas, counts their responses |
//! | [`HintManager`], [`TraceStore`], [`AuditStore`] | `hints`, `trace_store`, `audit` | hinted handoff, `system_traces`, the audit log |
//! | `SystemTableStore` | `system_tables` | the system tables that are stored in shards |
//! | `InFlightReads` | `read` | reads of one row from one or two replicas, without a future |
//! | `PagedReader`, `ReplicatedReader` | `read` | pages, digest reads, speculative retry, read repair |
//! | `RemoteReplicas` | `remote_replicas` | one call to one replica |
//! | `LocalShards` | `node_replica` | this node as a replica |
//!
//! How many replicas must respond is decided in `quorum`, which is pure.

mod abandoned;
mod aggregate;
mod aggregate_queues;
mod audit;
mod background;
mod batchlog;
pub mod bugs;
mod cdc;
mod clock_check;
mod coordinator;
mod counter_write;
mod counters;
mod hints;
mod injection_points;
mod missing_rows;
mod options;
mod paxos;
mod peer_schemas;
mod pending_writes;
mod placement;
mod plan;
mod quorum;
mod raised_level;
mod read;
mod read_barrier;
mod recall;
mod remote_replicas;
mod schema_agreement;
mod schema_leases;
mod shortfall;
mod strong_batch;
mod strong_views;
mod strong_write;
mod system_tables;
mod trace_store;
mod undelivered;
mod unique_ids;
mod view_check;
mod views;
mod virtual_tables;
mod write;

pub use aggregate::{ParallelAggregation, can_aggregate_in_parallel, serve_aggregates};
pub use aggregate_queues::AggregateQueues;
pub use audit::{AUDIT_LOGGER, AuditRecord, AuditStore};
pub use batchlog::{BatchlogLock, BatchlogManager};
pub use cdc::{FeedRequest, FeedStart};
pub use clock_check::ClockOutvoted;
pub use coordinator::transaction::TransactionOptions;
pub use coordinator::{Coordinator, CoordinatorParts};
pub use counters::CoordinatorCounters;
pub use hints::{HintBacklog, HintManager, Missed, MissedWrites};
pub use missing_rows::{Insertion, PartitionRestore, StaticRow};
pub use node_replica::{
    CallPermit, Counts, FindShare, LargeResponses, LargeSlot, LogPosition, Mailbox, PART_BYTES_MAX,
    ReadCause, ReadError, ReadMemory, ReadPage, ReadPermit, Recording, RequestId, ResponseCounts,
    ShardResponse, ShardResult, ShardView, Step, Trace, Unavailable, WriteCause, WriteError,
};
pub use node_strong::{
    Evaluation, ForwardedRequest, ForwardedResult, LockSet, TRANSACTION_PARTITIONS_MAX,
    TRANSACTION_WRITE_BYTES_MAX, TablePause, TransactionLimits,
};
pub use options::{CoordinatorOptions, HintOptions, RequestOptions};
pub use paxos::{CasError, CasOptions, CasOutcome, Paxos, PendingCas};
pub use peer_schemas::PeerSchemas;
pub use plan::{
    CasPath, GlobalIndex, InlineRows, ReadPath, Replicas, WriteKind, WritePath, plan_list_write,
};
pub use read::{DirectOutcome, PendingRead, ReadCompletion, ReadOutcome};
pub use read_barrier::ReadBarrier;
pub use recall::{Recall, measure_recall};
pub use schema_agreement::SchemaAgreement;
pub use shortfall::{Levels, Shortfall};
pub use trace_store::{TraceStore, TracedRequest};
pub use undelivered::serve_undelivered;
pub use view_check::{
    CheckCursor, CheckPosition, CheckRange, CheckedTable, RequiredCheck, RequiredChecks, ViewCheck,
    ViewCheckError, ViewCheckReport, prune_view, request_view_check, require_nodes_up,
};
pub use views::{BuildCursor, BuildError, ViewBuilder, ViewDelivery};
pub use virtual_tables::{SystemWrite, VirtualRead, VirtualReadPermit, VirtualTables};
pub use write::{NotIsolated, PendingStrongWrite, PendingWrite, WriteCompletion, WriteOutcome};
