//! What the unit tests of this crate share.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cql_types::{HostId, Uuid};
use node_cluster::{ClusterState, LocalNode, load};

/// The state of a node that has only the system keyspaces.
pub(crate) fn empty_cluster() -> Arc<ClusterState> {
    let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
    let local = LocalNode {
        bugs: Default::default(),
        join: Default::default(),
        host_id: HostId(Uuid::from_u128(1)),
        cluster_name: "test".to_owned(),
        deployment_name: None,
        data_center: "dc1".to_owned(),
        rack: "rack1".to_owned(),
        listen_address: address,
        storage_port: 7000,
        rpc_address: address,
        native_port: 9042,
        shards: 1,
        ignore_msb: 12,
    };
    Arc::new(load(Arc::default(), Arc::new(local)).unwrap())
}
