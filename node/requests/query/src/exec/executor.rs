//! The executor of one shard: plans or looks up the statement of a request, and dispatches on its kind.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_plan::BindContext;
use cql_protocol::{Batch, ErrorBody, ErrorKind, Execute, Prepare, Query};
use node_cluster::ClusterState;
use node_coordinator::{Coordinator, ShardView};
use node_env::{Setting, Spawn};
use node_group0::Group0Handle;
use tokio::sync::Semaphore;

use super::batch::{self, BatchBinder};
use super::bound::Bound;
use super::calls::DeferredExecution;
use super::compilation::compile;
use super::completion::Completer;
use super::conditional::{self, Conditionals};
use super::ddl::DdlExecutor;
use super::describe::{DescribeRequest, Page};
use super::execution::Execution;
use super::feed::FeedPoll;
use super::follower_batch::FollowerBatch;
use super::forwarded::ForwardedTransactions;
use super::offload::OffloadQueue;
use super::other_writers::{OtherWriters, Written, is_noted};
use super::outcome::Outcome;
use super::read::ReplyHandles;
use super::read_reply::RowsReply;
use super::schema_batch::SchemaBatchRequest;
use super::schema_sync::SchemaSync;
use super::transaction::TransactionRequest;
use super::write::{StatementDraft, WriteExecution};
use super::write_reply::WriteReply;
use super::{explain, list, read};
use crate::authorization::Requester;
use crate::clients::Clients;
use crate::counters::RequestCounters;
use crate::failure;
use crate::limits::QueryLimits;
use crate::plan_cache::{PlanCache, Planned};
use crate::responder::Responder;
use crate::session::Session;
use crate::statement::{
    Explain, Select, Statement, StatementKind, Transaction, Utility, UtilityKind, WriteStatement,
    check_keyspace,
};
use crate::statement_id::StatementId;
use crate::stats::{Recorder, RequestClass, Use};
use crate::values::MarkerValues;

/// Runs the requests of all connections of one shard. A clone does the same.
#[derive(Clone)]
pub struct Executor {
    pub(super) coordinator: Rc<Coordinator>,
    pub(crate) clients: Rc<Clients>,
    pub(crate) group0: Group0Handle,
    pub(crate) completer: Completer,
    pub(crate) recorder: Rc<Recorder>,
    pub(super) schema_sync: Rc<SchemaSync>,
    pub(super) limits: Setting<QueryLimits>,
    pub(super) offload: Rc<OffloadQueue>,
    conditionals: Rc<Conditionals>,
    plans: Rc<PlanCache>,
    other_writers: Rc<OtherWriters>,
    /// One PRUNE at a time: each holds about 10 MB.
    pub(super) prunes: Arc<Semaphore>,
}

impl Executor {
    /// An executor for one shard.
    pub(crate) fn new(
        coordinator: Rc<Coordinator>,
        clients: &Clients,
        group0: Group0Handle,
        counters: Arc<RequestCounters>,
        spawn: Arc<dyn Spawn>,
    ) -> Self {
        let offload = Rc::new(OffloadQueue::new(spawn, Rc::clone(coordinator.scheduler())));
        let Some(stats) = clients.stats.get(coordinator.shard().index()) else {
            unreachable!("each shard has statistics")
        };
        let recorder = Rc::new(Recorder::new(
            Arc::clone(stats),
            Setting::from(&clients.sampling),
            Setting::from(&clients.limits),
            Arc::clone(coordinator.clock()),
        ));
        let plans = PlanCache::new(Arc::clone(&counters), coordinator.fast_paths());
        let plans = Rc::new(plans);
        ForwardedTransactions::serve(&coordinator, &plans, &clients.code, &offload);
        let counts = clients.other_writes.clone();
        let other_writers = OtherWriters::new(Rc::clone(&coordinator), group0.clone(), counts);
        Self {
            other_writers: Rc::new(other_writers),
            completer: Completer {
                recorder: Rc::clone(&recorder),
                coordinator: Rc::clone(&coordinator),
                offload: Rc::clone(&offload),
            },
            schema_sync: Rc::new(SchemaSync::new(Rc::clone(&coordinator), group0.clone())),
            coordinator,
            clients: Rc::new(clients.clone()),
            group0,
            recorder,
            limits: Setting::from(&clients.limits),
            offload,
            conditionals: Rc::new(Conditionals::new(counters)),
            plans,
            prunes: Arc::new(Semaphore::new(1)),
        }
    }

    /// The coordinator of this shard.
    #[must_use]
    pub fn coordinator(&self) -> &Rc<Coordinator> {
        &self.coordinator
    }

    /// Measures the polls of the shard from now on. It must have a thread of its own, and call this on that thread.
    pub fn measure_polls(&self) {
        self.recorder.measure_polls();
    }

    /// The node's clock and RNG for one request.
    #[inline]
    pub(super) fn context(&self) -> BindContext {
        let time = self.coordinator.clock().request_time();
        BindContext {
            timestamp: time,
            node_time: time.0,
            now: time.seconds(),
            unique: self.coordinator.unique(),
            statement: 0,
            key_limits: self.limits.get().keys,
        }
    }

    /// The same for a statement.
    #[inline(always)]
    fn context_for(&self, statement: &Statement) -> BindContext {
        let lag = self.coordinator.clock().lag();
        super::expiry::for_statement(&statement.kind, self.context(), lag)
    }

    /// Counts the request for this statement; `used` is the keyspace of the session.
    #[inline]
    fn begin(&self, statement: &Statement, used: Option<&str>, state: &ShardView) {
        let (recorder, schema) = (&self.recorder, &state.schema);
        match statement.subject {
            Some(subject) => recorder.begin(subject, false, || statement.describe(schema, false)),
            // USE has nothing left that can fail, and what EXPLAIN ANALYZE reads is not the application's load.
            None if matches!(
                statement.kind,
                StatementKind::Use(_) | StatementKind::Explain(_)
            ) => {}
            None => recorder.begin_unplanned(&statement.text, used, schema),
        }
    }

    /// QUERY.
    pub(crate) fn query(
        &self,
        session: &mut Session,
        responder: Responder,
        query: &Query<'_>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let state = self.coordinator.state();
        let parameters = &query.parameters;
        let keyspace = parameters.keyspace.or(session.keyspace.as_deref());
        let rejected = |error: &ErrorBody| {
            session.caller.audit_denial(query.text, error);
            self.recorder
                .begin_unplanned(query.text, keyspace, &state.schema);
        };
        check_keyspace(&state, parameters.keyspace).inspect_err(rejected)?;
        let has_values = !parameters.values.is_empty();
        let note = |activity: &'static str| self.coordinator.note(|| activity.to_owned());
        let planned = match session.caller.follower {
            None => self
                .plans
                .plan(&state, keyspace, query.text, has_values, note),
            Some(_) => Planned::for_follower(&state, keyspace, query.text),
        };
        let mut planned = planned.inspect_err(rejected)?;
        if planned.literals.is_some()
            && (planned.statement.unready_code().is_some()
                || is_noted(&planned.statement.kind, &session.caller))
        {
            // A statement that is bound later needs the places of its own text for its errors.
            planned = Planned::exact(&state, keyspace, query.text).inspect_err(rejected)?;
        }
        let (statement, caller) = (&*planned.statement, &session.caller);
        self.begin(statement, keyspace, &state);
        let context = self.context_for(statement);
        let Some(literals) = planned.literals.as_deref() else {
            if let StatementKind::Explain(explain) = &statement.kind
                && !explain.analyzes
                && parameters.values.is_empty()
                && !statement.markers.is_empty()
            {
                caller.admit(statement, None, parameters.consistency, &state)?;
                return explain::explain_unbound(responder, explain, out);
            }
            let execution =
                Execution::new(responder, caller, &state, statement, parameters, context)?;
            if let Some(deferred) = DeferredExecution::of(&planned.statement, &execution) {
                return Ok(self.run_deferred(state, deferred));
            }
            return self.run(&mut session.keyspace, state, &execution, out);
        };
        caller.admit(statement, Some(query.text), parameters.consistency, &state)?;
        let values = MarkerValues::Literals(literals);
        let execution =
            Execution::admitted(responder, caller, statement, parameters, values, context);
        match self.run(&mut session.keyspace, Rc::clone(&state), &execution, out) {
            Err(error) if error.kind == ErrorKind::Invalid => {
                let exact = self.bind_text(session, responder, &state, query, context);
                Err(exact.err().unwrap_or(error))
            }
            outcome => outcome,
        }
    }

    /// Plans and binds the text of a query whose parameterized statement was invalid, and executes
    /// nothing. If that statement failed to bind, this fails with the place in the client's text.
    #[cold]
    fn bind_text(
        &self,
        session: &Session,
        responder: Responder,
        state: &ClusterState,
        query: &Query<'_>,
        context: BindContext,
    ) -> Result<(), ErrorBody> {
        let (caller, parameters) = (&session.caller, &query.parameters);
        let keyspace = parameters.keyspace.or(session.keyspace.as_deref());
        let statement = Statement::plan(state, keyspace, query.text)?;
        let values = MarkerValues::Positional(&parameters.values);
        let execution =
            Execution::admitted(responder, caller, &statement, parameters, values, context);
        execution.bind(&statement.kind, &self.limits.get())?;
        Ok(())
    }

    /// EXECUTE.
    pub(crate) fn execute(
        &self,
        session: &mut Session,
        responder: Responder,
        execute: &Execute<'_>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let state = self.coordinator.state();
        let parameters = &execute.parameters;
        let recent_statements = &mut session.recent_statements;
        let statement = recent_statements.current(&self.clients.statements, &state, execute.id)?;
        if parameters.skip_metadata
            && parameters.metadata_id.is_none()
            && session.known_columns.learn(execute.id, statement)
        {
            return Err(ErrorBody::unprepared(execute.id));
        }
        self.begin(statement, session.keyspace.as_deref(), &state);
        let execution = Execution::new(
            responder,
            &session.caller,
            &state,
            statement,
            parameters,
            self.context_for(statement),
        )?;
        if let Some(deferred) = DeferredExecution::of(statement, &execution) {
            return Ok(self.run_deferred(state, deferred));
        }
        self.run(&mut session.keyspace, state, &execution, out)
    }

    /// BATCH.
    pub(crate) fn batch(
        &self,
        session: &Session,
        responder: Responder,
        batch: &Batch<'_>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let reply = WriteReply::new(responder, batch.consistency, batch::write_type(batch));
        let context = self.context();
        let state = self.coordinator.state();
        check_keyspace(&state, batch.keyspace)?;
        let (writing, plans) = (self.writing(state, reply), Rc::clone(&self.plans));
        if session.caller.follower.is_some() && FollowerBatch::is_one(&writing, session, batch)? {
            let (sync, shared) = (&self.schema_sync, &self.conditionals);
            return Ok(FollowerBatch::begin(
                writing,
                session,
                batch,
                context,
                (sync, shared),
            ));
        }
        let binder = BatchBinder::new(
            writing,
            plans,
            Rc::clone(&self.offload),
            session,
            batch,
            context,
        );
        binder.run(
            &self.clients.statements,
            (&self.schema_sync, &self.other_writers),
            &self.conditionals,
            &session.caller,
            batch,
            out,
        )
    }

    /// PREPARE.
    pub(crate) fn prepare(
        &self,
        session: &mut Session,
        responder: Responder,
        prepare: Prepare<'_>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let state = self.coordinator.state();
        let rejected = |_: &ErrorBody| {
            let used = prepare.keyspace.or(session.keyspace.as_deref());
            self.recorder
                .begin_unplanned(prepare.text, used, &state.schema);
        };
        let (id, statement) = self
            .clients
            .statements
            .prepare_for(
                &state,
                session.keyspace.as_deref(),
                prepare,
                session.caller.follower.is_some(),
            )
            .inspect_err(|error| session.caller.audit_denial(prepare.text, error))
            .inspect_err(rejected)?;
        session
            .caller
            .admit_prepare(&statement, &state)
            .inspect_err(rejected)?;
        session.known_columns.learn(&id, &statement);
        if !session.caller.compiles_at_prepare(&statement) {
            return Ok(self.prepared(responder, id, statement, out));
        }
        let (executor, state) = (self.clone(), state.shared());
        Ok(Outcome::later(responder, async move {
            executor.compile_code(&statement, state).await?;
            let mut bytes = BytesMut::new();
            let outcome = executor.prepared(responder, id, statement, &mut bytes);
            executor.completer.complete(outcome, bytes).await
        }))
    }

    /// Compiles the code of a statement. A definition may be invalid only because this node is behind with the schema.
    pub(super) async fn compile_code(
        &self,
        statement: &Statement,
        state: Arc<ClusterState>,
    ) -> Result<(), ErrorBody> {
        let (cache, offload) = (&self.clients.code, &*self.offload);
        let Err(error) = compile(statement, cache, &state, offload).await else {
            return Ok(());
        };
        let version = state.schema.version();
        let newer = self.schema_sync.catch_up(version, error).await?.shared();
        compile(statement, cache, &newer, offload).await
    }

    /// Keeps a statement, and tells the client how to ask for it.
    pub(super) fn prepared(
        &self,
        responder: Responder,
        id: StatementId,
        statement: Arc<Statement>,
        out: &mut BytesMut,
    ) -> Outcome {
        let Responder {
            encoder, stream, ..
        } = responder;
        encoder.prepared(out, stream, &statement.description(&id));
        self.clients.statements.insert(id, statement);
        Outcome::READY
    }

    /// Carries out a statement; `keyspace` is that of the session.
    fn run(
        &self,
        keyspace: &mut Option<Arc<str>>,
        state: Rc<ShardView>,
        execution: &Execution<'_>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        self.coordinator
            .note(|| "Executing the statement".to_owned());
        match &execution.statement.kind {
            StatementKind::Read(select) => {
                let select = execution.caller.visible(select);
                self.read(state, execution, select, out)
            }
            StatementKind::Write(statement) => self.write(state, execution, statement, out),
            StatementKind::Transaction(statement) => self.transact(state, execution, statement),
            StatementKind::Use(name) => {
                let Responder {
                    encoder, stream, ..
                } = execution.responder;
                encoder.set_keyspace(out, stream, name);
                *keyspace = Some(Arc::clone(name));
                Ok(Outcome::READY)
            }
            StatementKind::Explain(explain) => {
                let bound = execution.bind(&explain.explained, &self.limits.get())?;
                self.explain(execution.responder, state, Arc::clone(explain), bound, out)
            }
            StatementKind::Utility(utility) => self.utility(
                execution.responder,
                execution.caller.requester(),
                &execution.parameters.into(),
                utility,
                out,
            ),
        }
    }

    /// Executes a statement once its code is compiled, and the functions in its terms have returned.
    #[cold]
    pub(super) fn run_deferred(
        &self,
        state: Rc<ShardView>,
        deferred: Box<DeferredExecution>,
    ) -> Outcome {
        let (executor, responder) = (self.clone(), deferred.responder);
        Outcome::later(responder, async move {
            let count = |error: &ErrorBody| executor.clients.counters.count(error);
            executor
                .compile_code(&deferred.statement, state.shared())
                .await?;
            let caller = &deferred.caller;
            let writer =
                is_noted(&deferred.statement.kind, caller).then(|| caller.login().cloned());
            let binding = deferred.bind(
                &executor.coordinator,
                &executor.offload,
                executor.limits.get(),
            );
            let (bound, _memory) = binding.await.inspect_err(count)?;
            if let Some(login) = writer {
                let mut written = Written::default();
                bound.add_written(&mut written);
                let noting = executor.other_writers.note(&state, login.as_ref(), written);
                Box::pin(noting).await.inspect_err(count)?;
            }
            let mut bytes = BytesMut::new();
            let outcome = executor
                .run_bound(responder, state, bound, &mut bytes)
                .inspect_err(count)?;
            executor.completer.complete(outcome, bytes).await
        })
    }

    /// Executes a statement that was bound before.
    pub(super) fn run_bound(
        &self,
        responder: Responder,
        state: Rc<ShardView>,
        bound: Bound,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        match bound {
            Bound::Read(read) => {
                let (command, reply) = *read;
                read::fetch(
                    &self.coordinator,
                    &self.clients.rate_limiter,
                    self.reply_handles(),
                    state,
                    &command,
                    reply,
                    out,
                )
            }
            Bound::Feed(poll) => poll.run(&self.coordinator, self.reply_handles()),
            Bound::Conditional(reply, bound, serial) => conditional::run(
                self.writing(state, reply),
                *bound,
                serial,
                &self.conditionals,
                out,
            ),
            Bound::Write(text, reply, writes) => {
                let drafts = StatementDraft::all_of(&text, writes.read_before_writes).collect();
                self.writing(state, reply)
                    .run(writes.mutations, drafts, out)
            }
            Bound::Transaction(reply, request) => request.run(self.writing(state, reply)),
            Bound::Utility(utility, requester, page) => {
                self.utility(responder, requester, &page, &utility, out)
            }
            Bound::Explain(explain, bound) => {
                self.explain(responder, state, explain, bound.map(|bound| *bound), out)
            }
        }
    }

    fn reply_handles(&self) -> ReplyHandles<'_> {
        ReplyHandles {
            offload: &self.offload,
            recorder: &self.recorder,
        }
    }

    /// Binds a SELECT and reads.
    fn read(
        &self,
        state: Rc<ShardView>,
        execution: &Execution<'_>,
        select: &Arc<Select>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let limits = self.limits.get();
        if select.plan.changes_of().is_some() {
            return FeedPoll::bind(execution, select, &limits)?
                .run(&self.coordinator, self.reply_handles());
        }
        // A command is large: it stays where it is made.
        let command = execution.command(select, &limits);
        let command = command.as_ref();
        let command = command.map_err(|error| failure::plan(error, &select.text))?;
        (execution.caller).admit_read_keys(&select.plan, command, &select.text)?;
        let reply = RowsReply::new(execution, select, Some(command), &limits)?;
        read::fetch(
            &self.coordinator,
            &self.clients.rate_limiter,
            self.reply_handles(),
            state,
            command,
            reply,
            out,
        )
    }

    /// Binds a statement and writes.
    fn write(
        &self,
        state: Rc<ShardView>,
        execution: &Execution<'_>,
        statement: &WriteStatement,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        if statement.is_conditional() {
            return self.write_conditional(state, execution, statement, out);
        }
        for table in statement.tables_with_timestamps() {
            self.recorder.note_use(table, Use::Timestamp);
        }
        let uses_fast_paths = self.coordinator.fast_paths().is_enabled();
        let (reply, writes) = execution.writes(statement, uses_fast_paths)?;
        let drafts = if writes.read_before_writes.is_empty() {
            Vec::new()
        } else {
            StatementDraft::all_of(&execution.statement.text, writes.read_before_writes).collect()
        };
        let writing = self.writing(state, reply);
        writing.run(writes.mutations, drafts, out)
    }

    #[inline(never)]
    fn write_conditional(
        &self,
        state: Rc<ShardView>,
        execution: &Execution<'_>,
        statement: &WriteStatement,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let (reply, bound) = execution.conditional(statement)?;
        conditional::run(
            self.writing(state, reply),
            bound,
            execution.parameters.serial_consistency,
            &self.conditionals,
            out,
        )
    }

    #[inline(never)]
    fn transact(
        &self,
        state: Rc<ShardView>,
        execution: &Execution<'_>,
        statement: &Arc<Transaction>,
    ) -> Result<Outcome, ErrorBody> {
        let (reply, request) = TransactionRequest::bind(execution, statement)?;
        request.run(self.writing(state, reply))
    }

    /// The writes of a request that runs in this state of the cluster.
    #[inline(always)]
    fn writing(&self, state: Rc<ShardView>, mut reply: WriteReply) -> WriteExecution {
        if reply.is_counter {
            self.recorder.classify(RequestClass::Counter);
            reply.counters = Some(Arc::clone(&self.conditionals.counters));
        }
        WriteExecution {
            coordinator: Rc::clone(&self.coordinator),
            state,
            limits: self.limits.get(),
            clients: Rc::clone(&self.clients),
            reply,
            recorder: Rc::clone(&self.recorder),
        }
    }

    fn explain(
        &self,
        responder: Responder,
        state: Rc<ShardView>,
        explain: Arc<Explain>,
        bound: Option<Bound>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let run = |bound, out: &mut BytesMut| self.run_bound(responder, state, bound, out);
        explain::explain(
            &self.completer,
            &self.clients,
            responder,
            explain,
            bound,
            run,
            out,
        )
    }

    /// Executes a statement that uses no bound values.
    fn utility(
        &self,
        responder: Responder,
        requester: Requester,
        page: &Page,
        utility: &Arc<Utility>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        let ddl = || DdlExecutor {
            coordinator: Rc::clone(&self.coordinator),
            clients: Rc::clone(&self.clients),
            group0: self.group0.clone(),
            offload: Rc::clone(&self.offload),
        };
        match &utility.kind {
            UtilityKind::Group0(statement) => {
                return Ok(ddl().execute(responder, utility, statement, requester));
            }
            UtilityKind::SchemaBatch(plan) => {
                let request = SchemaBatchRequest {
                    ddl: ddl(),
                    schema_sync: Rc::clone(&self.schema_sync),
                    utility: Arc::clone(utility),
                    plan: Arc::clone(plan),
                    requester,
                };
                return Ok(Outcome::later(responder, request.respond(responder)));
            }
            UtilityKind::List(list) => {
                let (state, offload) =
                    (self.coordinator.state().shared(), Rc::clone(&self.offload));
                let text = Arc::clone(&utility.text);
                return Ok(list::list(
                    state,
                    offload,
                    responder,
                    requester,
                    list.clone(),
                    text,
                ));
            }
            UtilityKind::PruneView(plan) => return self.prune_view(responder, plan, &utility.text),
            UtilityKind::Nothing => responder.void(&[], out),
            UtilityKind::Describe(..) => {
                let request = DescribeRequest {
                    state: self.coordinator.state().shared(),
                    clients: Rc::clone(&self.clients),
                    schema_sync: Rc::clone(&self.schema_sync),
                    responder,
                    utility: Arc::clone(utility),
                    page: page.clone(),
                };
                return Ok(Outcome::later(responder, request.respond(requester)));
            }
        }
        Ok(Outcome::READY)
    }
}
