//! The handles of view checks.

use std::sync::Arc;

use node_cluster::ClusterState;
use node_env::Published;

use super::tasks::ViewChecks;
use super::unsynced_file::UnsyncedFile;

/// The handles that view checks use.
#[derive(Clone)]
pub struct ViewCheckContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The view checks that this node runs.
    pub view_checks: Arc<ViewChecks>,
    /// Whether the commit logs may have lacked acknowledged writes at this start.
    pub may_have_lost_writes: bool,
    /// The file that tells the next start of such a loss.
    pub unsynced_file: UnsyncedFile,
}
