//! The handles that replace replicas of strongly consistent tablets.

use std::sync::Arc;

use node_cluster::ClusterState;
use node_env::{Env, Published};
use node_group0::Group0Handle;
use node_liveness::Liveness;
use node_strong::StrongHandle;

/// The handles that the replacement of strongly consistent replicas uses.
#[derive(Clone)]
pub struct StrongReplicaContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    pub liveness: Liveness,
    /// The Raft groups of this node's strongly consistent tablets.
    pub strong: StrongHandle,
}
