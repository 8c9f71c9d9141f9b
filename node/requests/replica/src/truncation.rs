//! Nothing brings back what a truncation has taken: no late write, hint, repair or batch. No clock is asked.
//!
//! Nodes hear of a truncation one after the other. So a request names the last one of its tables that its coordinator knows:
//!
//! | the replica knows | a read | a write |
//! |---|---|---|
//! | an earlier one | waits until it has heard | waits until it has heard |
//! | a later one | is served | is rejected, in the poll that would apply it |
//!
//! A coordinator that is rejected waits until it has heard, too, and begins again, unless its client has a response already.
//! `CREATE TABLE ... WITH ID` is a truncation too, but after that one nothing begins again, and no read is served.
//! One time stands for several tables, since truncations are committed in one order.

use cql_mutation::Mutation;
use cql_types::{TableId, WriteTime};
use node_cluster::{ClusterFeature, ClusterState};
use system_tables::Timestamp;
use system_tables::system::truncated;

use crate::error::WriteError;
use crate::fencing::Fence;
use crate::view::ShardView;

/// The truncation that a request for these tables names, if all nodes understand that.
pub fn request_truncation(
    state: &ShardView,
    tables: impl IntoIterator<Item = TableId>,
) -> Option<WriteTime> {
    state
        .feature_enabled(ClusterFeature::TruncationFence)
        .then(|| state.last_truncation(tables))
}

/// What a write to these tables carries if it begins in this state.
pub fn fence_of(state: &ShardView, tables: impl IntoIterator<Item = TableId>) -> Fence {
    Fence {
        version: state.topology.version,
        truncation: request_truncation(state, tables),
    }
}

/// The table of each mutation.
pub fn tables_of(mutations: &[Mutation]) -> impl Iterator<Item = TableId> + Clone {
    mutations.iter().map(|mutation| mutation.table)
}

/// Rejects mutations that were planned in the state of that time, if a table is gone, another one has its id, or its
/// standby state has changed.
pub fn check_same_tables(
    state: &ShardView,
    mutations: &[Mutation],
    planned: WriteTime,
) -> Result<(), WriteError> {
    match state.first_replaced(tables_of(mutations), planned) {
        Some(table) => Err(WriteError::no_table(table)),
        None if state.is_any_fenced(tables_of(mutations), planned) => {
            Err(WriteError::standby_changed())
        }
        None => Ok(()),
    }
}

/// Whether another node that names this truncation means a dropped table with the same id.
pub(crate) fn refers_to_dropped_table(state: &ShardView, table: TableId, named: WriteTime) -> bool {
    state
        .route(table)
        .is_some_and(|route| route.is_newer_than(named))
        && state.feature_enabled(ClusterFeature::TruncationFence)
}

/// Whether a table was emptied at that time or later, for batches of earlier versions, which name no truncation.
pub fn is_truncated_since(state: &ClusterState, table: TableId, time: Timestamp) -> bool {
    let stored = truncated::read_static(
        &*state.system_cache,
        &truncated::Key {
            table_uuid: table.0,
        },
    )
    .ok()
    .flatten();
    Some(time) <= stored.and_then(|row| row.truncated_at) || time <= state.truncation(table).into()
}
