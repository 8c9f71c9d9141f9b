//! The coordinator's entry points for writes to strongly consistent tables.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{ConditionalUpdate, Mutation};
use cql_schema::Table;
use cql_types::Consistency;
use node_env::Deadline;
use node_replica::{ShardView, WriteCause, WriteError};

use super::Coordinator;
use crate::options::RequestOptions;
use crate::paxos::{CasError, CasOptions, CasOutcome};
use crate::strong_write::{StrongWrite, by_partition};
use crate::write::WriteOutcome;

impl Coordinator {
    /// Writes to strongly consistent tables. `lists` change lists by what these hold, in other partitions than `mutations`.
    /// `logged` asks for all or nothing.
    ///
    /// # Errors
    /// [`WriteError`] says whether anything may have been written.
    pub fn write_strong(
        &self,
        state: &Rc<ShardView>,
        mutations: Vec<Mutation>,
        lists: Vec<ConditionalUpdate>,
        RequestOptions { level, timeout }: RequestOptions,
        logged: bool,
    ) -> Result<WriteOutcome, WriteError> {
        if matches!(level, Consistency::Serial | Consistency::LocalSerial) {
            return Err(WriteError::Rejected(WriteCause::SerialConsistency));
        }
        let deadline = Deadline::after(timeout.unwrap_or_else(|| self.options.get().write_timeout));
        let mutations = by_partition(mutations);
        if logged && mutations.len() + lists.len() > 1 {
            if !lists.is_empty() {
                return Err(WriteError::Rejected(WriteCause::ListsInLoggedBatch));
            }
            let (batchlog, state) = (Rc::clone(&self.batchlog), Rc::clone(state));
            return Ok(WriteOutcome::Pending(Box::pin(async move {
                batchlog
                    .write_strong(&state, mutations, level, deadline)
                    .await
            })));
        }
        let mut writes = Vec::with_capacity(mutations.len() + lists.len());
        for mutation in mutations {
            self.local.tracer().note_table(mutation.table);
            writes.push(StrongWrite::plain(state, mutation)?);
        }
        for update in lists {
            let table = state
                .schema
                .table_by_id(update.read.table)
                .ok_or_else(|| WriteError::no_table(update.read.table))?;
            writes.push(StrongWrite::conditional(
                state,
                Arc::clone(table),
                Arc::new(update),
            ));
        }
        let writer = Rc::clone(&self.strong);
        Ok(WriteOutcome::Pending(Box::pin(async move {
            writer.write(writes, level, deadline).await
        })))
    }

    /// Applies an update if its conditions hold: in one Raft round if its table is strongly consistent, and by Paxos otherwise.
    ///
    /// # Errors
    /// [`CasError`] says whether it may have been applied.
    pub fn update(
        &self,
        state: &ShardView,
        table: Arc<Table>,
        update: Arc<ConditionalUpdate>,
        options: CasOptions,
    ) -> Result<CasOutcome, CasError> {
        if !table.is_strongly_consistent {
            return self.paxos.update(state, table, update, options);
        }
        options.check_levels().map_err(CasError::Refused)?;
        self.local.tracer().note_table(table.id);
        let deadline = Deadline::after(
            options
                .timeout
                .unwrap_or_else(|| self.options.get().cas_timeout()),
        );
        let (writer, write) = (
            Rc::clone(&self.strong),
            StrongWrite::conditional(state, table, update),
        );
        Ok(CasOutcome::Pending(Box::pin(async move {
            writer
                .update(write, options.serial, deadline)
                .await
                .map_err(CasError::of_single_call)
        })))
    }
}
