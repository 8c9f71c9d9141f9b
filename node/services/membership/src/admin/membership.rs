//! Carries out an operator's requests about tablets and peers.

use std::net::IpAddr;
use std::sync::Arc;

use cql_types::Uuid;
use futures_util::future::BoxFuture;
use node_api::{
    AdminError, DataAtRisk, DryRun, LostTablet, MembershipApi, SelfHealing, Stakes, TabletMove,
};

use crate::clocks::ClockFile;
use crate::data_at_risk::{self, DataAtRiskContext};
use crate::healing::requests::{set_maintenance, status};
use crate::operations::{OperationContext, dry_runs};
use crate::strong_replicas::StrongReplicaContext;
use crate::strong_replicas::lost_majority::recover_tablets;
use crate::tablet_moves::{TabletMoveContext, move_tablet_with};

/// The handles that requests about tablets and peers use.
pub struct MembershipAdmin {
    /// The handles that tablet moves use.
    pub moves: Arc<TabletMoveContext>,
    /// The handles that dry runs and self-healing use.
    pub cluster: OperationContext,
    /// The handles that the recovery of strongly consistent tablets uses.
    pub strong_replicas: StrongReplicaContext,
    /// The handles that tell what is lost with dead nodes.
    pub data_at_risk: DataAtRiskContext,
    /// The file that keeps a correction of the clock for the next start.
    pub clock_file: ClockFile,
    /// This node's end of internode RPC.
    pub endpoint: node_rpc::Endpoint,
}

impl MembershipApi for MembershipAdmin {
    fn move_tablet(
        &self,
        request: TabletMove,
        force: bool,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        let node = Arc::clone(&self.moves);
        Box::pin(async move { move_tablet_with(&node, &request, force).await })
    }

    fn dry_run(&self, change: &DryRun) -> Result<Stakes, AdminError> {
        dry_runs::dry_run(&self.cluster, change)
    }

    fn recover_tablets(
        &self,
        force: bool,
    ) -> BoxFuture<'static, Result<Vec<LostTablet>, AdminError>> {
        Box::pin(recover_tablets(self.strong_replicas.clone(), force))
    }

    fn data_at_risk(&self, dead: &[String]) -> Result<DataAtRisk, AdminError> {
        data_at_risk::report(&self.data_at_risk, dead)
    }

    fn cluster_id(&self) -> Option<Uuid> {
        self.endpoint.membership().cluster_id()
    }

    fn self_healing(&self) -> SelfHealing {
        status(&self.cluster.balancer)
    }

    fn set_maintenance(
        &self,
        node: Option<String>,
        seconds: Option<u32>,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        let context = self.cluster.balancer.clone();
        Box::pin(set_maintenance(context, node, seconds))
    }

    fn confirm_clock(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        let file = self.clock_file.clone();
        Box::pin(async move {
            file.confirm().await.map_err(|why| AdminError::Failed {
                why: format!(
                    "the wall clock was accepted, but persisting that failed, so a restart would undo it: {why}"
                ),
            })
        })
    }

    fn disconnect(&self, address: IpAddr) {
        self.endpoint.disconnect(address);
    }
}
