//! Which replica scans a tablet.

use std::collections::BTreeSet;

use cql_mutation::digest_128;
use cql_types::{HostId, ShardId, TableId, Token};
use node_cluster::ClusterState;

/// A tablet that this node scans, and the shard that stores it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct OwnedRange {
    pub(crate) shard: ShardId,
    pub(crate) first: Token,
    pub(crate) last: Token,
}

/// Chooses among the live replicas by rendezvous hashing, so that a failure or a move reassigns no other tablet.
pub(crate) fn owned_ranges(
    state: &ClusterState,
    down: &BTreeSet<HostId>,
    table: TableId,
) -> Vec<OwnedRange> {
    let (local, tablets) = (&state.local, state.tablets.get(table));
    let tablets = tablets.into_iter().flat_map(|map| map.ranges());
    let owned = tablets.filter_map(|(first, tablet)| {
        let (shard, last) = (
            tablet.shard_on(local.host_id, local.shards)?,
            tablet.last_token,
        );
        let seed = table.0.as_u128() ^ u128::from(last.unsigned());
        let hosts = tablet.replica_sets().read.iter().map(|one| one.host);
        let live = hosts.filter(|host| !down.contains(host) && !state.topology.is_excluded(*host));
        let owner = live.max_by_key(|host| digest_128(&(seed ^ host.0.as_u128()).to_le_bytes()))?;
        (owner == local.host_id).then_some(OwnedRange { shard, first, last })
    });
    owned.collect()
}
