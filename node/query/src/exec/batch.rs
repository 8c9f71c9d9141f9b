//! BATCH. A large one is bound and written over several turns, so that the others of its shard go on.
//!
//! What it does to one partition is gathered first and becomes visible in one turn, and so does all of a logged batch.

use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::{Mutation, MutationsByPartition};
use cql_plan::{BindContext, Writes};
use cql_protocol::{
    Batch, BatchKind, BatchStatement, ErrorBody, OwnedBatchStatements, StatementSource, WriteType,
};
use cql_types::{Seconds, WriteTime};
use tokio::task::yield_now;

use crate::answer::Answer;
use crate::caller::Caller;
use crate::clients::Clients;
use crate::exec::batch_limits::{PARTITION_BYTES_MAX, check_bytes};
use crate::exec::executor::Executor;
use crate::exec::outcome::Outcome;
use crate::exec::write::{StatementDraft, WriteExecution};
use crate::exec::written::WriteReply;
use crate::failure;
use crate::responder::Responder;
use crate::session::Session;
use crate::statement::{Statement, StatementKind, WriteStatement, check_keyspace};
use crate::statement_cache::{Recent, StatementCache};
use crate::values::MarkerValues;

/// Statements that are bound in one turn; some tenths of a millisecond.
const STATEMENTS_PER_TURN: usize = 128;

/// The statements of one batch, as far as they are bound.
struct Binding {
    writing: WriteExecution,
    keyspace: Option<Arc<str>>,
    context: BindContext,
    writes: Writes,
    drafts: Vec<StatementDraft>,
    recent: Recent,
}

impl Binding {
    fn add(
        &mut self,
        cache: &StatementCache,
        caller: &Caller,
        index: usize,
        one: BatchStatement<'_>,
    ) -> Result<(), ErrorBody> {
        let state = &self.writing.state;
        let planned;
        let statement = match one.source {
            StatementSource::Text(text) => {
                planned = Statement::plan(state, self.keyspace.as_deref(), text)
                    .inspect_err(|error| caller.note_refusal(text, error))?;
                &planned
            }
            StatementSource::Prepared(id) => self.recent.current(cache, state, id)?,
        };
        let StatementKind::Write(WriteStatement::One(plan)) = &statement.kind else {
            return Err(failure::invalid(
                "Invalid statement in batch: only UPDATE, INSERT and DELETE statements are allowed.",
            ));
        };
        caller.admit(statement, self.writing.reply.terms.level, &state.access)?;
        let (context, writes) = (&self.context, &mut self.writes);
        MarkerValues::new(&one.values, &statement.markers)
            .and_then(|values| plan.bind(&values, &context.of_statement(index)?, writes))
            .map_err(|error| failure::plan(&error, &statement.text))?;
        caller.conceal(&mut writes.read_before_writes, &statement.text)?;
        self.writing.reply.terms.timeout = writes.timeout.or(caller.timeout);
        self.writing.reply.is_limited = writes.is_limited;
        let drafts = std::mem::take(&mut writes.read_before_writes);
        self.drafts
            .extend(StatementDraft::all_of(&statement.text, drafts));
        Ok(())
    }

    /// Binds and writes many statements.
    async fn in_turns(
        mut self,
        executor: Executor,
        mut caller: Caller,
        statements: OwnedBatchStatements,
    ) -> Result<Answer, ErrorBody> {
        let gathered = match self.gather(&executor.clients, &caller, &statements).await {
            Ok(gathered) => gathered,
            Err(error) => {
                let version = self.writing.state.schema.version();
                self.writing.state = executor.catch_up(version, error).await?;
                caller.follow(&self.writing.state.access);
                (self.writes, self.drafts) = Default::default();
                self.gather(&executor.clients, &caller, &statements).await?
            }
        };
        drop(statements);
        let mutations: Vec<Mutation> = gathered.finish().collect();
        yield_now().await;
        self.writing.run_large(mutations, self.drafts).await
    }

    /// Binds many statements, so many in each turn.
    async fn gather(
        &mut self,
        clients: &Clients,
        caller: &Caller,
        statements: &OwnedBatchStatements,
    ) -> Result<MutationsByPartition, ErrorBody> {
        let mut gathered = MutationsByPartition::default();
        let mut bytes = 0;
        for (index, one) in statements.iter().enumerate() {
            self.add(&clients.statements, caller, index, one)
                .inspect_err(|error| clients.counters.count(error))?;
            for mutation in self.writes.mutations.drain(..) {
                bytes += mutation.encoded_len();
                gathered.add(mutation);
            }
            if index % STATEMENTS_PER_TURN == STATEMENTS_PER_TURN - 1 {
                check_bytes(
                    bytes,
                    self.writing
                        .limits
                        .batch_fail_bytes
                        .max(PARTITION_BYTES_MAX),
                )?;
                yield_now().await;
            }
        }
        Ok(gathered)
    }
}

impl Executor {
    /// BATCH.
    pub(crate) fn batch(
        &self,
        session: &Session,
        responder: Responder,
        batch: &Batch<'_>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let kind = match batch.kind {
            BatchKind::Logged => WriteType::Batch,
            BatchKind::Unlogged => WriteType::UnloggedBatch,
            BatchKind::Counter => {
                return Err(failure::invalid("counter batches are not supported yet"));
            }
        };
        let reply = WriteReply::new(responder, batch.consistency, kind);
        let context = self.context();
        let state = self.coordinator.state();
        check_keyspace(&state, batch.keyspace)?;
        let mut binding = Binding {
            writing: self.writing(state, reply),
            keyspace: batch.keyspace.map(Arc::from).or(session.keyspace.clone()),
            context: BindContext {
                timestamp: batch.timestamp.map_or(context.timestamp, WriteTime),
                now: batch.now.map_or(context.now, |now| Seconds(now.into())),
                ..context
            },
            writes: Writes::default(),
            drafts: Vec::new(),
            recent: Recent::default(),
        };
        if batch.len() > STATEMENTS_PER_TURN {
            let binding = binding.in_turns(
                self.clone(),
                session.caller.for_later(),
                batch.owned_statements(),
            );
            return Ok(Outcome::later(responder, binding));
        }
        binding.writes.mutations.reserve(batch.len());
        for (index, one) in batch.statements().enumerate() {
            binding.add(&self.clients.statements, &session.caller, index, one)?;
        }
        let (mutations, drafts) = (binding.writes.mutations, binding.drafts);
        binding.writing.run(mutations, drafts, out)
    }
}
