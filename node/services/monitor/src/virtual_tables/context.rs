//! The handles from which virtual tables are read and written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::HostId;
use node_cluster::ClusterState;
use node_config::{Config, ConfigError, Source};
use node_coordinator::SystemWrite;
use node_env::{Env, Published};
use node_group0::{Group0Handle, Versions};
use node_liveness::Heartbeat;
use node_query::Clients;
use node_replica::ShardHandle;
use node_snapshot::Snapshots;
use node_storage::Storage;

use crate::program::Program;
use crate::table_storage::TableStorage;

/// Changes live options, given by name and value.
pub type SetOptions =
    Box<dyn Fn(&[(&str, &str)], &Source) -> Result<(), ConfigError> + Send + Sync>;

/// Begins a write to stored system tables; `None` if the mutations have no such table.
pub type WriteStored = Box<dyn Fn(&[Mutation]) -> Option<SystemWrite> + Send + Sync>;

/// The handles that virtual tables use.
pub struct VirtualTableContext {
    /// The environment interfaces.
    pub env: Env,
    /// The version and the build of the running program.
    pub program: Program,
    /// The versions that the node reports to drivers.
    pub versions: Versions,
    /// When this node started, on the monotonic clock.
    pub started: Duration,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The nodes that are stopping, or whose heartbeats have timed out.
    pub down: Published<BTreeSet<HostId>>,
    /// The last heartbeat of each other node, unless it has timed out.
    pub reports: Published<BTreeMap<HostId, Heartbeat>>,
    /// The options that the node runs with.
    pub config: Published<Config>,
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
    /// Changes live options: all that are given, or none.
    pub set_options: SetOptions,
    /// Begins a superuser's write to stored system tables, if the mutations have one.
    pub write_stored: WriteStored,
}
