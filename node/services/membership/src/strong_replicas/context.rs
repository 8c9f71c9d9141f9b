//! The handles that replace replicas of strongly consistent tablets.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_types::HostId;
use node_cluster::ClusterState;
use node_env::{Env, Published};
use node_group0::Group0Handle;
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
    /// The nodes that are stopping, or whose heartbeats have timed out.
    pub down: Published<BTreeSet<HostId>>,
    /// The Raft groups of this node's strongly consistent tablets.
    pub strong: StrongHandle,
}
