//! Conditional updates: on the only replica if there is just one, and by Paxos otherwise.

use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{ConditionalResult, ConditionalUpdate, Mutation, cdc};
use cql_types::Consistency;
use node_cluster::ClusterFeature;
use node_env::Deadline;
use node_replica::{
    Fallback, FencingToken, LogPosition, Operation, ShardView, Update, Updated, WriteCause,
    WriteError,
};

use super::attempt::{Decided, Goal};
use super::error::CasError;
use super::round::Acceptors;
use super::service::{CasOptions, Partition, Paxos};
use super::transaction::Transaction;
use crate::plan::{CasPath, SHORT_WRITE_BYTES, check_view_keys};
use crate::quorum::{Quorum, check_single_replica};

/// A conditional update in flight; its result is durable.
pub type PendingCas = Pin<Box<dyn Future<Output = Result<ConditionalResult, CasError>>>>;

/// The outcome of a conditional update.
pub enum CasOutcome {
    /// Done on this shard; the result holds when this position of the shard's log is durable.
    Local(ConditionalResult, LogPosition),
    /// In flight.
    Pending(PendingCas),
}

impl Paxos {
    /// Decides an update in this poll, on the shard that is its only replica; `None` if nothing was
    /// done, because it must wait.
    pub(crate) fn update_inline(
        &self,
        state: &ShardView,
        partition: &Partition,
        conditional: &Arc<ConditionalUpdate>,
    ) -> Result<Option<CasOutcome>, CasError> {
        self.local
            .note(|| "Evaluating the conditions on the only replica".to_owned());
        let Partition { table, key, token } = partition.clone();
        let update = Update {
            table,
            key,
            token,
            fencing_token: FencingToken::Planned(state.time()),
            operation: Operation::Conditional(Arc::clone(conditional)),
        };
        match self.local.replica().update_now(&update) {
            Ok(Some((Updated::Conditional(Some(result)), position))) => {
                Ok(Some(CasOutcome::Local(result, position)))
            }
            Ok(_) | Err(WriteError::Stale) => Ok(None),
            Err(error) => Err(CasError::of_single_call(error)),
        }
    }

    /// Has the only replica decide an update, and falls back to Paxos if that cannot.
    pub(crate) fn update_on_only_replica(
        self: &Rc<Self>,
        partition: Partition,
        conditional: Arc<ConditionalUpdate>,
        options: CasOptions,
        deadline: Deadline,
    ) -> PendingCas {
        let paxos = Rc::clone(self);
        Box::pin(async move {
            // The tablet may have got a second replica since the update was planned.
            let route = paxos.local.state().route(partition.table.id);
            if route.is_some_and(|route| route.replica_sets(partition.token).is_single) {
                let sending =
                    paxos.update_only_replica(&partition, &conditional, &options, deadline);
                if let Some(result) = sending.await? {
                    return Ok(result);
                }
            }
            paxos
                .local
                .note_fallback(CasPath::Paxos, Fallback::NeedsPaxos);
            paxos
                .update(partition, conditional, options, deadline)
                .await
        })
    }

    /// Decides an update by Paxos.
    pub(crate) fn update(
        self: &Rc<Self>,
        partition: Partition,
        conditional: Arc<ConditionalUpdate>,
        options: CasOptions,
        deadline: Deadline,
    ) -> PendingCas {
        let paxos = Rc::clone(self);
        Box::pin(async move {
            paxos
                .update_replicas(&partition, &conditional, &options, deadline)
                .await
        })
    }

    /// Refuses what could be decided but not committed.
    pub(crate) fn check(
        &self,
        state: &ShardView,
        partition: &Partition,
        conditional: &ConditionalUpdate,
        options: &CasOptions,
    ) -> Result<(), WriteError> {
        let table = &partition.table;
        if !state.feature_enabled(ClusterFeature::LightweightTransactions) {
            return Err(WriteError::Rejected(WriteCause::PaxosDisabled));
        }
        let bytes = conditional.write_bytes();
        self.check_size(partition, bytes)?;
        if bytes + partition.key.as_bytes().len() >= SHORT_WRITE_BYTES
            && let Some(route) = state
                .route(table.id)
                .filter(|route| !route.views().is_empty())
        {
            check_view_keys(
                &route,
                &Mutation::new(table, partition.key.clone(), conditional.update.clone()),
            )?;
        }
        if !state.has_remote_replicas(table.id) {
            return [options.serial, options.commit]
                .into_iter()
                .try_for_each(|level| check_single_replica(state, table, level))
                .map_err(WriteError::Unavailable);
        }
        if options.commit == Consistency::Any {
            return Ok(());
        }
        // The acceptors are checked first, as Cassandra does, but only when the commit would fail anyway.
        let quorum = Quorum::for_write(state, table, options.commit, partition.token)
            .ok_or_else(|| WriteError::no_table(table.id))?;
        self.writer
            .check_available(state, &quorum)
            .or_else(|error| {
                Acceptors::new(self, partition, options.serial, Deadline::never()).and(Err(error))
            })
    }

    async fn update_replicas(
        self: &Rc<Self>,
        partition: &Partition,
        conditional: &Arc<ConditionalUpdate>,
        options: &CasOptions,
        deadline: Deadline,
    ) -> Result<ConditionalResult, CasError> {
        let short_read = Some(Arc::new(
            cdc::widen(&partition.table, conditional).into_owned(),
        ));
        match Transaction::new(self, partition, options, deadline)
            .run(Goal::Write(conditional), short_read)
            .await?
        {
            Decided::Applied {
                has_newer_cells,
                commit,
            } => {
                // The archive has only commits, so it would date a write too late that was acknowledged without one.
                if options.commit != Consistency::Any || self.local.replica().store().is_archived()
                {
                    commit.await.map_err(CasError::Commit)?;
                }
                Ok(ConditionalResult::Applied { has_newer_cells })
            }
            Decided::NotApplied(Ok(rows)) => Ok(ConditionalResult::NotApplied(rows)),
            Decided::NotApplied(Err(error)) => Err(CasError::Refused(WriteError::Rejected(
                WriteCause::Condition(error),
            ))),
            Decided::Read(_) | Decided::Settled => unreachable!("a write ended as a read"),
        }
    }

    /// `None` if nothing was done, and it takes Paxos.
    async fn update_only_replica(
        &self,
        partition: &Partition,
        conditional: &Arc<ConditionalUpdate>,
        options: &CasOptions,
        deadline: Deadline,
    ) -> Result<Option<ConditionalResult>, CasError> {
        let acceptors =
            Acceptors::new(self, partition, options.serial, deadline).map_err(CasError::Refused)?;
        if acceptors.is_fenced() {
            return Err(CasError::Refused(WriteError::standby_changed()));
        }
        let Some(host) = acceptors.quorum.voters().next() else {
            unreachable!("a majority is alive, but has no members")
        };
        self.local
            .note(|| "Sending the conditional update to the only replica".to_owned());
        let call = acceptors.update(Operation::Conditional(Arc::clone(conditional)));
        let response = deadline.run(self.remote.update(host, &call)).await;
        match response.unwrap_or_else(|late| Err(WriteError::Unknown(WriteCause::Deadline(late)))) {
            Ok(Updated::Conditional(result)) => Ok(result),
            Ok(other @ (Updated::Vote(_) | Updated::Totals(_))) => {
                unreachable!("a conditional update got {other:?}")
            }
            // Paxos waits for the newer state.
            Err(WriteError::Stale) => Ok(None),
            Err(error) => Err(CasError::of_single_call(error)),
        }
    }
}
