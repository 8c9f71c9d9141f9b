//! Which nodes and shards store given tokens, for EXPLAIN.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;

use cql_types::{ShardId, TableId, Token};
use node_cluster::ClusterState;

/// The nodes that keep some of these tokens, each with its shards that do. None keeps a table that is in memory only.
pub(crate) fn replica_shards(
    state: &ClusterState,
    ranges: impl Iterator<Item = (TableId, RangeInclusive<Token>)>,
) -> BTreeMap<IpAddr, BTreeSet<ShardId>> {
    let mut replica_shards = BTreeMap::<_, BTreeSet<_>>::new();
    let tablets = ranges.filter_map(|(table, tokens)| {
        let map = state.tablets.get(table)?;
        Some(map.overlapping(*tokens.start(), *tokens.end()))
    });
    for replica in tablets.flatten().flat_map(|tablet| &tablet.replicas) {
        if let Some(node) = state.topology.nodes.get(&replica.host) {
            let address = node
                .addresses
                .map_or(state.local.listen_address, |addresses| addresses.internal);
            replica_shards
                .entry(address)
                .or_default()
                .insert(replica.shard_of(node.shards));
        }
    }
    replica_shards
}
