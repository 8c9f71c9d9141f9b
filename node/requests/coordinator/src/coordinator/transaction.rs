//! Transactions on strongly consistent tables.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::{ConditionalUpdate, Mutation, ReadResult, UniqueLookup};
use cql_schema::Table;
use cql_types::{Consistency, HostId, Token};
use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterFeature;
use node_env::Deadline;
use node_replica::{RequestContext, ShardView, WriteError};
use node_strong::{Evaluation, ForwardedRequest, LockSet, TransactionLimits};

use super::Coordinator;
use crate::paxos::CasError;
use crate::strong_write::by_partition;

/// How a transaction is run.
#[derive(Debug, Clone, Copy)]
pub struct TransactionOptions {
    /// The level that errors report. A transaction always needs a majority of each tablet.
    pub level: Consistency,
    /// It replaces the timeout of conditional writes.
    pub timeout: Option<Duration>,
    /// How much of the timeout the request has spent in a queue.
    pub waited: Duration,
    /// Whether the response also waits until the leaders have applied the writes, as that to a plain write does.
    pub awaits_apply: bool,
    /// How large it may be. One with lookups always has the ordinary limits.
    pub limits: TransactionLimits,
}

impl Coordinator {
    fn transaction_context(
        &self,
        state: &ShardView,
        options: TransactionOptions,
    ) -> RequestContext {
        let timeout = (options.timeout).unwrap_or_else(|| self.options.get().cas_timeout());
        let deadline = Deadline::after(timeout.saturating_sub(options.waited));
        RequestContext::new(state, options.level, deadline)
    }

    /// Whether the leaders of a table can [evaluate transactions](Self::transact_on_leader). Views need locks.
    #[must_use]
    pub fn can_transact_on_leader(state: &ShardView, table: &Table) -> bool {
        state.feature_enabled(ClusterFeature::Transactions)
            && state.feature_enabled(ClusterFeature::DataFormat6)
            && state
                .route(table.id)
                .is_some_and(|route| route.strong_views().is_empty())
    }

    /// Runs a transaction on one partition in one round trip. Without a result it has had no effect, and must
    /// [run with locks](Self::transact).
    pub fn transact_on_leader(
        &self,
        state: &ShardView,
        table: Arc<Table>,
        update: ConditionalUpdate,
        options: TransactionOptions,
    ) -> LocalBoxFuture<'static, Option<Result<Evaluation, CasError>>> {
        let context = self.transaction_context(state, options);
        self.local.tracer().note_table(table.id);
        let (client, update) = (Rc::clone(&self.strong.client), Arc::new(update));
        Box::pin(async move {
            let result = client.transact_on_leader(&table, update, context).await?;
            Some(result.map_err(CasError::of_single_call))
        })
    }

    /// [Forwards](node_strong::StrongClient::forward) the statement of a transaction on one partition to its leader.
    /// Without a result it has had no effect, and must [run with locks](Self::transact).
    pub fn forward_transaction(
        &self,
        state: &ShardView,
        leader: HostId,
        (table, token): (Arc<Table>, Token),
        statement: Vec<u8>,
        options: TransactionOptions,
    ) -> LocalBoxFuture<'static, Option<Result<Bytes, CasError>>> {
        let deadline = self.transaction_context(state, options).deadline;
        self.local.tracer().note_table(table.id);
        let client = Rc::clone(&self.strong.client);
        Box::pin(async move {
            let forwarding = client.forward(leader, (&*table, token), statement, deadline);
            let result = forwarding.await?;
            Some(result.map_err(CasError::of_single_call))
        })
    }

    /// Makes one attempt of a transaction that another node has forwarded. `evaluate` may decline it.
    /// Without a result it has had no effect.
    ///
    /// # Errors
    /// It may have been applied.
    pub fn transact_forwarded<T: 'static>(
        &self,
        request: &ForwardedRequest,
        locks: LockSet,
        evaluate: impl FnOnce(Vec<ReadResult>) -> Option<(T, Vec<Mutation>)> + 'static,
    ) -> LocalBoxFuture<'static, Result<Option<T>, WriteError>> {
        let context = RequestContext::new(&self.state(), Consistency::Serial, request.deadline);
        let (lock_deadline, bytes) = (request.lock_deadline, request.statement.len());
        let (strong, writer) = (Rc::clone(&self.strong), Rc::clone(&self.strong.views));
        let transaction = Box::pin(async move {
            let body = |rows: Vec<ReadResult>| {
                evaluate(rows).map(|(result, mutations)| (result, by_partition(mutations)))
            };
            writer
                .transact_once(&locks, context, lock_deadline, body)
                .await
        });
        Box::pin(async move { strong.run_as_task(transaction, move || bytes).await })
    }

    /// Runs a transaction. `evaluate` gets the result of each read and then of each lookup, once for each attempt; see
    /// [`StrongClient::transact`](node_strong::StrongClient::transact) for what it returns.
    /// `request_bytes` measures what `evaluate` holds, if the client disconnects.
    /// The transaction's timeout begins now, but nothing is sent until the future is polled.
    ///
    /// # Errors
    /// [`CasError`] says whether it may have been applied.
    pub fn transact<T: 'static>(
        &self,
        state: &ShardView,
        (locks, lookups): (LockSet, Vec<UniqueLookup>),
        options: TransactionOptions,
        request_bytes: impl FnOnce() -> usize + 'static,
        mut evaluate: impl FnMut(Vec<ReadResult>) -> (T, Vec<Mutation>) + 'static,
    ) -> LocalBoxFuture<'static, Result<T, CasError>> {
        let read = locks.reads.iter().map(|(table, _)| table);
        let read = read.chain(lookups.iter().map(|lookup| &lookup.table));
        for table in read.chain(locks.writes.iter().map(|(table, _)| table)) {
            self.local.tracer().note_table(table.id);
        }
        let context = self.transaction_context(state, options);
        let (strong, writer) = (Rc::clone(&self.strong), Rc::clone(&self.strong.views));
        let transaction = Box::pin(async move {
            let body = |rows| {
                let (result, mutations) = evaluate(rows);
                (result, by_partition(mutations))
            };
            if lookups.is_empty() {
                return writer
                    .transact(
                        (&locks, options.limits),
                        context,
                        options.awaits_apply,
                        body,
                    )
                    .await;
            }
            let locks = (&locks, lookups.as_slice());
            Box::pin(writer.transact_with_lookups(locks, context, options.awaits_apply, body)).await
        });
        Box::pin(async move {
            let result = strong.run_as_task(transaction, request_bytes).await;
            result.map_err(CasError::of_single_call)
        })
    }
}
