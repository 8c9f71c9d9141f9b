//! What self-healing may do behind the back of a node that is cut off from group 0. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::Replication;
use cql_types::HostId;
use node_cluster::{ClusterNode, ClusterState};

use crate::healing::REPLICAS_MIN;

/// The keyspaces in which the other nodes may rebuild the replicas of those that this node hears.
///
/// It cannot tell whether the others are dead or go on without it. So it assumes that they go on,
/// and leaves out only what the rules of self-healing forbid them. With `hears_quorum`, the nodes
/// that it hears could elect a leader, and may be in touch with one.
#[must_use]
pub fn healable_keyspaces(
    state: &ClusterState,
    hears: impl Fn(HostId) -> bool,
    hears_quorum: bool,
) -> BTreeSet<Arc<str>> {
    let topology = &*state.topology;
    let Some(own) = topology.nodes.get(&state.local.host_id) else {
        return BTreeSet::new();
    };
    let is_member = |host: HostId| topology.is_member(host) && !topology.is_excluded(host);
    let members = Vec::from_iter(topology.present().filter(|(host, _)| is_member(*host)));
    let is_local = |node: &ClusterNode| node.data_center == own.data_center;
    let is_near = |node: &ClusterNode| is_local(node) && node.rack == own.rack;
    let hears_other_rack = (members.iter()).any(|(host, node)| hears(*host) && !is_near(node));
    if hears_other_rack && !hears_quorum {
        // For the others, nodes are down in several racks.
        return BTreeSet::new();
    }
    let is_rack_cut_off =
        !hears_quorum && (members.iter()).all(|(host, node)| hears(*host) || !is_near(node));
    let local = Vec::from_iter(members.iter().filter(|(_, node)| is_local(node)));
    let racks = BTreeSet::from_iter(local.iter().map(|(_, node)| &node.rack)).len();
    // A replica is rebuilt only in its own data center.
    let may_have_receiver = hears_quorum || local.iter().any(|(host, _)| !hears(*host));
    let is_healable = |replication: &Replication| match replication {
        Replication::Local | Replication::Everywhere => false,
        Replication::Simple { rf } => (REPLICAS_MIN..members.len()).contains(&(*rf as usize)),
        Replication::NetworkTopology { per_dc } => {
            let factor = per_dc.get(own.data_center.as_str()).copied().unwrap_or(0) as usize;
            let has_free_rack = !is_rack_cut_off || racks != factor;
            per_dc.values().sum::<u32>() as usize >= REPLICAS_MIN
                && (2..local.len()).contains(&factor)
                && has_free_rack
                && may_have_receiver
        }
    };
    let all = state.schema.keyspaces();
    let healable = all.filter(|keyspace| is_healable(&keyspace.replication));
    BTreeSet::from_iter(healable.map(|keyspace| Arc::clone(&keyspace.name)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::balancer::model::{Model, host};

    #[test]
    fn a_keyspace_is_left_out_only_if_the_others_cannot_heal_it() {
        let six = "a/1 a/1 a/2 a/2 a/3 a/3";
        let eight = "a/1 a/1 a/1 a/1 b/1 b/1 b/1 b/1";
        let cases: [(&str, &str, &[u8], bool, bool); 13] = [
            (eight, "a=3 b=3", &[1, 2, 3, 4], false, false),
            (eight, "a=3 b=3", &[1, 2, 3], false, true),
            ("a/1 a/1 a/1 a/1", "a=3", &[1], false, true),
            ("a/1 a/1 a/1 a/1", "3", &[1, 2], false, true),
            ("a/1 a/1 a/1 a/1", "a=2", &[1], false, false),
            ("a/1 a/1 a/1", "a=3", &[1], false, false),
            (six, "a=3", &[1], false, true),
            (six, "a=3", &[1, 2], false, false),
            (six, "a=3", &[1, 3], false, false),
            (six, "a=3", &[1, 2, 3, 5], true, true),
            ("a/1 a/2 a/3 a/4", "a=3", &[1], false, true),
            ("a/1 a/1 b/1 b/1", "a=1 b=2", &[1], false, false),
            ("a/1 a/1 a/1 b/1", "a=2 b=1", &[1], false, true),
        ];
        for case @ (places, factors, heard, hears_quorum, expected) in cases {
            let mut model = Model::new(places, 4);
            model.keyspace("k", factors, None);
            let hears = |one: HostId| heard.iter().any(|number| host(*number) == one);
            let found = healable_keyspaces(&model.state, hears, hears_quorum);
            assert_eq!(found.contains("k"), expected, "{case:?}");
        }
    }
}
