//! The handles from which reports are built.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_types::HostId;
use node_cluster::ClusterState;
use node_config::Config;
use node_coordinator::{CoordinatorCounters, CoordinatorOptions};
use node_env::{Env, Published};
use node_group0::Group0Handle;
use node_liveness::Heartbeat;
use node_query::Clients;
use node_repair::Repairs;
use node_replica::ShardHandle;
use node_rpc::Endpoint;
use node_snapshot::Snapshots;
use node_storage::Storage;
use node_streaming::Streams;
use node_strong::StrongHandle;

use crate::program::Program;
use crate::table_storage::TableStorage;

/// The handles that the reports read.
pub struct ReportContext {
    /// The environment interfaces.
    pub env: Env,
    /// The version and the build of the running program.
    pub program: Program,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// This node's end of internode RPC.
    pub endpoint: Endpoint,
    /// The nodes that are stopping, or whose heartbeats have timed out.
    pub down: Published<BTreeSet<HostId>>,
    /// The last heartbeat of each other node, unless it has timed out.
    pub reports: Published<BTreeMap<HostId, Heartbeat>>,
    /// The options that the node runs with.
    pub config: Published<Config>,
    /// The live timeouts of requests.
    pub coordinator: Published<CoordinatorOptions>,
    /// The metrics of the coordinators of all shards.
    pub coordinator_counters: Arc<CoordinatorCounters>,
    /// The state that all client connections share.
    pub clients: Clients,
    /// The request queues of the shards, by shard number.
    pub requests: Vec<ShardHandle>,
    /// The storage of all shards.
    pub storage: Storage,
    /// The snapshots of this node.
    pub snapshots: Arc<Snapshots>,
    /// The last measured sizes of the tables.
    pub table_storage: Arc<TableStorage>,
    /// The tablets that this node sends and receives.
    pub streams: Streams,
    /// The Raft groups of strongly consistent tablets.
    pub strong: StrongHandle,
    /// The repairs that this node coordinates.
    pub repairs: Arc<Repairs>,
}
