//! The slow path of reads: reserves memory for a page, and reads it from the shards and replicas that own its partitions.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::ReadCommand;
use cql_schema::Table;
use cql_types::Consistency;
use node_env::Setting;
use node_replica::{
    LocalShards, LogPosition, ReadCause, ReadDeadline, ReadError, ReadMemory, ReadPage, Scope,
    ShardView, route_read,
};
use system_tables::system::{batchlog, batchlog_v2};

use super::batchlog_v1;
use super::dropped_index::DroppedIndexGuard;
use super::executor::ReplicatedReader;
use super::global_index::IndexLookup;
use super::nearest;
use super::outcome::PendingRead;
use super::page_reader::PageReader;
use crate::options::{CoordinatorOptions, RequestOptions};
use crate::quorum::{check_single_replica, needs_one_replica};
use crate::system_tables::{SystemRead, SystemTableReader};

/// Reads a page of any table at a consistency level.
pub(crate) struct PagedReader {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) replicated: ReplicatedReader,
    pub(crate) system: Rc<SystemTableReader>,
    pub(crate) dropped_index: DroppedIndexGuard,
    pub(crate) memory: ReadMemory,
    pub(crate) options: Setting<CoordinatorOptions>,
}

impl PagedReader {
    /// Reads a page, wherever the partitions are.
    pub(crate) fn read_async(
        self: &Rc<Self>,
        mut state: Rc<ShardView>,
        table: Arc<Table>,
        command: ReadCommand,
        options: RequestOptions,
    ) -> PendingRead {
        let reader = Rc::clone(self);
        Box::pin(async move {
            let Self {
                local,
                replicated,
                dropped_index,
                memory,
                ..
            } = &*reader;
            local.tracer().note_table(table.id);
            if let Some(read) = reader.read_system(&state, &table, &command, options)? {
                drop(state);
                return match read {
                    SystemRead::Cached(result) => Ok(ReadPage::of(result, LogPosition::NONE)),
                    SystemRead::Virtual(page) => page.await,
                };
            }
            let level = options.level;
            let deadline = ReadDeadline::after(reader.page_timeout(&command, options));
            let mut lookup = IndexLookup::of(&state, &table, &command);
            if lookup.is_some() && dropped_index.must_wait(&state, &table, &command, level) {
                drop(state);
                let is_current =
                    Box::pin(dropped_index.await_schema(level, deadline.at.remaining())).await;
                state = local.state();
                lookup = IndexLookup::of(&state, &table, &command).filter(|_| is_current);
            }
            if state
                .route(table.id)
                .is_some_and(|route| route.has_replaced(&table))
            {
                return Err(ReadError::no_table(&table));
            }
            check_level(&state, &table, level)?;
            let scope = if needs_one_replica(level) {
                Scope::Nearest
            } else {
                Scope::Several
            };
            let parts = route_read(&state, &table, &command, scope)?;
            if lookup.is_some() && !needs_one_replica(level) {
                dropped_index.check_available(&state, &table, &parts, level)?;
            }
            // A read may take long, and the state is large.
            drop(state);
            let scheduler = &local.shard_client().scheduler;
            let _admitted = memory
                .admit(scheduler, command.page.bytes, deadline.at)
                .await?;
            let permit = memory.acquire(command.page.bytes, deadline.at).await?;
            let pages = PageReader {
                local,
                replicated,
                memory,
                level,
                scope,
                deadline,
            };
            if let Some(vector) = &command.nearest {
                let search = Box::pin(nearest::read_page(
                    &pages,
                    &table,
                    (&command, vector),
                    permit,
                ));
                return deadline
                    .at
                    .run(search)
                    .await
                    .map_err(|_| deadline.timed_out())?;
            }
            let page = match lookup {
                Some(lookup) => {
                    deadline
                        .at
                        .run(Box::pin(lookup.read_page(&pages, &table, command, permit)))
                        .await
                }
                None => {
                    deadline
                        .at
                        .run(pages.read_parts(&table, command, parts, permit))
                        .await
                }
            };
            page.map_err(|_| deadline.timed_out())?
        })
    }

    /// Reads a system table; `None` for a table that is stored in shards.
    pub(crate) fn read_system(
        self: &Rc<Self>,
        state: &ShardView,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> Result<Option<SystemRead>, ReadError> {
        if table.id != batchlog::TABLE.id() {
            return self.system.read(state, table, command, options);
        }
        let (reader, command) = (Rc::clone(self), command.clone());
        let deadline = ReadDeadline::after(self.page_timeout(&command, options));
        let reading = async move {
            let _slot = reader.system.acquire_slot().await;
            let read_stored = |command| {
                let table = Arc::clone(batchlog_v2::TABLE.schema());
                reader.read_async(
                    reader.local.state(),
                    table,
                    command,
                    Consistency::One.into(),
                )
            };
            batchlog_v1::read(&command, read_stored).await
        };
        Ok(Some(SystemRead::Virtual(Box::pin(async move {
            deadline
                .at
                .run(reading)
                .await
                .map_err(|_| deadline.timed_out())?
        }))))
    }

    /// How long a page may take.
    pub(crate) fn page_timeout(&self, command: &ReadCommand, options: RequestOptions) -> Duration {
        options
            .timeout
            .unwrap_or_else(|| self.options.get().page_timeout(command))
    }
}

pub(crate) fn check_level(
    state: &ShardView,
    table: &Table,
    level: Consistency,
) -> Result<(), ReadError> {
    match level {
        Consistency::Any => Err(ReadError::Rejected(ReadCause::WriteOnlyConsistency(level))),
        // Where other nodes have replicas, those that live are counted for each partition.
        _ if needs_one_replica(level) || state.has_remote_replicas(table.id) => Ok(()),
        _ => check_single_replica(state, table, level).map_err(ReadError::Unavailable),
    }
}
