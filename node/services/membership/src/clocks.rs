//! Keeps a wrong clock from doing harm: checks it at startup, and carries corrections over a restart.
//!
//! The heartbeat task compares the clocks of the nodes, and [`node_env::NodeClock`] draws the conclusions.

mod ballot_floor_file;
mod clock_file;
pub mod readings;

use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterState;
use node_env::{Env, Published};
use node_group0::Group0Handle;
use node_liveness::Liveness;
use node_storage::Storage;
use tokio::time::sleep;

use crate::LOGGER;
use crate::node_states::others;

pub use clock_file::ClockFile;

/// Between two comparisons.
pub(crate) const PERIOD: Duration = Duration::from_secs(1);

/// How long a node may take to tell its time.
pub(crate) const TIMEOUT: Duration = Duration::from_millis(1_500);

/// How long a reading counts while its node gives no new one.
pub(crate) const READING_TTL: Duration = Duration::from_secs(5);

/// The handles that the checks of the clock use.
pub struct ClockContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The storage of all shards.
    pub storage: Storage,
    /// The file that keeps a correction of the clock for the next start.
    pub clock_file: ClockFile,
    pub liveness: Liveness,
}

/// The other nodes whose clocks have a vote: not those that are excluded, or are still joining and may never come back.
pub(crate) fn members(state: &ClusterState) -> impl Iterator<Item = HostId> {
    let hosts = others(state).map(|(host, _)| host);
    hosts.filter(|host| state.topology.is_member(*host) && !state.topology.is_excluded(*host))
}

/// The clock's last step of a start: a member that returns is checked as one that joins, before it serves.
pub async fn check_at_start(node: &ClockContext, is_member: bool) {
    // The commit logs may have had later times than the engine.
    if let Some(assigned) = node.storage.largest_assigned().filter(|_| is_member) {
        node.clock_file.resume(assigned);
    }
    let largest = node.storage.largest_assigned().filter(|_| is_member);
    node.clock_file.ballot_floor.resume(largest).await;
    if members(&node.published.load()).next().is_none() {
        return node.env.clock.set_single_node();
    }
    let mut skews = node.liveness.clock_skews.subscribe();
    while skews.load().is_none() {
        skews.changed().await;
    }
}

/// Stores the node's time when that is due, and gives up the lead of group 0 while the clock is outvoted; never ends.
pub fn run_maintenance(node: ClockContext) -> LocalBoxFuture<'static, ()> {
    Box::pin(maintain(node))
}

async fn maintain(node: ClockContext) {
    let store = async {
        let mut has_failed = false;
        loop {
            let stored = node.clock_file.refresh().await;
            let stored = stored.and(node.clock_file.ballot_floor.refresh().await);
            if let (Err(why), false) = (&stored, has_failed) {
                tracing::warn!(
                    target: LOGGER,
                    why,
                    "failed to persist the clock correction or the ballot floor; retrying"
                );
            }
            has_failed = stored.is_err();
            sleep(PERIOD).await;
        }
    };
    // A leader holds joining nodes and schema changes against its own clock.
    let step_down = async {
        loop {
            sleep(PERIOD).await;
            if node.env.clock.is_outvoted()
                && node.group0.leader() == node.published.load().local.host_id
            {
                let _is_tried_again = node.group0.step_down(TIMEOUT).await;
                sleep(READING_TTL).await;
            }
        }
    };
    tokio::join!(store, step_down);
}
