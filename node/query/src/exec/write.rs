//! The writes of one request: what must be read for them, then the coordinator, then the answer.
//!
//! What needs no read goes to the coordinator in the turn of the request.
//! Otherwise one draft after the other is read for and finished, and only then anything is written.
//! So all of them see what was there before the request.
//! Between the last read and the write no turn ends if this shard owns both.
//! What is large is bound in one turn and written in the next.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::{Mutation, MutationsByPartition, PageLimit, ReadCommand, ReadResult};
use cql_plan::{DiagnosticCode, ReadBeforeWrite, Writes};
use cql_protocol::{ErrorBody, ErrorKind, RateLimitedOperation, WriteType};
use node_auth::Inspection;
use node_coordinator::{
    Coordinator, LogPosition, ReadError, ShardView, Terms, WriteError, WriteOutcome,
};
use tokio::task::yield_now;

use crate::answer::{Answer, Hold, Work};
use crate::clients::Clients;
use crate::exec::batch_limits::check_batch;
use crate::exec::execution::Execution;
use crate::exec::executor::Executor;
use crate::exec::outcome::Outcome;
use crate::exec::written::WriteReply;
use crate::failure;
use crate::limits::QueryLimits;
use crate::routing::Routing;
use crate::statement::WriteStatement;

/// Drafts of one request that are read for before others of the shard have their turn.
const READS_PER_TURN: usize = 64;

/// Partitions of a large batch that are written in one turn.
const PARTITIONS_PER_TURN: usize = 512;

/// With more bytes of rows than this, binding them was a turn's work.
const BOUND_BYTES_PER_TURN: usize = 256 << 10;

/// The most that a role without SELECT may write together with a change of a list that is read for it. Near the limit of a mutation,
/// the refusal would tell how many elements have matched.
const CONCEALED_BYTES_MAX: usize = 1 << 20;

/// A write that must read first, and the text of its statement, into which errors point.
pub(super) struct StatementDraft {
    text: Arc<str>,
    draft: ReadBeforeWrite,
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
    #[inline]
    pub(super) fn writes(
        &self,
        statement: &WriteStatement,
    ) -> Result<(WriteReply, Writes), ErrorBody> {
        let mut writes = Writes::default();
        let (bound, kind) = match statement {
            WriteStatement::One(plan) => {
                writes.mutations.reserve_exact(1);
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
        self.caller
            .conceal(&mut writes.read_before_writes, &self.statement.text)?;
        let mut reply = WriteReply::new(self.responder, self.parameters.consistency, kind);
        reply.terms.timeout = writes.timeout.or(self.caller.timeout);
        reply.is_limited = writes.is_limited;
        Ok((reply, writes))
    }
}

impl Executor {
    /// Binds a statement and writes.
    pub(super) fn write(
        &self,
        state: Rc<ShardView>,
        execution: Execution<'_>,
        statement: &WriteStatement,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let (reply, writes) = execution.writes(statement)?;
        let drafts =
            StatementDraft::all_of(&execution.statement.text, writes.read_before_writes).collect();
        let writing = self.writing(state, reply);
        writing.run(writes.mutations, drafts, out)
    }

    /// The writes of a request that runs in this state of the cluster.
    pub(super) fn writing(&self, state: Rc<ShardView>, reply: WriteReply) -> WriteExecution {
        WriteExecution {
            coordinator: Rc::clone(&self.coordinator),
            state,
            limits: self.limits.get(),
            clients: Rc::clone(&self.clients),
            reply,
        }
    }
}

/// Carries out the writes of one request.
pub(super) struct WriteExecution {
    coordinator: Rc<Coordinator>,
    pub(super) state: Rc<ShardView>,
    pub(super) limits: QueryLimits,
    clients: Rc<Clients>,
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
        let is_large = row_bytes(&mutations) > BOUND_BYTES_PER_TURN;
        if drafts.is_empty() && !is_large {
            return self.write(mutations, out);
        }
        Ok(Outcome::Later(Box::pin(async move {
            if is_large {
                yield_now().await;
            }
            self.read_and_write(mutations, drafts).await
        })))
    }

    /// Writes a batch of many statements, which was gathered by partition.
    pub(super) async fn run_large(
        mut self,
        mutations: Vec<Mutation>,
        drafts: Vec<StatementDraft>,
    ) -> Result<Answer, ErrorBody> {
        if !drafts.is_empty() {
            return Ok(self.read_and_write(mutations, drafts).await);
        }
        self.admit(&mutations)?;
        let written = self.write_in_turns(mutations).await;
        self.reply.answer(written)
    }

    /// Writes so many partitions in each turn; those of a logged batch all at once.
    async fn write_in_turns(&self, mutations: Vec<Mutation>) -> Result<LogPosition, WriteError> {
        let logged = self.reply.kind == WriteType::Batch;
        let at_once = if logged {
            mutations.len().max(1)
        } else {
            PARTITIONS_PER_TURN
        };
        let terms = self.reply.terms;
        let mut position = LogPosition::NONE;
        let mut written = 0;
        let mut rest = mutations.into_iter();
        while rest.len() > 0 {
            let some: Vec<Mutation> = rest.by_ref().take(at_once).collect();
            let count = some.len();
            let writing = self.coordinator.write(&self.state, some, terms, logged);
            let last = match writing {
                Ok(writing) => self.coordinator.written(writing).await,
                Err(error) => Err(error),
            };
            let last = last.map_err(|error| match written {
                0 => error,
                _ => WriteError::Unknown {
                    why: format!("{written} partitions are written; then: {error}"),
                },
            })?;
            position = position.max(last);
            written += count;
            yield_now().await;
        }
        Ok(position)
    }

    /// Refuses what is too large, or comes too often, and notes what the client is warned of.
    #[inline]
    fn admit(&mut self, mutations: &[Mutation]) -> Result<(), ErrorBody> {
        let tables = mutations.iter().map(|mutation| mutation.table);
        self.coordinator
            .check_clock(tables)
            .map_err(failure::clock)?;
        if self.reply.kind != WriteType::Simple {
            self.reply.warnings =
                check_batch(mutations, self.reply.kind, &self.state.schema, &self.limits)?;
        }
        if self.reply.is_limited | self.limits.guards_write_levels {
            self.inspect(mutations)?;
        }
        Ok(())
    }

    /// Holds a write against guardrails and limits of rates.
    #[cold]
    fn inspect(&mut self, mutations: &[Mutation]) -> Result<(), ErrorBody> {
        /// A batch may draw one for each of its partitions.
        const WARNINGS_MAX: usize = 16;
        let (policy, schema) = (self.clients.policy.load(), &self.state.schema);
        let mut inspection = Inspection {
            guardrails: &policy.guardrails,
            counters: &self.clients.guardrail_counters,
            warnings: &mut self.reply.warnings,
        };
        let tables = || {
            mutations
                .iter()
                .filter_map(|one| Some((one, schema.table_by_id(one.table)?)))
        };
        let refused = |why| failure::invalid(why).with_code(DiagnosticCode::Limit.as_str());
        // The statement that takes a guardrail away must get past it.
        if tables().any(|(_, table)| &*table.keyspace != "system") {
            inspection
                .write_level(self.reply.terms.level)
                .map_err(refused)?;
        }
        // Statements of a batch add up.
        let mut guarded = MutationsByPartition::default();
        for (mutation, _) in
            tables().filter(|(_, table)| table.options.large_data_guardrails_enabled)
        {
            guarded.add(mutation.clone());
        }
        for mutation in guarded.finish() {
            inspection.sizes(&mutation).map_err(refused)?;
            inspection.warnings.truncate(WARNINGS_MAX);
        }
        if self.reply.is_limited {
            for (table, token) in
                BTreeSet::from_iter(mutations.iter().map(|one| (one.table, one.token)))
            {
                if let Some(table) = self.state.schema.table_by_id(table) {
                    self.clients.rates.admit(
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
    ) -> Answer {
        let WriteReply {
            responder,
            terms: Terms { level, .. },
            kind,
            ..
        } = self.reply;
        let mut position = LogPosition::NONE;
        let finished = self.finish(drafts, &mut mutations, &mut position).await;
        if let Err(error) = finished {
            // Also a refusal tells what was read.
            return Answer::error(&responder, &error, Hold::read(position, level));
        }
        let answer = self.write_and_wait(mutations).await;
        let answer = answer.unwrap_or_else(|error| Answer::error(&responder, &error, Hold::NONE));
        let hold = Hold {
            until: answer.hold.until.max(position),
            work: Work::Write(level, kind),
        };
        Answer { hold, ..answer }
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
                "Further steps are not kept: the write reads a list, and its role may not SELECT",
            );
        }
        for (index, StatementDraft { text, draft }) in drafts.into_iter().enumerate() {
            if index % READS_PER_TURN == READS_PER_TURN - 1 {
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
        if measured
            .as_deref()
            .is_some_and(|measured| row_bytes(measured) > CONCEALED_BYTES_MAX)
        {
            return Err(ErrorBody::new(
                ErrorKind::Unauthorized,
                format!(
                    "a write of more than {CONCEALED_BYTES_MAX} bytes that reads a list needs the SELECT permission; change the list by itself"
                ),
            ));
        }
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
        let terms = self.reply.terms;
        let failed = |error: &ReadError| failure::read_first(error, terms.level);
        let reading = self
            .coordinator
            .read(&self.state, draft.table(), &command, terms);
        let reading = reading.map_err(|error| failed(&error))?;
        let page = self.coordinator.page(reading, terms).await;
        let page = page.map_err(|error| failed(&error))?;
        let position = page.depends_on;
        let found = page.into_result();
        if found.more.is_some() || found.byte_count() as u64 > self.limits.unpaged_bytes {
            return Err(failure::invalid(format!(
                "the lists to be read before the write have more than {} bytes; change fewer rows at a time",
                self.limits.unpaged_bytes
            )));
        }
        Ok((found, position))
    }

    fn write(mut self, mutations: Vec<Mutation>, out: &mut BytesMut) -> Result<Outcome, ErrorBody> {
        self.admit(&mutations)?;
        let writing = self.begin(mutations);
        self.reply.reply_with(writing, out)
    }

    async fn write_and_wait(mut self, mutations: Vec<Mutation>) -> Result<Answer, ErrorBody> {
        let written = match self.begin(mutations) {
            Ok(writing) => self.coordinator.written(writing).await,
            Err(error) => Err(error),
        };
        self.reply.answer(written)
    }

    /// Gives mutations that were admitted to the coordinator.
    fn begin(&mut self, mutations: Vec<Mutation>) -> Result<WriteOutcome, WriteError> {
        if self.reply.responder.wants_routing
            && let [one] = &mutations[..]
        {
            self.reply.routing =
                Routing::unless_at(self.coordinator.shard(), &self.state, one.table, || {
                    one.token
                });
        }
        let logged = self.reply.kind == WriteType::Batch;
        let terms = self.reply.terms;
        self.coordinator
            .write(&self.state, mutations, terms, logged)
    }
}

fn row_bytes(mutations: &[Mutation]) -> usize {
    let updates = mutations.iter().map(|mutation| &mutation.update);
    let rows = updates.flat_map(|update| {
        let rows = update.rows.iter().map(|(_, row)| row);
        rows.chain(&update.static_row)
    });
    rows.map(|row| row.as_bytes().len()).sum()
}
