//! The writes of one request: what must be read for them, then the coordinator, then the response.
//!
//! What needs no read goes to the coordinator in the time slice of the request.
//! Otherwise one draft after the other is read for and finished, and only then anything is written.
//! So all of them see what was there before the request.
//! Between the last read and the write no time slice ends if this shard owns both.
//! What is large is bound in one time slice and written in the next.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::{Mutation, MutationsByPartition, PageLimit, ReadCommand, ReadResult};
use cql_plan::{BoundConditional, ListUpdates, ReadBeforeWrite, Writes};
use cql_protocol::{ErrorBody, ErrorKind, RateLimitedOperation, WriteType};
use node_auth::GuardrailCheck;
use node_coordinator::{
    Coordinator, LogPosition, ReadError, RequestOptions, ShardView, WriteCause, WriteError,
    WriteOutcome,
};
use tokio::task::yield_now;

use crate::clients::Clients;
use crate::exec::batch_limits::check_batch;
use crate::exec::execution::Execution;
use crate::exec::expiry::IGNORED_NOW;
use crate::exec::outcome::{Outcome, awaited_by_conversions};
use crate::exec::read::read_level;
use crate::exec::write_reply::WriteReply;
use crate::failure;
use crate::limits::QueryLimits;
use crate::response::{RequestKind, Response, SyncWait};
use crate::routing::Routing;
use crate::statement::WriteStatement;
use crate::stats::Recorder;

/// Drafts of one request that are read for before other tasks of the shard run.
const READS_PER_SLICE: usize = 64;

/// Partitions of a large batch that are written in one time slice.
const PARTITIONS_PER_SLICE: usize = 512;

/// With more bytes of rows than this, binding them was a time slice's work.
const BOUND_BYTES_PER_SLICE: usize = 256 << 10;

/// The most that a role without SELECT may write together with a change of a list that is read for it. Near the limit of a mutation,
/// the rejection would tell how many elements have matched.
const CONCEALED_BYTES_MAX: usize = 1 << 20;

/// A write that must read first, and the text of its statement, into which errors point.
pub(super) struct StatementDraft {
    text: Arc<str>,
    pub(super) draft: ReadBeforeWrite,
}

impl StatementDraft {
    /// The drafts of one statement.
    pub(super) fn all_of(
        text: &Arc<str>,
        drafts: Vec<ReadBeforeWrite>,
    ) -> impl Iterator<Item = Self> {
        drafts.into_iter().map(|draft| Self {
            text: Arc::clone(text),
            draft,
        })
    }
}

impl Execution<'_> {
    /// What a statement writes with these values.
    #[inline(always)]
    pub(super) fn writes(
        &self,
        statement: &WriteStatement,
        uses_fast_paths: bool,
    ) -> Result<(WriteReply, Writes), ErrorBody> {
        let mut writes = Writes::default();
        writes.uses_fast_paths = uses_fast_paths;
        let (bound, kind) = match statement {
            WriteStatement::One(plan) => {
                writes.mutations = Vec::with_capacity(1);
                let bound = plan.bind(&self.values, &self.context, &mut writes);
                (bound, WriteType::Simple)
            }
            WriteStatement::Batch(plan) => {
                let bound = plan.bind(&self.values, &self.context, &mut writes);
                let kind = if plan.logged {
                    WriteType::Batch
                } else {
                    WriteType::UnloggedBatch
                };
                (bound, kind)
            }
        };
        bound.map_err(|error| failure::plan(&error, &self.statement.text))?;
        let written = (&writes.mutations[..], &writes.read_before_writes[..]);
        self.caller
            .admit_written_keys(statement.plans(), written, &self.statement.text)?;
        self.caller
            .conceal(&mut writes.read_before_writes, &self.statement.text)?;
        let mut reply = WriteReply::new(self.responder, self.parameters.consistency, kind);
        reply.warnings.extend(self.time_warning());
        reply.options.timeout = writes.timeout.or(self.caller.timeout);
        (reply.is_limited, reply.is_counter) = (writes.is_limited, writes.is_counter);
        reply.is_follower = self.caller.follower.is_some();
        reply.bypasses_guardrails = writes.is_limited && statement.bypasses_guardrails();
        self.caller
            .check_write_wait(&mut reply.options, writes.is_counter)?;
        Ok((reply, writes))
    }

    /// What a conditional statement tests and writes with these values.
    pub(super) fn conditional(
        &self,
        statement: &WriteStatement,
    ) -> Result<(WriteReply, BoundConditional), ErrorBody> {
        let bound = match statement {
            WriteStatement::One(plan) => plan.bind_conditional(&self.values, &self.context),
            WriteStatement::Batch(plan) => plan.bind_conditional(&self.values, &self.context),
        };
        let bound = bound.map_err(|error| failure::plan(&error, &self.statement.text))?;
        self.caller
            .admit_conditional_keys(&bound, &self.statement.text)?;
        let mut reply =
            WriteReply::new(self.responder, self.parameters.consistency, WriteType::Cas);
        reply.warnings.extend(self.time_warning());
        reply.options.timeout = bound.timeout.or(self.caller.timeout);
        self.caller
            .check_wait(&mut reply.options, |node| node.cas_timeout())?;
        reply.is_follower = self.caller.follower.is_some();
        reply.bypasses_guardrails = statement.bypasses_guardrails();
        reply.rights.clone_from(&self.caller.rights);
        let mut plans = statement.plans().iter();
        reply.hides_lengths = plans.any(|plan| self.caller.sees_masks(plan.table()));
        reply.is_masked = statement
            .plans()
            .iter()
            .any(|plan| plan.is_conditional() && self.caller.sees_masks(plan.table()));
        Ok((reply, bound))
    }
}

/// Carries out the writes of one request.
pub(super) struct WriteExecution {
    pub(super) coordinator: Rc<Coordinator>,
    pub(super) state: Rc<ShardView>,
    pub(super) limits: QueryLimits,
    pub(super) clients: Rc<Clients>,
    pub(super) recorder: Rc<Recorder>,
    pub(super) reply: WriteReply,
}

impl WriteExecution {
    /// Writes everything, after the reads if there are any.
    pub(super) fn run(
        self,
        mutations: Vec<Mutation>,
        drafts: Vec<StatementDraft>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let is_large = row_bytes(&mutations) > BOUND_BYTES_PER_SLICE;
        if drafts.is_empty() && !is_large {
            return self.write(mutations, out);
        }
        let (coordinator, state) = (Rc::clone(&self.coordinator), Rc::clone(&self.state));
        let writing = Outcome::Later(Box::pin(async move {
            if is_large {
                yield_now().await;
            }
            self.read_and_write(mutations, drafts).await
        }));
        Ok(awaited_by_conversions(&coordinator, &state, writing))
    }

    /// Writes a batch of many statements, which was gathered by partition.
    pub(super) async fn run_large(
        mut self,
        mutations: Vec<Mutation>,
        drafts: Vec<StatementDraft>,
    ) -> Result<Response, ErrorBody> {
        if !drafts.is_empty() {
            return Ok(self.read_and_write(mutations, drafts).await);
        }
        self.admit(&mutations)?;
        let written = self.write_sliced(mutations).await;
        self.reply.respond(written)
    }

    /// Writes so many partitions in each time slice; those of a logged batch all immediately.
    async fn write_sliced(&mut self, mutations: Vec<Mutation>) -> Result<LogPosition, WriteError> {
        let logged = self.reply.kind == WriteType::Batch;
        let chunk_size = if logged {
            mutations.len().max(1)
        } else {
            PARTITIONS_PER_SLICE
        };
        let mut position = LogPosition::NONE;
        let mut written = 0;
        let mut rest = mutations.into_iter();
        while rest.len() > 0 {
            let chunk: Vec<Mutation> = rest.by_ref().take(chunk_size).collect();
            let count = chunk.len();
            let writing = self.coordinate(chunk);
            let last = self.await_write(writing).await;
            let last = last.map_err(|error| match written {
                0 => error,
                _ => WriteError::Unknown(WriteCause::AfterPartitions(written, Box::new(error))),
            })?;
            position = position.max(last);
            written += count;
            yield_now().await;
        }
        Ok(position)
    }

    /// Rejects what is too large, or comes too often, and notes what the client is warned of.
    #[inline]
    fn admit(&mut self, mutations: &[Mutation]) -> Result<(), ErrorBody> {
        self.recorder.writes(mutations);
        let tables = mutations.iter().map(|mutation| mutation.table);
        self.coordinator
            .check_clock(tables)
            .map_err(failure::clock)?;
        self.reply.simplify_batch(mutations);
        if self.reply.kind != WriteType::Simple {
            self.reply
                .note_transaction(&self.coordinator, &self.state, mutations);
            let kind = if self.reply.is_transaction {
                WriteType::Simple
            } else {
                self.reply.kind
            };
            let warnings = self.check_batch(mutations, kind)?;
            // A write that reads first is admitted again, and must not get these twice.
            self.reply.warnings.retain(|one| one == IGNORED_NOW);
            self.reply.warnings.extend(warnings);
        }
        if self.reply.is_limited | self.limits.guards_write_levels {
            self.check_limits(mutations)?;
        }
        self.reply.options.level =
            self.reply
                .raised_level(&self.coordinator, &self.state, mutations);
        Ok(())
    }

    /// Whether a follower writes the stored rows of its source, or its positions. The rules for new writes are not for those.
    #[inline]
    fn has_stored_rows(&self, mutations: &[Mutation]) -> bool {
        self.reply.is_follower
            && mutations.iter().all(|one| {
                let table = self.state.schema.table_by_id(one.table);
                table.is_some_and(|table| table.is_followed() || table.is_standby_positions())
            })
    }

    /// Checks a batch against the thresholds of its size, and returns its warnings.
    #[inline]
    pub(super) fn check_batch(
        &self,
        mutations: &[Mutation],
        kind: WriteType,
    ) -> Result<Vec<String>, ErrorBody> {
        if self.has_stored_rows(mutations) {
            return Ok(Vec::new());
        }
        check_batch(mutations, kind, &self.state.schema, &self.limits)
    }

    /// Checks a write against guardrails and rate limits.
    #[cold]
    pub(super) fn check_limits(&mut self, mutations: &[Mutation]) -> Result<(), ErrorBody> {
        if self.has_stored_rows(mutations) {
            return Ok(());
        }
        let (policy, schema) = (self.clients.policy.load(), &self.state.schema);
        let mut check = GuardrailCheck {
            guardrails: &policy.guardrails,
            counters: &self.clients.guardrail_counters,
            warnings: &mut self.reply.warnings,
        };
        let tables = || {
            mutations
                .iter()
                .filter_map(|one| Some((one, schema.table_by_id(one.table)?)))
        };
        // The statement that takes a guardrail away must get past it.
        if tables().any(|(_, table)| &*table.keyspace != "system") {
            check
                .write_level(self.reply.options.level)
                .map_err(failure::guardrail)?;
        }
        let guarded = tables().filter(|(_, table)| table.options.large_data_guardrails_enabled);
        if !self.reply.bypasses_guardrails {
            check_sizes(check, guarded.map(|(mutation, _)| mutation))?;
        }
        if self.reply.is_limited {
            for (table, token) in
                BTreeSet::from_iter(mutations.iter().map(|one| (one.table, one.token)))
            {
                if let Some(table) = self.state.schema.table_by_id(table) {
                    self.clients.rate_limiter.admit(
                        table,
                        RateLimitedOperation::Write,
                        [token].into_iter(),
                        self.coordinator.clock(),
                    )?;
                }
            }
        }
        Ok(())
    }

    async fn read_and_write(
        mut self,
        mut mutations: Vec<Mutation>,
        drafts: Vec<StatementDraft>,
    ) -> Response {
        let WriteReply {
            responder,
            options: RequestOptions { level, .. },
            ..
        } = self.reply;
        if drafts
            .first()
            .is_some_and(|one| one.draft.table().is_strongly_consistent)
        {
            let response = self.write_lists(mutations, drafts).await;
            return response
                .unwrap_or_else(|error| Response::error(&responder, &error, SyncWait::NONE));
        }
        let mut position = LogPosition::NONE;
        let finished = self.finish(drafts, &mut mutations, &mut position).await;
        if let Err(error) = finished {
            // Also a rejection tells what was read.
            return Response::error(&responder, &error, SyncWait::read(position, level));
        }
        // Only an admitted batch has its final write type.
        let kind = self.reply.kind;
        let response = self.write_and_wait(mutations).await;
        let response =
            response.unwrap_or_else(|error| Response::error(&responder, &error, SyncWait::NONE));
        let sync = SyncWait {
            until: response.sync.until.max(position),
            request_kind: RequestKind::Write(level, kind),
        };
        Response { sync, ..response }
    }

    /// Writes to strongly consistent tables, whose Raft leaders read the lists and numbers of the drafts.
    async fn write_lists(
        mut self,
        mut mutations: Vec<Mutation>,
        drafts: Vec<StatementDraft>,
    ) -> Result<Response, ErrorBody> {
        let (mut updates, is_concealed) = (
            ListUpdates::default(),
            drafts.iter().any(|one| one.draft.is_concealed()),
        );
        for StatementDraft { text, draft } in &drafts {
            updates
                .add(draft)
                .map_err(|error| failure::plan(&error, text))?;
        }
        let updates = updates.finish(&mut mutations);
        let measured = updates.iter().filter_map(|one| {
            let table = self.state.schema.table_by_id(one.read.table)?;
            Some(Mutation::new(table, one.key.clone(), one.update.clone()))
        });
        let measured = Vec::from_iter(measured.chain(mutations.iter().cloned()));
        if is_concealed {
            check_concealed_size(&measured)?;
        }
        self.admit(&measured)?;
        // Whatever its size is, the batchlog cannot hold such a batch.
        self.reply.is_transaction = self.reply.kind == WriteType::Batch;
        let (options, kind) = (self.reply.options, self.reply.write_kind());
        let writing = self
            .coordinator
            .write_lists(&self.state, mutations, updates, options, kind);
        let written = self.await_write(writing).await;
        match written {
            Err(error) if is_concealed && error.is_about_list() => {
                let outcome = if error.may_be_applied() {
                    "; other partitions may have been written"
                } else {
                    ""
                };
                Err(failure::invalid(format!(
                    "List index out of bound{outcome}"
                )))
            }
            written => self.reply.respond(written),
        }
    }

    /// Reads what the drafts must know, makes mutations of them and admits these; `position` is what the reads depend on.
    async fn finish(
        &mut self,
        drafts: Vec<StatementDraft>,
        mutations: &mut Vec<Mutation>,
        position: &mut LogPosition,
    ) -> Result<(), ErrorBody> {
        // Steps and sizes would tell a client without SELECT which values were found.
        let is_concealed = drafts.iter().any(|one| one.draft.is_concealed());
        let mut measured = is_concealed.then(|| mutations.clone());
        if is_concealed {
            self.coordinator.conceal_trace(
                "Further steps are not recorded: the write reads a list, and its role may not SELECT",
            );
        }
        for (index, StatementDraft { text, draft }) in drafts.into_iter().enumerate() {
            if index % READS_PER_SLICE == READS_PER_SLICE - 1 {
                yield_now().await;
            }
            let (found, depends_on) = self.read(&draft).await?;
            *position = depends_on.max(*position);
            draft
                .finish(&found, mutations)
                .and_then(|()| {
                    measured
                        .as_mut()
                        .map_or(Ok(()), |out| draft.measure(&found, out))
                })
                .map_err(|error| failure::plan(&error, &text))?;
        }
        measured.as_deref().map_or(Ok(()), check_concealed_size)?;
        self.admit(measured.as_ref().unwrap_or(mutations))
    }

    /// Reads what a draft must know, at the level of the write.
    async fn read(&self, draft: &ReadBeforeWrite) -> Result<(ReadResult, LogPosition), ErrorBody> {
        let checked = self.coordinator.check_clock([draft.table().id]);
        checked.map_err(failure::clock)?;
        let command = ReadCommand {
            // One more than allowed, so that too much is seen without being held.
            page: PageLimit {
                rows: u64::MAX,
                bytes: self.limits.unpaged_bytes + 1,
                tombstones: self.limits.tombstone_fail + 1,
                ..PageLimit::NONE
            },
            ..draft.command().clone()
        };
        let mut options = self.reply.options;
        options.level = read_level(&self.coordinator, &self.state, &command, options.level);
        let failed = |error: &ReadError| failure::read_first(error, options.level);
        let reading = self
            .coordinator
            .read(&self.state, draft.table(), &command, options);
        let reading = reading.map_err(|error| failed(&error))?;
        let reading = self.coordinator.await_read(reading, options);
        let page = self.coordinator.read_memory().without_flow(reading).await;
        let page = page.map_err(|error| failed(&error))?;
        let position = page.depends_on;
        let found = page.into_result();
        if found.more.is_some() || found.byte_count() as u64 > self.limits.unpaged_bytes {
            return Err(failure::invalid(format!(
                "the lists to read before the write exceed {} bytes; update fewer rows per request",
                self.limits.unpaged_bytes
            )));
        }
        Ok((found, position))
    }

    fn write(mut self, mutations: Vec<Mutation>, out: &mut BytesMut) -> Result<Outcome, ErrorBody> {
        self.admit(&mutations)?;
        let writing = self.begin(mutations);
        if self.state.tablets.has_conversions() {
            let outcome = self.reply.reply_with(writing, out)?;
            return Ok(awaited_by_conversions(
                &self.coordinator,
                &self.state,
                outcome,
            ));
        }
        self.reply.reply_with(writing, out)
    }

    async fn write_and_wait(mut self, mutations: Vec<Mutation>) -> Result<Response, ErrorBody> {
        let writing = self.begin(mutations);
        let written = self.await_write(writing).await;
        self.reply.respond(written)
    }

    async fn await_write(
        &mut self,
        writing: Result<WriteOutcome, WriteError>,
    ) -> Result<LogPosition, WriteError> {
        match writing? {
            WriteOutcome::PendingStrong(pending) => self.reply.await_strong(pending).await,
            other => {
                self.coordinator
                    .await_write(other, self.reply.options)
                    .await
            }
        }
    }

    /// Gives mutations that were admitted to the coordinator.
    #[inline]
    fn begin(&mut self, mutations: Vec<Mutation>) -> Result<WriteOutcome, WriteError> {
        if self.reply.responder.wants_routing
            && let [one] = &mutations[..]
        {
            self.reply.routing =
                Routing::for_write(&self.coordinator, &self.state, one.table, one.token);
        }
        self.coordinate(mutations)
    }

    #[inline]
    fn coordinate(&self, mutations: Vec<Mutation>) -> Result<WriteOutcome, WriteError> {
        let (options, kind) = (self.reply.options, self.reply.write_kind());
        self.coordinator
            .write(&self.state, mutations, options, kind)
    }
}

/// Checks mutations against the guardrails on sizes. Those of one partition add up.
pub(super) fn check_sizes<'m>(
    mut check: GuardrailCheck<'_>,
    mutations: impl Iterator<Item = &'m Mutation>,
) -> Result<(), ErrorBody> {
    /// A batch may draw one for each of its partitions.
    const WARNINGS_MAX: usize = 16;
    let mut partitions = MutationsByPartition::default();
    mutations.for_each(|mutation| partitions.add(mutation.clone()));
    for mutation in partitions.finish() {
        check.sizes(&mutation).map_err(failure::guardrail)?;
        check.warnings.truncate(WARNINGS_MAX);
    }
    Ok(())
}

fn check_concealed_size(mutations: &[Mutation]) -> Result<(), ErrorBody> {
    if row_bytes(mutations) <= CONCEALED_BYTES_MAX {
        return Ok(());
    }
    Err(ErrorBody::new(
        ErrorKind::Unauthorized,
        format!(
            "a write of more than {CONCEALED_BYTES_MAX} bytes that reads a list needs the SELECT permission; update the list in a separate request"
        ),
    ))
}

fn row_bytes(mutations: &[Mutation]) -> usize {
    let mut bytes = 0;
    for Mutation { update, .. } in mutations {
        bytes += update
            .static_row
            .as_ref()
            .map_or(0, |row| row.as_bytes().len());
        for (_, row) in &update.rows {
            bytes += row.as_bytes().len();
        }
    }
    bytes
}
