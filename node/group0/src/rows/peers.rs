//! The other nodes in the tables where drivers look for them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use cql_types::{Uuid, WriteTime};
use node_cluster::{LocalNode, SystemTableCache, topology_key};
use system_tables::types::NodeState;
use system_tables::{Change, Local, TableError, system};

use super::local_node::own_tokens;

/// The changes that bring these tables up to the topology in `system_cache`.
///
/// The stored version of the schema stays that of the moment at which a node became a peer. Reads show the one that it has
/// reported since; drivers ignore a peer that has none.
pub(crate) fn peer_rows(
    system_cache: &SystemTableCache,
    local: &LocalNode,
    at: WriteTime,
) -> Result<Change<Local>, TableError> {
    let own = system::local::Key {
        key: "local".to_owned(),
    };
    let stored = system::local::read(system_cache, &own)?;
    let version = stored.as_ref().map(|row| row.schema_version);
    let nodes = system::topology::read(system_cache, &topology_key())?;
    let nodes = nodes.into_iter().flat_map(|(_, nodes)| nodes);
    let others = nodes
        .filter(|node| node.host_id != local.host_id.0 && node.node_state == NodeState::Normal);
    let mut wanted: BTreeMap<IpAddr, system::topology::Row> = BTreeMap::new();
    wanted.extend(others.filter_map(|node| Some((node.broadcast_address?, node))));
    let mut rows = Change::new();
    let tokens = own_tokens(system_cache, local)?;
    if stored.is_some_and(|row| row.tokens != tokens) {
        rows.add(system::local::set_tokens(&own, &tokens, at));
    }
    let port = i32::from(local.storage_port);
    let mut known = BTreeMap::new();
    for (key, row) in system::peers::scan(system_cache)? {
        if !wanted.contains_key(&key.peer) {
            rows.add(system::peers::delete_partition(&key, at));
            let key = system::peers_v2::Key { peer: key.peer };
            rows.add(system::peers_v2::delete_partition(&key, at));
        }
        known.insert(key.peer, row);
    }
    for (peer, node) in wanted {
        let stored = known.get(&peer).and_then(|row| row.schema_version);
        let (row, with_ports) = rows_of(peer, port, &node, stored.or(version));
        if known.get(&peer) == Some(&row) {
            continue;
        }
        let key = system::peers::Key { peer };
        rows.add(system::peers::upsert(&key, &row, at));
        let key = system::peers_v2::Key { peer };
        rows.add(system::peers_v2::upsert(&key, &with_ports, at));
    }
    Ok(rows)
}

fn rows_of(
    peer: IpAddr,
    peer_port: i32,
    node: &system::topology::Row,
    schema_version: Option<Uuid>,
) -> (system::peers::Row, system::peers_v2::Row) {
    let row = system::peers::Row {
        data_center: Some(node.datacenter.clone()),
        host_id: Some(node.host_id),
        preferred_ip: None,
        rack: Some(node.rack.clone()),
        release_version: Some(node.release_version.clone()),
        rpc_address: node.rpc_address.or(Some(peer)),
        schema_version,
        supported_features: Some(Vec::from_iter(node.supported_features.clone()).join(",")),
        tokens: node.tokens.clone(),
    };
    let with_ports = system::peers_v2::Row {
        peer_port,
        data_center: row.data_center.clone(),
        host_id: row.host_id,
        native_address: row.rpc_address,
        native_port: node.rpc_port,
        preferred_ip: None,
        preferred_port: None,
        rack: row.rack.clone(),
        release_version: row.release_version.clone(),
        schema_version,
        tokens: node.tokens.clone(),
    };
    (row, with_ports)
}
