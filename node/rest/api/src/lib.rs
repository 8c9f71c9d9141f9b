//! REST, metrics and the web console.
//!
//! ```text
//!  operators ── HTTP ──► serve ──► router ────────► table of endpoints ──► AdminApi, LogLevels, Injections
//!  Prometheus ─ HTTP ──► serve ──► metrics_router ► metrics of NodeStatus ► AdminApi
//! ```
//!
//! The node is behind [`AdminApi`], which the server provides; this crate knows no other part of it. One
//! [`NodeStatus`] feeds the status page, its JSON and the metrics, so they never disagree. Both routers are plain
//! values that can be called in memory. They hold nothing but permits: every answer is built from scratch.
//!
//! Everything has a bound: connections, TLS handshakes, requests at a time, the size of heads and bodies, the time for an answer (but for
//! changes of the cluster, which take as long as their data). A request with an `Origin` header changes nothing, so a web page cannot use its reader's browser to administrate a
//! node; nor can it read keys or schemas under a name of its own. On a node with an authenticator, a [`Guard`] authorizes and audits every endpoint that is not declared unprotected.
//! The console's queries are the one POST that a page may send, and only the node's own; a [`QueryApi`] runs them for any role.
//!
//! Invariant: futures here are `Send`, because axum wants it, but run on the control thread; they never wait for user data
//! longer than [`Limits`] says.

mod admin;
mod aliases;
mod error;
pub mod fuzz;
mod guard;
mod metrics;
mod probes;
mod queries;
mod rest;
mod serve;
mod startup;
mod status;
mod tls;

pub use admin::{
    AdminApi, AdminError, ConfigApi, Endpoint, Group0Api, HintApi, Identity, IndexRebuild,
    IndexRecall, Keyspace, KeyspaceOwner, Liveness, LogLevel, LogLevels, Loggers, Membership,
    MembershipApi, MonitoringApi, OptionKind, OptionRow, Placement, ProgressApi, RaftAdminOp,
    RecallRequest, RingApi, RoleApi, SnapshotApi, StorageApi, Tablet, TabletMove, Target,
    UnknownLogger, ViewApi,
};
pub use axum::Router;
pub use guard::{AuditEntry, AuthError, Guard};
pub use metrics::{MetricsFormat, metrics_markdown, metrics_router, metrics_text};
pub use node_api_types::{
    ANY_TABLE, Availability, BackupCheck, BackupGap, BackupLag, BackupOutcome, BackupRun,
    BackupSchedule, BackupScheduleRequest, BackupSettings, ClusterSnapshotChange,
    ClusterSnapshotTable, ClusterSnapshots, Compaction, CompactionRecord, CompactionStatus,
    Credentials, DataAtRisk, DataProblem, DeadNode, Downgrade, DryRun, EmptiedRange,
    EncryptionStatus, HealingNode, ImportedRoles, Lack, ListedPartition, ListedTransaction,
    LostTablet, Maintenance, NodeSelection, NodeUpgrade, Operation, Progress, QueryCell,
    QueryColumn, QueryError, QueryRequest, QueryResult, RecoveryNode, RecoveryStatus, Removal,
    RepairId, RepairRequest, RepairTablets, RoleImport, SavedBackup, SelfHealing, SnapshotRequest,
    SnapshotTable, Stakes, StandbyStatus, StopRequest, StopVerdict, Stream, StreamTotals,
    TOKEN_DIGITS, TableAtRisk, TabletsLacking, Task, TaskModule, TaskState, TopologyStatus,
    UnencryptedData, UpgradeStage, UpgradeStatus, ViewBuildStatus, ViewCheckResult, checklist,
    reports,
};
pub use queries::{QueryApi, RoleSession};
pub use rest::{Limits, Services, endpoints_markdown, missing_features, router};
pub use serve::{serve, serve_tls};
pub use startup::{InitRequest, Startup};
pub use status::{Health, LevelStatus, Mode, NodeStatus, Series, ShardStatus};
pub use tls::HttpTls;
