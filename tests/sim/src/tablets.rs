//! The tablets of `k.t` in a simulated cluster, and what must hold of all tablets and spaces.
#![expect(
    clippy::missing_panics_doc,
    reason = "a test stops at the first surprise"
)]

use std::collections::BTreeSet;
use std::sync::LazyLock;

use cql_types::{HostId, PartitionKey, ShardId, Token};
use node_cluster::{
    ClusterState, Completeness, SpaceAssignment, Tablet, TabletList, TabletReplica,
};
use node_group0::TabletMove;

/// All tablets of `k.t`; none if there is no such table.
#[must_use]
pub fn tablets(state: &ClusterState) -> &TabletList {
    static NONE: LazyLock<TabletList> = LazyLock::new(TabletList::default);
    let table = state.schema.table("k", "t");
    let map = table.and_then(|table| state.tablets.get(table.id));
    map.map_or(&*NONE, |map| map.tablets())
}

/// The token of a partition key of type `int`.
#[must_use]
pub fn token(state: &ClusterState, key: i32) -> Token {
    let key = PartitionKey::from_components(&[&key.to_be_bytes()]).unwrap();
    state.schema.table("k", "t").unwrap().token(&key)
}

/// The tablet of a partition.
#[must_use]
pub fn tablet(state: &ClusterState, key: i32) -> &Tablet {
    let token = token(state, key);
    let mut tablets = tablets(state).iter();
    tablets.find(|tablet| token <= tablet.last_token).unwrap()
}

/// The nodes that have a partition, without a pending one.
#[must_use]
pub fn replicas(state: &ClusterState, key: i32) -> Vec<HostId> {
    let replicas = tablet(state, key).replicas.iter();
    replicas.map(|replica| replica.host).collect()
}

/// The request to move the replica that `from` has of a partition to the first shard of `to`.
#[must_use]
pub fn migration(state: &ClusterState, key: i32, from: HostId, to: HostId) -> TabletMove {
    let shards = state.topology.nodes.get(&from).unwrap().shards;
    let mut replicas = tablet(state, key).replicas.iter();
    let shard = replicas
        .find(|one| one.host == from)
        .unwrap()
        .shard_of(shards);
    TabletMove {
        table: state.schema.table("k", "t").unwrap().id,
        token: token(state, key),
        from: TabletReplica { host: from, shard },
        to: TabletReplica {
            host: to,
            shard: ShardId(0),
        },
        force: false,
    }
}

fn distinct_hosts(replicas: &[TabletReplica]) -> BTreeSet<HostId> {
    let hosts = BTreeSet::from_iter(replicas.iter().map(|replica| replica.host));
    assert!(
        !hosts.is_empty() && hosts.len() == replicas.len(),
        "invalid replicas {replicas:?}"
    );
    hosts
}

/// Checks what holds of every state: replicas are distinct and change one at a time, and the node has spaces for exactly the
/// tokens that it stores. A space for all tokens is narrowed only when a tablet first comes or goes.
pub fn check_tablets(state: &ClusterState) {
    let local = state.local.host_id;
    for (table, map) in state.user_tablets_with_logs() {
        let spaces = state.space_assignments(table).map_or(&[][..], |all| all);
        let is_whole = matches!(spaces, [one] if *one == SpaceAssignment::whole(one.space));
        for (first, tablet) in map.ranges() {
            let old = distinct_hosts(&tablet.replicas);
            if let Some(transition) = &tablet.transition {
                let new = distinct_hosts(&transition.new_replicas);
                assert!(
                    (&new - &old).len() <= 1 && (&old - &new).len() <= 1,
                    "several replicas change at once: {tablet:?}"
                );
            }
            let stored = tablet.storage_on(local).map(|(_, how)| how);
            let is_pending = stored.map(|how| how != Completeness::Complete);
            let mut missing = Some(first);
            let overlaps =
                |one: &&SpaceAssignment| one.first <= tablet.last_token && first <= one.last;
            for one in spaces.iter().filter(overlaps) {
                assert!(
                    is_pending == Some(one.is_pending) || is_whole && stored.is_none(),
                    "{local} has {one:?} for {tablet:?}"
                );
                if missing.is_some_and(|missing| one.first <= missing) {
                    missing = one.last.next().filter(|next| *next <= tablet.last_token);
                }
            }
            assert!(
                stored.is_none() || missing.is_none(),
                "{local} has no space at {missing:?} for {tablet:?}"
            );
        }
    }
}

/// What keeps a cluster of so many nodes from being at rest with so many replicas of `k.t`, if anything.
#[must_use]
pub fn unfinished(state: &ClusterState, nodes: usize, factor: usize) -> Option<String> {
    let topology = &state.topology;
    let mut requests = state.requests().into_iter();
    if let Some(request) = requests.find(|request| request.outcome.is_none()) {
        return Some(format!("{request:?} is pending"));
    }
    let is_busy = |(host, node): (HostId, &node_cluster::ClusterNode)| {
        !topology.is_normal(host) || node.is_excluded || node.request.is_some()
    };
    if topology.present().count() != nodes || topology.present().any(is_busy) {
        return Some(format!("the nodes are {:?}", topology.nodes));
    }
    let is_wrong = |tablet: &&Tablet| {
        let mut hosts = tablet.replicas.iter().map(|replica| replica.host);
        tablet.transition.is_some()
            || tablet.merge().is_some()
            || hosts.len() != factor
            || !hosts.all(|host| topology.is_normal(host))
    };
    let wrong = tablets(state).iter().find(is_wrong);
    wrong.map(|tablet| format!("{tablet:?} is not at rest on {factor} members"))
}
