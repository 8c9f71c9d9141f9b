//! The handles through which the monitor sees its node.

use std::sync::Arc;
use std::time::Duration;

use cql_mutation::Mutation;
use node_archive::Archive;
use node_cluster::ClusterState;
use node_config::{Config, ConfigError, Source};
use node_coordinator::{CoordinatorCounters, CoordinatorOptions, HintBacklog, SystemWrite};
use node_env::{Env, Published};
use node_expiry::RowExpiry;
use node_group0::{Group0Handle, Versions};
use node_liveness::Liveness;
use node_query::{Clients, RequestCounters};
use node_repair::Repairs;
use node_replica::ShardHandle;
use node_rpc::Endpoint;
use node_snapshot::{BackupService, Snapshots};
use node_storage::Storage;
use node_streaming::Streams;
use node_strong::StrongHandle;
use node_views::{ViewBuilds, ViewChecks};
use tokio_util::sync::CancellationToken;

use crate::program::Program;
use crate::standby_positions::StandbyPositions;
use crate::table_storage::TableStorage;
use crate::unencrypted::EncryptionMonitor;

/// Changes live options, given by name and value: all of them, or none.
pub type SetOptions =
    Box<dyn Fn(&[(&str, &str)], &Source) -> Result<(), ConfigError> + Send + Sync>;

/// Begins a superuser's write to stored system tables; `None` if the mutations have no such table.
pub type WriteStored = Box<dyn Fn(&[Mutation]) -> Option<SystemWrite> + Send + Sync>;

/// The handles that health checks, metrics, reports, the task log and virtual tables use.
pub struct MonitorContext {
    pub env: Env,
    pub program: Program,
    /// The versions that the node reports to drivers.
    pub versions: Versions,
    /// When this node started, on the monotonic clock.
    pub started: Duration,
    pub config: Published<Config>,
    pub set_options: SetOptions,

    pub published: Arc<Published<ClusterState>>,
    pub group0: Group0Handle,
    pub write_stored: WriteStored,
    pub endpoint: Endpoint,
    pub liveness: Liveness,
    /// Whether a shard, or a sync of a shard's commit log, hangs.
    pub has_stalled_shard: Published<bool>,

    pub clients: Clients,
    /// Cancelled when the node must stop serving clients, because it leaves.
    pub closes_clients: CancellationToken,
    /// The request queues of the shards, by shard number.
    pub requests: Vec<ShardHandle>,
    /// The request metrics of the shards, by shard number.
    pub counters: Vec<Arc<RequestCounters>>,
    pub coordinator: Published<CoordinatorOptions>,
    pub coordinator_counters: Arc<CoordinatorCounters>,
    pub hint_backlog: HintBacklog,
    pub strong: StrongHandle,

    pub storage: Storage,
    /// The last measured sizes of the tables.
    pub table_storage: Arc<TableStorage>,
    pub encryption: EncryptionMonitor,
    pub snapshots: Arc<Snapshots>,
    pub backups: Arc<BackupService>,
    pub archive: Archive,

    pub streams: Streams,
    pub repairs: Arc<Repairs>,
    pub view_builds: Arc<ViewBuilds>,
    pub view_checks: Arc<ViewChecks>,
    pub row_expiry: Arc<RowExpiry>,
    pub standby_positions: StandbyPositions,
}
