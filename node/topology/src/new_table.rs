//! How many tablets a new table gets, on which nodes, and the warnings for its client.
//!
//! Tables do not move yet, so a replica on a lost node is missing for ever, and a node that is left out never gets one.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_schema::{Diff, Keyspace, Replication};
use cql_types::HostId;
use node_cluster::{ClusterState, TabletMap};
use system_tables::types::NodeState;

use crate::placement::{
    PlacementError, PlacementNode, default_tablet_count, exclude_if_spare, place_tablets,
};

/// The most bytes that a tablet with one replica takes in a commit log frame, as Raft entry and as rows.
pub const TABLET_BYTES: usize = 160;

/// Tablets that a new table has at least, so that it can be spread over the shards and nodes that come later.
const TABLETS_MIN: u32 = 16;

/// A node that is down for so long is not merely restarting; it also loses its vote then.
const LONG_DOWN: Duration = Duration::from_secs(10);

/// What each further replica adds to [`TABLET_BYTES`].
const REPLICA_BYTES: usize = 80;

/// What the placement of a table depends on, beside the state.
#[derive(Debug)]
pub struct PlacementLimits<'a> {
    /// For how long nodes have been down.
    pub downtimes: &'a BTreeMap<HostId, Duration>,
    /// The bytes that its tablets may take if the keyspace asks for more than usual.
    pub bytes_max: usize,
}

/// The tablets of a new table of a keyspace.
///
/// # Errors
/// There are too few nodes for the replicas that the keyspace names.
pub fn tablets_for_new_table(
    state: &ClusterState,
    keyspace: &Keyspace,
    limits: &PlacementLimits<'_>,
    warnings: &mut Vec<String>,
) -> Result<TabletMap, PlacementError> {
    let (mut nodes, factor) = (placement_nodes(state), factor(&keyspace.replication));
    let mut replication = &keyspace.replication;
    if nodes.is_empty() {
        let local = &state.local;
        nodes.push(PlacementNode {
            host: local.host_id,
            shards: local.shards,
            data_center: local.data_center.clone(),
            rack: local.rack.clone(),
        });
        replication = &Replication::Simple { rf: 1 };
        warnings.extend((factor > 1).then(|| {
            format!(
                "the table has 1 replica, and keyspace {} asks for {factor}: it gets no more when nodes join, so QUORUM stays \
                 UNAVAILABLE until it is dropped and recreated",
                keyspace.name
            )
        }));
    }
    let mut down = Vec::from_iter(limits.downtimes);
    down.sort_by_key(|(_, downtime)| std::cmp::Reverse(**downtime));
    let (excluded, needed): (Vec<_>, Vec<_>) = down.into_iter().partition(|(host, downtime)| {
        **downtime >= LONG_DOWN && exclude_if_spare(&mut nodes, replication, **host)
    });
    let default = default_tablet_count(&nodes, TABLETS_MIN);
    let count = tablet_count(keyspace, default, limits.bytes_max, warnings);
    let map = place_tablets(&nodes, replication, count)?;
    let has_replica = |host: &HostId| {
        let mut replicas = map.tablets().iter().flat_map(|tablet| &tablet.replicas);
        replicas.any(|replica| replica.host == *host)
    };
    let excluded = excluded.into_iter().map(|(host, _)| *host);
    warnings.extend(state.topology.format_addresses(excluded).map(|nodes| {
        format!("the table has no replicas on nodes that are down ({nodes}), and will get none when they return")
    }));
    let needed = needed
        .into_iter()
        .map(|(host, _)| *host)
        .filter(has_replica);
    warnings.extend(state.topology.format_addresses(needed).map(|nodes| {
        format!(
            "the table has replicas on nodes that are down ({nodes}), so ALL and TRUNCATE fail until they are back; if they are \
             lost, add nodes to their racks and create the table anew"
        )
    }));
    Ok(map)
}

/// Rejects a new replication for keyspaces with tables, which would have to move.
///
/// # Errors
/// [`PlacementError::ReplicationChange`].
pub fn check_replication_change(
    state: &ClusterState,
    keyspaces: &[Diff<Keyspace>],
) -> Result<(), PlacementError> {
    let moves_tables = |diff: &Diff<Keyspace>| match diff {
        Diff::Updated { before, after } => {
            before.replication != after.replication && !before.tables.is_empty()
        }
        Diff::Created(_) | Diff::Dropped(_) => false,
    };
    if placement_nodes(state).is_empty() || !keyspaces.iter().any(moves_tables) {
        return Ok(());
    }
    Err(PlacementError::ReplicationChange)
}

/// The nodes that own tablets; none if this one is alone. It then owns everything, and the other replicas that a keyspace
/// asks for have yet to join.
fn placement_nodes(state: &ClusterState) -> Vec<PlacementNode> {
    let nodes = state.topology.nodes.iter();
    let nodes = nodes.filter(|(_, node)| node.state == NodeState::Normal);
    let nodes: Vec<PlacementNode> = nodes
        .map(|(host, node)| PlacementNode {
            host: *host,
            shards: node.shards,
            data_center: node.data_center.clone(),
            rack: node.rack.clone(),
        })
        .collect();
    if nodes.len() < 2 { Vec::new() } else { nodes }
}

/// The replicas of each tablet, in all data centers.
fn factor(replication: &Replication) -> u32 {
    match replication {
        Replication::Local | Replication::Everywhere => 1,
        Replication::Simple { rf } => *rf,
        Replication::NetworkTopology { per_dc } => {
            per_dc.values().copied().fold(0, u32::saturating_add)
        }
    }
}

/// The `initial` of the keyspace, rounded up to a power of two, as far as that fits.
fn tablet_count(
    keyspace: &Keyspace,
    default: u32,
    bytes_max: usize,
    warnings: &mut Vec<String>,
) -> u32 {
    let Some(initial) = keyspace.tablets.and_then(|tablets| tablets.initial) else {
        return default;
    };
    let further = factor(&keyspace.replication).saturating_sub(1) as usize;
    let fitting = bytes_max / (TABLET_BYTES + further * REPLICA_BYTES);
    let mut count = initial.next_power_of_two();
    while count > default && count as usize > fitting {
        count /= 2;
    }
    if count < initial {
        warnings.push(format!(
            "the table has {count} tablets, and keyspace {} asks for {initial}: more do not fit in a Raft log entry or in \
             the memory for tablets",
            keyspace.name
        ));
    }
    count
}

#[cfg(test)]
mod tests {
    use cql_schema::KeyspaceKind;

    use super::*;
    use crate::fixtures::{cluster, host};

    /// Places a table with two replicas while node 2 has been down for some time.
    fn place(normal: u64, downtime: Duration) -> (bool, Vec<String>) {
        let state = cluster(&Vec::from_iter(
            (1..=normal).map(|id| (id, NodeState::Normal)),
        ));
        let keyspace = Keyspace::new("k", KeyspaceKind::User, Replication::Simple { rf: 2 });
        let limits = PlacementLimits {
            downtimes: &[(host(2, 1), downtime)].into(),
            bytes_max: usize::MAX,
        };
        let mut warnings = Vec::new();
        let map = tablets_for_new_table(&state, &keyspace, &limits, &mut warnings).unwrap();
        let mut replicas = map.tablets().iter().flat_map(|tablet| &tablet.replicas);
        (replicas.any(|replica| replica.host == host(2, 1)), warnings)
    }

    #[test]
    fn a_node_that_is_down_for_long_gets_no_replicas_unless_it_is_needed() {
        for (normal, downtime, has_replicas, warning) in [
            (
                3,
                LONG_DOWN,
                false,
                "has no replicas on nodes that are down",
            ),
            (
                3,
                LONG_DOWN / 2,
                true,
                "has replicas on nodes that are down",
            ),
            (2, LONG_DOWN, true, "has replicas on nodes that are down"),
            (1, LONG_DOWN, false, "has 1 replica"),
        ] {
            let (found, warnings) = place(normal, downtime);
            assert_eq!(found, has_replicas, "{normal} nodes, {downtime:?}");
            assert!(
                matches!(&warnings[..], [one] if one.contains(warning)),
                "{warnings:?}"
            );
        }
    }
}
