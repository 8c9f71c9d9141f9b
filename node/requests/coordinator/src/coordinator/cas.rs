//! Executes the [path](CasPath) of a conditional update.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::ConditionalUpdate;
use cql_schema::Table;
use cql_types::Token;
use node_env::Deadline;
use node_replica::{Fallback, RequestContext, ShardView};

use super::Coordinator;
use crate::paxos::{CasError, CasOptions, CasOutcome, Partition, PendingCas};
use crate::plan::{CasPath, plan_cas};
use crate::strong_write::StrongWrite;

impl Coordinator {
    /// The path that [`Coordinator::cas`] takes for the partition at `token`.
    #[must_use]
    pub fn plan_cas(&self, state: &ShardView, table: &Table, token: Token) -> CasPath {
        plan_cas(self.planner(state), table, token)
    }

    /// Applies an update if its conditions hold.
    ///
    /// # Errors
    /// [`CasError`] says whether it may have been applied.
    pub fn cas(
        &self,
        state: &ShardView,
        table: Arc<Table>,
        update: Arc<ConditionalUpdate>,
        options: CasOptions,
    ) -> Result<CasOutcome, CasError> {
        self.local.tracer().note_table(table.id);
        options.check_levels().map_err(CasError::Refused)?;
        let partition = Partition::new(table, update.key.clone());
        let path = self.plan_cas(state, &partition.table, partition.token);
        self.local.note_path(&path);
        let paxos = &self.paxos;
        if path != CasPath::Raft {
            let checked = paxos.check(state, &partition, &update, &options);
            checked.map_err(CasError::Refused)?;
        }
        let deadline = || {
            let timeout = options.timeout;
            let timeout = timeout.unwrap_or_else(|| self.options.get().cas_timeout());
            Deadline::after(timeout.saturating_sub(options.waited))
        };
        let pending: PendingCas = match path {
            CasPath::Inline(_) => {
                if let Some(outcome) = paxos.update_inline(state, &partition, &update)? {
                    return Ok(outcome);
                }
                self.local
                    .note_fallback(CasPath::OnlyReplica, Fallback::UpdateMustWait);
                paxos.update_on_only_replica(partition, update, options, deadline())
            }
            CasPath::OnlyReplica => {
                paxos.update_on_only_replica(partition, update, options, deadline())
            }
            CasPath::Paxos => paxos.update(partition, update, options, deadline()),
            CasPath::Raft => {
                let context = RequestContext::new(state, options.serial, deadline());
                let write =
                    StrongWrite::conditional(state, partition.table, partition.token, update);
                let writer = Rc::clone(&self.strong);
                Box::pin(async move {
                    let result = writer.update(write, context).await;
                    result.map_err(CasError::of_single_call)
                })
            }
        };
        Ok(CasOutcome::Pending(pending))
    }
}
