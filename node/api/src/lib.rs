//! REST, metrics and the web console.
//!
//! ```text
//!  operators ── HTTP ──► serve ──► router ────────► table of endpoints ──► AdminApi, LogLevels, Injections
//!  Prometheus ─ HTTP ──► serve ──► metrics_router ► metrics of NodeStatus ► AdminApi
//! ```
//!
//! The node is behind [`AdminApi`], which the server implements; this crate knows no other part of it. One
//! [`NodeStatus`] feeds the status page, its JSON and the metrics, so they never disagree. Both routers are plain
//! values that can be called in memory. They hold nothing but permits: every answer is built from scratch.
//!
//! Everything has a bound: connections, requests at a time, the size of heads and bodies, the time for an answer (but for
//! changes of the cluster, which take as long as their data). A request with an `Origin` header changes nothing, so a web page cannot use its reader's browser to administrate a
//! node; nor can it read keys or schemas under a name of its own. On a node with an authenticator, a [`Guard`] authorizes and audits every endpoint that is not declared unprotected.
//!
//! Invariant: futures here are `Send`, because axum wants it, but run on the control thread; they never wait for user data
//! longer than [`Limits`] says.

mod admin;
mod aliases;
mod availability;
mod error;
pub mod fuzz;
mod guard;
pub mod http_client;
mod maintenance;
mod metrics;
pub mod nodetool;
mod operations;
mod probes;
mod recovery;
mod repair;
pub mod reports;
mod rest;
mod roles;
mod serve;
mod snapshots;
mod status;
mod views;

pub use admin::{
    AdminApi, AdminError, Endpoint, Identity, IndexRebuild, IndexRecall, Keyspace, KeyspaceOwner,
    Liveness, LogLevel, LogLevels, Loggers, Membership, OptionKind, OptionRow, Placement,
    RaftAdminOp, RecallRequest, Tablet, TabletMove, Target, UnknownLogger,
};
pub use availability::{Availability, DataProblem, Lack, StopRequest, StopVerdict, TabletsLacking};
pub use guard::{AuditEntry, AuthError, Credentials, Guard, TOKEN_DIGITS};
pub use maintenance::{ANY_TABLE, Compaction, CompactionRecord, CompactionStatus, Maintenance};
pub use metrics::{MetricsFormat, metrics_markdown, metrics_router, metrics_text};
pub use operations::{
    DryRun, Operation, Progress, Removal, Stakes, Stream, StreamTotals, Task, TaskModule,
    TaskState, TopologyStatus,
};
pub use recovery::{
    DataAtRisk, DeadNode, EmptiedRange, LostTablet, RecoveryNode, RecoveryStatus, TableAtRisk,
};
pub use repair::{RepairId, RepairRequest, RepairTablets};
pub use rest::{Limits, Services, endpoints_markdown, missing_features, router};
pub use roles::{ImportedRoles, RoleImport};
pub use serve::serve;
pub use snapshots::{
    ClusterSnapshotChange, ClusterSnapshotTable, ClusterSnapshots, SnapshotRequest, SnapshotTable,
};
pub use status::{Health, LevelStatus, Mode, NodeStatus, Series, ShardStatus};
pub use views::{ViewBuildStatus, ViewCheckResult};
