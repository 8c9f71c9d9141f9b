//! Tells an operator what the cluster loses with its dead nodes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use node_api::{AdminError, DataAtRisk, DeadNode, EmptiedRange, TableAtRisk};
use node_cluster::{ClusterNode, ClusterState};
use node_env::{Env, Published};
use node_liveness::Liveness;
use node_rpc::Endpoint;
use node_topology::{OperationError, TableRisk, data_at_risk, emptied_ranges};
use system_tables::types::NodeRequest;

use crate::LOGGER;

/// The handles that the report of data at risk uses.
pub struct DataAtRiskContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    pub liveness: Liveness,
    /// When this node started, on the monotonic clock.
    pub started: Duration,
}

pub(crate) fn find_all(
    state: &ClusterState,
    names: &[String],
) -> Result<BTreeSet<HostId>, AdminError> {
    let find = |name: &String| {
        state
            .topology
            .find_node(name)
            .ok_or_else(|| AdminError::Rejected {
                why: OperationError::UnknownNode(name.clone()).to_string(),
            })
    };
    names.iter().map(find).collect()
}

fn levels(risk: &TableRisk<'_>) -> Vec<String> {
    risk.levels.iter().map(ToString::to_string).collect()
}

/// What is lost with the nodes that have these names, or else with those that are down, and with the excluded ones.
pub fn report(node: &DataAtRiskContext, names: &[String]) -> Result<DataAtRisk, AdminError> {
    let state = node.published.load();
    let dead = match names {
        [] => BTreeSet::clone(&node.liveness.down.load()),
        _ => find_all(&state, names)?,
    };
    let topology = &state.topology;
    let nodes = topology.present().filter(|(host, one)| {
        topology.is_member(*host) && (one.is_excluded || dead.contains(host))
    });
    let tables = data_at_risk(&state, &dead)
        .into_iter()
        .map(|risk| TableAtRisk {
            keyspace: risk.table.keyspace.to_string(),
            table: risk.table.name.to_string(),
            tablets: risk.tablets,
            tablets_without_quorum: risk.without_quorum,
            levels: levels(&risk),
            ranges_without_replica: Vec::from_iter(
                risk.without_replica
                    .iter()
                    .map(|(first, last)| (first.0, last.0)),
            ),
        });
    let emptied = emptied_ranges(&state)
        .into_iter()
        .map(|range| EmptiedRange {
            keyspace: range.table.keyspace.to_string(),
            table: range.table.name.to_string(),
            first_token: range.first.0,
            last_token: range.last.0,
            emptied_at: range.at.seconds().0,
        });
    Ok(DataAtRisk {
        nodes: nodes.map(|one| dead_node(node, &state, one)).collect(),
        tables: tables.collect(),
        emptied: emptied.collect(),
    })
}

fn dead_node(
    node: &DataAtRiskContext,
    state: &ClusterState,
    (host, dead): (HostId, &ClusterNode),
) -> DeadNode {
    let (topology, clock) = (&state.topology, &node.env.clock);
    let heard = node.liveness.last_heard.load().get(&host).copied();
    let silence = clock
        .monotonic()
        .saturating_sub(heard.unwrap_or(node.started));
    let successors = topology
        .present()
        .filter(|(_, other)| other.replaces == Some(host));
    DeadNode {
        host_id: host.to_string(),
        address: topology.format_addresses([host]).unwrap_or_default(),
        data_center: dead.data_center.clone(),
        rack: dead.rack.clone(),
        silent_since: clock
            .expiry_seconds()
            .0
            .saturating_sub_unsigned(silence.as_secs()),
        silent_seconds: silence.as_secs(),
        was_heard: heard.is_some(),
        is_excluded: dead.is_excluded,
        is_being_removed: dead.request == Some(NodeRequest::Remove),
        successor: topology.format_addresses(successors.map(|(host, _)| host)),
    }
}

/// Warns of each table that may lose writes of a quorum with these nodes and the excluded ones. A replacement has no client to
/// tell, so a node does that as it starts, too.
pub fn log(state: &ClusterState, dead: impl IntoIterator<Item = HostId>) {
    let dead = BTreeSet::from_iter(dead);
    if dead.is_empty() && !state.topology.nodes.values().any(|node| node.is_excluded) {
        return;
    }
    for risk in data_at_risk(state, &dead)
        .iter()
        .filter(|risk| risk.without_quorum > 0)
    {
        tracing::warn!(
            target: LOGGER,
            table = format!("{}.{}", risk.table.keyspace, risk.table.name),
            tablets = risk.without_quorum,
            levels = levels(risk).join(", "),
            "data at risk: writes at these levels that only the dead nodes had are lost with them"
        );
    }
}

/// The problem to report if members that seem down run as a second cluster.
pub fn second_cluster(endpoint: &Endpoint, state: &ClusterState) -> Option<String> {
    let apart = endpoint.membership().recovered_apart();
    let names = state.topology.format_addresses(apart)?;
    Some(format!(
        "these nodes were recovered apart from this one, and run as a second cluster whose writes never arrive here: {names}; stop the nodes of one cluster, and remove them from the other"
    ))
}
