//! The general path of reads: reserves memory for a page, and reads it from the shards and
//! replicas that own its partitions.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::ReadCommand;
use cql_schema::Table;
use cql_types::Consistency;
use node_env::{Deadline, Setting};
use node_replica::{
    Fallback, LocalShards, ReadDeadline, ReadError, ReadMemory, RequestContext, ShardView,
    route_read,
};

use super::dropped_index::DroppedIndexGuard;
use super::executor::ReplicatedReader;
use super::global_index::IndexLookup;
use super::nearest;
use super::outcome::PendingRead;
use super::page_reader::PageReader;
use crate::options::{CoordinatorOptions, RequestOptions};
use crate::plan::{ReadPath, Replicas, plan_global_index};

/// Reads pages of the tables that are stored in shards.
pub(crate) struct PagedReader {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) replicated: ReplicatedReader,
    pub(crate) dropped_index: DroppedIndexGuard,
    pub(crate) memory: ReadMemory,
    /// The budget for the slices and long rows that other shards read in one poll.
    pub(crate) other_shard_memory: ReadMemory,
    pub(crate) options: Setting<CoordinatorOptions>,
}

/// A page whose path is planned.
pub(crate) struct PagedRead {
    /// The state in which it was planned.
    pub(crate) state: Rc<ShardView>,
    pub(crate) table: Arc<Table>,
    pub(crate) command: ReadCommand,
    pub(crate) source: RowSource,
    pub(crate) replicas: Replicas,
}

/// How the rows of a page are found.
pub(crate) enum RowSource {
    /// The replicas read the partitions of the command, with their attached indexes if they can.
    Partitions,
    GlobalIndex(IndexLookup),
    VectorSearch,
}

impl PagedRead {
    /// A read of the partitions of a command, from the replicas that `level` needs.
    pub(crate) fn of_partitions(
        state: Rc<ShardView>,
        table: Arc<Table>,
        command: ReadCommand,
        level: Consistency,
    ) -> Self {
        Self {
            replicas: Replicas::of(&table, level),
            source: RowSource::Partitions,
            state,
            table,
            command,
        }
    }
}

impl PagedReader {
    /// Reads a page. Its time begins at the first poll, so a client that is slow to take earlier
    /// responses does not use it up.
    pub(crate) fn read(self: &Rc<Self>, read: PagedRead, options: RequestOptions) -> PendingRead {
        self.begin(read, options, None)
    }

    /// Reads a page for a request that has begun earlier. That may hold a lock, so the read does not wait for its client.
    pub(crate) fn read_within(
        self: &Rc<Self>,
        read: PagedRead,
        context: RequestContext,
    ) -> PendingRead {
        self.without_flow(self.begin(read, context.level.into(), Some(context.deadline)))
    }

    fn without_flow(self: &Rc<Self>, page: PendingRead) -> PendingRead {
        let reader = Rc::clone(self);
        Box::pin(async move { reader.memory.without_flow(page).await })
    }

    /// Reads what a fast path could not, in the newest state.
    #[cold]
    pub(crate) fn fall_back(
        self: &Rc<Self>,
        table: Arc<Table>,
        command: ReadCommand,
        context: RequestContext,
        why: Fallback,
    ) -> PendingRead {
        let read = PagedRead::of_partitions(self.local.state(), table, command, context.level);
        self.local
            .note_fallback(ReadPath::Paged(read.replicas), why);
        self.begin(read, context.level.into(), Some(context.deadline))
    }

    /// Reads a page of a system table that the shards of this node store.
    pub(crate) fn read_stored(
        self: &Rc<Self>,
        table: &Arc<Table>,
        command: ReadCommand,
    ) -> PendingRead {
        let (state, level) = (self.local.state(), Consistency::One);
        let read = PagedRead::of_partitions(state, Arc::clone(table), command, level);
        self.without_flow(self.read(read, level.into()))
    }

    /// How long a page may take.
    pub(crate) fn page_timeout(&self, command: &ReadCommand, options: RequestOptions) -> Duration {
        options.time_left(|| self.options.get().page_timeout(command))
    }

    fn begin(
        self: &Rc<Self>,
        read: PagedRead,
        options: RequestOptions,
        first_deadline: Option<Deadline>,
    ) -> PendingRead {
        let (reader, level) = (Rc::clone(self), options.level);
        let PagedRead {
            mut state,
            table,
            command,
            mut source,
            replicas,
        } = read;
        #[cfg(feature = "simulation")]
        self.replicated.count_general_read(table.id);
        Box::pin(async move {
            let Self {
                local,
                replicated,
                dropped_index,
                memory,
                ..
            } = &*reader;
            let deadline = match first_deadline {
                Some(at) => ReadDeadline {
                    at,
                    timeout: at.remaining(),
                },
                None => ReadDeadline::after(reader.page_timeout(&command, options)),
            };
            let is_by_index = |source: &RowSource| matches!(source, RowSource::GlobalIndex(_));
            if is_by_index(&source) && dropped_index.must_wait(&state, &table, &command, level) {
                drop(state);
                let is_current =
                    Box::pin(dropped_index.await_schema(level, deadline.at.remaining())).await;
                state = local.state();
                source = match plan_global_index(&state, &table, &command) {
                    Some(index) if is_current => {
                        RowSource::GlobalIndex(IndexLookup::new(&table, &index))
                    }
                    Some(_) | None => RowSource::Partitions,
                };
            }
            if state
                .route(table.id)
                .is_some_and(|route| route.has_replaced(&table))
            {
                return Err(ReadError::no_table(&table));
            }
            let parts = route_read(&state, &table, &command, replicas.scope())?;
            if is_by_index(&source) && replicas != Replicas::Nearest {
                dropped_index.check_available(&state, &table, &parts, level)?;
            }
            let context = RequestContext::new(&state, level, deadline.at);
            // A read may take long, and the state is large.
            drop(state);
            let mut pages = PageReader {
                local,
                replicated,
                memory,
                replicas,
                context,
                timeout: deadline.timeout,
            };
            let lookup = match source {
                RowSource::Partitions => return pages.read_growing(&table, command, parts).await,
                RowSource::GlobalIndex(lookup) => Some(lookup),
                RowSource::VectorSearch => None,
            };
            let permit = memory
                .acquire_pausing(command.page.bytes, &mut pages.context.deadline)
                .await?;
            let until = pages.context.deadline;
            let page = match lookup {
                Some(lookup) => {
                    let reading = Box::pin(lookup.read_page(&pages, &table, command, permit));
                    until.run(reading).await
                }
                None => {
                    let search = Box::pin(nearest::read_page(&pages, &table, &command, permit));
                    until.run(search).await
                }
            };
            page.map_err(|_| deadline.timed_out())?
        })
    }
}
