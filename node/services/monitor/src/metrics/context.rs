//! The handles from which the status and the metrics are read.

use std::sync::Arc;

use node_archive::Archive;
use node_cluster::ClusterState;
use node_coordinator::{CoordinatorCounters, HintBacklog};
use node_env::{Env, Published};
use node_expiry::RowExpiry;
use node_group0::Reports;
use node_membership::clocks::ClockSkews;
use node_query::{Clients, RequestCounters};
use node_repair::Repairs;
use node_replica::ShardHandle;
use node_rpc::Endpoint;
use node_snapshot::{BackupService, Snapshots};
use node_storage::Storage;
use node_streaming::Streams;
use node_strong::StrongHandle;
use node_views::ViewChecks;
use tokio_util::sync::CancellationToken;

use crate::unencrypted::EncryptionMonitor;

/// The handles that the status of a node reads.
pub struct StatusContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The storage of all shards.
    pub storage: Storage,
    /// The snapshots of this node.
    pub snapshots: Arc<Snapshots>,
    /// The node's part in backups.
    pub backups: Arc<BackupService>,
    /// The archive of writes.
    pub archive: Archive,
    /// What is still in the clear.
    pub encryption: EncryptionMonitor,
    /// The request queues of the shards, by shard number.
    pub requests: Vec<ShardHandle>,
    /// The request metrics of each shard.
    pub counters: Vec<Arc<RequestCounters>>,
    /// The state that all client connections share.
    pub clients: Clients,
    /// Cancelled when the node must stop serving clients, because it leaves.
    pub closes_clients: CancellationToken,
    /// How the clocks of the other nodes differ from this node's.
    pub clock_skews: Published<ClockSkews>,
    /// The metrics of the coordinators of all shards.
    pub coordinator_counters: Arc<CoordinatorCounters>,
    /// This node's end of internode RPC.
    pub endpoint: Endpoint,
    /// What group 0 and the rest of the node tell each other.
    pub group0_reports: Reports,
    /// How far the hints of all shards are delivered.
    pub hint_backlog: HintBacklog,
    /// The repairs that this node coordinates.
    pub repairs: Arc<Repairs>,
    /// The tablets that this node sends and receives.
    pub streams: Streams,
    /// The Raft groups of this node's strongly consistent tablets.
    pub strong: StrongHandle,
    /// The view checks that this node runs.
    pub view_checks: Arc<ViewChecks>,
    /// The node's scans for expired rows.
    pub row_expiry: Arc<RowExpiry>,
}
