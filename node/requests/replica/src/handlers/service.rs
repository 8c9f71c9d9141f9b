//! The state that the handlers share, and how they catch up with a coordinator that has a newer schema or truncation.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_schema::Table;
use cql_types::{ShardId, TableId, WriteTime};
use node_env::{Deadline, InjectedBugs, NodeClock, injected_bug};

use crate::error::{FetchError, NoResponse, ReadCause, ReadError, ReplicaBehind, WriteError};
use crate::fencing::Fence;
use crate::known_columns::SCHEMA_TIMEOUT;
use crate::local_shards::LocalShards;
use crate::truncation::{refers_to_dropped_table, tables_of};

/// Serves the requests of coordinators on one shard.
pub struct ReplicaService {
    /// Executes them.
    pub local: Rc<LocalShards>,
    /// The node's clock.
    pub clock: Arc<NodeClock>,
    /// Counts a hint that is discarded instead of applied.
    pub on_hint_discarded: Box<dyn Fn()>,
    /// For simulations only.
    pub bugs: InjectedBugs,
}

impl ReplicaService {
    /// Counts a request as forwarded if its partitions have one `owner`, and that is another shard.
    pub(super) fn count_forwarded(&self, owner: Option<ShardId>) {
        if owner.is_some_and(|owner| owner != self.local.shard()) {
            self.local.replica().counters().forwarded.add(1);
        }
    }

    /// Waits until this node knows the tables of a write, and the truncation that it names.
    pub(super) async fn admit_write(
        &self,
        fence: Fence,
        mutations: &[Mutation],
        deadline: Deadline,
    ) -> Result<(), ReplicaBehind> {
        for table in tables_of(mutations) {
            self.await_table(table, deadline).await?;
        }
        self.await_truncation(
            tables_of(mutations),
            |known| Some(known) >= fence.truncation,
            deadline,
        )
        .await
    }

    /// Waits until this node knows all that a batchlog entry depends on. So a table that it does not know at the replay was
    /// dropped, and no recovery takes back the truncation or a column of the entry.
    pub(super) async fn admit_batch(
        &self,
        truncation: WriteTime,
        batch: &[Mutation],
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        for table in tables_of(batch) {
            self.await_table(table, deadline).await?;
        }
        let is_enough = |known| known >= truncation || injected_bug!(self.bugs, StoreAheadOfGroup0);
        self.await_truncation(tables_of(batch), is_enough, deadline)
            .await?;
        Ok(self.local.replica().await_columns(batch).await?)
    }

    /// The table of a request, once this node knows it and the truncation that the request names.
    pub(super) async fn admit_read(
        &self,
        table: TableId,
        named: WriteTime,
        deadline: Deadline,
    ) -> Result<Arc<Table>, ReadError> {
        // It may have waited long for its first turn.
        if deadline.has_passed() {
            return Err(ReadError::Timeout(
                FetchError::NoResponse(NoResponse::TimedOut).into(),
            ));
        }
        let failed = |behind| ReadError::Failed(ReadCause::Behind(behind));
        let table = self.await_table(table, deadline).await.map_err(failed)?;
        let applied = self.await_truncation([table.id], |known| known >= named, deadline);
        applied
            .await
            .map_err(|behind| ReadError::Timeout(ReadCause::Behind(behind)))?;
        // The one that was waited for may have been the creation of another table with this id.
        let state = self.local.state();
        let current = state.schema.table_by_id(table.id);
        let current = current.filter(|_| !refers_to_dropped_table(&state, table.id, named));
        current
            .cloned()
            .ok_or_else(|| failed(ReplicaBehind::Table(table.id)))
    }

    /// A table that another node asks about, which may be ahead of this one by a change or two.
    ///
    /// # Errors
    /// This node does not hear of it soon. It cannot tell whether it lags or the table is gone.
    pub(super) async fn await_table(
        &self,
        table: TableId,
        deadline: Deadline,
    ) -> Result<Arc<Table>, ReplicaBehind> {
        let find = || self.local.state().schema.table_by_id(table).cloned();
        if let Some(table) = find() {
            return Ok(table);
        }
        let applied = self
            .local
            .await_state(|state| state.schema.table_by_id(table).is_some());
        let _timed_out = Deadline::after(SCHEMA_TIMEOUT)
            .or_earlier(deadline)
            .run(applied)
            .await;
        find().ok_or(ReplicaBehind::Table(table))
    }

    /// Waits until the last truncation of these tables is recent enough.
    ///
    /// # Errors
    /// This node does not hear of one in time.
    async fn await_truncation(
        &self,
        tables: impl IntoIterator<Item = TableId> + Clone,
        is_enough: impl Fn(WriteTime) -> bool,
        deadline: Deadline,
    ) -> Result<(), ReplicaBehind> {
        let is_applied = || is_enough(self.local.state().last_truncation(tables.clone()));
        if is_applied() {
            return Ok(());
        }
        let applied = Box::pin(deadline.run(self.local.await_state(|_| is_applied())));
        applied.await.map_err(|_| ReplicaBehind::Truncation)
    }
}
