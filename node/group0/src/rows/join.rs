//! The rows of `system.topology` for a join request and for the steps of the topology coordinator.

use std::collections::BTreeSet;

use cql_types::{HostId, Uuid, WriteTime};
use node_cluster::{ClusterState, Topology, topology_key};
use node_topology::{JoinRequest, TopologyStep, common_features};
use system_tables::types::{NodeRequest, NodeState};
use system_tables::{Change, Group0, TableError, system};

use super::requests;

fn clustering(host: HostId) -> system::topology::Clustering {
    system::topology::Clustering { host_id: host.0 }
}

/// The rows of a node that asks to join, and the end of requests that are long done.
pub(crate) fn request_rows(
    state: &ClusterState,
    host: HostId,
    request: &JoinRequest,
    id: Uuid,
    at: WriteTime,
) -> Result<Change<Group0>, TableError> {
    let row = system::topology::Row {
        host_id: host.0,
        broadcast_address: Some(request.internal),
        cleanup_status: None,
        datacenter: request.data_center.clone(),
        ignore_msb: i32::from(request.ignore_msb),
        intended_storage_mode: None,
        node_state: NodeState::None,
        num_tokens: 0,
        rack: request.rack.clone(),
        rebuild_option: None,
        release_version: request.release.clone(),
        replaced_id: None,
        request_id: Some(id),
        rpc_address: Some(request.clients),
        rpc_port: Some(i32::from(request.native_port)),
        shard_count: request.shards,
        supported_features: request.features.clone(),
        tokens: BTreeSet::new(),
        tokens_string: None,
        topology_request: Some(NodeRequest::Join),
    };
    let mut rows = system::topology::upsert(&topology_key(), &row, at);
    rows.add(requests::opened(
        state,
        id,
        NodeRequest::Join.stored(),
        host,
    )?);
    Ok(rows)
}

/// The rows of a step; none if it was decided in another state than this one, and no longer applies.
pub(crate) fn step_rows(topology: &Topology, step: &TopologyStep, at: WriteTime) -> Change<Group0> {
    let key = topology_key();
    let mut rows = Change::new();
    let (host, before, state, error) = match step {
        TopologyStep::Admit(host) => (host, NodeState::None, NodeState::Bootstrapping, None),
        TopologyStep::Reject(host, rejection) => {
            let before = match topology.nodes.get(host) {
                Some(node) if node.state == NodeState::Bootstrapping => node.state,
                _ => NodeState::None,
            };
            (host, before, NodeState::Left, Some(rejection.to_string()))
        }
        TopologyStep::CompleteJoin(host) => {
            (host, NodeState::Bootstrapping, NodeState::Normal, None)
        }
        TopologyStep::Fence(version, done) => {
            return requests::fenced(topology, *version, done, at);
        }
        TopologyStep::EnableFeatures(features) => {
            let mut nodes = topology.present();
            if !nodes.all(|(_, node)| features.is_subset(&node.features)) {
                return rows;
            }
            let features = &topology.features | features;
            return system::topology::set_enabled_features(&key, &features, at);
        }
    };
    if topology.nodes.get(host).map(|node| node.state) != Some(before) {
        return rows;
    }
    rows.add(system::topology::set_node_state(
        &key,
        &clustering(*host),
        state,
        at,
    ));
    rows.add(system::topology::set_version(
        &key,
        topology.version + 1,
        at,
    ));
    // In the same step, for a node that is left alone.
    if state == NodeState::Left
        && let Some(supported) = common_features(topology, |other| other != *host)
        && !supported.is_subset(&topology.features)
    {
        let features = &topology.features | &supported;
        rows.add(system::topology::set_enabled_features(&key, &features, at));
    }
    let request = topology.nodes.get(host).and_then(|node| node.request_id);
    if let Some(id) = request.filter(|_| state != NodeState::Bootstrapping) {
        let clustering = clustering(*host);
        rows.add(system::topology::clear_topology_request(
            &key,
            &clustering,
            at,
        ));
        rows.add(system::topology::clear_request_id(&key, &clustering, at));
        rows.add(requests::closed(id, error.as_deref(), at));
    }
    rows
}
