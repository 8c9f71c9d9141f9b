//! Which cluster features the nodes support.

use std::collections::BTreeSet;

use cql_types::HostId;
use node_cluster::Topology;

/// The features that all nodes selected by `counts` support; `None` if it selects none.
pub fn common_features(
    topology: &Topology,
    counts: impl Fn(HostId) -> bool,
) -> Option<BTreeSet<String>> {
    let nodes = topology.present().filter(|(host, _)| counts(*host));
    let supported = nodes.map(|(_, node)| node.features.clone());
    supported.reduce(|all, one| &all & &one)
}
