//! What the delivery of retained rows uses of its node.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use node_cluster::ClusterState;
use node_coordinator::Coordinator;
use node_env::{Env, Published, Throttle};
use node_group0::Group0Handle;
use node_liveness::Liveness;
use node_replica::ShardHandle;
use node_rpc::Peers;
use node_storage::Storage;

/// The parts of a node, as its shard 0 has them.
pub struct DeliveryContext {
    /// Clock, threads, and the budget of background work.
    pub env: Env,
    /// Where the data is.
    pub storage: Storage,
    /// The states of the cluster.
    pub states: Arc<Published<ClusterState>>,
    pub liveness: Liveness,
    /// All shards, to flush them.
    pub shards: Vec<ShardHandle>,
    /// Writes rows.
    pub coordinator: Rc<Coordinator>,
    /// Ends purge holds, and takes the status for health and metrics.
    pub group0: Group0Handle,
    /// Connections to the other nodes.
    pub peers: Peers,
    /// How long to wait for so many bytes, to keep to the throughput limit of streams.
    pub stream_throttle: Box<dyn Fn(u64) -> Duration>,
}

impl DeliveryContext {
    pub(super) fn throttle(&self) -> Throttle {
        self.env.background.parallel_throttle("retained rows")
    }
}
