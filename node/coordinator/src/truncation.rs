//! When a table was emptied last: a write that comes again, as a hint or in a batch, must not bring back what was before.

use cql_types::{TableId, WriteTime, timeuuid_micros};
use node_cluster::ClusterState;
use system_tables::Timestamp;
use system_tables::system::{tablets, truncated};

/// The time of the last truncation that several nodes agreed on, the same on each of them; 0 if there was none.
pub(crate) fn agreed_truncation(state: &ClusterState, table: TableId) -> WriteTime {
    let Ok(statics) = tablets::read_static(&*state.image, &tablets::Key { table_id: table.0 })
    else {
        unreachable!("the state was loaded from the tablets of {table}")
    };
    let micros = statics.and_then(|row| timeuuid_micros(&row.truncated_by?));
    micros.map_or(WriteTime(0), WriteTime)
}

/// Whether a table was emptied at that time or later, also by a node that was alone.
pub(crate) fn is_truncated_since(state: &ClusterState, table: TableId, time: Timestamp) -> bool {
    let here = truncated::read_static(
        &*state.image,
        &truncated::Key {
            table_uuid: table.0,
        },
    )
    .ok()
    .flatten();
    Some(time) <= here.and_then(|row| row.truncated_at)
        || time <= agreed_truncation(state, table).into()
}
