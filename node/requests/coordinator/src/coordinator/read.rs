//! Executes the [path](ReadPath) of a read.

use std::future::ready;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{DirectRead, LiveRowSink, Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::{Consistency, ShardId, Token};
use node_cluster::ClusterFeature;
use node_env::Deadline;
use node_replica::{
    Fallback, LogPosition, PointError, PointRead, Read, ReadDeadline, ReadError, ReadPage,
    ReplicaRequest, RequestContext, ShardResult, ShardView, check_tombstones, route_read_by_shards,
};
use system_tables::system::batchlog_v2;

use super::Coordinator;
use crate::cdc::FeedRequest;
use crate::options::RequestOptions;
use crate::pending_writes;
use crate::plan::{InlineRows, ReadPath, Replicas, plan_read};
use crate::read::{
    DirectOutcome, IndexLookup, PagedRead, PendingRead, ReadOutcome, RowSource, batchlog_v1,
    fragments,
};

impl Coordinator {
    /// The path that [`Coordinator::read`] takes.
    ///
    /// # Errors
    /// The table is gone, or it cannot be read at this level.
    #[inline]
    pub fn plan_read<'p>(
        &'p self,
        state: &'p ShardView,
        table: &'p Table,
        command: &'p ReadCommand,
        level: Consistency,
    ) -> Result<ReadPath<'p>, ReadError> {
        plan_read(self.planner(state), table, command, level)
    }

    /// Whether this shard or a replica may read several parts of a page at once. How many depends on the rows that it finds.
    #[must_use]
    pub fn may_read_in_waves(
        &self,
        state: &ShardView,
        table: &Table,
        command: &ReadCommand,
        level: Consistency,
    ) -> bool {
        let Ok(ReadPath::Paged(replicas)) = self.plan_read(state, table, command, level) else {
            return false;
        };
        let parts = route_read_by_shards(state, table, command, replicas.scope());
        let parts = parts.map_or(0, |parts| parts.part_count());
        match command.partitions {
            Partitions::Keys(_) => parts > 1 && state.feature_enabled(ClusterFeature::FINALIZED),
            // The first range is read alone.
            Partitions::Range { .. } => parts > 2,
        }
    }

    /// Reads a page, wherever the partitions are; inline if this shard can do it in one poll.
    ///
    /// A page with a limit of rows may end earlier when half of its time is over, even without a
    /// row. Without such a limit nobody could resume it, so the response is whole.
    ///
    /// # Errors
    /// [`ReadError::Tombstones`] if it scans as many tombstones as the page may have,
    /// [`ReadError::Overloaded`] if there is no memory for it in time, and the others.
    pub fn read(
        &self,
        state: &Rc<ShardView>,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> Result<ReadOutcome, ReadError> {
        self.local.tracer().note_table(table.id);
        let path = self.plan_read(state, table, command, options.level)?;
        self.execute_read(state, path, table, command, options)
    }

    /// As [`Coordinator::read`], but an inline read of one row or one slice gives its rows to `sink`.
    ///
    /// # Errors
    /// As [`Coordinator::read`]. What the sink has taken must then be dropped.
    pub fn read_into(
        &self,
        state: &Rc<ShardView>,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
        sink: &mut dyn LiveRowSink,
    ) -> Result<DirectOutcome, ReadError> {
        self.local.tracer().note_table(table.id);
        let path = self.plan_read(state, table, command, options.level)?;
        if let ReadPath::Inline {
            shard,
            token,
            route,
            ..
        } = &path
            && let Some(read) = &mut DirectRead::new(command, table, Some(*token))
        {
            self.local.note_path(&path);
            read.write_to(sink);
            return match self.local.replica().read_direct(state, route, read) {
                Ok(depends_on) => {
                    let written = read.finish_written();
                    self.local.tracer().note_written(*shard, &written);
                    check_tombstones(&written.stats, &command.page)?;
                    Ok(DirectOutcome::Written(written, depends_on))
                }
                Err(error) => {
                    let page = self.leave_inline(error, state, table, command, options)?;
                    Ok(DirectOutcome::Other(ReadOutcome::Pending(page)))
                }
            };
        }
        self.execute_read(state, path, table, command, options)
            .map(DirectOutcome::Other)
    }

    /// Reads a page of `table`, the mutation fragments of `base`, from this node alone.
    ///
    /// # Errors
    /// As [`Coordinator::read`].
    #[cold]
    pub fn read_fragments(
        &self,
        state: &Rc<ShardView>,
        base: &Arc<Table>,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> Result<ReadOutcome, ReadError> {
        self.execute_read(
            state,
            ReadPath::MutationFragments(base),
            table,
            command,
            options,
        )
    }

    /// Reads a page of `CHANGES(t)`. With nothing new, it waits for up to half of its timeout.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn read_changes(&self, request: FeedRequest, options: RequestOptions) -> PendingRead {
        self.local.tracer().note_table(request.feed.id);
        Box::pin(Rc::clone(&self.feed).read(request, options))
    }

    /// As [`Coordinator::read`], but always on a general path, and with all errors in the future.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn read_async(
        &self,
        state: Rc<ShardView>,
        table: Arc<Table>,
        command: ReadCommand,
        options: RequestOptions,
    ) -> PendingRead {
        self.local.tracer().note_table(table.id);
        let path = plan_read(
            self.planner(&state).general(),
            &table,
            &command,
            options.level,
        );
        let outcome =
            path.and_then(|path| self.execute_read(&state, path, &table, &command, options));
        match outcome {
            Ok(ReadOutcome::Pending(page)) => page,
            Ok(ReadOutcome::Local(result, position)) => {
                Box::pin(ready(Ok(ReadPage::of(result, position))))
            }
            Ok(ReadOutcome::OtherShard(_) | ReadOutcome::InFlight(_)) => {
                unreachable!("a general read has taken a fast path")
            }
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    /// Takes the response of the shard that a read was sent to. It has the rows, or the read takes
    /// the general path until its first `deadline`.
    ///
    /// # Errors
    /// As [`Coordinator::read`].
    pub fn on_shard_read(
        &self,
        response: ShardResult,
        level: Consistency,
        deadline: Deadline,
    ) -> Result<ReadOutcome, ReadError> {
        let (point, found) = response?.read_now();
        match found {
            Ok(result) => {
                self.local.tracer().note_read(point.shard, &result);
                check_tombstones(&result.stats, &point.read.command.page)?;
                // The other shard responds when what it read is durable there.
                Ok(ReadOutcome::Local(result, LogPosition::NONE))
            }
            Err(PointError::Declined(why)) => {
                let Read { table, command, .. } = point.read;
                let context = RequestContext::new(&self.local.state(), level, deadline);
                let page = self.reader.fall_back(table, command, context, why);
                Ok(ReadOutcome::Pending(page))
            }
            Err(PointError::Failed(error)) => {
                Err(ReadError::from_fetch(error, &point.read.command.page))
            }
        }
    }

    /// Waits for the page of a read, wherever it is read.
    ///
    /// # Errors
    /// As [`Coordinator::read`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn await_read(
        &self,
        mut outcome: ReadOutcome,
        options: RequestOptions,
    ) -> Result<ReadPage, ReadError> {
        loop {
            outcome = match outcome {
                ReadOutcome::Local(result, position) => return Ok(ReadPage::of(result, position)),
                ReadOutcome::OtherShard(request_id) => {
                    let deadline = request_id.deadline();
                    let response = self.shard_response(request_id).await;
                    self.on_shard_read(response, options.level, deadline)?
                }
                ReadOutcome::InFlight(completion) => completion.await??,
                ReadOutcome::Pending(page) => return page.await,
            }
        }
    }

    /// How often this shard has entered a general path to read a table, for a client or not.
    #[cfg(feature = "simulation")]
    #[must_use]
    pub fn general_reads(&self, table: cql_types::TableId) -> u64 {
        let counts = self.reader.replicated.general_reads.borrow();
        counts.get(&table).copied().unwrap_or(0)
    }

    #[inline]
    fn execute_read(
        &self,
        state: &Rc<ShardView>,
        path: ReadPath<'_>,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> Result<ReadOutcome, ReadError> {
        self.local.note_path(&path);
        let reader = &self.reader;
        let context = || {
            let deadline = Deadline::after(reader.page_timeout(command, options));
            RequestContext::new(state, options.level, deadline)
        };
        let paged =
            |source, replicas| self.read_paged(state, table, command, source, replicas, options);
        let direct = |token, replicas| self.rows.read(token, replicas, table, command, options);
        let page: PendingRead = match path {
            ReadPath::Inline {
                shard,
                token,
                route,
                ..
            } => {
                match self
                    .local
                    .replica()
                    .read_inline(state, &route, table, command, token)
                {
                    Ok(found) => {
                        self.local.tracer().note_read(shard, &found.result);
                        check_tombstones(&found.result.stats, &command.page)?;
                        return Ok(ReadOutcome::Local(found.result, found.depends_on));
                    }
                    Err(error) => self.leave_inline(error, state, table, command, options)?,
                }
            }
            ReadPath::OtherShard { rows, shard, token } => {
                return Ok(self.send_read(state, rows, (shard, token), table, command, context()));
            }
            ReadPath::RowAndDigest(token) | ReadPath::OtherRowAndDigest(token) => {
                return Ok(direct(token, Replicas::Several));
            }
            ReadPath::OtherNode(token) => return Ok(direct(token, Replicas::Nearest)),
            ReadPath::ShortRow(token, replicas) => {
                reader.read_short_row(token, replicas, table, command, context())
            }
            ReadPath::Paged(replicas) => paged(RowSource::Partitions, replicas),
            ReadPath::GlobalIndex(index, replicas) => paged(
                RowSource::GlobalIndex(IndexLookup::new(table, &index)),
                replicas,
            ),
            ReadPath::VectorSearch(replicas) => paged(RowSource::VectorSearch, replicas),
            ReadPath::CdcLog(_) => self.read_cdc_log(table, command, options),
            ReadPath::Paxos => self.read_serial(table, command, options),
            ReadPath::CachedSystemTable => {
                let result = self.system.read_cached(state, table, command)?;
                return Ok(ReadOutcome::Local(result, LogPosition::NONE));
            }
            ReadPath::VirtualTable => {
                self.system
                    .read_virtual(Arc::clone(table), command.clone(), options)
            }
            ReadPath::BatchlogV1 => self.read_batchlog_v1(command, options),
            ReadPath::PendingWrites => self.read_pending_writes(command, options),
            ReadPath::MutationFragments(base) => Box::pin(fragments::read(
                Rc::clone(reader),
                Arc::clone(base),
                Arc::clone(table),
                command.clone(),
                options,
            )),
        };
        Ok(ReadOutcome::Pending(page))
    }

    /// Begins the general read of what an inline read has declined, or returns the error of that.
    #[cold]
    fn leave_inline(
        &self,
        error: PointError,
        state: &Rc<ShardView>,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> Result<PendingRead, ReadError> {
        match error {
            PointError::Declined(why) => {
                let (source, replicas) =
                    (RowSource::Partitions, Replicas::of(table, options.level));
                self.local.note_fallback(ReadPath::Paged(replicas), why);
                Ok(self.read_paged(state, table, command, source, replicas, options))
            }
            PointError::Failed(error) => Err(ReadError::from_fetch(error, &command.page)),
        }
    }

    #[inline(never)]
    fn send_read(
        &self,
        state: &ShardView,
        rows: InlineRows,
        (shard, token): (ShardId, Token),
        table: &Arc<Table>,
        command: &ReadCommand,
        context: RequestContext,
    ) -> ReadOutcome {
        let fall_back = |why| {
            let (table, command) = (Arc::clone(table), command.clone());
            ReadOutcome::Pending(self.reader.fall_back(table, command, context, why))
        };
        // A connection counts only a few KiB for each request, and may be slow to take the results.
        let bytes = match rows {
            // Most rows are short, so the owner reserves their memory once it knows their length.
            InlineRows::Single => 0,
            InlineRows::Slice => DirectRead::BYTES_MAX,
        };
        let permit = self.reader.other_shard_memory.try_acquire(bytes);
        if permit.is_none() {
            return fall_back(Fallback::TooManySlices);
        }
        let read = Read {
            table: Arc::clone(table),
            command: command.clone(),
            moves: state.tablets.moves(),
        };
        let request = ReplicaRequest::ReadNow(Box::new(PointRead {
            read,
            shard,
            token,
            permit,
        }));
        match self
            .local
            .shard_client()
            .send(shard, request, context.deadline)
        {
            Ok(request_id) => ReadOutcome::OtherShard(request_id),
            Err(_) => fall_back(Fallback::QueueFull),
        }
    }

    #[inline(never)]
    fn read_paged(
        &self,
        state: &Rc<ShardView>,
        table: &Arc<Table>,
        command: &ReadCommand,
        source: RowSource,
        replicas: Replicas,
        options: RequestOptions,
    ) -> PendingRead {
        let read = PagedRead {
            state: Rc::clone(state),
            table: Arc::clone(table),
            command: command.clone(),
            source,
            replicas,
        };
        self.reader.read(read, options)
    }

    #[inline(never)]
    fn read_serial(
        &self,
        table: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> PendingRead {
        let Partitions::Keys(keys) = &command.partitions else {
            unreachable!("a scan was planned as a read by Paxos")
        };
        self.paxos
            .read(Arc::clone(table), keys.clone(), command.clone(), options)
    }

    #[inline(never)]
    fn read_cdc_log(
        &self,
        log: &Arc<Table>,
        command: &ReadCommand,
        options: RequestOptions,
    ) -> PendingRead {
        let (feed, log, command) = (Rc::clone(&self.feed), Arc::clone(log), command.clone());
        Box::pin(async move { feed.logs.read(&log, &command, options).await })
    }

    #[cold]
    fn read_pending_writes(&self, command: &ReadCommand, options: RequestOptions) -> PendingRead {
        let (batchlog, hints) = (Rc::clone(&self.batchlog), Rc::clone(&self.hints));
        let deadline = ReadDeadline::after(self.reader.page_timeout(command, options));
        let command = command.clone();
        let reading = async move { pending_writes::read(&command, &batchlog, &hints).await };
        Box::pin(async move {
            let page = deadline.at.run(reading).await;
            page.map_err(|_| deadline.timed_out())?
        })
    }

    #[cold]
    fn read_batchlog_v1(&self, command: &ReadCommand, options: RequestOptions) -> PendingRead {
        let (reader, system) = (Rc::clone(&self.reader), Rc::clone(&self.system));
        let deadline = ReadDeadline::after(reader.page_timeout(command, options));
        let command = command.clone();
        let reading = async move {
            let _slot = system.acquire_slot().await;
            let read_stored = |command| reader.read_stored(batchlog_v2::TABLE.schema(), command);
            batchlog_v1::read(&command, read_stored).await
        };
        Box::pin(async move {
            let page = deadline.at.run(reading).await;
            page.map_err(|_| deadline.timed_out())?
        })
    }
}
