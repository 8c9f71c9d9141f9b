//! The keyspaces of users, with their replication and the nodes that it can use.

use std::collections::BTreeMap;

use cql_schema::{Keyspace, KeyspaceKind, Replication};
use node_api::reports::Selection;
use node_cluster::ClusterState;
use serde_json::{Value, json};

pub(super) fn report(state: &ClusterState, selection: &Selection) -> Value {
    let mut nodes = BTreeMap::<&str, usize>::new();
    for node in state
        .topology
        .nodes
        .values()
        .filter(|node| node.accepts_tablets())
    {
        *nodes.entry(&node.data_center).or_default() += 1;
    }
    let filter = selection.filter.to_lowercase();
    let selected = Vec::from_iter(state.schema.keyspaces().filter(|keyspace| {
        keyspace.kind == KeyspaceKind::User && keyspace.name.to_lowercase().contains(&filter)
    }));
    let listed = selected.iter().skip(selection.offset).take(selection.limit);
    let listed = Value::from_iter(listed.map(|keyspace| row(state, keyspace, &nodes)));
    json!({ "total": selected.len(), "keyspaces": listed })
}

fn row(state: &ClusterState, keyspace: &Keyspace, nodes: &BTreeMap<&str, usize>) -> Value {
    let maps = keyspace
        .tables
        .values()
        .filter(|table| !table.is_cdc_log())
        .filter_map(|table| state.tablets.get(table.id));
    let tables = || keyspace.tables.values().filter(|table| !table.is_index());
    let change = state.topology.replication_changes.get(&*keyspace.name);
    json!({
        "name": &*keyspace.name,
        "strategy": keyspace.replication.strategy(),
        "factors": factors(&keyspace.replication, nodes),
        "pending_factors": change.map(|change| factors(&change.goal, nodes)),
        "uses_vnodes": keyspace.uses_vnodes(),
        "is_strongly_consistent": keyspace.is_strongly_consistent,
        "tables": tables().count(),
        "strongly_consistent_tables": tables().filter(|table| table.is_strongly_consistent).count(),
        "tablets": maps.map(|map| map.tablets().len()).sum::<usize>(),
    })
}

/// Each factor with its data center, if it has one, and the nodes that can take its replicas.
fn factors(replication: &Replication, nodes: &BTreeMap<&str, usize>) -> Vec<Value> {
    let all: usize = nodes.values().sum();
    let anywhere =
        |factor: usize| vec![json!({ "data_center": null, "factor": factor, "nodes": all })];
    match replication {
        Replication::Local => anywhere(1),
        Replication::Everywhere => anywhere(all),
        Replication::Simple { rf } => anywhere(*rf as usize),
        Replication::NetworkTopology { per_dc } => {
            Vec::from_iter(per_dc.iter().map(|(name, factor)| {
                let nodes = nodes.get(&**name).copied().unwrap_or(0);
                json!({ "data_center": &**name, "factor": factor, "nodes": nodes })
            }))
        }
    }
}
