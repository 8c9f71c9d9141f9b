//! The mode, status, metrics and reports of this node, for operators.

use std::sync::Arc;
use std::time::Duration;

use cql_types::Partitioner;
use futures_util::future::BoxFuture;
use node_api::reports::{MonitorRequest, Selection};
use node_api::{AdminError, Identity, Membership, Mode, MonitoringApi, NodeStatus, Series};
use node_env::Published;
use node_liveness::Phase;
use node_membership::drain::Drainer;
use node_membership::node_states::own_membership;

use crate::context::MonitorContext;
use crate::health::HealthMonitor;
use crate::metrics::{LocalStatus, node_status};
use crate::reports::{MonitorQueue, MoveProgress, series};

/// The handles that requests for the state of this node use.
pub struct MonitoringAdmin {
    pub node: Arc<MonitorContext>,
    /// The handle that knows whether the node is drained.
    pub drainer: Drainer,
    /// The store of the system tables, as the control thread saw it last.
    pub local_status: Published<LocalStatus>,
    /// The health of the cluster and of its data.
    pub health: HealthMonitor,
    /// The progress of tablet moves.
    pub moves: MoveProgress,
    /// The queue of requests for reports.
    pub monitor: MonitorQueue,
}

impl MonitoringApi for MonitoringAdmin {
    fn mode(&self) -> Mode {
        if *self.node.group0.reports().has_left.load() {
            Mode::Decommissioned
        } else if self.node.env.fail_stop.is_ended() || self.drainer.is_drained() {
            Mode::Drained
        } else if *self.node.liveness.phase.load() == Phase::Stopping {
            Mode::Draining
        } else {
            match own_membership(&self.node.published.load()) {
                Membership::Joining => Mode::Joining,
                Membership::Normal => Mode::Normal,
                Membership::Leaving | Membership::Excluded => Mode::Leaving,
            }
        }
    }

    fn uptime(&self) -> Duration {
        self.node
            .env
            .clock
            .monotonic()
            .saturating_sub(self.node.started)
    }

    fn native_transport(&self) -> bool {
        matches!(self.mode(), Mode::Joining | Mode::Normal | Mode::Leaving)
            && !self.node.closes_clients.is_cancelled()
            && !*self.node.clients.is_transport_disabled.load()
    }

    fn disk_bytes(&self) -> u64 {
        self.node.storage.engine().cached_stats().disk_bytes
    }

    fn identity(&self) -> Result<Identity, AdminError> {
        let state = self.node.published.load();
        let config = self.node.config.load();
        let local = &state.local;
        Ok(Identity {
            host_id: local.host_id.0.to_string(),
            cluster_name: local.cluster_name.clone(),
            release_version: self.node.versions.release.to_owned(),
            program_version: self.node.program.version.to_owned(),
            schema_version: state.schema.version().to_string(),
            partitioner: Partitioner::default().class().to_owned(),
            snitch: config.options.endpoint_snitch.to_string(),
            address: local.listen_address,
            native: (local.rpc_address, local.native_port),
            metrics: config.metrics_url(),
        })
    }

    fn status(&self) -> BoxFuture<'static, NodeStatus> {
        let (node, local) = (Arc::clone(&self.node), self.local_status.load());
        let (mode, uptime) = (self.mode(), self.uptime());
        let directory = self.node.config.load().data_directory();
        let cluster = (self.health.now(), self.health.data());
        let stalled = self.moves.stalled().len();
        Box::pin(async move {
            node.encryption.keys.check_for_status().await;
            node_status(&node, &local, &cluster, stalled, mode, uptime, directory).await
        })
    }

    fn series(&self) -> BoxFuture<'static, Vec<Series>> {
        let (node, lacking) = (Arc::clone(&self.node), self.health.data().series());
        Box::pin(async move {
            let mut series = series(&node).await;
            series.extend(lacking);
            series
        })
    }

    fn monitor(
        &self,
        request: MonitorRequest,
        selection: Selection,
    ) -> BoxFuture<'static, Result<String, AdminError>> {
        Box::pin(self.monitor.clone().request(request, selection))
    }
}
