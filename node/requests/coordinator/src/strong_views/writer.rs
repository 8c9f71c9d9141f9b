//! Runs writes and transactions together with their view updates.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{ConditionalResult, ConditionalUpdate, Mutation, ReadResult, UniqueLookup};
use cql_schema::Table;
use cql_types::{TableId, Token, WriteTime};
use node_env::{Deadline, NodeClock};
use node_replica::{LocalShards, RequestContext, Route, WriteCause, WriteError};
use node_strong::{
    Interrupted, LockSet, Operation, Outcome, StrongClient, Transaction, TransactionLimits,
};

use super::changes::{ViewChanges, Violation, check_rebuilt, read_of_old_rows};
use super::lookups::Lookups;
use super::replay::{missed_part, read_stored};
use crate::cdc::capture_transaction;
use crate::remote_replicas::RemoteReplicas;

/// The base rows that a mutation changes, with the route whose views they were read for.
type OldRows = (Rc<Route>, ReadResult);

/// What one attempt wants to write to base tables.
struct Evaluated<'l, T> {
    result: T,
    /// There is at most one for each partition.
    mutations: Vec<Mutation>,
    /// Those of the only mutation, if they came with its lock.
    old_rows: Option<OldRows>,
    /// What it has assumed of unique indexes.
    lookups: Lookups<'l>,
}

/// Adds the updates of strongly consistent views to the transactions of one shard.
pub(crate) struct StrongViewWriter {
    pub(crate) client: Rc<StrongClient>,
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) clock: Arc<NodeClock>,
}

impl StrongViewWriter {
    /// Runs a transaction on base tables. `evaluate` returns at most one mutation for each partition.
    pub(crate) async fn transact<T>(
        &self,
        (locks, limits): (&LockSet, TransactionLimits),
        context: RequestContext,
        awaits_apply: bool,
        mut evaluate: impl FnMut(Vec<ReadResult>) -> (T, Vec<Mutation>),
    ) -> Result<T, WriteError> {
        let body = async |transaction: &mut Transaction| {
            transaction.set_limits(limits);
            let (result, mutations) = evaluate(transaction.lock_or_confirm(locks).await?);
            Ok(Evaluated {
                result,
                mutations,
                old_rows: None,
                lookups: Lookups::default(),
            })
        };
        self.run(context, awaits_apply, body).await
    }

    /// As [`Self::transact`], with reads by unique indexes. Their results follow the others.
    pub(crate) async fn transact_with_lookups<T>(
        &self,
        (locks, lookups): (&LockSet, &[UniqueLookup]),
        context: RequestContext,
        awaits_apply: bool,
        mut evaluate: impl FnMut(Vec<ReadResult>) -> (T, Vec<Mutation>),
    ) -> Result<T, WriteError> {
        let body = async |transaction: &mut Transaction| {
            let mut lookups = Lookups::new(lookups);
            lookups.check_built(&self.local.state())?;
            let (result, mutations) = evaluate(lookups.lock_rows(transaction, locks).await?);
            Ok(Evaluated {
                result,
                mutations,
                old_rows: None,
                lookups,
            })
        };
        self.run(context, awaits_apply, body).await
    }

    /// Makes [one attempt](StrongClient::transact_once) of a transaction that affects no views. `evaluate` may decline it.
    pub(crate) async fn transact_once<T>(
        &self,
        locks: &LockSet,
        context: RequestContext,
        lock_deadline: Deadline,
        evaluate: impl FnOnce(Vec<ReadResult>) -> Option<(T, Vec<Mutation>)>,
    ) -> Result<Option<T>, WriteError> {
        let body = async move |transaction: &mut Transaction| {
            let evaluated = evaluate(transaction.lock(locks).await?);
            let Some((result, mut mutations)) = evaluated else {
                return Err(Interrupted::Retry);
            };
            if self.has_views(&mutations) {
                return Err(Interrupted::Retry);
            }
            let is_captured = self.local.state().captures_any(&mutations);
            if is_captured {
                let now = self.clock.expiry_seconds();
                let capturing = capture_transaction(&self.local, transaction, &mut mutations, now);
                Box::pin(capturing).await?;
            }
            Ok((result, mutations))
        };
        let client = &self.client;
        client.transact_once(context, lock_deadline, body).await
    }

    /// Runs a write that [affects views](Operation::affects_views) as a transaction, in place of [`StrongClient::submit`].
    pub(crate) async fn submit(
        &self,
        (table, truncation): (&Arc<Table>, WriteTime),
        token: Token,
        operation: &Operation,
        context: RequestContext,
    ) -> Result<Outcome, WriteError> {
        self.local
            .note(|| "Writing in a transaction with the views of the table".to_owned());
        if let Operation::Replay(part) = operation {
            return Box::pin(self.replay((table, truncation), part, context)).await;
        }
        let body = async |transaction: &mut Transaction| {
            self.evaluate(transaction, (table, token), operation).await
        };
        self.run(context, true, body).await
    }

    /// The present definition of a table, and its route. Leaders refuse an attempt that began before a newer one.
    fn current(&self, table: &Table) -> Result<(Arc<Table>, Rc<Route>), Interrupted> {
        let state = self.local.state();
        let route = state
            .route(table.id)
            .filter(|route| !route.has_replaced(table));
        let found = state.schema.table_by_id(table.id).cloned().zip(route);
        found.ok_or_else(|| Interrupted::Failed(WriteError::no_table(table.id)))
    }

    async fn evaluate(
        &self,
        transaction: &mut Transaction,
        (table, token): (&Table, Token),
        operation: &Operation,
    ) -> Result<Evaluated<'static, Outcome>, Interrupted> {
        let (admitted, (table, route)) = (table, self.current(table)?);
        if route.has_fenced(admitted) {
            return Err(Interrupted::Failed(WriteError::standby_changed()));
        }
        let (key, update, conditional) = match operation {
            Operation::Write(write) => (&write.key, write.update.clone(), None),
            // Its tablet has committed the logged time, so the commit time is above it.
            Operation::Logged(part, time) => (&part.key, part.update.delayed(-time.0), None),
            Operation::Conditional(one) => (&one.key, one.update.clone(), Some(one)),
            other => unreachable!("{other:?} is no write to a table with views"),
        };
        let now = self.clock.expiry_seconds();
        // What a list change or a calculation writes is known only after its own read.
        let old_read = read_of_old_rows(route.strong_views(), key, &update, now)
            .filter(|_| conditional.is_none_or(|one| !one.has_dependent_changes()));
        let reads = conditional
            .map(|one| one.read.clone())
            .into_iter()
            .chain(old_read);
        let locks = LockSet {
            reads: reads.map(|read| (Arc::clone(&table), read)).collect(),
            writes: vec![(Arc::clone(&table), token)],
            queue_max: None,
        };
        let locking = transaction.lock_with_expired(&locks, usize::from(conditional.is_some()));
        let mut found = locking.await?.into_iter();
        let evaluated = conditional.map(|one| {
            one.evaluate(
                &table,
                found.next().unwrap_or_default(),
                ConditionalUpdate::UNASSIGNED,
            )
        });
        let (result, update) = match evaluated {
            None => (Outcome::Done, Some(update)),
            Some(Ok((_, Some(update)))) => {
                let applied = ConditionalResult::Applied {
                    has_newer_cells: false,
                };
                (Outcome::Conditional(Ok(applied)), Some(update))
            }
            Some(other) => (Outcome::Conditional(other.map(|(result, _)| result)), None),
        };
        let update = update.filter(|update| !update.is_empty());
        Ok(Evaluated {
            result,
            mutations: Vec::from_iter(
                update.map(|update| Mutation::new(&table, key.clone(), update)),
            ),
            old_rows: found.next().map(|rows| (route, rows)),
            lookups: Lookups::default(),
        })
    }

    /// Completes a part of a batch that was logged before its table had the view or CDC.
    async fn replay(
        &self,
        (table, truncation): (&Table, WriteTime),
        part: &Mutation,
        context: RequestContext,
    ) -> Result<Outcome, WriteError> {
        let body = async |transaction: &mut Transaction| {
            let ((table, route), mut locks) = (self.current(table)?, LockSet::default());
            locks.writes.push((Arc::clone(&table), part.token));
            transaction.lock(&locks).await?;
            let (state, now) = (self.local.state(), self.clock.expiry_seconds());
            let stored = read_stored(
                (&self.client, &self.remote),
                &state,
                (&table, part),
                context,
            )
            .await?;
            let missed = Some(missed_part(&table, &stored, &part.update, now))
                .filter(|missed| !missed.is_empty() && route.truncation() <= truncation);
            Ok(Evaluated {
                result: Outcome::Done,
                mutations: Vec::from_iter(
                    missed.map(|missed| Mutation::new(&table, part.key.clone(), missed)),
                ),
                old_rows: None,
                lookups: Lookups::default(),
            })
        };
        match self.run(context, true, body).await {
            // No later attempt would succeed either, and the entry would hold up repairs.
            Err(WriteError::Rejected(error))
                if !matches!(
                    error,
                    WriteCause::NoTable(_)
                        | WriteCause::CdcTooLarge(..)
                        | WriteCause::UniqueIndexNotRebuilt(_)
                        | WriteCause::StandbyChanged
                        | WriteCause::UniqueIndexViolated(_)
                ) && self.has_views(std::slice::from_ref(part)) =>
            {
                tracing::warn!(keyspace = %table.keyspace, table = %table.name, %error, "not replaying a part of a logged batch, because a view or unique index that was created since refuses it");
                Ok(Outcome::Done)
            }
            other => other,
        }
    }

    async fn run<'l, T>(
        &self,
        context: RequestContext,
        awaits_apply: bool,
        mut body: impl AsyncFnMut(&mut Transaction) -> Result<Evaluated<'l, T>, Interrupted>,
    ) -> Result<T, WriteError> {
        loop {
            let (mut views, mut is_captured) = (BTreeSet::new(), false);
            let attempt = async |transaction: &mut Transaction| {
                let Evaluated {
                    result,
                    mut mutations,
                    old_rows,
                    lookups,
                } = body(transaction).await?;
                is_captured = self.local.state().captures_any(&mutations);
                if is_captured {
                    let now = self.clock.expiry_seconds();
                    Box::pin(capture_transaction(
                        &self.local,
                        transaction,
                        &mut mutations,
                        now,
                    ))
                    .await?;
                }
                if !lookups.is_empty() || self.has_views(&mutations) {
                    let updates =
                        self.updates(transaction, (&mutations, old_rows), &lookups, &mut views);
                    match Box::pin(updates).await? {
                        Ok(updates) => mutations.extend(updates),
                        // It follows from rows, which must be confirmed.
                        Err(violation) => return Ok((Err(violation), Vec::new())),
                    }
                }
                Ok((Ok(result), mutations))
            };
            return match self.client.transact(context, awaits_apply, attempt).await {
                // A view was dropped meanwhile, and the next attempt does without it.
                Err(WriteError::Rejected(WriteCause::NoTable(id))) if views.contains(&id) => {
                    continue;
                }
                Err(WriteError::Rejected(WriteCause::TransactionTooLarge(max, unit)))
                    if is_captured =>
                {
                    Err(WriteError::Rejected(WriteCause::CdcTooLarge(max, unit)))
                }
                Err(WriteError::Rejected(WriteCause::TransactionTooLarge(max, unit)))
                    if !views.is_empty() =>
                {
                    Err(WriteError::Rejected(WriteCause::ViewsTooLarge(max, unit)))
                }
                result => result?.map_err(WriteError::from),
            };
        }
    }

    fn has_views(&self, mutations: &[Mutation]) -> bool {
        let state = self.local.state();
        let mut routes = mutations.iter().filter_map(|one| state.route(one.table));
        routes.any(|route| !route.strong_views().is_empty())
    }

    /// Locks the view partitions that mutations change, and returns their updates. It adds the views to `locked`.
    /// The entries of lookups are locked in the same step, which keeps the order of all locks.
    async fn updates(
        &self,
        transaction: &mut Transaction,
        (mutations, old_rows): (&[Mutation], Option<OldRows>),
        lookups: &Lookups<'_>,
        locked: &mut BTreeSet<TableId>,
    ) -> Result<Result<Vec<Mutation>, Violation>, Interrupted> {
        let affecting = match old_rows {
            Some(rows) => Vec::from_iter(mutations.iter().zip([rows])),
            None => self.read_old_rows(transaction, mutations).await?,
        };
        let mut changes = ViewChanges::new(self.clock.expiry_seconds().max(transaction.second()));
        let derived = (affecting.iter())
            .try_for_each(|(write, (route, old))| changes.derive(route.strong_views(), write, old));
        // A violation counts only if the entries from which it follows are confirmed.
        let mut locks = LockSet::default();
        if derived.is_ok() {
            for index in changes.written_indexes() {
                check_rebuilt(&self.local.state(), index).map_err(Interrupted::Failed)?;
            }
            locks = changes.locks();
        }
        locked.extend(locks.writes.iter().map(|(view, _)| view.id));
        lookups.add_entry_reads(&mut locks);
        let mut found = transaction.lock(&locks).await?;
        lookups.check_built(&self.local.state())?;
        lookups.confirm(&mut found)?;
        Ok(derived.and_then(|()| changes.finish(found)))
    }

    /// The mutations that affect views, each with the rows that it changes.
    async fn read_old_rows<'m>(
        &self,
        transaction: &mut Transaction,
        mutations: &'m [Mutation],
    ) -> Result<Vec<(&'m Mutation, OldRows)>, Interrupted> {
        let (state, now) = (self.local.state(), self.clock.expiry_seconds());
        let (mut locks, mut affecting) = (LockSet::default(), Vec::new());
        for write in mutations {
            if let Some((table, route)) = state
                .schema
                .table_by_id(write.table)
                .zip(state.route(write.table))
                && let Some(read) =
                    read_of_old_rows(route.strong_views(), &write.key, &write.update, now)
            {
                locks.reads.push((Arc::clone(table), read));
                affecting.push((write, route));
            }
        }
        drop(state);
        let rows = transaction.lock_with_expired(&locks, 0).await?;
        let found = affecting.into_iter().zip(rows);
        Ok(found
            .map(|((write, route), rows)| (write, (route, rows)))
            .collect())
    }
}
