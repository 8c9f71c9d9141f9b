//! State shared by all threads of a node.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use node_api::UnencryptedData;
use node_archive::Archive;
use node_cluster::ClusterState;
use node_config::Config;
use node_coordinator::{
    AggregateQueues, BatchlogLock, CoordinatorCounters, CoordinatorOptions, HintBacklog,
    LargeResponses,
};
use node_env::{Env, Published};
use node_expiry::RowExpiry;
use node_group0::Group0Handle;
use node_liveness::Liveness;
use node_membership::balancer::BalancerOptions;
use node_membership::clocks::ClockFile;
use node_membership::decommission::Handover;
use node_membership::group0_recovery::RecoveryHandle;
use node_membership::upgrade::UpgradeHandle;
use node_monitor::index_recall::RecallQueue;
use node_monitor::reports::MonitorQueue;
use node_monitor::{KeyCheck, StandbyPositions, TableStorage};
use node_query::{Clients, RequestCounters};
use node_repair::Repairs;
use node_replica::ShardHandle;
use node_repository::Repositories;
use node_roles::agreement::AgreementQueue;
use node_rpc::Endpoint;
use node_snapshot::{BackupService, Snapshots};
use node_storage::Storage;
use node_streaming::Streams;
use node_strong::StrongHandle;
use node_views::{UnsyncedFile, ViewBuilds, ViewChecks};
use tokio_util::sync::CancellationToken;

/// State shared by all threads of a node; clones refer to the same state.
///
/// It is for wiring only. A service receives a struct with the handles that it uses.
#[derive(Clone)]
pub struct NodeShared {
    /// The environment interfaces.
    pub env: Env,
    /// The storage of all shards.
    pub storage: Storage,
    /// Its snapshots.
    pub snapshots: Arc<Snapshots>,
    /// The node's master keys and its keyring, and whether the next start would have them.
    pub keys: KeyCheck,
    pub(super) unencrypted: Published<UnencryptedData>,
    /// Opens backup locations with its credentials and keys.
    pub repositories: Repositories,
    /// The node's archive of writes.
    pub archive: Archive,
    pub(super) backups: Arc<OnceLock<Arc<BackupService>>>,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// Proposes changes to group 0.
    pub group0: Group0Handle,
    /// Recovers group 0 without a quorum.
    pub recovery: RecoveryHandle,
    /// Finalizes the upgrade from the previous release.
    pub upgrade: UpgradeHandle,
    /// Requests to the shards, by number.
    pub requests: Vec<ShardHandle>,
    /// This node, as others know it.
    pub endpoint: Endpoint,
    pub liveness: Liveness,
    /// Whether one of its shards, or a sync of a shard's commit log, hangs; the other nodes are told.
    pub has_stalled_shard: Published<bool>,
    /// Keeps a correction of the clock for the next start.
    pub clock_file: ClockFile,
    /// The versions of the schema that they have applied.
    pub peer_schemas: node_coordinator::PeerSchemas,
    /// How long requests may take; new values count for the next request.
    pub coordinator: Published<CoordinatorOptions>,
    /// Places for answers that outgrow their part of the memory.
    pub large_responses: LargeResponses,
    /// How far the hints of all shards are delivered.
    pub hint_backlog: HintBacklog,
    /// Lets one shard scan the batchlog at a time.
    pub batchlog_lock: BatchlogLock,
    /// Where the shards take token ranges to aggregate.
    pub aggregate_queues: AggregateQueues,
    /// Hints, repairs and replays of all shards.
    pub coordinator_counters: Arc<CoordinatorCounters>,
    /// The state kept for clients.
    pub clients: Clients,
    /// The request counters of each shard's connections.
    pub counters: Vec<Arc<RequestCounters>>,
    /// The options that it runs with.
    pub config: Published<Config>,
    /// The options of balancing and streaming; new values count at once.
    pub balancing: Published<BalancerOptions>,
    /// The tablets that it sends and receives.
    pub streams: Streams,
    /// The Raft groups of its strongly consistent tablets.
    pub strong: StrongHandle,
    /// The repairs that it coordinates.
    pub repairs: Arc<Repairs>,
    /// Its parts in the builds of views.
    pub view_builds: Arc<ViewBuilds>,
    /// The view checks that it runs.
    pub view_checks: Arc<ViewChecks>,
    /// The node's scans for expired rows.
    pub row_expiry: Arc<RowExpiry>,
    pub(crate) monitor: MonitorQueue,
    pub(crate) recall: RecallQueue,
    pub(crate) standby_positions: StandbyPositions,
    pub(crate) agreement: AgreementQueue,
    pub(crate) table_storage: Arc<TableStorage>,
    /// Cancelled when it must stop serving clients, because it leaves.
    pub closes_clients: CancellationToken,
    /// What then keeps it from leaving.
    pub handover: Arc<Handover>,
    /// Whether its commit logs may have lacked writes that it had acknowledged.
    pub may_have_lost_writes: bool,
    /// Says so to the next start.
    pub unsynced_file: UnsyncedFile,
    /// When it started, on its clock that never jumps.
    pub started: Duration,
}

impl NodeShared {
    /// Its part in backups and restores.
    #[must_use]
    pub fn backups(&self) -> &BackupService {
        self.backup_service()
    }

    pub(crate) fn backup_service(&self) -> &Arc<BackupService> {
        let Some(service) = self.backups.get() else {
            unreachable!("it is set before the node has booted")
        };
        service
    }
}
