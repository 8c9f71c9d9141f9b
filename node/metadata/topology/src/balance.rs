//! Balances the tablets of a node over its shards, after a start with another shard count.

use cql_types::{HostId, Token};
use node_cluster::{ClusterFeature, ClusterState, Tablet, TabletMap, Topology, shard_for_tablet};

use crate::alignment::aligned_shards;

/// Whether the tablets of a table may be given to other shards of their nodes. A node without the
/// feature would delete the Raft state of a strongly consistent one.
#[must_use]
pub fn moves_between_shards(state: &ClusterState, map: &TabletMap) -> bool {
    !map.is_strongly_consistent() || state.feature_enabled(ClusterFeature::StrongTabletBalancing)
}

/// The same tablets, split if there are too few, with those of `host` spread over its shards so that their counts differ by
/// one at most. `None` if they are balanced, or if they were and an operator has moved some since, or while some are in
/// transition. Tablets with Raft groups are not split, because new groups need more rows than those of replicas.
/// Within those counts, a replica gets the shard that is aligned with the other replicas.
#[must_use]
pub fn balance_shards(
    topology: &Topology,
    map: &TabletMap,
    host: HostId,
    shards: u32,
) -> Option<TabletMap> {
    if map.has_transitions() {
        return None;
    }
    let may_split = !map.is_strongly_consistent();
    let is_local = |tablet: &Tablet| tablet.replicas.iter().any(|replica| replica.host == host);
    let mut counts = vec![0_usize; shards as usize];
    let mut were_balanced = true;
    let replicas = map.tablets().iter().flat_map(|tablet| &tablet.replicas);
    for replica in replicas.filter(|replica| replica.host == host) {
        if let Some(count) = counts.get_mut(replica.shard_of(shards).index()) {
            *count += 1;
        }
        were_balanced &= replica.shard.0 < shards;
    }
    let (least, most) = (counts.iter().min()?, counts.iter().max()?);
    let all: usize = counts.iter().sum();
    let are_even = most - least <= 1 && (all >= counts.len() || all == 0 || !may_split);
    // With another number of shards, some have no tablet, or some tablets no shard.
    if are_even || (were_balanced && *least > 0) {
        return None;
    }
    let mut tablets = map.tablets().to_vec();
    while may_split && tablets.iter().filter(|tablet| is_local(tablet)).count() < counts.len() {
        tablets = split(&tablets);
    }
    let own = Vec::from_iter(tablets.iter().filter(|tablet| is_local(tablet)));
    let in_order = own.iter().enumerate();
    let in_order =
        in_order.map(|(index, tablet)| (*tablet, shard_for_tablet(index, own.len(), shards)));
    let chosen = aligned_shards(topology, (host, shards), &Vec::from_iter(in_order));
    let replicas = tablets.iter_mut().flat_map(|tablet| &mut tablet.replicas);
    for (replica, shard) in replicas.filter(|one| one.host == host).zip(chosen) {
        replica.shard = shard;
    }
    match TabletMap::new(tablets) {
        Ok(balanced) => Some(balanced),
        Err(error) => unreachable!("balancing made an invalid tablet map: {error}"),
    }
}

/// Splits each tablet in two, on the same replicas.
fn split(tablets: &[Tablet]) -> Vec<Tablet> {
    let mut before = i128::from(i64::MIN) - 1;
    let mut halves = Vec::with_capacity(tablets.len() * 2);
    for tablet in tablets {
        let last = i128::from(tablet.last_token.0);
        let middle = before + (last - before) / 2;
        if middle > before
            && let Ok(middle) = i64::try_from(middle)
        {
            halves.push(Tablet {
                last_token: Token(middle),
                ..tablet.clone()
            });
        }
        halves.push(tablet.clone());
        before = last;
    }
    halves
}

#[cfg(test)]
mod tests {
    use cql_types::{ShardId, Uuid};
    use node_cluster::RaftGroup;

    use super::*;
    use crate::balancer::model::transition;

    const HOST: HostId = HostId(Uuid::from_u128(7));

    /// Balances the tablets of a node that is alone.
    fn balance_shards(map: &TabletMap, host: HostId, shards: u32) -> Option<TabletMap> {
        super::balance_shards(&Topology::default(), map, host, shards)
    }

    /// How many tablets each shard keeps.
    fn counts(map: &TabletMap, shards: u32) -> Vec<usize> {
        let replicas = map.tablets().iter().flat_map(|tablet| &tablet.replicas);
        let owners: Vec<u32> = replicas.map(|replica| replica.shard_of(shards).0).collect();
        let count = |shard| owners.iter().filter(|owners| **owners == shard).count();
        (0..shards).map(count).collect()
    }

    #[test]
    fn tablets_with_raft_groups_are_spread_and_not_split() {
        let mut tablets = TabletMap::even(HOST, 1, 2).tablets().to_vec();
        let group = RaftGroup::founded(Uuid::nil(), Token::MIN, [HOST].into_iter());
        for tablet in &mut tablets {
            tablet.raft_group = Some(group.clone().into());
        }
        let spread = balance_shards(&TabletMap::new(tablets).unwrap(), HOST, 4).unwrap();
        assert_eq!(counts(&spread, 4), [1, 0, 1, 0]);
        assert_eq!(balance_shards(&spread, HOST, 4), None);
        let fewer = balance_shards(&spread, HOST, 2).unwrap();
        assert_eq!(counts(&fewer, 2), [1, 1]);
    }

    #[test]
    fn tablets_are_spread_over_the_shards_of_each_start() {
        for least in [1, 16] {
            let mut map = TabletMap::even(HOST, 1, least);
            for shards in [4, 2, 3, 64, 5, 1, 7] {
                let before = map.clone();
                if let Some(balanced) = balance_shards(&map, HOST, shards) {
                    map = balanced;
                }
                assert_eq!(TabletMap::new(map.tablets().to_vec()), Ok(map.clone()));
                assert_eq!(balance_shards(&map, HOST, shards), None, "{shards} shards");
                let counts = counts(&map, shards);
                let (few, many) = (counts.iter().min(), counts.iter().max());
                assert!(few.unwrap() + 1 >= *many.unwrap(), "{counts:?}");
                assert!(*few.unwrap() > 0, "{counts:?}");
                assert!(map.tablets().len() >= before.tablets().len());
            }
        }
        let even = TabletMap::even(HOST, 4, 16);
        assert_eq!(
            balance_shards(&even, HOST, 2),
            None,
            "half as many shards need no move"
        );
        assert_eq!(
            balance_shards(&even, HostId(Uuid::from_u128(8)), 3),
            None,
            "it has none"
        );
        let mut moved = even.tablets().to_vec();
        for tablet in &mut moved[..3] {
            tablet.replicas[0].shard = ShardId(3);
        }
        let moved = TabletMap::new(moved).unwrap();
        assert_eq!(
            balance_shards(&moved, HOST, 4),
            None,
            "an operator wants it so"
        );
        assert!(balance_shards(&moved, HOST, 5).is_some());
        let mut moving = moved.tablets().to_vec();
        moving[0].transition = Some(transition(&moving[0].replicas, Vec::new()));
        let moving = TabletMap::new(moving).unwrap();
        assert_eq!(
            balance_shards(&moving, HOST, 5),
            None,
            "one is in transition"
        );
    }
}
