//! Begins, lists and aborts the tasks that an operator asks for.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use node_api::{AdminError, Operation, RepairId, RepairRequest, ViewCheckResult};
use node_cluster::ClusterState;
use node_env::Published;
use node_group0::NodeOperation;
use node_liveness::{Liveness, Phase};
use node_membership::decommission::{self, Handover};
use node_membership::drain::Drainer;
use node_membership::operations::{self, OperationContext};
use node_monitor::tasks::{CompactionJob, TaskLog};
use node_repair::{Repairs, decommission_obstacle};
use node_views::ViewCheckContext;
use node_views::admin::check_view;

use crate::repair::request_repair;

/// The handles that begin and abort tasks.
#[derive(Clone)]
pub struct TaskAdmin {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    pub liveness: Liveness,
    /// The repairs that this node coordinates.
    pub repairs: Arc<Repairs>,
    /// The delivery of what only this node has, before it leaves.
    pub handover: Arc<Handover>,
    /// The handles of topology operations.
    pub cluster: OperationContext,
    /// The handles of view checks.
    pub views: ViewCheckContext,
    /// The tasks of all modules.
    pub task_log: TaskLog,
    /// The handle that drains this node.
    pub drainer: Drainer,
}

impl TaskAdmin {
    /// Carries out [`node_api::AdminApi::operate`].
    pub fn operate(&self, operation: Operation) -> BoxFuture<'static, Result<(), AdminError>> {
        let node = self.clone();
        Box::pin(async move {
            let is_stopping = *node.liveness.phase.load() == Phase::Stopping;
            let (cluster, tasks) = (node.cluster, node.task_log);
            match operation {
                Operation::Drain => node.drainer.drain().await,
                Operation::Abort(id) if tasks.abort_local(id)? => Ok(()),
                // The others count it as down, so it could hand over nothing, and may be told nothing.
                _ if is_stopping => Err(AdminError::Stopping),
                Operation::Decommission { force } => {
                    let obstacle = decommission_obstacle(
                        &node.repairs,
                        &node.published.load(),
                        &node.liveness.down.load(),
                    );
                    if let Some(why) = obstacle {
                        return Err(AdminError::Rejected { why });
                    }
                    decommission::decommission(&cluster, force).await
                }
                Operation::DecommissionWithLoss => {
                    decommission::decommission_with_loss(&cluster, &node.handover).await
                }
                Operation::Resize(names) => operations::resize::resize(&cluster, &names).await,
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

    /// Carries out [`node_api::AdminApi::check_view`].
    pub fn check_view(
        &self,
        keyspace: &str,
        view: &str,
        repair: bool,
    ) -> BoxFuture<'static, Result<ViewCheckResult, AdminError>> {
        let (node, keyspace, view) = (self.views.clone(), keyspace.to_owned(), view.to_owned());
        Box::pin(async move { check_view(&node, &keyspace, &view, repair).await })
    }

    /// Checks and queues a repair.
    ///
    /// # Errors
    /// As [`node_api::AdminApi::repair`].
    pub fn repair(&self, request: &RepairRequest) -> Result<RepairId, AdminError> {
        request_repair(&self.published, &self.repairs, request)
    }
}
