//! This node in system tables: `system.local`, where drivers look, and `system.topology`.

use std::collections::BTreeSet;

use cql_types::{Partitioner, Uuid, WriteTime};
use node_auth::{AccessVersion, stored_upgrade_state};
use node_cluster::{ClusterFeature, ClusterState, LocalNode, SystemTableCache, topology_key};
use node_env::ColdCollect as _;
use node_topology::{name_owner, parse_tokens};
use system_tables::types::{BootstrapState, NodeState};
use system_tables::{Change, Group0, Local, TableError, system};

use super::operations::clustering;
use super::tablets::int;
use super::{healing, history, markers};
use crate::versions::Versions;

/// The rows in which the node describes itself at startup.
pub(crate) fn local_rows(
    system_cache: &SystemTableCache,
    local: &LocalNode,
    versions: &Versions,
    bootstrapped: BootstrapState,
    at: WriteTime,
) -> Result<Change<Local>, TableError> {
    let key = system::local::Key {
        key: "local".to_owned(),
    };
    let seconds = i32::try_from(at.0.div_euclid(1_000_000)).ok();
    let stored = system::local::read(system_cache, &key)?;
    let row = system::local::Row {
        bootstrapped: Some(bootstrapped),
        broadcast_address: local.listen_address,
        cluster_name: local.cluster_name.clone(),
        cql_version: versions.cql.to_owned(),
        data_center: local.data_center.clone(),
        gossip_generation: seconds,
        host_id: local.host_id.0,
        listen_address: local.listen_address,
        native_protocol_version: versions.protocol.to_string(),
        partitioner: Partitioner::default().class().to_owned(),
        rack: local.rack.clone(),
        release_version: versions.release.to_owned(),
        rpc_address: local.rpc_address,
        schema_version: stored
            .as_ref()
            .map_or(Uuid::nil(), |row| row.schema_version),
        supported_features: Some(versions.features.join(",")),
        tokens: own_tokens(system_cache, local)?,
        truncated_at: Default::default(),
        broadcast_port: Some(i32::from(local.storage_port)),
        listen_port: Some(i32::from(local.storage_port)),
        rpc_port: Some(i32::from(local.native_port)),
    };
    Ok(system::local::upsert(&key, &row, at).and(access_version_rows(system_cache, at)?))
}

/// Updates the markers in which tools look for the version of roles and service levels. The topology has the truth.
pub(crate) fn access_version_rows(
    system_cache: &SystemTableCache,
    at: WriteTime,
) -> Result<Change<Local>, TableError> {
    let version = stored_upgrade_state(system_cache)?.map_or(AccessVersion::Two, AccessVersion::at);
    let (value, mut rows) = ((version as u8).to_string(), Change::new());
    for key in ["auth_version", "service_level_version"].map(markers::key) {
        if system::scylla_local::read(system_cache, &key)?.is_none_or(|row| row.value != value) {
            rows.add(system::scylla_local::set_value(&key, &value, at));
        }
    }
    Ok(rows)
}

/// The tokens of this node: those that it has, for life. The first node, and one that an earlier release has admitted, chooses.
pub(crate) fn own_tokens(
    system_cache: &SystemTableCache,
    local: &LocalNode,
) -> Result<BTreeSet<String>, TableError> {
    let own = system::topology::Clustering {
        host_id: local.host_id.0,
    };
    let row = system::topology::read_row(system_cache, &topology_key(), &own)?;
    let given = local
        .join
        .initial_token
        .as_deref()
        .and_then(|text| parse_tokens(text).ok());
    Ok(match (row, given) {
        (Some(row), _) if !row.tokens.is_empty() => row.tokens,
        (None, Some(tokens)) => tokens
            .iter()
            .map(|token| token.0.to_string())
            .cold_collect(),
        _ => local
            .ring_tokens()
            .map(|token| token.to_string())
            .cold_collect(),
    })
}

/// Whether group 0 has another `node_name` for this node, and no other node has the new one.
pub(crate) fn is_name_outdated(state: &ClusterState) -> bool {
    let (topology, name) = (&state.topology, &state.local.join.name);
    let own = topology.nodes.get(&state.local.host_id);
    own.and_then(|own| own.name.as_ref()) != name.as_ref()
        && name
            .as_ref()
            .is_none_or(|name| name_owner(topology, name).is_none())
}

fn name_rows(local: &LocalNode, at: WriteTime) -> Change<Group0> {
    let (key, row) = (topology_key(), clustering(local.host_id));
    match &local.join.name {
        Some(name) => system::topology::set_node_name(&key, &row, name, at),
        None => system::topology::clear_node_name(&key, &row, at),
    }
}

/// What the cluster knows of this node, if it has changed. The first node creates the cluster with it; all others have joined.
pub(crate) fn topology_rows(
    state: &ClusterState,
    versions: &Versions,
    at: WriteTime,
) -> Result<Change<Group0>, TableError> {
    let local = &state.local;
    let is_first = state.topology.nodes.is_empty();
    if !is_first && !state.topology.is_normal(local.host_id) {
        return Ok(Change::new());
    }
    let key = topology_key();
    let features: BTreeSet<String> = versions
        .features
        .iter()
        .map(|name| (*name).to_owned())
        .cold_collect();
    let stored = system::topology::read(&*state.system_cache, &key)?;
    let mut rows = stored.iter().flat_map(|(_, rows)| rows);
    let own = rows.find(|row| row.host_id == local.host_id.0);
    let tokens = own_tokens(&state.system_cache, local)?;
    let row = system::topology::Row {
        host_id: local.host_id.0,
        cleanup_status: None,
        datacenter: local.data_center.clone(),
        ignore_msb: i32::from(local.ignore_msb),
        intended_storage_mode: None,
        node_state: NodeState::Normal,
        num_tokens: int(tokens.len()),
        rack: local.rack.clone(),
        rebuild_option: own.and_then(|own| own.rebuild_option.clone()),
        release_version: versions.release.to_owned(),
        replaced_id: own.and_then(|own| own.replaced_id),
        request_id: own.and_then(|own| own.request_id),
        shard_count: int(local.shards),
        supported_features: features.clone(),
        tokens,
        tokens_string: own.map_or_else(
            || local.join.initial_token.clone(),
            |own| own.tokens_string.clone(),
        ),
        topology_request: own.and_then(|own| own.topology_request),
        broadcast_address: Some(local.listen_address),
        rpc_address: Some(local.rpc_address),
        rpc_port: Some(i32::from(local.native_port)),
    };
    let is_known = |(_, rows): &(_, Vec<system::topology::Row>)| rows.contains(&row);
    // Among several nodes the leader enables features; a node alone takes no steps.
    let is_alone = state.topology.present().nth(1).is_none();
    let enables = is_alone && !features.is_subset(&state.topology.features);
    let enabled = if enables {
        &features
    } else {
        &state.topology.features
    };
    let renames = enabled.contains(ClusterFeature::NodeNames.name()) && is_name_outdated(state);
    // What is known already is said again if the history needs a command.
    if stored.as_ref().is_some_and(is_known)
        && !enables
        && !renames
        && !history::is_far_too_long(&state.system_cache)?
    {
        return Ok(Change::new());
    }
    let mut rows = system::topology::upsert(&key, &row, at);
    if is_first {
        rows.add(system::topology::set_version(&key, 1, at));
        rows.add(system::topology::set_fence_version(&key, 1, at));
        if features.contains(ClusterFeature::SelfHealing.name()) {
            rows.add(healing::enabling_rows(at));
        }
    }
    if renames {
        rows.add(name_rows(local, at));
    }
    if enables {
        rows.add(system::topology::set_enabled_features(&key, &features, at));
    }
    Ok(rows)
}
