//! The requests and responses of the REST API.
//!
//! `node-api` serves them, and `node-nodetool` reads them. They are a crate of their own, so that
//! neither needs the other.

mod availability;
mod backups;
pub mod checklist;
mod credentials;
mod encryption;
mod gossip;
mod healing;
mod jwt;
mod maintenance;
mod operations;
mod queries;
mod recovery;
mod repair;
pub mod reports;
mod ring;
mod roles;
mod snapshots;
mod standby;
mod tasks;
mod transactions;
mod upgrade;
mod views;

pub use availability::{Availability, DataProblem, Lack, StopRequest, StopVerdict, TabletsLacking};
pub use backups::{
    BackupCheck, BackupGap, BackupLag, BackupOutcome, BackupRun, BackupSchedule,
    BackupScheduleRequest, BackupSettings, SavedBackup,
};
pub use credentials::{Credentials, TOKEN_DIGITS};
pub use encryption::{EncryptionStatus, UnencryptedData};
pub use gossip::{APPLICATION_STATES, ApplicationState, EndpointState, Pair};
pub use healing::{HealingNode, SelfHealing};
pub use jwt::{contains_jwt, is_jwt, without_jwts};
pub use maintenance::{ANY_TABLE, Compaction, CompactionRecord, CompactionStatus, Maintenance};
pub use node_env::task_manager::{Progress, TaskState};
pub use operations::{
    DryRun, NodeSelection, Operation, Removal, Stakes, Stream, StreamTotals, Task, TaskModule,
    TopologyStatus,
};
pub use queries::{
    QUERY_TIMEOUT, QueryCell, QueryColumn, QueryError, QueryLimit, QueryRequest, QueryResult,
};
pub use recovery::{
    DataAtRisk, DeadNode, EmptiedRange, LostTablet, RecoveryNode, RecoveryStatus, TableAtRisk,
};
pub use repair::{RepairId, RepairRequest, RepairTablets};
pub use ring::{EndpointDetail, TokenRange};
pub use roles::{ImportedRoles, RoleImport};
pub use snapshots::{
    ClusterSnapshotChange, ClusterSnapshotTable, ClusterSnapshots, SnapshotRequest, SnapshotTable,
};
pub use standby::StandbyStatus;
pub use tasks::{ChildTask, TaskStatus};
pub use transactions::{ListedPartition, ListedTransaction};
pub use upgrade::{Downgrade, NodeUpgrade, UpgradeStage, UpgradeStatus};
pub use views::{ViewBuildStatus, ViewCheckResult};
