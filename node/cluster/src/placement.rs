//! Which nodes keep the tablets of a new table. Pure.
//!
//! ```text
//!  nodes of a data center, racks in turn    a1 b1 c1 a2 b2 c2
//!  tablets 0..5                             a1 b1 c1              replicas: the next ones of other racks
//!  tablets 6..10                               b1 c1 a2
//! ```
//!
//! Neighbours lie on the same nodes as long as possible, so that a read of the whole table asks few times.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::Replication;
use cql_types::{HostId, ShardId, length_u32};

use crate::tablet::{Tablet, TabletMap, TabletReplica, shard_for_tablet, even_last_tokens};

/// A node that can keep tablets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seat {
    /// The node's host id.
    pub host: HostId,
    /// How many shards it has.
    pub shards: u32,
    /// Its data center.
    pub data_center: String,
    /// The rack that the node is in.
    pub rack: String,
}

/// The nodes of each data center that has replicas, and how many it has.
type Centers<'s> = Vec<(Vec<&'s Seat>, usize)>;

/// The tablets of a table whose keyspace names no number: at least `least` for each node, and one for each shard.
#[must_use]
pub fn usual_tablet_count(seats: &[Seat], least: u32) -> u32 {
    let shards = seats.iter().map(|seat| seat.shards).max().unwrap_or(1);
    let nodes = length_u32(seats.len());
    (least.max(shards).saturating_mul(nodes)).next_power_of_two()
}

/// Removes a node that would get replicas, if the others are as many as the factor and in as many racks; returns whether it did.
pub fn leave_out(seats: &mut Vec<Seat>, replication: &Replication, host: HostId) -> bool {
    let racks = |seats: &[&Seat]| BTreeSet::from_iter(seats.iter().map(|seat| &seat.rack)).len();
    let mut centers = centers(seats, replication).into_iter().flatten();
    let is_spare = centers.any(|(all, factor)| {
        let others = Vec::from_iter(all.iter().copied().filter(|seat| seat.host != host));
        (factor..all.len()).contains(&others.len()) && racks(&others) >= racks(&all).min(factor)
    });
    drop(centers);
    if is_spare {
        seats.retain(|seat| seat.host != host);
    }
    is_spare
}

/// Places `count` tablets of a new table, a power of two: the replicas of each on different nodes, and in different racks as
/// far as there are enough.
///
/// # Errors
/// There are too few nodes; in words.
pub fn place(seats: &[Seat], replication: &Replication, count: u32) -> Result<TabletMap, String> {
    assert!(count.is_power_of_two(), "{count} tablets are not even");
    let centers = centers(seats, replication)?;
    let mut tablets: Vec<Tablet> = even_last_tokens(count)
        .enumerate()
        .map(|(index, last_token)| Tablet {
            last_token,
            replicas: replicas(index, count as usize, &centers),
        })
        .collect();
    deal_to_shards(&mut tablets, seats);
    TabletMap::new(tablets).map_err(|error| error.to_string())
}

fn centers<'s>(seats: &'s [Seat], replication: &Replication) -> Result<Centers<'s>, String> {
    match replication {
        Replication::NetworkTopology { per_dc } => {
            let mut centers = Vec::new();
            for (name, factor) in per_dc {
                let here = seats.iter().filter(|seat| seat.data_center == **name);
                let here: Vec<&Seat> = here.collect();
                enough(here.len(), *factor, &format!("data center {name}"))?;
                centers.push((racks_in_turn(here), *factor as usize));
            }
            Ok(centers)
        }
        Replication::Simple { rf } => {
            enough(seats.len(), *rf, "the cluster")?;
            let all = racks_in_turn(seats.iter().collect());
            Ok(vec![(all, *rf as usize)])
        }
        Replication::Local | Replication::Everywhere => {
            Err("its tables are not divided into tablets".to_owned())
        }
    }
}

fn enough(nodes: usize, factor: u32, place: &str) -> Result<(), String> {
    if nodes >= factor as usize {
        return Ok(());
    }
    Err(format!(
        "the keyspace wants {factor} replicas, and {place} has {nodes} nodes; add nodes, or create a keyspace with fewer \
         replicas"
    ))
}

/// The nodes so that neighbours are in different racks, as far as there are enough.
fn racks_in_turn(seats: Vec<&Seat>) -> Vec<&Seat> {
    let mut racks: BTreeMap<&str, Vec<&Seat>> = BTreeMap::new();
    for seat in seats {
        racks.entry(&seat.rack).or_default().push(seat);
    }
    let longest = racks.values().map(Vec::len).max().unwrap_or(0);
    let turns = (0..longest).flat_map(|turn| racks.values().filter_map(move |rack| rack.get(turn)));
    turns.copied().collect()
}

/// The replicas of one tablet; their shards are dealt later.
fn replicas(index: usize, count: usize, centers: &[(Vec<&Seat>, usize)]) -> Vec<TabletReplica> {
    let mut chosen = Vec::new();
    for (seats, factor) in centers {
        if *factor == 0 {
            continue;
        }
        let first = index * seats.len() / count;
        let round = || seats.iter().cycle().skip(first).take(seats.len());
        let mut here: Vec<&Seat> = Vec::with_capacity(*factor);
        // Other racks first, then the remaining nodes.
        for wants_rack in [true, false] {
            for seat in round() {
                let is_taken = here.iter().any(|one| one.host == seat.host);
                let is_near = here.iter().any(|one| one.rack == seat.rack);
                if here.len() < *factor && !is_taken && !(wants_rack && is_near) {
                    here.push(seat);
                }
            }
        }
        chosen.extend(here.iter().map(|seat| TabletReplica {
            host: seat.host,
            shard: ShardId(0),
        }));
    }
    chosen
}

/// Spreads what each node keeps over its shards, neighbours to the same.
fn deal_to_shards(tablets: &mut [Tablet], seats: &[Seat]) {
    for seat in seats {
        let replicas = tablets.iter_mut().flat_map(|tablet| &mut tablet.replicas);
        let mut mine: Vec<&mut TabletReplica> =
            replicas.filter(|one| one.host == seat.host).collect();
        let count = mine.len();
        for (index, replica) in mine.iter_mut().enumerate() {
            replica.shard = shard_for_tablet(index, count, seat.shards);
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    /// Nodes by their places, as in `a/1 a/2 b/1`, with two shards each.
    fn seats(places: &str) -> Vec<Seat> {
        let places = (1..).zip(places.split_whitespace());
        places
            .map(|(number, place)| {
                let (data_center, rack) = place.split_once('/').unwrap();
                Seat {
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
            let seats = seats(places);
            let map = place(&seats, &replication, usual_tablet_count(&seats, 16)).unwrap();
            let mut counts: BTreeMap<HostId, usize> = BTreeMap::new();
            for tablet in map.tablets() {
                let hosts: BTreeSet<HostId> = tablet.replicas.iter().map(|one| one.host).collect();
                assert_eq!(hosts.len(), tablet.replicas.len(), "{places}");
                let seats = seats.iter().filter(|seat| hosts.contains(&seat.host));
                let found: BTreeSet<(&str, &str)> = seats
                    .map(|seat| (&*seat.data_center, &*seat.rack))
                    .collect();
                assert!(found.len() >= racks, "{places}: {found:?}");
                for host in hosts {
                    *counts.entry(host).or_default() += 1;
                }
            }
            assert_eq!(counts.len(), seats.len(), "{places}: {counts:?}");
            let least = counts.values().min().unwrap();
            assert!(*least >= 16 / 2, "{places}: {counts:?}");
        }
    }

    #[test]
    fn a_node_is_left_out_only_if_factor_and_racks_allow() {
        for (places, replication, is_left_out) in [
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
            let mut seats = seats(places);
            let first = seats[0].host;
            assert_eq!(
                leave_out(&mut seats, &replication, first),
                is_left_out,
                "{places}"
            );
            assert_eq!(seats[0].host != first, is_left_out, "{places}");
        }
    }

    #[test]
    fn too_few_nodes_are_named() {
        let why = place(&seats("a/1 b/1"), &factors(&[("a", 2)]), 16).unwrap_err();
        assert!(why.contains("data center a has 1 nodes"), "{why}");
        assert!(place(&seats("a/1 b/1"), &Replication::Simple { rf: 3 }, 16).is_err());
    }

    #[test]
    fn few_ranges_have_other_nodes_than_their_neighbours() {
        let map = place(&seats("a/1 a/1 a/1"), &factors(&[("a", 1)]), 64).unwrap();
        let tablets = map.tablets();
        let changes = tablets
            .windows(2)
            .filter(|pair| pair[0].replicas[0].host != pair[1].replicas[0].host);
        assert_eq!((tablets.len(), changes.count()), (64, 2));
    }
}
