//! What the client of an `ALTER KEYSPACE` is told when it deletes replicas, or outlasts the statement. Pure.

use std::collections::BTreeSet;

use cql_schema::{Keyspace, Replication};
use cql_types::{HostId, Uuid};
use node_cluster::{ClusterFeature, ClusterState, ReplicationChange};
use node_topology::replication_stakes;

/// A warning names so many obstacles; `nodetool netstats` has all.
const OBSTACLES_MAX: usize = 5;

/// Names the replicas that a request deletes, if any, and the way back.
pub(crate) fn deletion_warning(
    state: &ClusterState,
    keyspace: &Keyspace,
    goal: &Replication,
    request: Uuid,
) -> Option<String> {
    let deletions = replication_stakes(state, keyspace, goal).deletions;
    let tag = ReplicationChange::snapshot_tag(request, &keyspace.name);
    // The snapshots have come with the release of that feature.
    let keepers = if state.feature_enabled(ClusterFeature::CancelledRemovals) {
        "each node"
    } else {
        "each node that is upgraded from release 0.4"
    };
    (!deletions.is_empty()).then(|| {
        format!(
            "this change of keyspace {} deletes {}. If that is a mistake, alter the keyspace again, which copies them back. \
             Unless auto_snapshot is off, {keepers} keeps what it deletes as the snapshot {tag}; \
             `nodetool cluster clearsnapshot -t {tag}` frees that disk space",
            keyspace.name,
            deletions.join(", and ")
        )
    })
}

/// Says how to follow a request that goes on, and what it waits for. `down` are the nodes that were down when it began.
pub(crate) fn unfinished_warning(
    state: &ClusterState,
    request: Uuid,
    obstacles: &[String],
    down: BTreeSet<HostId>,
) -> String {
    let topology = &state.topology;
    let name = state.request(request).and_then(|request| request.keyspace);
    let keyspace = name.and_then(|name| state.schema.keyspace(&name));
    let tables = keyspace
        .iter()
        .flat_map(|keyspace| keyspace.tables.values());
    let maps = Vec::from_iter(tables.filter_map(|table| state.tablets.get(table.id)));
    let has_replica = |host: &HostId| {
        let tablets = maps.iter().flat_map(|map| map.tablets());
        let mut replicas = tablets.flat_map(|tablet| &tablet.replicas);
        !topology.is_excluded(*host) && replicas.any(|replica| replica.host == *host)
    };
    let down = topology.format_addresses(down.into_iter().filter(has_replica));
    let down = down.map(|nodes| {
        format!("these nodes have replicas and were down when it began, so start, replace or remove them: {nodes}")
    });
    let reasons = down.iter().chain(obstacles.iter().take(OBSTACLES_MAX));
    format!(
        "the change of replication is accepted and goes on in the background; the schema shows it when all tablets have it. \
         `nodetool tasks wait {request}` follows it and names what it waits for, and `nodetool tasks abort {request}` cancels it{}",
        String::from_iter(reasons.flat_map(|reason| ["; ", reason]))
    )
}
