//! Runs a logged batch of strongly consistent tables as a transaction, or else hands it to the batchlog.

use std::num::NonZeroU8;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{ConditionalUpdate, Mutation, ReadResult};
use node_replica::truncation::check_same_tables;
use node_replica::{LocalShards, RequestContext, ShardView, WriteCause, WriteError};
use node_strong::LockSet;

use crate::BatchlogManager;
use crate::strong_write::StrongWriter;
use crate::write::PendingWrite;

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

/// The records of a tablet get only a part of a commit log frame, and a batchlog entry all of it.
/// With small segments, the batchlog therefore takes batches that a transaction cannot.
#[inline(never)]
pub(crate) fn needs_batchlog(
    local: &LocalShards,
    state: &ShardView,
    mutations: &[Mutation],
) -> bool {
    let bytes: usize = mutations.iter().map(Mutation::encoded_len).sum();
    bytes > local.batch_max() / 3 * 2 && may_use_batchlog(state, mutations)
}

/// Writes a batch. `mutations` and `lists` have one element for each partition.
#[inline(never)]
pub(crate) fn write(
    batchlog: &Rc<BatchlogManager>,
    strong: &StrongWriter,
    state: &ShardView,
    mutations: Vec<Mutation>,
    lists: Vec<ConditionalUpdate>,
    context: RequestContext,
) -> Result<PendingWrite, WriteError> {
    let table_of = |id| {
        state
            .schema
            .table_by_id(id)
            .cloned()
            .ok_or_else(|| WriteError::no_table(id))
    };
    let may_fall_back = lists.is_empty() && may_use_batchlog(state, &mutations);
    let mut locks = LockSet {
        queue_max: QUEUE_MAX.filter(|_| may_fall_back),
        ..LockSet::default()
    };
    for mutation in &mutations {
        locks
            .writes
            .push((table_of(mutation.table)?, mutation.token));
    }
    for update in &lists {
        let table = table_of(update.read.table)?;
        locks
            .writes
            .push((Arc::clone(&table), table.token(&update.key)));
        locks.reads.push((table, update.read.clone()));
    }
    let (writer, batchlog, planned) = (Rc::clone(&strong.views), Rc::clone(batchlog), state.time());
    let mutations = Rc::new(mutations);
    let for_batchlog = may_fall_back.then(|| Rc::clone(&mutations));
    let transaction = Box::pin(async move {
        let evaluate = |found: Vec<ReadResult>| {
            let mut all = Vec::clone(&mutations);
            for ((update, (table, _)), rows) in lists.iter().zip(&locks.reads).zip(found) {
                match update.evaluate(table, rows, ConditionalUpdate::UNASSIGNED) {
                    Ok((_, written)) => all.extend(
                        written.map(|written| Mutation::new(table, update.key.clone(), written)),
                    ),
                    Err(error) => {
                        return (
                            Err(WriteError::Rejected(WriteCause::Condition(error))),
                            Vec::new(),
                        );
                    }
                }
            }
            (Ok(()), all)
        };
        writer.transact(&locks, context, true, evaluate).await?
    });
    Ok(Box::pin(async move {
        match (batchlog.strong.run_as_task(transaction).await, for_batchlog) {
            // The transaction has had no effect. A full disk would refuse a part of the logged batch too.
            (Err(error @ WriteError::Overloaded(_)), Some(mutations)) if !error.is_full_disk() => {
                let local = &batchlog.strong.views.local;
                let (state, mutations) = (local.state(), Rc::unwrap_or_clone(mutations));
                check_same_tables(&state, &mutations, planned)?;
                // A table may have gained a view during the wait.
                if !may_use_batchlog(&state, &mutations) {
                    return Err(error);
                }
                local.note(|| "Falling back to the batchlog, because of contention".to_owned());
                let context = context.at_version(state.topology.version);
                Box::pin(batchlog.write_strong(&state, mutations, context)).await
            }
            (result, _) => result,
        }
    }))
}
