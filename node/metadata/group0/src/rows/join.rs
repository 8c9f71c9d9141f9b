//! The rows of `system.topology` for a join request and for the steps of the topology coordinator.

use std::collections::BTreeSet;

use cql_types::{HostId, Token, Uuid, WriteTime};
use node_cluster::{ClusterFeature, ClusterState, Topology, topology_key};
use node_topology::{
    JoinRejection, JoinRequest, NameConflict, TopologyStep, allocate_tokens, common_features,
};
use system_tables::types::{NodeRequest, NodeState};
use system_tables::{Change, Group0, TableError, system};

use super::operations::{
    close_node_request, clustering, completed_replication_rows, departure_rows, exclusion_rows,
    left_rows, next_version,
};
use super::requests;
use super::tablets::int;

/// The rows of a node that asks to join, and the end of requests that are long done.
pub(crate) fn request_rows(
    state: &ClusterState,
    host: HostId,
    request: &JoinRequest,
    id: Uuid,
    at: WriteTime,
) -> Result<Change<Group0>, TableError> {
    let Ok((replaced, dead)) = request.dead_nodes(&state.topology) else {
        unreachable!("the join request of {host} names unknown nodes, and has passed its checks")
    };
    let kind = replaced.map_or(NodeRequest::Join, |_| NodeRequest::Replace);
    // A leader of an earlier release assigns none, and the node then writes its own.
    let num_tokens = request
        .num_tokens
        .filter(|_| state.feature_enabled(ClusterFeature::TabletMigration));
    let row = system::topology::Row {
        host_id: host.0,
        broadcast_address: Some(request.internal),
        cleanup_status: None,
        datacenter: request.data_center.clone(),
        ignore_msb: i32::from(request.ignore_msb),
        intended_storage_mode: None,
        node_state: NodeState::None,
        num_tokens: int(num_tokens.unwrap_or(0)),
        rack: request.rack.clone(),
        rebuild_option: None,
        release_version: request.release.clone(),
        replaced_id: replaced.map(|host| host.0),
        request_id: Some(id),
        rpc_address: Some(request.clients),
        rpc_port: Some(i32::from(request.native_port)),
        shard_count: request.shards,
        supported_features: announced_features(state, request),
        tokens: BTreeSet::new(),
        tokens_string: request.initial_token.clone(),
        topology_request: Some(kind),
    };
    let mut rows = system::topology::upsert(&topology_key(), &row, at);
    rows.add(requests::opened(state, id, kind.stored(), host)?);
    if let Some(name) = &request.name
        && state.feature_enabled(ClusterFeature::NodeNames)
    {
        rows.add(system::topology::set_node_name(
            &topology_key(),
            &clustering(host),
            name,
            at,
        ));
    }
    if let Some(replaced) = replaced {
        rows.add(system::topology_requests::set_target_host(
            &system::topology_requests::Key { id },
            replaced.0,
            at,
        ));
        rows.add(exclusion_rows(&state.topology, &dead, None, at));
    }
    Ok(rows)
}

/// Until the upgrade is finalized, a new node must not list features that would say that it has raised its data format.
fn announced_features(state: &ClusterState, request: &JoinRequest) -> BTreeSet<String> {
    let mut features = request.features.clone();
    if !state.feature_enabled(ClusterFeature::FINALIZED) {
        let released = ClusterFeature::before_finalization(ClusterFeature::NAMES);
        let new = ClusterFeature::NAMES.iter().skip(released.len());
        new.for_each(|name| drop(features.take(*name)));
    }
    features
}

/// Excludes a node that fell silent while it joined, if a new node has its name. The leader then aborts its join.
pub(crate) fn interrupted_join_rows(
    topology: &Topology,
    conflict: &NameConflict,
    at: WriteTime,
) -> Change<Group0> {
    let host = conflict
        .interrupted_join()
        .filter(|host| !topology.is_excluded(*host));
    host.map_or_else(Change::new, |host| {
        exclusion_rows(topology, &[host].into(), None, at)
    })
}

/// The rows of a step; none if it was decided in another state than this one, and no longer applies.
pub(crate) fn step_rows(
    state: &ClusterState,
    step: &TopologyStep,
    at: WriteTime,
) -> Change<Group0> {
    let topology = &*state.topology;
    let is_in = |host: &HostId, wanted| {
        topology
            .nodes
            .get(host)
            .is_some_and(|node| node.state == wanted)
    };
    match step {
        TopologyStep::Admit(host) if is_in(host, NodeState::None) => {
            admission_rows(state, *host, at)
        }
        TopologyStep::Reject(host, rejection)
            if is_in(host, NodeState::None) || is_in(host, NodeState::Bootstrapping) =>
        {
            rejection_rows(topology, *host, rejection, at)
        }
        TopologyStep::CompleteJoin(host) if is_in(host, NodeState::Bootstrapping) => {
            completion_rows(topology, *host, at)
        }
        TopologyStep::CloseSession if state.has_idle_session() => {
            system::topology::clear_session(&topology_key(), at)
        }
        TopologyStep::Admit(_)
        | TopologyStep::Reject(..)
        | TopologyStep::CompleteJoin(_)
        | TopologyStep::CloseSession => Change::new(),
        TopologyStep::Fence(version, done) => requests::fenced(state, *version, done, at),
        TopologyStep::EnableFeatures(features) => {
            let mut nodes = topology.present();
            if !nodes.all(|(_, node)| features.is_subset(&node.features)) {
                return Change::new();
            }
            system::topology::set_enabled_features(
                &topology_key(),
                &(&topology.features | features),
                at,
            )
        }
        TopologyStep::FinalizeUpgrade(confirmed) => finalization_rows(topology, confirmed, at),
        TopologyStep::Drained(host)
        | TopologyStep::FailDrain(host, _)
        | TopologyStep::Leave(host)
        | TopologyStep::CompleteRequest(host) => departure_rows(state, *host, step, at),
        TopologyStep::CompleteReplicationChange(keyspace) => {
            completed_replication_rows(state, keyspace, at)
        }
    }
}

/// A node that is not normal could not announce its data format, and one that has just asked to join may run the previous release.
fn finalization_rows(
    topology: &Topology,
    confirmed: &BTreeSet<HostId>,
    at: WriteTime,
) -> Change<Group0> {
    let mut features = topology.features.clone();
    let mut hosts = topology.present().map(|(host, _)| host);
    if hosts.all(|host| confirmed.contains(&host) && topology.is_normal(host))
        && features.insert(ClusterFeature::FINALIZED.name().to_owned())
    {
        return system::topology::set_enabled_features(&topology_key(), &features, at);
    }
    Change::new()
}

fn state_rows(
    topology: &Topology,
    host: HostId,
    state: NodeState,
    at: WriteTime,
) -> Change<Group0> {
    system::topology::set_node_state(&topology_key(), &clustering(host), state, at)
        .and(next_version(topology, at))
}

fn token_rows(host: HostId, tokens: &[Token], at: WriteTime) -> Change<Group0> {
    let (key, row) = (topology_key(), clustering(host));
    let texts = tokens.iter().map(|token| token.0.to_string()).collect();
    system::topology::set_tokens(&key, &row, &texts, at).and(system::topology::set_num_tokens(
        &key,
        &row,
        int(tokens.len()),
        at,
    ))
}

/// Assigns the node's tokens for life, unless it takes over those of another.
fn admission_rows(state: &ClusterState, host: HostId, at: WriteTime) -> Change<Group0> {
    let topology = &*state.topology;
    let rows = state_rows(topology, host, NodeState::Bootstrapping, at);
    let is_replacement = topology
        .nodes
        .get(&host)
        .is_some_and(|node| node.replaces.is_some());
    if is_replacement || !state.feature_enabled(ClusterFeature::TabletMigration) {
        return rows;
    }
    match allocate_tokens(state, host) {
        Ok(tokens) => rows.and(token_rows(host, &tokens, at)),
        Err(error) => rejection_rows(topology, host, &error.into(), at),
    }
}

fn rejection_rows(
    topology: &Topology,
    host: HostId,
    rejection: &JoinRejection,
    at: WriteTime,
) -> Change<Group0> {
    let mut rows = state_rows(topology, host, NodeState::Left, at);
    // In the same step, for a node that is left alone.
    if let Some(supported) = common_features(topology, |other| other != host)
        && !supported.is_subset(&topology.features)
    {
        let features = &topology.features | &supported;
        rows.add(system::topology::set_enabled_features(
            &topology_key(),
            &features,
            at,
        ));
    }
    rows.and(close_node_request(
        topology,
        host,
        Some(&rejection.to_string()),
        at,
    ))
}

/// A replacement becomes normal as the old node leaves, and its request stays open until the replicas are rebuilt.
fn completion_rows(topology: &Topology, host: HostId, at: WriteTime) -> Change<Group0> {
    let rows = state_rows(topology, host, NodeState::Normal, at);
    let replaced = topology.nodes.get(&host).and_then(|node| node.replaces);
    match replaced.and_then(|old| Some((old, topology.nodes.get(&old)?))) {
        Some((old, node)) => rows
            .and(token_rows(host, &node.tokens, at))
            .and(left_rows(topology, old, at)),
        None => rows.and(close_node_request(topology, host, None, at)),
    }
}
