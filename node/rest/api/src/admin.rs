//! The node's interface for REST and metrics. Each area is a trait in a file of its own.
//!
//! Simple reads return immediately, from what the node publishes anyway.
//! Those that need the shards return a future, which may be dropped when its request times out.

mod config;
mod error;
mod group0;
mod hints;
mod log_levels;
mod membership;
mod monitoring;
mod progress;
mod ring;
mod roles;
mod snapshots;
mod storage;
mod views;

use futures_util::future::BoxFuture;
use node_api_types::{Operation, RepairId, RepairRequest, Task, TaskModule, ViewCheckResult};

pub use config::{ConfigApi, OptionKind, OptionRow};
pub use error::AdminError;
pub use group0::{Group0Api, RaftAdminOp};
pub use hints::HintApi;
pub use log_levels::{LogLevel, LogLevels, Loggers, UnknownLogger};
pub use membership::{MembershipApi, TabletMove};
pub use monitoring::{Identity, MonitoringApi};
pub use progress::ProgressApi;
pub use ring::{
    Endpoint, Keyspace, KeyspaceOwner, Liveness, Membership, Placement, RingApi, Tablet,
};
pub use roles::RoleApi;
pub use snapshots::SnapshotApi;
pub use storage::{IndexRebuild, IndexRecall, RecallRequest, StorageApi, Target};
pub use views::ViewApi;

/// The administration interface of a node: its areas, and the tasks, which span them.
///
/// The crate that owns an area implements its trait, and the server puts them together.
pub trait AdminApi: Send + Sync + 'static {
    /// The state of this node: its mode, status, metrics and reports.
    fn monitoring(&self) -> &dyn MonitoringApi;

    /// The nodes and keyspaces of the cluster, and where their data is placed.
    fn ring(&self) -> &dyn RingApi;

    /// The progress of topology changes and of their streams.
    fn progress(&self) -> &dyn ProgressApi;

    /// The settings of this node that change while it runs.
    fn config(&self) -> &dyn ConfigApi;

    /// The maintenance of this node's data files and attached indexes.
    fn storage(&self) -> &dyn StorageApi;

    /// The snapshots of this node and of the cluster, and the steps and the schedule of backups.
    fn snapshots(&self) -> &dyn SnapshotApi;

    /// The delivery of the hints that this node has stored.
    fn hints(&self) -> &dyn HintApi;

    /// The moves and recovery of tablets, and this node's relation to its peers.
    fn membership(&self) -> &dyn MembershipApi;

    /// The Raft log of group 0, and its recovery.
    fn group0(&self) -> &dyn Group0Api;

    /// The upgrade and the import of roles.
    fn roles(&self) -> &dyn RoleApi;

    /// The materialized views and global indexes, and their builds.
    fn views(&self) -> &dyn ViewApi;

    /// Begins an operation, or finds it pending, and waits until it has ended.
    ///
    /// A recorded request and a drain go on if the future is dropped.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: it is refused, and nothing has changed. [`AdminError::Failed`] says why it has not succeeded.
    fn operate(&self, operation: Operation) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Begins a check of a view or global index, or finds the same one pending, and waits until it has ended.
    ///
    /// The check goes on if the future is dropped.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: there is no such view, or it is still building. [`AdminError::Failed`] says why it has not finished.
    fn check_view(
        &self,
        keyspace: &str,
        view: &str,
        repair: bool,
    ) -> BoxFuture<'static, Result<ViewCheckResult, AdminError>>;

    /// Queues a repair, which is then a task of [`TaskModule::Repair`].
    ///
    /// # Errors
    /// It names something unknown, some node is not upgraded, or too many repairs wait.
    fn repair(&self, request: &RepairRequest) -> Result<RepairId, AdminError>;

    /// The running and the latest finished tasks of a module, oldest first.
    fn tasks(&self, module: TaskModule) -> Vec<Task>;

    /// Expires the finished tasks of a module.
    fn drain_tasks(&self, module: TaskModule);
}
