//! Puts the areas of the administration interface together.

pub(crate) mod config;

use node_api::{
    AdminApi, AdminError, ConfigApi, Group0Api, HintApi, MembershipApi, MonitoringApi, Operation,
    ProgressApi, RingApi, RoleApi, SnapshotApi, StorageApi, Task, TaskModule, ViewApi,
    ViewCheckResult,
};
use node_maintenance::{HintAdmin, SnapshotAdmin, StorageAdmin, TaskAdmin};
use node_membership::admin::{Group0Admin, MembershipAdmin};
use node_monitor::admin::{MonitoringAdmin, ProgressAdmin, RingAdmin};
use node_roles::admin::RoleAdmin;
use node_views::admin::ViewAdmin;

use config::ConfigAdmin;

/// A boxed future that may be dropped.
type BoxedFuture<T> = std::pin::Pin<Box<dyn Future<Output = T> + Send>>;

/// The administration interface of a running node.
pub(crate) struct NodeAdmin {
    pub(crate) monitoring: MonitoringAdmin,
    pub(crate) ring: RingAdmin,
    pub(crate) progress: ProgressAdmin,
    pub(crate) config: ConfigAdmin,
    pub(crate) storage: StorageAdmin,
    pub(crate) snapshots: SnapshotAdmin,
    pub(crate) hints: HintAdmin,
    pub(crate) membership: MembershipAdmin,
    pub(crate) group0: Group0Admin,
    pub(crate) roles: RoleAdmin,
    pub(crate) views: ViewAdmin,
    pub(crate) tasks: TaskAdmin,
}

impl AdminApi for NodeAdmin {
    fn monitoring(&self) -> &dyn MonitoringApi {
        &self.monitoring
    }

    fn ring(&self) -> &dyn RingApi {
        &self.ring
    }

    fn progress(&self) -> &dyn ProgressApi {
        &self.progress
    }

    fn config(&self) -> &dyn ConfigApi {
        &self.config
    }

    fn storage(&self) -> &dyn StorageApi {
        &self.storage
    }

    fn snapshots(&self) -> &dyn SnapshotApi {
        &self.snapshots
    }

    fn hints(&self) -> &dyn HintApi {
        &self.hints
    }

    fn membership(&self) -> &dyn MembershipApi {
        &self.membership
    }

    fn group0(&self) -> &dyn Group0Api {
        &self.group0
    }

    fn roles(&self) -> &dyn RoleApi {
        &self.roles
    }

    fn views(&self) -> &dyn ViewApi {
        &self.views
    }

    fn operate(&self, operation: Operation) -> BoxedFuture<Result<(), AdminError>> {
        self.tasks.operate(operation)
    }

    fn check_view(
        &self,
        keyspace: &str,
        view: &str,
        repair: bool,
    ) -> BoxedFuture<Result<ViewCheckResult, AdminError>> {
        self.tasks.check_view(keyspace, view, repair)
    }

    fn repair(&self, request: &node_api::RepairRequest) -> Result<node_api::RepairId, AdminError> {
        self.tasks.repair(request)
    }

    fn tasks(&self, module: TaskModule) -> Vec<Task> {
        self.tasks.task_log.list(module)
    }

    fn drain_tasks(&self, module: TaskModule) {
        self.tasks.task_log.drain(module);
    }
}
