//! The rows of the requests of operators, and of their steps after a node has joined.

use std::collections::BTreeSet;

use cql_schema::Replication;
use cql_types::{HostId, Uuid, WriteTime};
use node_cluster::{CANCELLED, ClusterState, FORCED, Topology, topology_key};
use node_topology::{
    Cancellation, NodeOperation, Resize, TopologyStep, cancellation, node_request_step,
    replication_reached,
};
use system_tables::system::{topology, topology_requests};
use system_tables::system_schema::{keyspaces, scylla_keyspaces};
use system_tables::types::{GlobalRequest, NodeRequest, NodeState};
use system_tables::{Change, Group0, TableError};

use super::requests;
use crate::state_id::write_time;

const CANCELLED_ERROR: &str = "cancelled by an operator";

pub(super) fn clustering(host: HostId) -> topology::Clustering {
    topology::Clustering { host_id: host.0 }
}

pub(crate) fn next_version(old: &Topology, at: WriteTime) -> Change<Group0> {
    topology::set_version(&topology_key(), old.version + 1, at)
}

/// Ends the request of a node, if it has one.
pub(super) fn close_node_request(
    old: &Topology,
    host: HostId,
    error: Option<&str>,
    at: WriteTime,
) -> Change<Group0> {
    let Some(id) = old.nodes.get(&host).and_then(|node| node.request_id) else {
        return Change::new();
    };
    let (key, row) = (topology_key(), clustering(host));
    let mut rows = topology::clear_topology_request(&key, &row, at);
    rows.add(topology::clear_request_id(&key, &row, at));
    if old.nodes.get(&host).is_some_and(|node| node.is_forced) {
        rows.add(topology::clear_rebuild_option(&key, &row, at));
    }
    rows.and(requests::closed(id, error, at))
}

/// Excludes dead nodes and fences them off. Their own requests end; the row of `keeps_row` is about to get a new one.
pub(crate) fn exclusion_rows(
    old: &Topology,
    dead: &BTreeSet<HostId>,
    keeps_row: Option<HostId>,
    at: WriteTime,
) -> Change<Group0> {
    const ERROR: Option<&str> = Some("the node was removed before its request was done");
    let excluded = old
        .present()
        .filter(|(host, node)| node.is_excluded || dead.contains(host));
    let excluded = excluded.map(|(host, _)| host.0).collect();
    let mut rows =
        topology::set_ignore_nodes(&topology_key(), &excluded, at).and(fenced_version(old, at));
    for (host, node) in old
        .present()
        .filter(|(host, node)| dead.contains(host) && !node.is_excluded)
    {
        rows.add(match node.request_id {
            Some(id) if keeps_row == Some(host) => requests::closed(id, ERROR, at),
            _ => close_node_request(old, host, ERROR, at),
        });
    }
    rows
}

/// A new version that shuts out all requests of a node which stays behind.
pub(crate) fn fenced_version(old: &Topology, at: WriteTime) -> Change<Group0> {
    next_version(old, at).and(topology::set_fence_version(
        &topology_key(),
        old.version + 1,
        at,
    ))
}

/// The rows of a node that has left, without a new version.
pub(super) fn left_rows(old: &Topology, host: HostId, at: WriteTime) -> Change<Group0> {
    let (key, row) = (topology_key(), clustering(host));
    let ignored = old
        .present()
        .filter(|(other, node)| node.is_excluded && *other != host);
    let mut rows = topology::set_node_state(&key, &row, NodeState::Left, at);
    rows.add(topology::set_tokens(&key, &row, &BTreeSet::new(), at));
    rows.and(topology::set_ignore_nodes(
        &key,
        &ignored.map(|(host, _)| host.0).collect(),
        at,
    ))
}

/// Records a request that has passed its checks, under the id of the new state.
pub(crate) fn operation_rows(
    state: &ClusterState,
    operation: &NodeOperation,
    id: Uuid,
) -> Result<Change<Group0>, TableError> {
    let (old, key, at) = (&*state.topology, topology_key(), write_time(id));
    let (host, request, force, mut rows) = match operation {
        NodeOperation::SetBalancing(is_enabled) if *is_enabled != old.is_balancing_disabled => {
            return Ok(Change::new());
        }
        NodeOperation::SetBalancing(is_enabled) => {
            return Ok(
                topology::set_tablet_balancing_enabled(&key, *is_enabled, at)
                    .and(next_version(old, at)),
            );
        }
        NodeOperation::Exclude { dead, .. } => return Ok(exclusion_rows(old, dead, None, at)),
        NodeOperation::Resize(resize) => return resize_rows(state, resize, id),
        NodeOperation::Cancel(request) => return cancellation_rows(state, *request, id),
        NodeOperation::Decommission { force } => (
            state.local.host_id,
            NodeRequest::Leave,
            *force,
            next_version(old, at),
        ),
        NodeOperation::Remove {
            host,
            ignore,
            force,
            ..
        } => {
            let dead = ignore | &BTreeSet::from([*host]);
            (
                *host,
                NodeRequest::Remove,
                force.fewer_replicas || force.data_loss,
                exclusion_rows(old, &dead, Some(*host), at),
            )
        }
    };
    let row = clustering(host);
    rows.add(topology::set_topology_request(&key, &row, request, at));
    rows.add(topology::set_request_id(&key, &row, id, at));
    if force {
        rows.add(topology::set_rebuild_option(&key, &row, FORCED, at));
    } else if old.cancelled_removals.contains(&host) {
        rows.add(topology::clear_rebuild_option(&key, &row, at));
    }
    rows.add(requests::opened(
        state,
        id,
        request.stored(),
        state.local.host_id,
    )?);
    Ok(rows.and(topology_requests::set_target_host(
        &topology_requests::Key { id },
        host.0,
        at,
    )))
}

/// Begins all decommissions in one command, so that no tablet moves to a node that leaves next.
fn resize_rows(
    state: &ClusterState,
    resize: &Resize,
    state_id: Uuid,
) -> Result<Change<Group0>, TableError> {
    let Ok(plan) = resize.plan(state) else {
        unreachable!("a resize that has passed its checks has no plan")
    };
    let (old, key, at) = (&*state.topology, topology_key(), write_time(state_id));
    let mut rows = Change::new();
    for (number, host) in (0..).zip(plan.leaving) {
        // The low bits of a time UUID are not part of its time.
        let (id, row) = (
            Uuid::from_u128(state_id.as_u128() ^ number),
            clustering(host),
        );
        rows.add(topology::set_topology_request(
            &key,
            &row,
            NodeRequest::Leave,
            at,
        ));
        rows.add(topology::set_request_id(&key, &row, id, at));
        rows.add(requests::opened(
            state,
            id,
            NodeRequest::Leave.stored(),
            state.local.host_id,
        )?);
        rows.add(topology_requests::set_target_host(
            &topology_requests::Key { id },
            host.0,
            at,
        ));
    }
    for host in plan.staying {
        rows.add(close_node_request(old, host, Some(CANCELLED_ERROR), at));
    }
    for host in plan.recommissioned {
        rows.add(topology::clear_decommissioned(&key, &clustering(host), at));
    }
    if !rows.is_empty() {
        rows.add(next_version(old, at));
    }
    Ok(rows)
}

/// Ends a request at an operator's wish, under the id of the new state. A transition has no rows here.
fn cancellation_rows(
    state: &ClusterState,
    request: Uuid,
    id: Uuid,
) -> Result<Change<Group0>, TableError> {
    let (old, at) = (&*state.topology, write_time(id));
    Ok(match cancellation(state, request) {
        Some(Cancellation::Decommission(host)) => {
            close_node_request(old, host, Some(CANCELLED_ERROR), at).and(next_version(old, at))
        }
        Some(Cancellation::Removal(host)) => {
            let error = format!(
                "{CANCELLED_ERROR}. The node stays excluded, and can never return. Its remaining replicas are not rebuilt \
                 until `nodetool removenode {host}` is repeated"
            );
            let (key, row) = (topology_key(), clustering(host));
            topology::clear_topology_request(&key, &row, at)
                .and(topology::clear_request_id(&key, &row, at))
                .and(topology::set_rebuild_option(&key, &row, CANCELLED, at))
                .and(requests::closed(request, Some(&error), at))
                .and(next_version(old, at))
        }
        Some(Cancellation::ReplicationChange(keyspace)) => {
            let (name, back) = (&keyspace.name, &keyspace.replication);
            replication_change_rows(state, name, back, CANCELLED_ERROR, id)?
        }
        Some(Cancellation::Transition(_)) | None => Change::new(),
    })
}

/// The rows of a step of a node that leaves; none if it no longer applies.
pub(super) fn departure_rows(
    state: &ClusterState,
    host: HostId,
    step: &TopologyStep,
    at: WriteTime,
) -> Change<Group0> {
    let old = &*state.topology;
    let Some(node) = old.nodes.get(&host) else {
        return Change::new();
    };
    let is_reached = || node_request_step(state, host).as_ref() == Some(step);
    match (step, node.state, node.request) {
        (TopologyStep::Drained(_), ..) if is_reached() => topology::set_node_state(
            &topology_key(),
            &clustering(host),
            NodeState::Decommissioning,
            at,
        )
        .and(next_version(old, at)),
        (TopologyStep::CompleteRequest(_), ..) if is_reached() => {
            close_node_request(old, host, None, at)
        }
        (TopologyStep::FailDrain(_, reason), NodeState::Normal, Some(NodeRequest::Leave)) => {
            close_node_request(old, host, Some(reason), at).and(next_version(old, at))
        }
        (TopologyStep::Leave(_), NodeState::Decommissioning, Some(NodeRequest::Leave)) => {
            let mut rows = left_rows(old, host, at);
            // Its pod is restarted until somebody deletes it, and must not join again meanwhile.
            if node.name.is_some() {
                rows.add(topology::set_decommissioned(
                    &topology_key(),
                    &clustering(host),
                    true,
                    at,
                ));
            }
            rows.and(fenced_version(old, at))
                .and(close_node_request(old, host, None, at))
        }
        (
            TopologyStep::Leave(_),
            NodeState::Normal | NodeState::Decommissioning,
            Some(NodeRequest::Remove),
        ) => left_rows(old, host, at).and(fenced_version(old, at)),
        _ => Change::new(),
    }
}

fn pending_changes(old: &Topology) -> BTreeSet<Uuid> {
    old.replication_changes
        .values()
        .map(|change| change.request)
        .collect()
}

/// Records that the tablets of a keyspace are to get another replication, under the id of the new state. A pending change of it
/// fails with the error `replaced`.
pub(crate) fn replication_change_rows(
    state: &ClusterState,
    keyspace: &str,
    goal: &Replication,
    replaced: &str,
    id: Uuid,
) -> Result<Change<Group0>, TableError> {
    let (old, key, at) = (
        &*state.topology,
        topology_requests::Key { id },
        write_time(id),
    );
    let mut rows = requests::opened(
        state,
        id,
        GlobalRequest::KeyspaceRfChange.stored(),
        state.local.host_id,
    )?;
    rows.add(topology_requests::set_new_keyspace_rf_change_ks_name(
        &key, keyspace, at,
    ));
    rows.add(topology_requests::set_new_keyspace_rf_change_data(
        &key,
        &goal.to_map(),
        at,
    ));
    let mut pending = &pending_changes(old) | &[id].into();
    if let Some(earlier) = old.replication_changes.get(keyspace) {
        pending.remove(&earlier.request);
        rows.add(requests::closed(earlier.request, Some(replaced), at));
    }
    rows.add(topology::set_ongoing_rf_changes(
        &topology_key(),
        &pending,
        at,
    ));
    Ok(rows.and(next_version(old, at)))
}

/// Ends the replication change of a keyspace, if it has one.
pub(crate) fn close_replication_change(
    old: &Topology,
    keyspace: &str,
    error: Option<&str>,
    at: WriteTime,
) -> Change<Group0> {
    let Some(change) = old.replication_changes.get(keyspace) else {
        return Change::new();
    };
    let others = &pending_changes(old) - &[change.request].into();
    let rows = topology::set_ongoing_rf_changes(&topology_key(), &others, at);
    rows.and(requests::closed(change.request, error, at))
        .and(next_version(old, at))
}

/// Gives a keyspace its new replication; no rows unless all its tablets have that.
pub(super) fn completed_replication_rows(
    state: &ClusterState,
    keyspace: &str,
    at: WriteTime,
) -> Change<Group0> {
    let change = state.topology.replication_changes.get(keyspace);
    let Some(change) = change.filter(|change| replication_reached(state, keyspace, &change.goal))
    else {
        return Change::new();
    };
    let key = keyspaces::Key {
        keyspace_name: keyspace.to_owned(),
    };
    let goal = change.goal.to_map();
    let mut rows = keyspaces::set_replication(&key, &goal, at);
    // The change that would have added the leaders' data center was cancelled, or a statement has
    // named one that this change drops.
    let stored = state.schema.keyspace(keyspace);
    let preferred = stored.and_then(|one| one.leader_data_center.as_deref());
    if preferred.is_some_and(|name| !goal.contains_key(name)) {
        let key = scylla_keyspaces::Key {
            keyspace_name: keyspace.to_owned(),
        };
        rows.add(scylla_keyspaces::clear_leader_data_center(&key, at));
    }
    rows.and(close_replication_change(
        &state.topology,
        keyspace,
        None,
        at,
    ))
}
