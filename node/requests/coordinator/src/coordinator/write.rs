//! Executes the [path](WritePath) of a write.

mod captured;

use std::rc::Rc;
use std::time::Duration;

use cql_mutation::{ConditionalUpdate, Mutation, is_one_partition};
use cql_types::{Consistency, ShardId, TableId, WriteTime};
use futures_util::{StreamExt as _, stream};
use node_env::Deadline;
use node_replica::cdc::refresh_captures;
use node_replica::truncation::{check_same_tables, tables_of};
use node_replica::{
    ApplyError, ApplyOutcome, Fallback, LogPosition, Origin, RequestContext, ShardResult,
    ShardView, Write, WriteError, group_by_shard,
};

use super::Coordinator;
use crate::options::RequestOptions;
use crate::plan::{WriteKind, WritePath, plan_list_write, plan_write};
use crate::strong_batch::{self, StrongBatch};
use crate::strong_write::{StrongWrite, by_partition};
use crate::write::{CONCURRENCY, PendingWrite, WriteOutcome, WriteTargets};

/// A write that has left its inline path, or never had one.
struct ClientWrite {
    mutations: Vec<Mutation>,
    kind: WriteKind,
    context: RequestContext,
    /// The time of the state in which it was planned. A later table with the same id rejects it.
    planned: WriteTime,
}

impl Coordinator {
    /// The path that [`Coordinator::write`] takes.
    ///
    /// # Errors
    /// A table is gone, the level does not suit it, or a view could have no key for a row.
    #[inline]
    pub fn plan_write(
        &self,
        state: &ShardView,
        mutations: &[Mutation],
        level: Consistency,
        kind: WriteKind,
    ) -> Result<WritePath, WriteError> {
        match plan_write(self.planner(state), mutations, level, kind) {
            Ok(WritePath::Transaction)
                if kind == WriteKind::Logged
                    && strong_batch::needs_batchlog(&self.local, state, mutations) =>
            {
                Ok(WritePath::StronglyConsistentBatchlog)
            }
            path => path,
        }
    }

    /// Writes mutations; all of one partition become visible in one poll.
    ///
    /// # Errors
    /// [`WriteError`] says whether anything may have been written.
    pub fn write(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        mutations: Vec<Mutation>,
        options: RequestOptions,
        kind: WriteKind,
    ) -> Result<WriteOutcome, WriteError> {
        let path = self.plan_write(state, &mutations, options.level, kind);
        if self.local.tracer().current().is_some() {
            self.note_write(path.as_ref().ok(), &mutations);
        }
        let path = path?;
        if state.captures_any(&mutations) && !path.is_strongly_consistent() {
            return captured::write(self, state, path, by_partition(mutations), options, kind);
        }
        self.execute_write(state, path, mutations, options, kind, None)
    }

    /// Writes to strongly consistent tables. `lists` change lists by what these hold, in other
    /// partitions than `mutations`.
    ///
    /// # Errors
    /// As [`Coordinator::write`].
    pub fn write_lists(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        mutations: Vec<Mutation>,
        lists: Vec<ConditionalUpdate>,
        options: RequestOptions,
        kind: WriteKind,
    ) -> Result<WriteOutcome, WriteError> {
        if lists.is_empty() {
            return self.write(state, mutations, options, kind);
        }
        let mutations = by_partition(mutations);
        let path = plan_list_write(state, mutations.len() + lists.len(), options.level, kind)?;
        self.note_write(Some(&path), &mutations);
        let context = self.write_context(state, options);
        if path == WritePath::StronglyConsistent {
            let writing = self.write_strong(state, mutations, lists, context)?;
            return Ok(WriteOutcome::Pending(writing));
        }
        let write = StrongBatch {
            mutations,
            lists,
            kind,
        };
        let writing = write.begin(&self.batchlog, state, path, context)?;
        Ok(WriteOutcome::PendingStrong(writing))
    }

    /// Takes the response of the shard that a write was sent to. A write that has moved is sent
    /// again, until its first `deadline`.
    ///
    /// # Errors
    /// As [`Coordinator::write`].
    pub fn on_shard_write(
        self: &Rc<Self>,
        response: ShardResult,
        level: Consistency,
        deadline: Deadline,
    ) -> Result<WriteOutcome, WriteError> {
        match response?.written() {
            Ok(()) => Ok(WriteOutcome::Local(LogPosition::NONE)),
            Err(ApplyError::Moved(mutations)) => {
                let state = self.local.state();
                let write = ClientWrite {
                    mutations,
                    // It may have been a logged batch whose tablets have parted since.
                    kind: WriteKind::Logged,
                    context: RequestContext::new(&state, level, deadline),
                    planned: state.time(),
                };
                self.fall_back(write, Fallback::TabletMoved)
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Waits until a write is done, wherever that is. It is durable when the returned position of
    /// the shard's log is.
    ///
    /// # Errors
    /// As [`Coordinator::write`].
    ///
    /// # Cancel safety
    /// Nobody knows then whether it was written.
    pub async fn await_write(
        self: &Rc<Self>,
        mut outcome: WriteOutcome,
        options: RequestOptions,
    ) -> Result<LogPosition, WriteError> {
        loop {
            outcome = match outcome {
                WriteOutcome::Local(position) => return Ok(position),
                WriteOutcome::OtherShard(request_id) => {
                    let deadline = request_id.deadline();
                    let response = self.shard_response(request_id).await;
                    self.on_shard_write(response, options.level, deadline)?
                }
                WriteOutcome::InFlight(completion) => completion.await??,
                WriteOutcome::Pending(pending) => {
                    pending.await?;
                    return Ok(LogPosition::NONE);
                }
                WriteOutcome::PendingStrong(pending) => {
                    pending.await?;
                    return Ok(LogPosition::NONE);
                }
            }
        }
    }

    /// Waits until no Raft group of a table can take a write under an older standby state than that of this node, and all such
    /// writes have ended. The barrier of group 0 does that for an eventually consistent table.
    ///
    /// # Errors
    /// A tablet has no majority with that state in time.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn fence_writes(&self, table: TableId, timeout: Duration) -> Result<(), WriteError> {
        let (state, deadline) = (self.state(), Deadline::after(timeout));
        let table = state.schema.table_by_id(table);
        let table = table.filter(|table| table.is_strongly_consistent);
        let Some((table, map)) = table.and_then(|one| Some((one, state.tablets.get(one.id)?)))
        else {
            return Ok(());
        };
        let context = RequestContext::new(&state, Consistency::Quorum, deadline);
        let fences = (map.ranges())
            .map(|(first, tablet)| self.strong.fence(table, first..=tablet.last_token, context));
        let mut fences = stream::iter(fences).buffer_unordered(CONCURRENCY);
        while let Some(fenced) = fences.next().await {
            fenced?;
        }
        Ok(())
    }

    /// A write that falls back brings its `first_context`; any other gets one when it needs one.
    #[inline]
    fn execute_write(
        self: &Rc<Self>,
        state: &Rc<ShardView>,
        path: WritePath,
        mutations: Vec<Mutation>,
        options: RequestOptions,
        kind: WriteKind,
        first_context: Option<&RequestContext>,
    ) -> Result<WriteOutcome, WriteError> {
        let context = || match first_context {
            Some(first) => first.at_version(state.topology.version),
            None => self.write_context(state, options),
        };
        let leave_inline_path = |mutations| ClientWrite {
            mutations,
            kind,
            context: context(),
            planned: state.time(),
        };
        let writing: PendingWrite = match path {
            WritePath::Inline(_) => {
                let origin = Origin::planned(Some(self.clock.last_request_time()), state.time());
                return match self.local.replica().try_apply(mutations, None, origin)? {
                    ApplyOutcome::Applied(position) => Ok(WriteOutcome::Local(position)),
                    ApplyOutcome::Declined(back, why) => {
                        self.fall_back(leave_inline_path(back), why)
                    }
                };
            }
            WritePath::OtherShard(shard) => {
                return self.send_write(shard, leave_inline_path(mutations));
            }
            WritePath::OneShard(shard) => self.write_on_shard(shard, leave_inline_path(mutations)),
            WritePath::LocalShards => {
                let targets =
                    WriteTargets::Shards(group_by_shard(state, mutations)?, options.level);
                let assigned = Some(self.clock.newest_time());
                self.writer
                    .write(state, targets, assigned, context().deadline)
            }
            WritePath::Replicated => {
                // Each mutation is a hint of its own, so only a merged batch stays atomic as a hint.
                let mutations = if mutations.len() > 1 && is_one_partition(&mutations) {
                    by_partition(mutations)
                } else {
                    mutations
                };
                let (assigned, deadline) = (Some(self.clock.newest_time()), context().deadline);
                return self.writer.write_for_client(
                    state,
                    mutations,
                    options.level,
                    assigned,
                    deadline,
                );
            }
            WritePath::Batchlog => self.write_logged(leave_inline_path(mutations)),
            WritePath::StronglyConsistent => {
                self.write_strong(state, by_partition(mutations), Vec::new(), context())?
            }
            WritePath::Transaction
            | WritePath::StronglyConsistentBatchlog
            | WritePath::StronglyConsistentPartitions => {
                let write = StrongBatch {
                    mutations: by_partition(mutations),
                    lists: Vec::new(),
                    kind,
                };
                let writing = write.begin(&self.batchlog, state, path, context())?;
                return Ok(WriteOutcome::PendingStrong(writing));
            }
            WritePath::InlineCounter(_) => {
                return self
                    .counter_coordinator
                    .write_inline(state, mutations, options);
            }
            WritePath::Counter => self.counter_coordinator.write(state, mutations, options)?,
            WritePath::SystemTable => match self.virtual_tables.write_stored(&mutations) {
                Some(writing) => writing,
                None => unreachable!("a table that superusers may write is no system table"),
            },
            WritePath::VirtualTable => {
                self.virtual_tables.write(&mutations)?;
                return Ok(WriteOutcome::Local(LogPosition::NONE));
            }
            WritePath::Nothing => return Ok(WriteOutcome::Local(LogPosition::NONE)),
        };
        Ok(WriteOutcome::Pending(writing))
    }

    /// Plans a write of which nothing was applied again, in the newest state and on a general path.
    #[cold]
    #[inline(never)]
    fn fall_back(
        self: &Rc<Self>,
        write: ClientWrite,
        why: Fallback,
    ) -> Result<WriteOutcome, WriteError> {
        let ClientWrite {
            mutations,
            kind,
            context,
            planned,
        } = write;
        let state = self.local.state();
        check_same_tables(&state, &mutations, planned)?;
        let path = plan_write(
            self.planner(&state).general(),
            &mutations,
            context.level,
            kind,
        )?;
        self.local.note_fallback(path, why);
        if state.captures_any(&mutations) {
            let mut write = ClientWrite {
                mutations,
                kind,
                context,
                planned,
            };
            // CDC may have been enabled since the first plan.
            refresh_captures(&state, &self.clock, &mut write.mutations);
            return captured::execute(self, &state, path, write);
        }
        self.execute_write(
            &state,
            path,
            mutations,
            context.level.into(),
            kind,
            Some(&context),
        )
    }

    fn write_context(&self, state: &ShardView, options: RequestOptions) -> RequestContext {
        let timeout = options.time_left(|| self.options.get().write_timeout);
        RequestContext::new(state, options.level, Deadline::after(timeout))
    }

    fn origin(&self, write: &ClientWrite) -> Origin {
        Origin::planned(Some(self.clock.newest_time()), write.planned).at(write.context.level)
    }

    #[inline(never)]
    fn send_write(
        self: &Rc<Self>,
        shard: ShardId,
        write: ClientWrite,
    ) -> Result<WriteOutcome, WriteError> {
        let origin = self.origin(&write);
        let request = Write {
            mutations: write.mutations,
            origin,
        };
        match self
            .local
            .shard_client()
            .send_write(shard, request, write.context.deadline)
        {
            Ok(request_id) => Ok(WriteOutcome::OtherShard(request_id)),
            Err(Write { mutations, .. }) => {
                self.fall_back(ClientWrite { mutations, ..write }, Fallback::QueueFull)
            }
        }
    }

    #[inline(never)]
    fn write_on_shard(self: &Rc<Self>, shard: ShardId, write: ClientWrite) -> PendingWrite {
        let (coordinator, origin) = (Rc::clone(self), self.origin(&write));
        let ClientWrite {
            mutations,
            kind,
            context,
            planned,
        } = write;
        Box::pin(async move {
            let writing = coordinator
                .local
                .write_shard(shard, mutations, origin, context.deadline);
            let mutations = writing.await?;
            if mutations.is_empty() {
                return Ok(());
            }
            let moved = ClientWrite {
                mutations,
                kind,
                context,
                planned,
            };
            let outcome = coordinator.fall_back(moved, Fallback::TabletMoved)?;
            let writing = coordinator.await_write(outcome, context.level.into());
            let position = writing.await?;
            let durable = coordinator.durable_at(position).await;
            durable.map_err(|error| WriteError::from(ApplyError::Log(error)))
        })
    }

    #[inline(never)]
    fn write_logged(&self, write: ClientWrite) -> PendingWrite {
        let (batchlog, assigned) = (Rc::clone(&self.batchlog), Some(self.clock.newest_time()));
        Box::pin(async move {
            let ClientWrite {
                mutations,
                context,
                planned,
                ..
            } = write;
            check_same_tables(&batchlog.local.state(), &mutations, planned)?;
            batchlog
                .local
                .note(|| "Writing the batchlog entry".to_owned());
            batchlog.write(mutations, assigned, context).await
        })
    }

    /// `mutations` and `lists` have one element for each partition.
    #[inline(never)]
    fn write_strong(
        &self,
        state: &ShardView,
        mutations: Vec<Mutation>,
        lists: Vec<ConditionalUpdate>,
        context: RequestContext,
    ) -> Result<PendingWrite, WriteError> {
        let writes = StrongWrite::of_partitions(state, mutations, lists)?;
        let writer = Rc::clone(&self.strong);
        Ok(Box::pin(async move { writer.write(writes, context).await }))
    }

    /// Records the tables of a write in its trace, and its path unless it was rejected.
    #[cold]
    fn note_write(&self, path: Option<&WritePath>, mutations: &[Mutation]) {
        tables_of(mutations).for_each(|table| self.local.tracer().note_table(table));
        let Some(path) = path else { return };
        self.local.note_path(path);
        let destination = match path {
            WritePath::Inline(shard)
            | WritePath::OtherShard(shard)
            | WritePath::OneShard(shard) => {
                format!("shard {shard}")
            }
            WritePath::LocalShards | WritePath::Replicated | WritePath::Batchlog => {
                "their replicas".to_owned()
            }
            WritePath::Nothing
            | WritePath::SystemTable
            | WritePath::VirtualTable
            | WritePath::StronglyConsistent
            | WritePath::Transaction
            | WritePath::StronglyConsistentBatchlog
            | WritePath::StronglyConsistentPartitions
            | WritePath::InlineCounter(_)
            | WritePath::Counter => return,
        };
        let bytes: usize = mutations.iter().map(Mutation::encoded_len).sum();
        let count = mutations.len();
        self.local
            .note(|| format!("Writing {count} mutations of {bytes} bytes to {destination}"));
    }
}
