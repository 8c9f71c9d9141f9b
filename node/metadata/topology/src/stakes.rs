//! What a removal or a change of replication would do to the data, as sentences for the operator.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::{Keyspace, Replication};
use cql_types::HostId;
use node_cluster::{ClusterState, Completeness, PurgeHold, Tablet};

use crate::balancer::rules::Rules;
use crate::balancer::view::{tablet_maps, user_keyspaces};
use crate::removal::{RemovalError, check_data_loss, lacking_factors};

/// A sentence names so many tables, and counts the others.
const TABLES_MAX: usize = 20;

/// What the tablets of a keyspace must gain and lose to reach another replication.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ReplicationStakes {
    /// A clause for each data center that loses replicas.
    pub deletions: Vec<String>,
    /// The replicas that are added.
    pub additions: usize,
}

/// What it takes to give a keyspace the replication `goal`. It looks at all its tablets.
#[must_use]
pub fn replication_stakes(
    state: &ClusterState,
    keyspace: &Keyspace,
    goal: &Replication,
) -> ReplicationStakes {
    let topology = &*state.topology;
    let rules = Rules::new(topology, keyspace, goal);
    let tablets = || tablet_maps(state, keyspace).flat_map(|(_, map)| map.tablets());
    let mut stakes = ReplicationStakes::default();
    let mut outside = BTreeMap::<&str, usize>::new();
    let hosts = tablets()
        .flat_map(|tablet| &tablet.replicas)
        .map(|one| one.host);
    for host in hosts.filter(|host| !rules.is_homeless && rules.domain_of(*host).is_none()) {
        if let Some(node) = topology.nodes.get(&host).filter(|node| !node.is_excluded) {
            *outside.entry(&node.data_center).or_default() += 1;
        }
    }
    stakes.deletions.extend(outside.into_iter().map(|(name, count)| {
        format!(
            "all {count} tablet replicas in data center {name}, where requests at LOCAL_ONE and LOCAL_QUORUM then fail"
        )
    }));
    for domain in &rules.domains {
        let missing = tablets().map(|tablet| rules.shortfall(domain, &tablet.replicas));
        stakes.additions += missing.sum::<usize>();
        let surplus = tablets().map(|tablet| rules.surplus(domain, &tablet.replicas));
        if let count @ 1.. = surplus.sum::<usize>() {
            let note = if *goal == (Replication::Simple { rf: 0 }) {
                " even at factor 0"
            } else {
                ""
            };
            stakes.deletions.push(format!(
                "{count} tablet replicas in {}, which keeps {} of each tablet{note}",
                domain.place(),
                domain.factor
            ));
        }
    }
    stakes
}

/// What the removal of dead nodes would do. It looks at all tablets.
#[must_use]
pub fn removal_stakes(state: &ClusterState, dead: &BTreeSet<HostId>) -> Vec<String> {
    let topology = &*state.topology;
    let is_gone = |host| dead.contains(&host) || topology.is_excluded(host);
    let has_survivor = |tablet: &Tablet| {
        tablet.all_replicas().any(|one| {
            !is_gone(one.host)
                && matches!(
                    tablet.storage_on(one.host),
                    Some((_, Completeness::Complete))
                )
        })
    };
    let mut lines = Vec::from_iter(dead.iter().map(|host| {
        format!(
            "The removal excludes node {host} at {}, which can then never return. It has replicas of {} tablets.",
            topology.format_addresses([*host]).unwrap_or_default(),
            state.tablets_naming(*host)
        )
    }));
    lines.extend(dead.iter().filter_map(|host| undelivered(state, *host)));
    for lacking in lacking_factors(state, dead, true) {
        if let RemovalError::TooFewNodes {
            keyspace,
            data_center,
            factor,
            nodes,
            ..
        } = lacking
        {
            let place = data_center.map(|name| format!(" in data center {name}"));
            lines.push(format!(
                "Keyspace {keyspace} is left with {nodes} of its {factor} replicas{} until nodes are added; consistency levels still count from {factor}.",
                place.unwrap_or_default()
            ));
        }
    }
    let loss = check_data_loss(state, dead).err();
    lines.push(match &loss {
        // The remedy is left out, because the operator may have accepted the loss.
        Some(loss) => format!("Acknowledged writes may be lost: {}.", loss.reason()),
        None => "Writes that only these nodes have are lost.".to_owned(),
    });
    if let Some(tables) = tables_with(state, dead, |tablet| !has_survivor(tablet)) {
        lines.push(format!(
            "Tablets without a surviving replica begin again empty, in {tables}."
        ));
    }
    let needs_recovery = |tablet: &Tablet| tablet.lacks_majority(is_gone) && has_survivor(tablet);
    if let Some(tables) = tables_with(state, dead, needs_recovery) {
        lines.push(format!(
            "Strongly consistent tablets lose their Raft majority, in {tables}. They take no writes, and the removal waits, until `nodetool recovertablets --force`."
        ));
    }
    lines
}

/// What is given up with a node whose replicas were rebuilt without it; `None` for other nodes.
fn undelivered(state: &ClusterState, host: HostId) -> Option<String> {
    let holds = PurgeHold::all(&state.system_cache);
    let own = holds.iter().filter(|hold| hold.host == host);
    let tables = own.filter_map(|hold| state.schema.table_by_id(hold.table));
    let names = list_tables(tables.map(|table| format!("{}.{}", table.keyspace, table.name)))?;
    Some(format!(
        "Self-healing has rebuilt replicas of node {host} without it, in {names}. Writes below a quorum that only this node has are delivered only if it returns, and never after its removal."
    ))
}

/// The tables that have such tablets on these nodes, each with their number; `None` if there are none.
fn tables_with(
    state: &ClusterState,
    nodes: &BTreeSet<HostId>,
    is_such: impl Fn(&Tablet) -> bool,
) -> Option<String> {
    let maps = user_keyspaces(state).flat_map(|keyspace| tablet_maps(state, keyspace));
    let tables = maps.filter_map(|(table, map)| {
        let all = map.tablets();
        let on_nodes = all
            .iter()
            .filter(|tablet| tablet.all_replicas().any(|one| nodes.contains(&one.host)));
        let count = on_nodes.filter(|tablet| is_such(tablet)).count();
        (count > 0).then(|| {
            format!(
                "{}.{} ({count} of {})",
                table.keyspace,
                table.name,
                all.len()
            )
        })
    });
    list_tables(tables)
}

/// Names the first tables, and counts the others; `None` if there are none.
fn list_tables(mut tables: impl Iterator<Item = String>) -> Option<String> {
    let mut named = Vec::from_iter(tables.by_ref().take(TABLES_MAX));
    if let more @ 1.. = tables.count() {
        named.push(format!("and {more} more tables"));
    }
    (!named.is_empty()).then(|| named.join(", "))
}
