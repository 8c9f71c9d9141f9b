//! Captures the writes to eventually consistent tables with CDC, and sees to it that feeds find them.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_mutation::cdc::CaptureError;
use cql_schema::Table;
use futures_util::{StreamExt as _, stream};
use node_replica::truncation::{check_same_tables, tables_of};
use node_replica::{ApplyError, ReadPage, ShardView, WriteError};

use super::{ClientWrite, Coordinator};
use crate::cdc::CapturedWrite;
use crate::options::RequestOptions;
use crate::plan::{WriteKind, WritePath};
use crate::read::ReadOutcome;
use crate::write::{CONCURRENCY, WriteOutcome, copy_late_writes};

/// Whether a path makes the copies for feeds by itself. The only replica does, unless the write waits for its views.
fn copies_late_writes(path: WritePath, state: &ShardView, mutations: &[Mutation]) -> bool {
    path == WritePath::Replicated
        || matches!(
            path,
            WritePath::Inline(_) | WritePath::OtherShard(_) | WritePath::OneShard(_)
        ) && !tables_of(mutations).any(|table| state.has_views(table))
}

/// Captures the writes to eventually consistent tables with CDC, and then writes all.
#[inline(never)]
pub(super) fn write(
    coordinator: &Rc<Coordinator>,
    state: &Rc<ShardView>,
    path: WritePath,
    mut mutations: Vec<Mutation>,
    options: RequestOptions,
    kind: WriteKind,
) -> Result<WriteOutcome, WriteError> {
    let (mut reads, clock) = (Vec::new(), &*coordinator.clock);
    let read_options = RequestOptions {
        level: CapturedWrite::read_level(options.level),
        timeout: options
            .timeout
            .or_else(|| Some(coordinator.options.get().write_timeout)),
        ..options
    };
    let is_single = mutations.len() == 1;
    for (index, write) in mutations.iter_mut().enumerate() {
        let route = state.route(write.table);
        let Some(table) = route.as_ref().and_then(|route| route.captured_table()) else {
            continue;
        };
        let write = CapturedWrite {
            table,
            write,
            clock,
        };
        let outcome = write.read().map(|command| {
            if is_single {
                return coordinator.read(state, table, &command, read_options);
            }
            // These begin when they are polled, which bounds the reads of a large batch.
            let (state, table) = (Rc::clone(state), Arc::clone(table));
            Ok(ReadOutcome::Pending(coordinator.read_async(
                state,
                table,
                command,
                read_options,
            )))
        });
        let found = match outcome {
            None => None,
            Some(Err(error)) => Some(Err(error)),
            Some(Ok(ReadOutcome::Local(rows, position))) => Some(Ok(ReadPage::of(rows, position))),
            Some(Ok(outcome)) => {
                reads.push((
                    index,
                    Arc::clone(table),
                    detach_read(coordinator, outcome, read_options),
                ));
                continue;
            }
        };
        write.capture(coordinator.ids.next(), found)?;
    }
    if reads.is_empty() && copies_late_writes(path, state, &mutations) {
        return coordinator.execute_write(state, path, mutations, options, kind, None);
    }
    let mut write = ClientWrite {
        mutations,
        kind,
        context: coordinator.write_context(state, options),
        planned: state.time(),
    };
    let coordinator = Rc::clone(coordinator);
    Ok(WriteOutcome::Pending(Box::pin(async move {
        if let [only] = &mut write.mutations[..]
            && let Some((_, table, outcome)) = reads.pop()
        {
            let reading = coordinator.await_read(outcome, read_options);
            let page = coordinator.read_memory().without_flow(reading).await;
            let (table, clock) = (&table, &*coordinator.clock);
            CapturedWrite {
                table,
                write: only,
                clock,
            }
            .capture(coordinator.ids.next(), Some(page))?;
        } else if !reads.is_empty() {
            Box::pin(capture_with_images(
                &coordinator,
                &mut write.mutations,
                reads,
                read_options,
            ))
            .await?;
        }
        plan_and_write(&coordinator, write).await
    })))
}

/// The response of another shard must be asked for in the poll that has sent the request.
fn detach_read(
    coordinator: &Rc<Coordinator>,
    outcome: ReadOutcome,
    options: RequestOptions,
) -> ReadOutcome {
    let ReadOutcome::OtherShard(request_id) = outcome else {
        return outcome;
    };
    let (coordinator, deadline) = (Rc::clone(coordinator), request_id.deadline());
    let response = coordinator.shard_response(request_id);
    ReadOutcome::Pending(Box::pin(async move {
        let outcome = coordinator.on_shard_read(response.await, options.level, deadline)?;
        coordinator.await_read(outcome, options).await
    }))
}

/// Awaits the reads for the mutations at some indexes, and captures these.
async fn capture_with_images(
    coordinator: &Coordinator,
    mutations: &mut [Mutation],
    reads: Vec<(usize, Arc<Table>, ReadOutcome)>,
    options: RequestOptions,
) -> Result<(), WriteError> {
    let read = async |(index, table, outcome)| {
        let reading = coordinator.await_read(outcome, options);
        let page = coordinator.read_memory().without_flow(reading).await;
        (index, table, page)
    };
    let (mut pages, mut bytes) = (
        stream::iter(reads).map(read).buffer_unordered(CONCURRENCY),
        0,
    );
    while let Some((index, table, page)) = pages.next().await {
        bytes += page.as_ref().map_or(0, ReadPage::byte_count);
        if bytes > coordinator.local.batch_max() as u64 {
            return Err(CaptureError::TooLarge.into());
        }
        if let Some(write) = mutations.get_mut::<usize>(index) {
            let (table, clock) = (&table, &*coordinator.clock);
            CapturedWrite {
                table,
                write,
                clock,
            }
            .capture(coordinator.ids.next(), Some(page))?;
        }
    }
    Ok(())
}

/// Plans captured mutations again, because the state may have changed during their reads.
async fn plan_and_write(
    coordinator: &Rc<Coordinator>,
    write: ClientWrite,
) -> Result<(), WriteError> {
    let (state, level) = (coordinator.local.state(), write.context.level);
    check_same_tables(&state, &write.mutations, write.planned)?;
    let path = coordinator.plan_write(&state, &write.mutations, level, write.kind)?;
    let outcome = execute(coordinator, &state, path, write)?;
    drop(state);
    await_durable(coordinator, outcome, level.into()).await
}

/// Writes captured mutations on any path. The write completes only once a feed is sure to find them.
pub(super) fn execute(
    coordinator: &Rc<Coordinator>,
    state: &Rc<ShardView>,
    path: WritePath,
    write: ClientWrite,
) -> Result<WriteOutcome, WriteError> {
    let ClientWrite {
        mutations,
        kind,
        context,
        planned,
    } = write;
    let options = context.level.into();
    if copies_late_writes(path, state, &mutations) {
        return coordinator.execute_write(state, path, mutations, options, kind, Some(&context));
    }
    let (coordinator, state) = (Rc::clone(coordinator), Rc::clone(state));
    Ok(WriteOutcome::Pending(Box::pin(async move {
        let outcome = coordinator.execute_write(
            &state,
            path,
            mutations.clone(),
            options,
            kind,
            Some(&context),
        )?;
        drop(state);
        await_durable(&coordinator, outcome, options).await?;
        let copying = Box::pin(copy_late_writes(
            &coordinator.writer,
            mutations,
            planned,
            context,
        ));
        copying.await.map_err(WriteError::into_partial)
    })))
}

async fn await_durable(
    coordinator: &Rc<Coordinator>,
    outcome: WriteOutcome,
    options: RequestOptions,
) -> Result<(), WriteError> {
    let position = coordinator.await_write(outcome, options).await?;
    Ok(coordinator
        .durable_at(position)
        .await
        .map_err(ApplyError::Log)?)
}
