//! Topology requests as rows, and the barrier that those of the whole cluster wait for. Pure.
//!
//! ```text
//!  TRUNCATE ─► one command: the table is empty, request and session are open, the topology has a new version
//!           ─► every live node reports that it has drained the versions before
//!           ─► one command of whoever leads then: the fence is at that version, the request is done
//! ```
//!
//! Behind it no write of an older version is applied anywhere: its coordinator has finished it, or is silent and fenced off.
//! A node alone needs none of this.

use std::collections::BTreeSet;

use cql_types::{HostId, TableId, Uuid, WriteTime};
use node_cluster::{ClusterFeature, ClusterState, topology_key};
use node_env::ColdSort as _;
use system_tables::system::{topology, topology_requests as requests};
use system_tables::types::GlobalRequest;
use system_tables::{Change, Group0, TableError, Timestamp};

use crate::state_id::write_time;

/// A request is remembered for so long after it was done, unless there are so many newer ones.
const RETENTION_MILLIS: i64 = 30 * 86_400_000;
const RETAINED_MAX: usize = 100;

/// The rows of a new request, whose id is that of its state, and the end of those that are long done.
pub(crate) fn opened(
    state: &ClusterState,
    id: Uuid,
    kind: &str,
    by: HostId,
) -> Result<Change<Group0>, TableError> {
    let (key, at) = (requests::Key { id }, write_time(id));
    let mut rows = requests::set_done(&key, false, at);
    rows.add(requests::set_request_type(&key, kind, at));
    rows.add(requests::set_initiating_host(&key, by.0, at));
    rows.add(requests::set_start_time(&key, Timestamp::from(at), at));
    // A pending change of replication is known to replace another by the row of that one.
    let changes = state.topology.replication_changes.values();
    let began = Vec::from_iter(changes.map(|one| Some(Timestamp::from(write_time(one.request)))));
    let done = requests::scan(&*state.system_cache)?
        .into_iter()
        .filter(|(_, row)| !began.contains(&row.end_time))
        .filter_map(|(key, row)| Some((at.millis() - row.end_time?.0, key)));
    let mut done = Vec::from_iter(done);
    done.cold_sort_by_key(|(age, _)| *age);
    for (newer, (age, key)) in done.iter().enumerate() {
        if newer >= RETAINED_MAX || *age > RETENTION_MILLIS {
            rows.add(requests::delete_partition(key, at));
        }
    }
    Ok(rows)
}

/// The rows of a request that is done.
pub(crate) fn closed(id: Uuid, error: Option<&str>, at: WriteTime) -> Change<Group0> {
    let key = requests::Key { id };
    let mut rows = requests::set_done(&key, true, at);
    rows.add(requests::set_end_time(&key, Timestamp::from(at), at));
    if let Some(error) = error {
        rows.add(requests::set_error(&key, error, at));
    }
    rows
}

/// The request of a truncation, where it needs one.
pub(crate) fn truncation(
    state: &ClusterState,
    table: TableId,
    id: Uuid,
) -> Result<Change<Group0>, TableError> {
    let mut rows = barrier(state, GlobalRequest::TruncateTable, id)?;
    if !rows.is_empty() {
        rows.add(requests::set_truncate_table_id(
            &requests::Key { id },
            table.0,
            write_time(id),
        ));
    }
    Ok(rows)
}

/// A request that is done when all live nodes have drained the versions so far. A node alone gets no rows.
pub(crate) fn barrier(
    state: &ClusterState,
    kind: GlobalRequest,
    id: Uuid,
) -> Result<Change<Group0>, TableError> {
    let (old, at) = (&state.topology, write_time(id));
    if old.present().nth(1).is_none() || !old.feature_enabled(ClusterFeature::TopologyBarrier) {
        return Ok(Change::new());
    }
    let mut rows = opened(state, id, kind.stored(), state.local.host_id)?;
    rows.add(topology::set_global_requests(
        &topology_key(),
        &(&old.requests | &[id].into()),
        at,
    ));
    rows.add(topology::set_session(
        &topology_key(),
        old.session.unwrap_or(id),
        at,
    ));
    rows.add(topology::set_version(&topology_key(), old.version + 1, at));
    Ok(rows)
}

/// The end of a barrier, and of the requests that were open at its version.
pub(crate) fn fenced(
    state: &ClusterState,
    version: i64,
    done: &BTreeSet<Uuid>,
    at: WriteTime,
) -> Change<Group0> {
    let old = &state.topology;
    // Another leader was quicker.
    if old.requests.is_disjoint(done) {
        return Change::new();
    }
    let mut rows = topology::set_fence_version(&topology_key(), version.max(old.fence_version), at);
    rows.add(topology::set_global_requests(
        &topology_key(),
        &(&old.requests - done),
        at,
    ));
    if old.requests.is_subset(done) && !state.moves_vnodes() {
        rows.add(topology::clear_session(&topology_key(), at));
    }
    for id in &old.requests & done {
        rows.add(closed(id, None, at));
    }
    rows
}
