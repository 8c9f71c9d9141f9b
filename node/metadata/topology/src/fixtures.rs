//! Nodes and clusters for the tests of this crate.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cql_schema::Schema;
use cql_types::{HostId, Uuid, WriteTime};
use node_cluster::{ClusterNode, ClusterState, LocalNode, Topology};
use system_tables::types::{NodeRequest, NodeState};

use crate::join_request::JoinRequest;

pub(crate) const NOW: WriteTime = WriteTime(1_750_000_000_000_000);

pub(crate) fn host(number: u64, rest: u64) -> HostId {
    HostId(Uuid::from_u64_pair(number, rest))
}

pub(crate) fn request() -> JoinRequest {
    let address = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
    JoinRequest {
        cluster_name: "test".to_owned(),
        data_center: "dc1".to_owned(),
        rack: "rack1".to_owned(),
        release: "5.0.0".to_owned(),
        features: BTreeSet::from(["one".to_owned(), "two".to_owned()]),
        shards: 2,
        ignore_msb: 12,
        internal: address,
        clients: address,
        native_port: 9042,
        clock: NOW.0,
        num_tokens: None,
        initial_token: None,
        replace: None,
        ignore_nodes: Vec::new(),
        asks_why: false,
        name: None,
    }
}

fn node(state: NodeState) -> ClusterNode {
    let request = request();
    ClusterNode {
        tokens: Vec::new(),
        num_tokens: 0,
        initial_token: None,
        replaces: None,
        is_excluded: state == NodeState::Left,
        is_forced: false,
        name: None,
        is_decommissioned: false,
        state,
        request: (state == NodeState::None).then_some(NodeRequest::Join),
        request_id: None,
        data_center: request.data_center.clone(),
        rack: request.rack.clone(),
        release: request.release.clone(),
        shards: 2,
        addresses: Some(request.addresses()),
        features: request.features,
    }
}

pub(crate) fn topology(nodes: &[(u64, NodeState)]) -> Topology {
    let nodes = nodes.iter().map(|(id, state)| (host(*id, 1), node(*state)));
    Topology {
        requests: BTreeSet::new(),
        session: None,
        version: 1,
        fence_version: 1,
        features: BTreeSet::from(["one".to_owned(), "two".to_owned()]),
        nodes: nodes.collect(),
        ..Topology::default()
    }
}

/// The state of node 1, which has two shards, in a cluster of these nodes.
pub(crate) fn cluster(nodes: &[(u64, NodeState)]) -> ClusterState {
    let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
    ClusterState {
        access: Default::default(),
        version: 1,
        schema: Schema::empty(Uuid::nil()),
        local: Arc::new(LocalNode {
            bugs: Default::default(),
            join: Default::default(),
            host_id: host(1, 1),
            cluster_name: "test".to_owned(),
            deployment_name: None,
            data_center: "dc1".to_owned(),
            rack: "rack1".to_owned(),
            listen_address: address,
            storage_port: 7000,
            rpc_address: address,
            native_port: 9042,
            shards: 2,
            ignore_msb: 12,
        }),
        topology: Arc::new(topology(nodes)),
        tablets: Default::default(),
        spaces: Default::default(),
        system_cache: Arc::default(),
    }
}
