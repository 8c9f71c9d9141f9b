//! Writes to strongly consistent tables: one operation for each partition, to the Raft leader of its tablet.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeInclusive};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{
    ColumnSet, ConditionalResult, ConditionalUpdate, CounterUpdate, Mutation, MutationsByPartition,
    PageLimit, Partitions, ReadCommand,
};
use cql_schema::Table;
use cql_types::{TableId, Token, WriteTime};
use futures_util::future::LocalBoxFuture;
use futures_util::{StreamExt as _, stream};
use node_replica::{NoResponse, ReadMode, RequestContext, ShardView, WriteCause, WriteError};
use node_strong::{AttemptBytes, Operation, Outcome, StrongClient};
use tokio::sync::oneshot;

use crate::abandoned::Abandoned;
use crate::background::BackgroundTasks;
use crate::strong_views::StrongViewWriter;
use crate::write::{CONCURRENCY, write_each};

/// An operation on one partition or tablet, with what its coordinator knew of the table.
pub(crate) struct StrongWrite {
    table: Arc<Table>,
    truncation: WriteTime,
    token: Token,
    operation: Operation,
}

impl StrongWrite {
    /// The operation that `of` makes of a mutation.
    pub(crate) fn new(
        state: &ShardView,
        mutation: Mutation,
        of: impl FnOnce(&Table, Mutation) -> Operation,
    ) -> Result<Self, WriteError> {
        let table = state
            .schema
            .table_by_id(mutation.table)
            .filter(|table| table.is_strongly_consistent);
        let table = table.ok_or_else(|| WriteError::no_table(mutation.table))?;
        Ok(Self::of(
            state,
            Arc::clone(table),
            mutation.token,
            of(table, mutation),
        ))
    }

    /// The writes of `mutations` and `lists`, which have one element for each partition.
    pub(crate) fn of_partitions(
        state: &ShardView,
        mutations: Vec<Mutation>,
        lists: Vec<ConditionalUpdate>,
    ) -> Result<Vec<Self>, WriteError> {
        let mut writes = Vec::with_capacity(mutations.len() + lists.len());
        for mutation in mutations {
            writes.push(Self::plain(state, mutation)?);
        }
        for update in lists {
            let table = state.schema.table_by_id(update.read.table);
            let table = table.ok_or_else(|| WriteError::no_table(update.read.table))?;
            let (table, token) = (Arc::clone(table), table.token(&update.key));
            writes.push(Self::conditional(state, table, token, Arc::new(update)));
        }
        Ok(writes)
    }

    /// A plain write, or an update of counters.
    pub(crate) fn plain(state: &ShardView, mutation: Mutation) -> Result<Self, WriteError> {
        Self::new(state, mutation, |table, mutation| {
            if table.is_counter() {
                Operation::Increment(CounterUpdate(mutation))
            } else {
                Operation::Write(mutation)
            }
        })
    }

    pub(crate) fn conditional(
        state: &ShardView,
        table: Arc<Table>,
        token: Token,
        update: Arc<ConditionalUpdate>,
    ) -> Self {
        Self::of(state, table, token, Operation::Conditional(update))
    }

    fn of(state: &ShardView, table: Arc<Table>, token: Token, operation: Operation) -> Self {
        Self {
            truncation: state.last_truncation([table.id]),
            table,
            token,
            operation,
        }
    }
}

/// One mutation for each partition, so that what a batch does to it takes one entry.
pub(crate) fn by_partition(mutations: Vec<Mutation>) -> Vec<Mutation> {
    if mutations.len() < 2 {
        return mutations;
    }
    let mut merged = MutationsByPartition::default();
    mutations
        .into_iter()
        .for_each(|mutation| merged.add(mutation));
    merged.finish().collect()
}

/// Submits the writes of one shard.
pub(crate) struct StrongWriter {
    pub(crate) client: Rc<StrongClient>,
    pub(crate) views: Rc<StrongViewWriter>,
    /// The transactions of clients. They hold no reference to this writer, so they end with it.
    transactions: BackgroundTasks,
    abandoned: Rc<Abandoned>,
}

impl StrongWriter {
    pub(crate) fn new(views: Rc<StrongViewWriter>) -> Self {
        Self {
            client: Rc::clone(&views.client),
            transactions: BackgroundTasks::new(views.local.tracer().clone()),
            abandoned: Rc::default(),
            views,
        }
    }

    /// Runs a transaction in a task of its own. A connection polls no request once its client has left, or while
    /// that does not read, and other clients would then wait for the locks.
    ///
    /// `request_bytes` measures what it holds of its request. That is called only if the client leaves.
    pub(crate) async fn run_as_task<T: 'static>(
        &self,
        transaction: LocalBoxFuture<'static, Result<T, WriteError>>,
        request_bytes: impl FnOnce() -> usize + 'static,
    ) -> Result<T, WriteError> {
        let ((mut sender, receiver), abandoned) = (oneshot::channel(), Rc::clone(&self.abandoned));
        let work = async move {
            let attempt = AttemptBytes::default();
            let mut transaction = pin!(attempt.clone().scope(transaction));
            tokio::select! {
                biased;
                result = &mut transaction => drop(sender.send(result)),
                () = sender.closed() => {
                    let request = request_bytes();
                    abandoned.finish(transaction, || request + attempt.get()).await;
                }
            }
        };
        let (name, scheduler) = ("transaction", &self.views.local.shard_client().scheduler);
        match scheduler.current() {
            None => self.transactions.spawn(name, work),
            Some(share) => {
                let work = Rc::clone(scheduler).scope(share, work);
                self.transactions.spawn(name, work);
            }
        }
        receiver.await.map_err(|_| NoResponse::Dropped)?
    }

    async fn submit(
        &self,
        write: StrongWrite,
        context: RequestContext,
    ) -> Result<Outcome, WriteError> {
        let StrongWrite {
            table,
            truncation,
            token,
            operation,
        } = write;
        let (target, operation) = ((&table, truncation), Arc::new(operation));
        let outcome = match self
            .client
            .submit(target, token, Arc::clone(&operation), context)
            .await
        {
            Err(WriteError::Unreachable(WriteCause::AffectsViews)) => {
                let (views, table) = (Rc::clone(&self.views), Arc::clone(&table));
                let measured = Arc::clone(&operation);
                let request_bytes = move || match &*measured {
                    Operation::Conditional(update) => update.encoded_len(),
                    other => other.write_bytes(),
                };
                let writing = async move {
                    let target = (&table, truncation);
                    views.submit(target, token, &operation, context).await
                };
                self.run_as_task(Box::pin(writing), request_bytes).await
            }
            other => other,
        };
        match outcome? {
            Outcome::Conditional(Err(error)) => {
                Err(WriteError::Rejected(WriteCause::Condition(error)))
            }
            outcome => Ok(outcome),
        }
    }

    /// Applies a conditional update if its conditions hold.
    pub(crate) async fn update(
        &self,
        write: StrongWrite,
        context: RequestContext,
    ) -> Result<ConditionalResult, WriteError> {
        match self.submit(write, context).await? {
            Outcome::Conditional(Ok(result)) => Ok(result),
            other => unreachable!("a conditional update got {other:?}"),
        }
    }

    /// Writes each partition by itself.
    pub(crate) async fn write(
        &self,
        writes: Vec<StrongWrite>,
        context: RequestContext,
    ) -> Result<(), WriteError> {
        match <[StrongWrite; 1]>::try_from(writes) {
            Ok([one]) => self.submit(one, context).await.map(drop),
            Err(several) => {
                let writes = several.into_iter().map(|write| self.submit(write, context));
                Box::pin(write_each(writes)).await
            }
        }
    }

    /// Commits a fence in the groups of some tokens, and waits for the transactions that were prepared before it.
    pub(crate) async fn fence(
        &self,
        table: &Arc<Table>,
        tokens: RangeInclusive<Token>,
        context: RequestContext,
    ) -> Result<(), WriteError> {
        let mut next = Some(*tokens.start());
        // More than once if the tablet has been split since.
        while let Some(first) = next.filter(|first| tokens.contains(first)) {
            let last = self.client.commit_fence(table, first, context).await?;
            let range = Partitions::Range {
                start: Bound::Included(first),
                end: Bound::Included(last),
            };
            // Only its barrier matters.
            let read = ReadCommand {
                columns: ColumnSet::new(),
                page: PageLimit {
                    rows: 1,
                    visits: 2,
                    ..PageLimit::NONE
                },
                ..ReadCommand::all_of(table, range, self.views.clock.expiry_seconds())
            };
            let read = self
                .client
                .read(table, &read, ReadMode::Paged, context)
                .await;
            read.map_err(|why| {
                WriteError::Unreachable(WriteCause::Remote(why.to_string().into()))
            })?;
            next = last.next();
        }
        Ok(())
    }

    /// A write time for each mutation, which the log of its tablet has committed: earlier writes are below it, and later ones
    /// above, whatever the clocks say.
    pub(crate) async fn reserve_times(
        &self,
        state: &ShardView,
        mutations: &[Mutation],
        context: RequestContext,
    ) -> Result<BTreeMap<(TableId, Token), WriteTime>, WriteError> {
        let mut tablets = BTreeMap::<_, BTreeSet<Token>>::new();
        for one in mutations {
            let route = state.route(one.table);
            let route = route.ok_or_else(|| WriteError::no_table(one.table))?;
            let tablet = (one.table, route.tablet(one.token).last_token);
            tablets.entry(tablet).or_default().insert(one.token);
        }
        let reserve = async |((id, _), mut tokens): ((TableId, Token), BTreeSet<Token>)| {
            let table = state.schema.table_by_id(id);
            let (table, mut times) = (table.ok_or_else(|| WriteError::no_table(id))?, Vec::new());
            // More than once if the tablet has been split since this state.
            while let Some(&token) = tokens.first() {
                let advance = Operation::Advance(WriteTime::MIN);
                let advance = StrongWrite::of(state, Arc::clone(table), token, advance);
                let (time, last) = match self.submit(advance, context).await? {
                    Outcome::Covered(time, last) => (time, last.max(token)),
                    other => unreachable!("the reservation of a write time got {other:?}"),
                };
                let covered = tokens.extract_if(..=last, |_| true);
                times.extend(covered.map(|token| ((id, token), time)));
            }
            Ok::<_, WriteError>(times)
        };
        let mut results = stream::iter(tablets)
            .map(reserve)
            .buffer_unordered(CONCURRENCY);
        let mut times = BTreeMap::new();
        while let Some(result) = results.next().await {
            times.extend(result?);
        }
        Ok(times)
    }

    /// A write time that is not before any write that the tablets of some mutations have acknowledged, whatever the clocks say.
    pub(crate) async fn last_write_time(
        &self,
        state: &ShardView,
        mutations: &[Mutation],
        context: RequestContext,
    ) -> Result<WriteTime, WriteError> {
        let (mut lowest, mut last) = (BTreeMap::new(), WriteTime::MIN);
        for &Mutation {
            table: id, token, ..
        } in mutations
        {
            let (table, route) = state
                .schema
                .table_by_id(id)
                .zip(state.route(id))
                .ok_or_else(|| WriteError::no_table(id))?;
            last = table
                .void()
                .iter()
                .map(|(_, until)| *until)
                .fold(last, Ord::max);
            let (_, known) = lowest
                .entry((id, route.tablet(token).last_token))
                .or_insert((table, token));
            *known = token.min(*known);
        }
        let barriers = lowest.into_values().map(|(table, token)| {
            StrongWrite::of(state, Arc::clone(table), token, Operation::Barrier)
        });
        let mut results = stream::iter(barriers)
            .map(|barrier| self.submit(barrier, context))
            .buffer_unordered(CONCURRENCY);
        while let Some(result) = results.next().await {
            match result? {
                Outcome::Time(time) => last = last.max(time),
                other => unreachable!("a barrier got {other:?}"),
            }
        }
        Ok(last)
    }
}
