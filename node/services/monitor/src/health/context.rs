//! The handles from which health is judged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use node_cluster::ClusterState;
use node_coordinator::HintBacklog;
use node_env::{Env, Published};
use node_group0::Group0Handle;
use node_liveness::{Heartbeat, Phase};
use node_replica::ShardHandle;
use node_snapshot::BackupService;
use node_storage::Storage;
use node_strong::StrongHandle;

/// The handles that the health checks use.
#[derive(Clone)]
pub struct HealthContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The nodes that are stopping, or whose heartbeats have timed out.
    pub down: Published<BTreeSet<HostId>>,
    /// The last heartbeat of each other node, unless it has timed out.
    pub reports: Published<BTreeMap<HostId, Heartbeat>>,
    /// When each other node was last heard in this run, on the monotonic clock.
    pub last_heard: Published<BTreeMap<HostId, Duration>>,
    /// When this node started, on the monotonic clock.
    pub started: Duration,
    /// Whether this node starts, serves or stops.
    pub phase: Published<Phase>,
    /// Whether a shard, or a sync of a shard's commit log, hangs.
    pub has_stalled_shard: Published<bool>,
    /// The storage of all shards.
    pub storage: Storage,
    /// The Raft groups of this node's strongly consistent tablets.
    pub strong: StrongHandle,
    /// The request queues of the shards, by shard number.
    pub requests: Vec<ShardHandle>,
    /// How far the hints of all shards are delivered.
    pub hint_backlog: HintBacklog,
    /// This node's part in backups and restores.
    pub backups: Arc<BackupService>,
}
