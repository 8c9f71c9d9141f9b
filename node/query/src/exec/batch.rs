//! BATCH. A large one is bound and written over several time slices, so that the others of its shard go on.
//!
//! What it does to one partition is gathered first and becomes visible in one time slice, and so does all of a logged batch.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::{Mutation, MutationsByPartition};
use cql_plan::{BindContext, Writes};
use cql_protocol::{
    Batch, BatchKind, BatchStatement, ErrorBody, OwnedBatchStatements, StatementSource, WriteType,
};
use cql_types::{Seconds, WriteTime};
use tokio::task::yield_now;

use crate::authorization::Caller;
use crate::clients::Clients;
use crate::exec::batch_limits::{PARTITION_BYTES_MAX, check_bytes};
use crate::exec::outcome::Outcome;
use crate::exec::schema_sync::SchemaSync;
use crate::exec::write::{StatementDraft, WriteExecution};
use crate::failure;
use crate::response::Response;
use crate::session::Session;
use crate::statement::{Statement, StatementKind, WriteStatement};
use crate::statement_cache::{LastStatement, StatementCache};
use crate::values::MarkerValues;

/// Statements that are bound in one time slice; some tenths of a millisecond.
const STATEMENTS_PER_SLICE: usize = 128;

/// The write type that errors report for a batch.
pub(super) fn write_type(batch: &Batch<'_>) -> Result<WriteType, ErrorBody> {
    match batch.kind {
        BatchKind::Logged => Ok(WriteType::Batch),
        BatchKind::Unlogged => Ok(WriteType::UnloggedBatch),
        BatchKind::Counter => Err(failure::invalid("counter batches are not supported yet")),
    }
}

/// The statements of one batch, as far as they are bound.
pub(super) struct BatchBinder {
    writing: WriteExecution,
    keyspace: Option<Arc<str>>,
    context: BindContext,
    writes: Writes,
    drafts: Vec<StatementDraft>,
    last_statement: LastStatement,
}

impl BatchBinder {
    #[inline]
    pub(super) fn new(
        writing: WriteExecution,
        session: &Session,
        batch: &Batch<'_>,
        context: BindContext,
    ) -> Self {
        Self {
            writing,
            keyspace: batch.keyspace.map(Arc::from).or(session.keyspace.clone()),
            context: BindContext {
                timestamp: batch.timestamp.map_or(context.timestamp, WriteTime),
                now: batch.now.map_or(context.now, |now| Seconds(now.into())),
                ..context
            },
            writes: Writes::default(),
            drafts: Vec::new(),
            last_statement: LastStatement::default(),
        }
    }

    /// Binds and writes the batch, inline if it is small.
    #[inline]
    pub(super) fn run(
        mut self,
        cache: &StatementCache,
        schema_sync: &Rc<SchemaSync>,
        caller: &Caller,
        batch: &Batch<'_>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        if batch.len() > STATEMENTS_PER_SLICE {
            let responder = self.writing.reply.responder;
            let binder = self.run_sliced(
                Rc::clone(schema_sync),
                caller.to_detached(),
                batch.owned_statements(),
            );
            return Ok(Outcome::later(responder, binder));
        }
        self.writes.mutations.reserve(batch.len());
        for (index, one) in batch.statements().enumerate() {
            self.add(cache, caller, index, one)?;
        }
        self.writing.run(self.writes.mutations, self.drafts, out)
    }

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
                    .inspect_err(|error| caller.audit_denial(text, error))?;
                &planned
            }
            StatementSource::Prepared(id) => self.last_statement.current(cache, state, id)?,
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
    async fn run_sliced(
        mut self,
        schema_sync: Rc<SchemaSync>,
        mut caller: Caller,
        statements: OwnedBatchStatements,
    ) -> Result<Response, ErrorBody> {
        let clients = Rc::clone(&self.writing.clients);
        let gathered = match self.gather(&clients, &caller, &statements).await {
            Ok(gathered) => gathered,
            Err(error) => {
                let version = self.writing.state.schema.version();
                self.writing.state = schema_sync.catch_up(version, error).await?;
                caller.refresh(&self.writing.state.access);
                (self.writes, self.drafts) = Default::default();
                self.gather(&clients, &caller, &statements).await?
            }
        };
        drop(statements);
        let mutations: Vec<Mutation> = gathered.finish().collect();
        yield_now().await;
        self.writing.run_large(mutations, self.drafts).await
    }

    /// Binds many statements, so many in each time slice.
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
            if index % STATEMENTS_PER_SLICE == STATEMENTS_PER_SLICE - 1 {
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
