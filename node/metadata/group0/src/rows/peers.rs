//! The other nodes in the tables where drivers look for them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use cql_types::{HostId, Uuid, WriteTime};
use node_cluster::{ClusterState, LocalNode, SystemTableCache, topology_key};
use node_env::{ColdFromIter as _, ColdSort as _};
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
    let nodes = system::topology::read(system_cache, &topology_key())?;
    let nodes = nodes.map(|(_, nodes)| nodes).unwrap_or_default();
    let peers = system::peers::scan(system_cache)?;
    difference(system_cache, local, nodes, peers, &BTreeSet::new(), at)
}

/// As [`peer_rows`], after a command that has changed only the rows of these nodes. It reads the
/// rows of their old and new addresses. After an upgrade, this node's own row changes, and all
/// peers are written as the new release wants them.
pub(crate) fn changed_peer_rows(
    system_cache: &SystemTableCache,
    before: &ClusterState,
    changed: &BTreeSet<HostId>,
    at: WriteTime,
) -> Result<Change<Local>, TableError> {
    if changed.is_empty() {
        return Ok(Change::new());
    }
    let (local, topology) = (&*before.local, &*before.topology);
    let mut present = topology.present();
    if changed.contains(&local.host_id) || present.any(|(_, node)| node.addresses.is_none()) {
        return peer_rows(system_cache, local, at);
    }
    let read = |host: HostId| {
        let clustering = system::topology::Clustering { host_id: host.0 };
        system::topology::read_row(system_cache, &topology_key(), &clustering)
    };
    let (mut nodes, mut addresses) = (Vec::new(), BTreeSet::new());
    let mut arrived = BTreeSet::new();
    for &host in changed {
        let old = topology.nodes.get(&host).and_then(|node| node.addresses);
        let row = read(host)?;
        let new = row.as_ref().and_then(|row| row.broadcast_address);
        if !topology.is_normal(host) || new != old.map(|old| old.internal) {
            arrived.insert(host.0);
        }
        addresses.extend(old.map(|old| old.internal));
        addresses.extend(new);
        nodes.extend(row);
    }
    // A replacement may have the address of the node that it replaces.
    for (host, node) in topology.present() {
        let address = node.addresses.map(|at| at.internal);
        if address.is_some_and(|address| addresses.contains(&address)) && !changed.contains(&host) {
            nodes.extend(read(host)?);
        }
    }
    let mut peers = Vec::new();
    for key in addresses
        .into_iter()
        .map(|peer| system::peers::Key { peer })
    {
        peers.extend(system::peers::read(system_cache, &key)?.map(|row| (key, row)));
    }
    difference(system_cache, local, nodes, peers, &arrived, at)
}

/// The changes that turn some rows of `system.peers` into those of some nodes.
///
/// A node that is down keeps its address, which another may have got since. Drivers need the one that has `arrived` last.
fn difference(
    system_cache: &SystemTableCache,
    local: &LocalNode,
    nodes: Vec<system::topology::Row>,
    peers: Vec<(system::peers::Key, system::peers::Row)>,
    arrived: &BTreeSet<Uuid>,
    at: WriteTime,
) -> Result<Change<Local>, TableError> {
    let own = system::local::Key {
        key: "local".to_owned(),
    };
    let stored = system::local::read(system_cache, &own)?;
    let version = stored.as_ref().map(|row| row.schema_version);
    let others = nodes
        .into_iter()
        .filter(|node| node.host_id != local.host_id.0 && node.node_state == NodeState::Normal);
    let listed =
        BTreeSet::cold_from_iter(peers.iter().map(|(key, row)| (Some(key.peer), row.host_id)));
    let mut others = Vec::from_iter(others);
    others.cold_sort_by_key(|node| {
        let is_listed = listed.contains(&(node.broadcast_address, Some(node.host_id)));
        (arrived.contains(&node.host_id), is_listed)
    });
    let mut wanted: BTreeMap<IpAddr, system::topology::Row> = BTreeMap::new();
    wanted.extend(
        others
            .into_iter()
            .filter_map(|node| Some((node.broadcast_address?, node))),
    );
    let mut rows = Change::new();
    let tokens = own_tokens(system_cache, local)?;
    if stored.is_some_and(|row| row.tokens != tokens) {
        rows.add(system::local::set_tokens(&own, &tokens, at));
    }
    let port = i32::from(local.storage_port);
    let mut known = BTreeMap::new();
    for (key, row) in peers {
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
        // A damaged block may have taken one of the two rows.
        let with_ports_key = system::peers_v2::Key { peer };
        if known.get(&peer) == Some(&row)
            && !system::peers_v2::read(system_cache, &with_ports_key)?.is_empty()
        {
            continue;
        }
        let key = system::peers::Key { peer };
        rows.add(system::peers::upsert(&key, &row, at));
        rows.add(system::peers_v2::upsert(&with_ports_key, &with_ports, at));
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
