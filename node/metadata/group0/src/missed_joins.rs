//! Finds the members that may not know of a joining node, so that its join can record them. Pure.
//!
//! A node that is cut off goes on answering alone if it knows of no node on which its replicas could
//! be rebuilt. Self-healing must then not use one that has joined behind its back.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::HostId;
use node_cluster::{ClusterFeature, ClusterState};
use system_tables::types::NodeState;

use crate::peers::{Peers, other_nodes};

/// The most members that one command records.
const MEMBERS_MAX: usize = 16;

/// For each joining node, an index of the Raft log by which it was admitted.
#[derive(Debug, Default)]
pub(crate) struct Admissions(BTreeMap<HostId, u64>);

impl Admissions {
    /// Notes the nodes that are joining in the state of the index `applied`.
    pub(crate) fn observe(&mut self, state: &ClusterState, applied: u64) {
        let present = state.topology.present();
        let joining = present.filter(|(_, node)| node.state == NodeState::Bootstrapping);
        let index = |host: HostId| self.0.get(&host).copied().unwrap_or(applied);
        let indexes = BTreeMap::from_iter(joining.map(|(host, _)| (host, index(host))));
        self.0 = indexes;
    }

    /// Members that have not reported the admission of a node as applied, and are not recorded for
    /// that yet. One that needs a lease relies on no topology while it is cut off.
    pub(crate) fn unaware_of(
        &self,
        joining: HostId,
        state: &ClusterState,
        peers: &Peers,
    ) -> BTreeSet<HostId> {
        let has_columns = state.feature_enabled(ClusterFeature::DataFormat6);
        let Some(index) = self.0.get(&joining).filter(|_| has_columns) else {
            return BTreeSet::new();
        };
        let (topology, healing) = (&state.topology, &state.topology.healing);
        let unaware = other_nodes(state).filter(|host| {
            let missed = healing.missed_joins.get(host);
            topology.is_member(*host)
                && !topology.is_excluded(*host)
                && peers.applied(*host) < *index
                && !healing.lease_holders.contains(host)
                && !missed.is_some_and(|all| all.contains(&joining))
        });
        unaware.take(MEMBERS_MAX).collect()
    }
}
