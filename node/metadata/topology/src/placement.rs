//! Replica placement without the ring, for clusters whose tablets cannot move yet.
//!
//! ```text
//!  nodes of a data center, racks alternate   a1 b1 c1 a2 b2 c2
//!  tablets 0..5                             a1 b1 c1              replicas: the next ones of other racks
//!  tablets 6..10                               b1 c1 a2
//! ```
//!
//! Adjacent tablets share their nodes as far as possible, so that a full scan needs few requests.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::Replication;
use cql_types::{HostId, ShardId, length_u32};
use node_cluster::{
    Tablet, TabletMap, TabletMapError, TabletReplica, even_last_tokens, shard_for_tablet,
};

/// A node that can own tablets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PlacementNode {
    /// The node's host id.
    pub(crate) host: HostId,
    /// How many shards it has.
    pub(crate) shards: u32,
    /// Its data center.
    pub(crate) data_center: String,
    /// The rack that the node is in.
    pub(crate) rack: String,
}

/// Why the tablets of a table cannot be placed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    /// The replication factor exceeds the number of nodes.
    #[error(
        "the keyspace requires {factor} replicas, but {} has {nodes} nodes; add nodes, or create a keyspace with fewer replicas",
        .data_center.as_ref().map_or("the cluster".to_owned(), |name| format!("data center {name}"))
    )]
    TooFewNodes {
        /// The replication factor.
        factor: u32,
        /// The normal nodes that there are.
        nodes: usize,
        /// Where they are counted; `None` for the whole cluster.
        data_center: Option<String>,
    },
    /// The replication strategy has no tablets.
    #[error("the tables of this keyspace are not divided into tablets")]
    NoTablets,
    /// The replication of a keyspace with tables would change, and some node cannot move tablets.
    #[error(
        "tables cannot move between nodes yet, so the replication of a keyspace with tables cannot change; upgrade all nodes"
    )]
    ReplicationChange,
    /// The replication leaves a tablet without replicas.
    #[error(transparent)]
    Map(#[from] TabletMapError),
}

/// The nodes of each data center that has replicas, and how many it has.
type DataCenters<'s> = Vec<(Vec<&'s PlacementNode>, usize)>;

/// The tablets of a table whose keyspace names no number: at least `least` for each node, and one for each shard.
pub(crate) fn default_tablet_count(nodes: &[PlacementNode], least: u32) -> u32 {
    let shards = nodes.iter().map(|node| node.shards).max().unwrap_or(1);
    let count = length_u32(nodes.len());
    (least.max(shards).saturating_mul(count)).next_power_of_two()
}

/// Removes a node that would get replicas, if the others are as many as the factor and in as many racks; returns whether it did.
pub(crate) fn exclude_if_spare(
    nodes: &mut Vec<PlacementNode>,
    replication: &Replication,
    host: HostId,
) -> bool {
    let racks =
        |nodes: &[&PlacementNode]| BTreeSet::from_iter(nodes.iter().map(|node| &node.rack)).len();
    let mut data_centers = data_centers(nodes, replication).into_iter().flatten();
    let is_spare = data_centers.any(|(all, factor)| {
        let others = Vec::from_iter(all.iter().copied().filter(|node| node.host != host));
        (factor..all.len()).contains(&others.len()) && racks(&others) >= racks(&all).min(factor)
    });
    drop(data_centers);
    if is_spare {
        nodes.retain(|node| node.host != host);
    }
    is_spare
}

/// Places `count` tablets of a new table, a power of two: the replicas of each on different nodes, and in different racks as
/// far as there are enough.
///
/// # Errors
/// There are too few nodes.
pub(crate) fn place_tablets(
    nodes: &[PlacementNode],
    replication: &Replication,
    count: u32,
) -> Result<TabletMap, PlacementError> {
    assert!(
        count.is_power_of_two(),
        "{count} tablets is not a power of two"
    );
    let data_centers = data_centers(nodes, replication)?;
    let mut tablets: Vec<Tablet> = even_last_tokens(count)
        .enumerate()
        .map(|(index, last_token)| Tablet {
            last_token,
            replicas: replicas(index, count as usize, &data_centers),
            transition: None,
            raft_group: None,
        })
        .collect();
    assign_shards(&mut tablets, nodes);
    Ok(TabletMap::new(tablets)?)
}

fn data_centers<'s>(
    nodes: &'s [PlacementNode],
    replication: &Replication,
) -> Result<DataCenters<'s>, PlacementError> {
    match replication {
        Replication::NetworkTopology { per_dc } => {
            let mut data_centers = Vec::new();
            for (name, factor) in per_dc {
                let selected = nodes.iter().filter(|node| node.data_center == **name);
                let selected: Vec<&PlacementNode> = selected.collect();
                check_node_count(selected.len(), *factor, Some(name))?;
                data_centers.push((interleave_racks(selected), *factor as usize));
            }
            Ok(data_centers)
        }
        Replication::Simple { rf } => {
            check_node_count(nodes.len(), *rf, None)?;
            let all = interleave_racks(nodes.iter().collect());
            Ok(vec![(all, *rf as usize)])
        }
        Replication::Local | Replication::Everywhere => Err(PlacementError::NoTablets),
    }
}

fn check_node_count(
    nodes: usize,
    factor: u32,
    data_center: Option<&str>,
) -> Result<(), PlacementError> {
    if nodes >= factor as usize {
        return Ok(());
    }
    Err(PlacementError::TooFewNodes {
        factor,
        nodes,
        data_center: data_center.map(str::to_owned),
    })
}

/// The nodes so that neighbours are in different racks, as far as there are enough.
fn interleave_racks(nodes: Vec<&PlacementNode>) -> Vec<&PlacementNode> {
    let mut racks: BTreeMap<&str, Vec<&PlacementNode>> = BTreeMap::new();
    for node in nodes {
        racks.entry(&node.rack).or_default().push(node);
    }
    let longest = racks.values().map(Vec::len).max().unwrap_or(0);
    let rounds =
        (0..longest).flat_map(|round| racks.values().filter_map(move |rack| rack.get(round)));
    rounds.copied().collect()
}

/// The replicas of one tablet; their shards are assigned later.
fn replicas(
    index: usize,
    count: usize,
    data_centers: &[(Vec<&PlacementNode>, usize)],
) -> Vec<TabletReplica> {
    let mut chosen = Vec::new();
    for (nodes, factor) in data_centers {
        if *factor == 0 {
            continue;
        }
        let first = index * nodes.len() / count;
        let round = || nodes.iter().cycle().skip(first).take(nodes.len());
        let mut selected: Vec<&PlacementNode> = Vec::with_capacity(*factor);
        // Other racks first, then the remaining nodes.
        for wants_rack in [true, false] {
            for node in round() {
                let is_taken = selected.iter().any(|one| one.host == node.host);
                let is_near = selected.iter().any(|one| one.rack == node.rack);
                if selected.len() < *factor && !is_taken && !(wants_rack && is_near) {
                    selected.push(node);
                }
            }
        }
        chosen.extend(selected.iter().map(|node| TabletReplica {
            host: node.host,
            shard: ShardId(0),
        }));
    }
    chosen
}

/// Spreads what each node keeps over its shards, neighbours to the same.
pub(crate) fn assign_shards(tablets: &mut [Tablet], nodes: &[PlacementNode]) {
    for node in nodes {
        let replicas = tablets.iter_mut().flat_map(|tablet| &mut tablet.replicas);
        let mut owned: Vec<&mut TabletReplica> =
            replicas.filter(|one| one.host == node.host).collect();
        let count = owned.len();
        for (index, replica) in owned.iter_mut().enumerate() {
            replica.shard = shard_for_tablet(index, count, node.shards);
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    /// Nodes by their places, as in `a/1 a/2 b/1`, with two shards each.
    fn nodes(places: &str) -> Vec<PlacementNode> {
        let places = (1..).zip(places.split_whitespace());
        places
            .map(|(number, place)| {
                let (data_center, rack) = place.split_once('/').unwrap();
                PlacementNode {
                    host: HostId(Uuid::from_u128(number)),
                    shards: 2,
                    data_center: data_center.to_owned(),
                    rack: rack.to_owned(),
                }
            })
            .collect()
    }

    fn factors(of: &[(&str, u32)]) -> Replication {
        let per_dc = of.iter().map(|(name, factor)| ((*name).into(), *factor));
        Replication::NetworkTopology {
            per_dc: per_dc.collect(),
        }
    }

    #[test]
    fn replicas_are_on_different_nodes_and_racks_and_all_nodes_have_their_part() {
        for (places, replication, racks) in [
            ("a/1 a/1 a/1", factors(&[("a", 3)]), 1),
            ("a/1 a/1 a/1 a/1 a/1", factors(&[("a", 3)]), 1),
            ("a/1 a/2 a/3 a/1 a/2 a/3", factors(&[("a", 3)]), 3),
            ("a/1 a/1 a/1 a/2", factors(&[("a", 2)]), 2),
            ("a/1 a/2 b/1 b/1", factors(&[("a", 1), ("b", 2)]), 2),
            ("a/1 a/2 b/1", Replication::Simple { rf: 2 }, 2),
        ] {
            let nodes = nodes(places);
            let map =
                place_tablets(&nodes, &replication, default_tablet_count(&nodes, 16)).unwrap();
            let mut counts: BTreeMap<HostId, usize> = BTreeMap::new();
            for tablet in map.tablets() {
                let hosts: BTreeSet<HostId> = tablet.replicas.iter().map(|one| one.host).collect();
                assert_eq!(hosts.len(), tablet.replicas.len(), "{places}");
                let nodes = nodes.iter().filter(|node| hosts.contains(&node.host));
                let found: BTreeSet<(&str, &str)> = nodes
                    .map(|node| (&*node.data_center, &*node.rack))
                    .collect();
                assert!(found.len() >= racks, "{places}: {found:?}");
                for host in hosts {
                    *counts.entry(host).or_default() += 1;
                }
            }
            assert_eq!(counts.len(), nodes.len(), "{places}: {counts:?}");
            let least = counts.values().min().unwrap();
            assert!(*least >= 16 / 2, "{places}: {counts:?}");
        }
    }

    #[test]
    fn a_node_is_left_out_only_if_factor_and_racks_allow() {
        for (places, replication, is_excluded) in [
            ("a/1 a/1 a/1 a/1", factors(&[("a", 3)]), true),
            ("a/1 a/1 a/1", factors(&[("a", 3)]), false),
            ("a/1 a/1 a/2 a/3", factors(&[("a", 3)]), true),
            ("a/1 a/2 a/2 a/3", factors(&[("a", 3)]), false),
            ("a/1 a/2 a/3", factors(&[("a", 2)]), true),
            ("a/1 a/1 b/1 b/1", factors(&[("a", 2), ("b", 1)]), false),
            ("a/1 a/1 b/1", factors(&[("b", 1)]), false),
            ("a/1 a/1 b/1", Replication::Simple { rf: 2 }, true),
            ("a/1 a/1", Replication::Simple { rf: 3 }, false),
        ] {
            let mut nodes = nodes(places);
            let first = nodes[0].host;
            assert_eq!(
                exclude_if_spare(&mut nodes, &replication, first),
                is_excluded,
                "{places}"
            );
            assert_eq!(nodes[0].host != first, is_excluded, "{places}");
        }
    }

    #[test]
    fn too_few_nodes_are_named() {
        let error = place_tablets(&nodes("a/1 b/1"), &factors(&[("a", 2)]), 16).unwrap_err();
        assert!(
            error.to_string().contains("data center a has 1 nodes"),
            "{error}"
        );
        assert!(place_tablets(&nodes("a/1 b/1"), &Replication::Simple { rf: 3 }, 16).is_err());
    }

    #[test]
    fn few_ranges_have_other_nodes_than_their_neighbours() {
        let map = place_tablets(&nodes("a/1 a/1 a/1"), &factors(&[("a", 1)]), 64).unwrap();
        let tablets = map.tablets().to_vec();
        let changes = tablets
            .windows(2)
            .filter(|pair| pair[0].replicas[0].host != pair[1].replicas[0].host);
        assert_eq!((tablets.len(), changes.count()), (64, 2));
    }
}
