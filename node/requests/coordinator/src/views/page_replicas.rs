//! Chooses the base replicas that the page of a view build reads and repairs.
//!
//! A write from before the view has derived no retraction. A replica that lacks it would later assert the view row that it had
//! replaced. So each replica that takes writes must be compared with a majority before the view counts as built. One that is
//! read sees to that in its own build. One that a transition adds or takes away has no such build.

use cql_types::HostId;
use node_cluster::{ClusterState, Tablet};

use super::cursor::BuildError;

/// The other replicas of a page.
pub(super) struct PageReplicas {
    /// Those that are up.
    pub(super) peers: Vec<HostId>,
    /// Whether the build may end although a stale replica was left out, so that a check must follow.
    pub(super) needs_check: bool,
}

impl PageReplicas {
    /// For a page of a global index. Its reads check the base table, so a stale entry does no harm.
    pub(super) fn of_index(
        state: &ClusterState,
        tablet: &Tablet,
        is_up: impl Fn(HostId) -> bool,
    ) -> Self {
        let read = tablet.replica_sets().read.iter().map(|one| one.host);
        let is_peer = |host: &HostId| is_other(state, *host) && is_up(*host);
        Self {
            peers: read.filter(is_peer).collect(),
            needs_check: false,
        }
    }

    /// For a page of a materialized view. `has_built` says whether a node has reported the tokens of the page.
    ///
    /// # Errors
    /// The page must wait for a node that is down. The build could not end without that node, or its move is rolled back soon.
    pub(super) fn of_view(
        state: &ClusterState,
        tablet: &Tablet,
        is_up: impl Fn(HostId) -> bool,
        has_built: impl Fn(HostId) -> bool,
    ) -> Result<Self, BuildError> {
        let sets = tablet.replica_sets();
        let read = sets.read.iter().map(|one| one.host);
        let (mut peers, down): (Vec<HostId>, Vec<HostId>) = read
            .filter(|host| is_other(state, *host))
            .partition(|host| is_up(*host));
        // With this node, the peers are then no majority.
        let mut needs_check = down.len() > peers.len();
        if needs_check && let Some(host) = down.iter().find(|host| !has_built(**host)) {
            return Err(BuildError::ReplicaDown(*host));
        }
        let written = sets.write.iter().chain(sets.pending.unwrap_or_default());
        let mut unread = written
            .map(|one| one.host)
            .filter(|host| is_other(state, *host) && sets.read.iter().all(|one| one.host != *host));
        // A transition adds one replica and takes one away at most, and one of those two is read.
        if let Some(host) = unread.next() {
            let is_added = tablet.pending_replica().is_some_and(|one| one.host == host);
            let goes_on = tablet.transition.iter().all(|one| !one.is_rolling_back());
            if is_up(host) {
                peers.push(host);
            } else if is_added && goes_on {
                return Err(BuildError::ReplicaDown(host));
            } else {
                needs_check = true;
            }
        }
        Ok(Self { peers, needs_check })
    }
}

fn is_other(state: &ClusterState, host: HostId) -> bool {
    host != state.local.host_id && !state.topology.is_excluded(host)
}
