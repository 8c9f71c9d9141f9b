//! Puts the areas of the administration interface together, and passes on the requests for tasks.

pub(crate) mod config;
pub(crate) mod repair;

use std::sync::Arc;

use node_api::{
    AdminApi, AdminError, ConfigApi, Group0Api, HintApi, MembershipApi, MonitoringApi, Operation,
    ProgressApi, RingApi, RoleApi, SnapshotApi, StorageApi, Task, TaskModule, ViewApi,
    ViewCheckResult,
};
use node_cluster::ClusterState;
use node_env::Published;
use node_group0::NodeOperation;
use node_liveness::Phase;
use node_maintenance::{HintAdmin, SnapshotAdmin, StorageAdmin};
use node_membership::admin::{Group0Admin, MembershipAdmin};
use node_membership::decommission::{self, Handover};
use node_membership::drain::Drainer;
use node_membership::operations::{self, OperationContext};
use node_monitor::admin::{MonitoringAdmin, ProgressAdmin, RingAdmin};
use node_monitor::tasks::{CompactionJob, TaskLog};
use node_repair::Repairs;
use node_roles::admin::RoleAdmin;
use node_views::admin::{ViewAdmin, check_view};
use node_views::ViewCheckContext;

use config::ConfigAdmin;

/// A boxed future that may be dropped.
type BoxedFuture<T> = std::pin::Pin<Box<dyn Future<Output = T> + Send>>;

/// The handles that begin and abort tasks.
#[derive(Clone)]
pub(crate) struct TaskRequestContext {
    pub(crate) published: Arc<Published<ClusterState>>,
    pub(crate) phase: Published<Phase>,
    pub(crate) repairs: Arc<Repairs>,
    pub(crate) handover: Arc<Handover>,
    pub(crate) cluster: OperationContext,
    pub(crate) views: ViewCheckContext,
}

impl TaskRequestContext {
    fn operation_context(&self) -> OperationContext {
        self.cluster.clone()
    }

    fn view_check_context(&self) -> ViewCheckContext {
        self.views.clone()
    }
}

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
    pub(crate) node: TaskRequestContext,
    pub(crate) task_log: TaskLog,
    pub(crate) drainer: Drainer,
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
        let (node, drainer) = (self.node.clone(), self.drainer.clone());
        let tasks = self.task_log.clone();
        Box::pin(async move {
            let is_stopping = *node.phase.load() == Phase::Stopping;
            let cluster = node.operation_context();
            match operation {
                Operation::Drain => drainer.drain().await,
                Operation::Abort(id) if tasks.abort_local(id)? => Ok(()),
                // The others count it as down, so it could hand over nothing, and may be told nothing.
                _ if is_stopping => Err(AdminError::Stopping),
                Operation::Decommission { force } => {
                    decommission::decommission(&cluster, force).await
                }
                Operation::DecommissionWithLoss => {
                    decommission::decommission_with_loss(&cluster, &node.handover).await
                }
                Operation::RemoveNode(removal) => operations::remove_node(&cluster, &removal).await,
                Operation::ExcludeNodes(names) => operations::exclude(&cluster, &names).await,
                Operation::Rebuild => operations::rebuild(&cluster).await,
                Operation::Cleanup { is_global } => {
                    let cleaning = operations::cleanup(&cluster, is_global);
                    tasks.run(CompactionJob::Cleanup, cleaning).await
                }
                Operation::SetBalancing(is_enabled) => {
                    operations::set_balancing(&cluster, is_enabled).await
                }
                Operation::Quiesce => operations::quiesce(&cluster).await,
                Operation::Abort(id) => {
                    operations::request(&cluster, NodeOperation::Cancel(id)).await
                }
            }
        })
    }

    fn check_view(
        &self,
        keyspace: &str,
        view: &str,
        repair: bool,
    ) -> BoxedFuture<Result<ViewCheckResult, AdminError>> {
        let (node, keyspace, view) = (
            self.node.view_check_context(),
            keyspace.to_owned(),
            view.to_owned(),
        );
        Box::pin(async move { check_view(&node, &keyspace, &view, repair).await })
    }

    fn repair(&self, request: &node_api::RepairRequest) -> Result<node_api::RepairId, AdminError> {
        repair::request_repair(&self.node.published, &self.node.repairs, request)
    }

    fn tasks(&self, module: TaskModule) -> Vec<Task> {
        self.task_log.list(module)
    }

    fn drain_tasks(&self, module: TaskModule) {
        self.task_log.drain(module);
    }
}
