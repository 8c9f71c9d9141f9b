//! Runs a logged batch or a statement for several strongly consistent partitions as a transaction, or else without isolation.

use std::num::NonZeroU8;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{ConditionalUpdate, ListOperation, Mutation, ReadResult};
use cql_schema::Table;
use cql_types::TableId;
use node_cluster::ClusterFeature;
use node_replica::{LocalShards, RequestContext, ShardView, WriteCause, WriteError};
use node_strong::{LockSet, TransactionLimits};

use crate::BatchlogManager;
use crate::plan::{WriteKind, WritePath};
use crate::strong_write::StrongWrite;
use crate::write::{NoTransaction, NotIsolated, PendingStrongWrite};

/// A batch that may use the batchlog does not wait behind so many transactions. Each takes about two
/// round trips, and between regions they must still fit into the write timeout.
const QUEUE_MAX: Option<NonZeroU8> = NonZeroU8::new(4);

/// Whether release 0.4 could have all these tables. Its batches took no locks, so its programs may
/// send more of them to one partition than transactions can serve.
fn may_use_batchlog(state: &ShardView, mutations: &[Mutation]) -> bool {
    mutations.iter().all(|one| {
        let table = state.schema.table_by_id(one.table);
        table.is_some_and(|table| {
            !table.options.transactional_mode.is_on()
                && table.views().is_empty()
                && !table.options.cdc.enabled
        })
    })
}

/// Whether the records of so many bytes of writes may never have room in one tablet. That takes small segments.
fn outgrows_records(local: &LocalShards, bytes: usize) -> bool {
    bytes > local.batch_max() / 3 * 2
}

/// The records of a tablet get only a part of a commit log frame, and a batchlog entry all of it.
/// With small segments, the batchlog therefore takes batches that a transaction cannot.
#[inline(never)]
pub(crate) fn needs_batchlog(
    local: &LocalShards,
    state: &ShardView,
    mutations: &[Mutation],
) -> bool {
    let bytes: usize = mutations.iter().map(Mutation::encoded_len).sum();
    outgrows_records(local, bytes) && may_use_batchlog(state, mutations)
}

fn table_of(state: &ShardView, id: TableId) -> Result<&Arc<Table>, WriteError> {
    let table = state.schema.table_by_id(id);
    table.ok_or_else(|| WriteError::no_table(id))
}

/// Whether a constraint or a list index can reject an update for what its partition holds.
fn is_checked(table: &Table, update: &ConditionalUpdate) -> bool {
    let mut changes = update.lists.iter();
    update.tests_not_null
        || changes.any(|one| !matches!(one.operation, ListOperation::Remove(_)))
        || update.calculations.iter().any(|one| {
            let column = table.column_by_number(one.column);
            column.is_some_and(|column| !column.constraints.is_empty())
        })
}

/// Why a transaction has failed, if it had no effect and the same writes may succeed without one.
fn obstacle(error: &WriteError) -> Option<NoTransaction> {
    match error {
        // A full disk would refuse a part of the writes too.
        WriteError::Overloaded(_) if !error.is_full_disk() => Some(NoTransaction::Contended),
        WriteError::Rejected(
            WriteCause::TransactionTooLarge(..)
            | WriteCause::ViewsTooLarge(..)
            | WriteCause::CdcTooLarge(..),
        ) => Some(NoTransaction::TooLarge),
        WriteError::Rejected(cause) if cause.is_entry_too_large() => Some(NoTransaction::TooLarge),
        _ => None,
    }
}

/// A logged batch or a statement. `mutations` and `lists` together have one element for each partition.
#[derive(Clone)]
pub(crate) struct StrongBatch {
    pub(crate) mutations: Vec<Mutation>,
    pub(crate) lists: Vec<ConditionalUpdate>,
    pub(crate) kind: WriteKind,
}

impl StrongBatch {
    /// Writes it on the path of its plan.
    #[inline(never)]
    pub(crate) fn begin(
        self,
        batchlog: &Rc<BatchlogManager>,
        state: &Rc<ShardView>,
        path: WritePath,
        context: RequestContext,
    ) -> Result<PendingStrongWrite, WriteError> {
        let batchlog = Rc::clone(batchlog);
        if path == WritePath::Transaction {
            return self.transact(batchlog, state, context);
        }
        let cause = if state.feature_enabled(ClusterFeature::Transactions) {
            NoTransaction::TooLarge
        } else {
            NoTransaction::Disabled
        };
        let state = Rc::clone(state);
        Ok(Box::pin(async move {
            let writing = self.write_unisolated(&batchlog, state, cause, context);
            writing.await.map(Some)
        }))
    }

    fn tables(&self) -> impl Iterator<Item = TableId> {
        let plain = self.mutations.iter().map(|one| one.table);
        plain.chain(self.lists.iter().map(|one| one.read.table))
    }

    fn encoded_len(&self) -> usize {
        let plain = self.mutations.iter().map(Mutation::encoded_len);
        plain
            .chain(self.lists.iter().map(ConditionalUpdate::encoded_len))
            .sum()
    }

    /// Whether it is a statement that may fit neither the records of a tablet nor a batchlog entry.
    fn is_large_statement(&self, local: &LocalShards) -> bool {
        self.kind == WriteKind::Statement && outgrows_records(local, self.encoded_len())
    }

    /// How many transactions it waits behind, if it may give up its isolation under contention.
    fn queue_max(&self, state: &ShardView) -> Option<NonZeroU8> {
        if self.lists.is_empty() && may_use_batchlog(state, &self.mutations) {
            return QUEUE_MAX;
        }
        // The statements of release 0.5 took no locks, so they must not time out in a queue either. But one that
        // a constraint, a list index or a unique index can reject in a single partition is never divided for that.
        let table = |id| state.schema.table_by_id(id);
        let may_divide = self.kind == WriteKind::Statement
            && self
                .tables()
                .all(|id| table(id).is_some_and(|one| one.views().is_empty()))
            && self
                .lists
                .iter()
                .all(|update| table(update.read.table).is_some_and(|one| !is_checked(one, update)));
        may_divide.then_some(NonZeroU8::MAX)
    }

    fn locks(&self, state: &ShardView) -> Result<LockSet, WriteError> {
        let mut locks = LockSet {
            queue_max: self.queue_max(state),
            ..LockSet::default()
        };
        for mutation in &self.mutations {
            let table = table_of(state, mutation.table)?;
            locks.writes.push((Arc::clone(table), mutation.token));
        }
        for update in &self.lists {
            let table = table_of(state, update.read.table)?;
            let token = table.token(&update.key);
            locks.writes.push((Arc::clone(table), token));
            locks.reads.push((Arc::clone(table), update.read.clone()));
        }
        Ok(locks)
    }

    /// The mutations of the write, given the results of the reads of its locks.
    fn evaluate(
        &self,
        locks: &LockSet,
        found: Vec<ReadResult>,
    ) -> Result<Vec<Mutation>, WriteError> {
        let mut all = self.mutations.clone();
        for ((update, (table, _)), rows) in self.lists.iter().zip(&locks.reads).zip(found) {
            let (_, written) = update
                .evaluate(table, rows, ConditionalUpdate::UNASSIGNED)
                .map_err(|error| WriteError::Rejected(WriteCause::Condition(error)))?;
            all.extend(written.map(|written| Mutation::new(table, update.key.clone(), written)));
        }
        Ok(all)
    }

    fn transact(
        self,
        batchlog: Rc<BatchlogManager>,
        state: &ShardView,
        context: RequestContext,
    ) -> Result<PendingStrongWrite, WriteError> {
        let (locks, planned) = (self.locks(state)?, state.time());
        let (writer, batch) = (Rc::clone(&batchlog.strong.views), Rc::new(self));
        let (evaluated, has_queue_max) = (Rc::clone(&batch), locks.queue_max.is_some());
        let transaction = Box::pin(async move {
            let evaluate = |found: Vec<ReadResult>| match evaluated.evaluate(&locks, found) {
                Ok(mutations) => (Ok(()), mutations),
                Err(error) => (Err(error), Vec::new()),
            };
            let locks = (&locks, TransactionLimits::Ordinary);
            writer.transact(locks, context, true, evaluate).await?
        });
        let measured = Rc::clone(&batch);
        Ok(Box::pin(async move {
            let running = batchlog
                .strong
                .run_as_task(transaction, move || measured.encoded_len());
            let Err(error) = running.await else {
                return Ok(None);
            };
            let state = batchlog.strong.views.local.state();
            // A leader reports that it has no room even if the statement's own records take it all.
            let has_no_room = matches!(
                error,
                WriteError::Overloaded(WriteCause::TooManyTransactions)
            );
            let cause = if has_no_room && batch.is_large_statement(&batchlog.strong.views.local) {
                Some(NoTransaction::TooLarge)
            } else {
                obstacle(&error)
            };
            let cause = cause.filter(|cause| match cause {
                // A table may have gained a view or a constraint during the wait.
                NoTransaction::Contended => has_queue_max && batch.queue_max(&state).is_some(),
                NoTransaction::TooLarge | NoTransaction::Disabled => {
                    batch.kind == WriteKind::Statement
                }
            });
            let Some(cause) = cause else {
                return Err(error);
            };
            if let Some(table) = state.first_replaced(batch.tables(), planned) {
                return Err(WriteError::no_table(table));
            }
            if state.is_any_fenced(batch.tables(), planned) {
                return Err(WriteError::standby_changed());
            }
            let context = context.at_version(state.topology.version);
            let writing =
                Rc::unwrap_or_clone(batch).write_unisolated(&batchlog, state, cause, context);
            Box::pin(writing).await.map(Some)
        }))
    }

    /// Writes through the batchlog, or else each partition by itself.
    async fn write_unisolated(
        self,
        batchlog: &BatchlogManager,
        state: Rc<ShardView>,
        cause: NoTransaction,
        context: RequestContext,
    ) -> Result<NotIsolated, WriteError> {
        let (local, is_contended) = (
            &batchlog.strong.views.local,
            cause == NoTransaction::Contended,
        );
        // The batchlog would complete what the leaders refuse.
        if local.state().is_any_fenced(self.tables(), state.time()) {
            return Err(WriteError::standby_changed());
        }
        let warning = |is_logged| NotIsolated { cause, is_logged };
        let note_contention = || {
            if is_contended {
                local.note(|| "Falling back to the batchlog, because of contention".to_owned());
            }
        };
        if self.kind == WriteKind::Logged {
            note_contention();
            let written = batchlog.write_strong(&state, self.mutations, context).await;
            return written.map(|()| warning(true));
        }
        // The batchlog holds neither what depends on a read, nor a statement of any size.
        if is_contended
            && self.lists.is_empty()
            && !self.is_large_statement(local)
            && !state.captures_any(&self.mutations)
        {
            note_contention();
            match batchlog
                .write_strong(&state, self.mutations.clone(), context)
                .await
            {
                // A statement must not depend on the nodes that would store its entry.
                Err(WriteError::Unavailable(_)) => {}
                written => return written.map(|()| warning(true)),
            }
        }
        local.note(|| "Writing each partition separately".to_owned());
        let writes = StrongWrite::of_partitions(&state, self.mutations, self.lists)?;
        drop(state);
        batchlog.strong.write(writes, context).await?;
        Ok(warning(false))
    }
}
