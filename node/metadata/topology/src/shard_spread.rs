//! Spreads the tablets of a node over its shards, after a start in a large cluster.
//!
//! There a node has only a few tablets of each small table. To split them until each shard has one,
//! as [`balance_shards`](crate::balance_shards) does, would give every table thousands. So the
//! tables take the shards in turn, except that a replica prefers to be aligned with the others.

use cql_types::{HostId, ShardId, TableId, length_u32};
use node_cluster::{Tablet, TabletMap, Tablets, Topology, shard_for_tablet};
use system_tables::catalog;

use crate::alignment::aligned_shards;

/// The tablets that get another shard of `host`, for the tables that `may_move`.
///
/// None does unless a shard is gone, or one has no tablet while another has several. The new shards
/// do not depend on the old ones, so a node that asks again after applying them gets no more.
#[must_use]
pub fn spread_over_shards(
    topology: &Topology,
    tablets: &Tablets,
    (host, shards): (HostId, u32),
    may_move: impl Fn(TableId, &TabletMap) -> bool,
) -> Vec<(TableId, Tablet)> {
    let (mut counts, mut has_lost_shards) = (vec![0_usize; shards as usize], false);
    for (shard, count) in tablets.counts_on(host) {
        has_lost_shards |= shard.0 >= shards;
        if let Some(sum) = counts.get_mut(ShardId(shard.0 % shards).index()) {
            *sum += count;
        }
    }
    let has_idle_shard = counts.contains(&0) && counts.iter().any(|count| *count > 1);
    if !has_idle_shard && !has_lost_shards {
        return Vec::new();
    }
    let (mut in_turn, mut origins, mut next) = (Vec::new(), Vec::new(), 0);
    for (table, map) in tablets.iter() {
        if !map.has_host(host) || catalog::find(table).is_some() || !may_move(table, map) {
            continue;
        }
        let own = Vec::from_iter(map.tablets().iter().filter_map(|tablet| {
            let replica = tablet.replicas.iter().find(|one| one.host == host)?;
            Some((tablet, replica.shard))
        }));
        for (index, &(tablet, old)) in own.iter().enumerate() {
            // Neighbours share a shard, so that they can merge.
            let offset = shard_for_tablet(index, own.len().max(shards as usize), shards);
            in_turn.push((tablet, ShardId((next + offset.0) % shards)));
            origins.push((table, tablet, old));
        }
        next = (next + length_u32(own.len())) % shards;
    }
    let chosen = aligned_shards(topology, (host, shards), &in_turn);
    let (mut moved, mut is_due) = (Vec::new(), has_idle_shard);
    for ((table, tablet, old), new) in origins.into_iter().zip(chosen) {
        if new == old || tablet.transition.is_some() || tablet.merge().is_some() {
            continue;
        }
        is_due |= old.0 >= shards;
        let mut tablet = tablet.clone();
        for replica in tablet.replicas.iter_mut().filter(|one| one.host == host) {
            replica.shard = new;
        }
        moved.push((table, tablet));
    }
    // Tablets that must stay on a shard that is gone are no reason to move others at every start.
    if is_due { moved } else { Vec::new() }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;
    use node_cluster::RepairTimes;

    use super::*;

    const HOST: HostId = HostId(Uuid::from_u128(7));

    /// Spreads the tablets of a node that is alone.
    fn spread_over_shards(
        tablets: &Tablets,
        node: (HostId, u32),
        may_move: impl Fn(TableId, &TabletMap) -> bool,
    ) -> Vec<(TableId, Tablet)> {
        super::spread_over_shards(&Topology::default(), tablets, node, may_move)
    }

    /// Twelve tables with two tablets each, on two shards.
    fn small_tables() -> Tablets {
        let ids = (1..=12).map(|number| TableId(Uuid::from_u128(number)));
        ids.map(|id| (id, TabletMap::even(HOST, 2, 2))).collect()
    }

    fn restart(tablets: &mut Tablets, shards: u32) -> Vec<usize> {
        for (table, tablet) in spread_over_shards(tablets, (HOST, shards), |_, _| true) {
            let map = tablets.get(table).unwrap();
            let map = map.with_rows(&[], [(tablet, RepairTimes::default())]);
            tablets.set(table, Some(map.unwrap()), HOST);
        }
        assert!(spread_over_shards(tablets, (HOST, shards), |_, _| true).is_empty());
        tablets.counts_on(HOST).map(|(_, count)| count).collect()
    }

    #[test]
    fn small_tables_together_reach_all_shards_without_a_split() {
        let mut tablets = small_tables();
        assert_eq!(restart(&mut tablets, 8), [3; 8]);
        assert_eq!(restart(&mut tablets, 6), [4; 6]);
        assert_eq!(restart(&mut tablets, 32), [1; 24]);
        assert_eq!(restart(&mut tablets, 1), [24]);
    }

    #[test]
    fn nothing_moves_without_a_reason() {
        let mut tablets = small_tables();
        assert!(spread_over_shards(&tablets, (HOST, 2), |_, _| true).is_empty());
        assert!(spread_over_shards(&tablets, (HOST, 8), |_, _| false).is_empty());
        let pinned = TableId(Uuid::from_u128(13));
        tablets.set(pinned, Some(TabletMap::even(HOST, 4, 4)), HOST);
        assert!(spread_over_shards(&tablets, (HOST, 3), |id, _| id != pinned).is_empty());
    }
}
