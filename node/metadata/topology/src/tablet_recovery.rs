//! The recovery of strongly consistent tablets that have lost their majority.

use cql_types::{HostId, TableId, Token};
use node_cluster::{ClusterState, Completeness, Tablet, TabletReplica};

/// A request to go on with one replica of a tablet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TabletRecovery {
    /// Its table.
    pub table: TableId,
    /// Its last token.
    pub last_token: Token,
    /// The node of that replica.
    pub survivor: HostId,
}

/// The replicas that a tablet can be recovered from; none unless it has lost its majority.
#[must_use]
pub fn survivors(state: &ClusterState, tablet: &Tablet) -> Vec<TabletReplica> {
    let topology = &*state.topology;
    let has_rows = |one: &&TabletReplica| {
        !topology.is_excluded(one.host)
            && tablet.storage_on(one.host) == Some((**one, Completeness::Complete))
    };
    let replicas = tablet
        .all_replicas()
        .filter(|_| tablet.has_lost_majority(topology));
    let mut survivors = Vec::from_iter(replicas.filter(has_rows).copied());
    survivors.sort_unstable();
    survivors.dedup();
    survivors
}

impl TabletRecovery {
    /// The tablet and its survivor, if the request still applies.
    #[must_use]
    pub fn check<'s>(&self, state: &'s ClusterState) -> Option<(&'s Tablet, TabletReplica)> {
        let tablet = state.tablets.get(self.table)?.tablet(self.last_token)?;
        let survivor = survivors(state, tablet)
            .into_iter()
            .find(|one| one.host == self.survivor)?;
        (tablet.last_token == self.last_token).then_some((tablet, survivor))
    }
}
