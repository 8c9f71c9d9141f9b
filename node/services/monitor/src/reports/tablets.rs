//! The map of tablets over nodes and shards, with the moves in progress.

use std::collections::BTreeMap;

use cql_types::{HostId, length_u32};
use node_api::reports::Selection;
use node_cluster::{ClusterState, Tablet, TabletReplica};
use node_env::ColdFromIter as _;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use super::cluster::NodeReport;
use super::moves::STALLED_SECONDS;
use super::tables::user_tables;

#[derive(Serialize)]
struct Replica {
    host_id: String,
    shard: u32,
}

/// Those of `replicas` that are not among `others`.
fn without(replicas: &[TabletReplica], others: &[TabletReplica]) -> Vec<Replica> {
    let only = replicas.iter().filter(|replica| !others.contains(replica));
    only.map(|replica| Replica {
        host_id: replica.host.0.to_string(),
        shard: replica.shard.0,
    })
    .collect()
}

#[derive(Serialize)]
pub(super) struct TabletMap<'s> {
    nodes: Vec<Value>,
    moves: Vec<Value>,
    #[serde(serialize_with = "one_by_one")]
    tablets: Vec<&'s Tablet>,
}

/// As values, thousands of tablets would take tens of megabytes.
fn one_by_one<S: Serializer>(tablets: &[&Tablet], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(tablets.iter().map(|tablet| {
        json!({
            "last_token": tablet.last_token.0.to_string(),
            "replicas": without(&tablet.replicas, &[]),
        })
    }))
}

/// `nodes` have reported on their moves.
pub(super) fn map<'s>(
    state: &'s ClusterState,
    selection: &Selection,
    nodes: &[NodeReport],
) -> TabletMap<'s> {
    let idle: Vec<BTreeMap<String, u64>> = nodes
        .iter()
        .filter_map(|node| serde_json::from_str(node.report.as_ref()?.get()).ok())
        .collect();
    let mut counts = BTreeMap::cold_from_iter(
        state
            .topology
            .present()
            .map(|(host, node)| (host, vec![0_u64; node.shards.max(1) as usize])),
    );
    let (mut moves, mut tablets) = (Vec::new(), Vec::new());
    for (table, map) in user_tables(state, selection)
        .filter(|table| !table.is_cdc_log() || selection.table.is_some())
        .filter_map(|table| Some((table, state.tablets.get(table.id)?)))
    {
        if selection.table.is_some() {
            tablets = Vec::from_iter(map.tablets());
        }
        for replica in map
            .tablets()
            .iter()
            .flat_map(|tablet| tablet.replicas.iter())
        {
            let shards = counts
                .get_mut(&replica.host)
                .map(|shards| (replica.shard_of(length_u32(shards.len())).index(), shards));
            if let Some(count) = shards.and_then(|(shard, shards)| shards.get_mut(shard)) {
                *count += 1;
            }
        }
        for (tablet, transition) in map
            .tablets()
            .iter()
            .filter_map(|tablet| Some((tablet, tablet.transition.as_ref()?)))
        {
            let idle_seconds = idle
                .iter()
                .filter_map(|node| node.get(&transition.id.to_string()))
                .max();
            moves.push(json!({
                "keyspace": &*table.keyspace,
                "table": &*table.name,
                "last_token": tablet.last_token.0.to_string(),
                "kind": transition.kind.stored(),
                "stage": transition.stage.stored(),
                "from": without(&tablet.replicas, &transition.new_replicas),
                "to": without(&transition.new_replicas, &tablet.replicas),
                "idle_seconds": idle_seconds,
                "stalled": idle_seconds >= Some(&STALLED_SECONDS),
            }));
        }
    }
    let nodes = nodes.iter().filter_map(|node| {
        let shards = counts.get(&HostId(node.host_id.parse().ok()?))?;
        Some(json!({ "host_id": node.host_id, "address": node.address, "up": node.up, "shards": shards }))
    });
    TabletMap {
        nodes: nodes.collect(),
        moves,
        tablets,
    }
}
