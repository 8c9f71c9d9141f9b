//! Nothing brings back what a truncation has taken: no late write, hint, repair or batch. No clock is asked.
//!
//! Nodes hear of a truncation one after the other. So a request names the last one of its tables that its coordinator knows:
//!
//! | the replica knows | a read | a write |
//! |---|---|---|
//! | an earlier one | waits until it has heard | waits until it has heard |
//! | a later one | is answered | is refused, in the turn that would apply it |
//!
//! A coordinator that is refused waits until it has heard, too, and begins again, unless its client has an answer already.
//! `CREATE TABLE ... WITH ID` is a truncation too, but after that one nothing begins again, and no read is answered.
//! One time stands for several tables, since truncations are agreed on in one order.

use cql_mutation::Mutation;
use cql_types::{TableId, WriteTime};
use node_cluster::ClusterState;
use node_env::Deadline;
use node_replica::{Fence, ShardView};
use system_tables::Timestamp;
use system_tables::system::truncated;

use crate::coordinator::Coordinator;
use crate::error::WriteError;

/// Nodes with this feature understand requests that name a truncation.
const FEATURE: &str = "truncation_fence";

/// The truncation that a request for these tables names, if all nodes understand that.
pub(crate) fn truncation_to_name(
    state: &ShardView,
    tables: impl IntoIterator<Item = TableId>,
) -> Option<WriteTime> {
    state
        .topology
        .features
        .contains(FEATURE)
        .then(|| state.last_truncation(tables))
}

/// What a write to these tables carries if it begins in this state.
pub(crate) fn fence_of(state: &ShardView, tables: impl IntoIterator<Item = TableId>) -> Fence {
    Fence {
        version: state.topology.version,
        truncation: truncation_to_name(state, tables),
    }
}

pub(crate) fn tables_of(mutations: &[Mutation]) -> impl Iterator<Item = TableId> + Clone {
    mutations.iter().map(|mutation| mutation.table)
}

/// Refuses mutations that were planned in the state of that time, if a table is gone or another one has its id.
pub(crate) fn check_same_tables(
    state: &ShardView,
    mutations: &[Mutation],
    planned: WriteTime,
) -> Result<(), WriteError> {
    match state.first_replaced(tables_of(mutations), planned) {
        Some(table) => Err(WriteError::no_table(table)),
        None => Ok(()),
    }
}

/// Whether another node that names this truncation means a dropped table with the same id.
pub(crate) fn means_former_table(state: &ShardView, table: TableId, named: WriteTime) -> bool {
    state
        .route(table)
        .is_some_and(|route| route.is_newer_than(named))
        && state.topology.features.contains(FEATURE)
}

impl Coordinator {
    /// After a write was refused as stale: waits until this node knows more than it did.
    ///
    /// # Errors
    /// It does not in time.
    pub(crate) async fn await_newer(
        &self,
        tables: &[TableId],
        stale: Fence,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let newer = self
            .nodes
            .await_state(|_| fence_of(&self.state(), tables.iter().copied()) != stale);
        deadline.run(newer).await.map_err(|_| WriteError::Stale)
    }

    /// Waits until the last truncation of these tables is recent enough.
    ///
    /// # Errors
    /// This node does not hear of one in time.
    pub(crate) async fn await_truncation(
        &self,
        tables: impl IntoIterator<Item = TableId> + Clone,
        is_enough: impl Fn(WriteTime) -> bool,
        deadline: Deadline,
    ) -> Result<(), String> {
        let has_heard = || is_enough(self.state().last_truncation(tables.clone()));
        if has_heard() {
            return Ok(());
        }
        let heard = Box::pin(deadline.run(self.nodes.await_state(|_| has_heard())));
        heard
            .await
            .map_err(|_| "a node has yet to hear that the table was truncated".to_owned())
    }
}

/// Whether a table was emptied at that time or later, for batches of earlier versions, which name no truncation.
pub(crate) fn is_truncated_since(state: &ClusterState, table: TableId, time: Timestamp) -> bool {
    let here = truncated::read_static(
        &*state.system_cache,
        &truncated::Key {
            table_uuid: table.0,
        },
    )
    .ok()
    .flatten();
    Some(time) <= here.and_then(|row| row.truncated_at) || time <= state.truncation(table).into()
}
