//! The rows with which change data capture begins. Pure.

use cql_schema::Table;
use cql_types::Uuid;
use node_cluster::{ClusterState, cdc_streams_timestamp, topology_key};
use system_tables::system::{tablets, topology};
use system_tables::types::{CdcGenerationId, GlobalRequest};
use system_tables::{Change, Group0, TableError};

use super::operations::fenced_version;
use super::requests::barrier;
use crate::state_id::write_time;

/// A new log names the table whose tablets it shares. The first one of a cluster also sets the
/// time of the streams in `system_distributed`, which consumers remember.
pub(crate) fn new_log_rows(
    state: &ClusterState,
    log: &Table,
    id: Uuid,
) -> Result<Change<Group0>, TableError> {
    let (key, at) = (tablets::Key { table_id: log.id.0 }, write_time(id));
    let mut rows = tablets::set_keyspace_name(&key, &log.keyspace, at);
    rows.add(tablets::set_table_name(&key, &log.name, at));
    rows.add(tablets::set_tablet_count(&key, 0, at));
    if let Some(base) = log.cdc_base {
        rows.add(tablets::set_base_table(&key, base.0, at));
    }
    let statics = topology::read_static(&*state.system_cache, &topology_key())?;
    if statics.is_some_and(|row| row.committed_cdc_generations.is_empty()) {
        let first = CdcGenerationId {
            at: cdc_streams_timestamp(at),
            id,
        };
        rows.add(topology::set_committed_cdc_generations(
            &topology_key(),
            &[first].into(),
            at,
        ));
    }
    Ok(rows)
}

/// Shuts out the writes that were planned before the command `id`. Unlike that of a truncation,
/// the fence does not wait for the barrier: a reader may take a position as soon as it sees the log.
pub(crate) fn capture_fence_rows(
    state: &ClusterState,
    id: Uuid,
) -> Result<Change<Group0>, TableError> {
    let request = barrier(state, GlobalRequest::NewCdcGeneration, id)?;
    Ok(request.and(fenced_version(&state.topology, write_time(id))))
}
