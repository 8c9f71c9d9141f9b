//! BATCH. A large one is bound and written over several time slices, so that the others of its shard go on.
//!
//! What it does to one partition is gathered first and becomes visible in one time slice, and so does all of a logged batch.

use std::collections::BTreeMap;
use std::mem::take;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::{Mutation, MutationsByPartition};
use cql_plan::{
    BatchContents, BindContext, BoundConditional, ComputedValues, ConditionalBinder, WritePlan,
    Writes,
};
use cql_protocol::{
    Batch, BatchKind, BatchStatement, Consistency, ErrorBody, OwnedBatchStatements,
    StatementSource, WriteType,
};
use cql_types::{Seconds, WriteTime};
use node_cluster::ClusterState;
use tokio::task::yield_now;

use crate::authorization::Caller;
use crate::clients::Clients;
use crate::exec::batch_limits::{PARTITION_BYTES_MAX, check_bytes};
use crate::exec::calls::TermCalls;
use crate::exec::compilation::compile;
use crate::exec::conditional::{self, Conditionals};
use crate::exec::expiry::{self, IGNORED_NOW};
use crate::exec::offload::OffloadQueue;
use crate::exec::other_writers::{OtherWriters, Written, is_noted};
use crate::exec::outcome::Outcome;
use crate::exec::pacer::Pacer;
use crate::exec::schema_sync::SchemaSync;
use crate::exec::write::{StatementDraft, WriteExecution};
use crate::failure;
use crate::plan_cache::{PlanCache, Planned};
use crate::response::Response;
use crate::session::Session;
use crate::statement::{Statement, StatementKind, WriteStatement};
use crate::statement_cache::{RecentStatements, StatementCache};
use crate::stats::{Recorder, RequestClass, Use};
use crate::values::MarkerValues;

/// Statements that are bound in one time slice; some tenths of a millisecond.
const STATEMENTS_PER_SLICE: usize = 128;

fn why_not_in_batch(kind: &StatementKind) -> String {
    let hint = if matches!(kind, StatementKind::Write(_)) {
        " An INSERT of several rows is a batch itself; add each row as a statement."
    } else {
        ""
    };
    format!(
        "Invalid statement in batch: only UPDATE, INSERT and DELETE statements are allowed.{hint}"
    )
}

/// The write type that errors report for a batch.
pub(super) fn write_type(batch: &Batch<'_>) -> WriteType {
    match batch.kind {
        BatchKind::Logged => WriteType::Batch,
        BatchKind::Unlogged | BatchKind::Counter => WriteType::UnloggedBatch,
    }
}

/// The statements of one batch, as far as they are bound.
pub(super) struct BatchBinder {
    writing: WriteExecution,
    keyspace: Option<Arc<str>>,
    context: BindContext,
    /// The client's `now_in_seconds`, until it is warned that this is ignored.
    client_time: Option<Seconds>,
    writes: Writes,
    drafts: Vec<StatementDraft>,
    recent: RecentStatements,
    plans: Rc<PlanCache>,
    /// Whether a parameterized statement has failed to bind. The batch then starts again without
    /// the plan cache, so that the error points into the client's text.
    bypasses_plans: bool,
    /// Whether the follower of a standby must hear of its writes first.
    is_noted: bool,
    kind: BatchKind,
    contents: BatchContents,
    serial_consistency: Option<Consistency>,
    /// From the first conditional statement on. Those before it are then bound again.
    conditional: Option<Box<ConditionalBinder>>,
    /// So many statements were authorized and audited before that.
    admitted: usize,
    /// The code of so many statements was compiled, whether or not the cache still has it.
    compiled: usize,
    /// The values of the statements whose functions have returned, by index.
    computed: BTreeMap<usize, ComputedValues>,
    /// All calls of a batch share one timeout and one reservation.
    pacer: Option<Box<Pacer>>,
    offload: Rc<OffloadQueue>,
}

/// What became of a statement.
enum Added {
    Bound,
    /// It is the first conditional one, or needs the plan of its own text. The batch starts again.
    Restart,
    /// It must be added again when its functions have returned.
    Calls(Box<TermCalls>),
    /// It must be added again when its code is compiled.
    Uncompiled(Arc<Statement>),
}

impl BatchBinder {
    #[inline]
    pub(super) fn new(
        mut writing: WriteExecution,
        plans: Rc<PlanCache>,
        offload: Rc<OffloadQueue>,
        session: &Session,
        batch: &Batch<'_>,
        context: BindContext,
    ) -> Self {
        let is_follower = session.caller.follower.is_some();
        writing.reply.is_follower = is_follower;
        let mut writes = Writes::default();
        writes.uses_fast_paths = writing.coordinator.fast_paths().is_enabled();
        let client_time = batch.now.map(|now| Seconds(now.into()));
        Self {
            writing,
            keyspace: batch.keyspace.map(Arc::from).or(session.keyspace.clone()),
            context: BindContext {
                timestamp: batch.timestamp.map_or(context.timestamp, WriteTime),
                now: client_time.unwrap_or(context.now),
                ..context
            },
            client_time,
            writes,
            drafts: Vec::new(),
            recent: RecentStatements::new(is_follower),
            plans,
            bypasses_plans: false,
            is_noted: false,
            kind: batch.kind,
            contents: BatchContents::default(),
            serial_consistency: batch.serial_consistency,
            conditional: None,
            admitted: 0,
            compiled: 0,
            computed: BTreeMap::new(),
            pacer: None,
            offload,
        }
    }

    /// Binds and writes the batch, inline if it is small.
    #[inline]
    pub(super) fn run(
        mut self,
        cache: &StatementCache,
        (schema_sync, others): (&Rc<SchemaSync>, &Rc<OtherWriters>),
        shared: &Rc<Conditionals>,
        caller: &Caller,
        batch: &Batch<'_>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        if batch.len() > STATEMENTS_PER_SLICE || !self.add_all(cache, caller, batch)? {
            let responder = self.writing.reply.responder;
            let binder = self.run_sliced(
                (Rc::clone(schema_sync), Rc::clone(others)),
                Rc::clone(shared),
                caller.to_detached(),
                batch.owned_statements(),
            );
            return Ok(Outcome::later(responder, binder));
        }
        if let Some(binder) = self.conditional.take() {
            let bound = binder.finish(self.context.now);
            return self.run_conditional(bound, caller, shared, out);
        }
        caller.check_write_wait(&mut self.writing.reply.options, self.contents.has_counters)?;
        self.note_counters(shared);
        self.writing.run(self.writes.mutations, self.drafts, out)
    }

    /// Binds a small batch. Returns `false`, with nothing bound, if it calls functions, needs code compiled, or is noted.
    #[inline]
    fn add_all(
        &mut self,
        cache: &StatementCache,
        caller: &Caller,
        batch: &Batch<'_>,
    ) -> Result<bool, ErrorBody> {
        self.writes.mutations.reserve(batch.len());
        'batch: loop {
            for (index, one) in batch.statements().enumerate() {
                match self.add(cache, caller, index, &one)? {
                    Added::Bound => {}
                    Added::Restart => continue 'batch,
                    Added::Calls(_) | Added::Uncompiled(_) => {
                        (self.writes, self.drafts, self.conditional) = Default::default();
                        return Ok(false);
                    }
                }
            }
            if self.is_noted {
                (self.writes, self.drafts, self.conditional) = Default::default();
                self.admitted = batch.len();
            }
            return Ok(!self.is_noted);
        }
    }

    /// Calls the functions of a statement, and ends the time slice.
    async fn call(&mut self, index: usize, calls: TermCalls) -> Result<(), ErrorBody> {
        let WriteExecution {
            coordinator, reply, ..
        } = &self.writing;
        let pacer = self
            .pacer
            .get_or_insert_with(|| calls.pacer(coordinator, reply.options.level));
        self.computed
            .insert(index, calls.run(pacer, &self.offload).await?);
        yield_now().await;
        Ok(())
    }

    fn note_counters(&mut self, shared: &Rc<Conditionals>) {
        if self.contents.has_counters {
            self.writing.reply.is_counter = true;
            self.writing.recorder.classify(RequestClass::Counter);
            self.writing.reply.counters = Some(Arc::clone(&shared.counters));
        }
    }

    fn run_conditional(
        mut self,
        bound: BoundConditional,
        caller: &Caller,
        shared: &Rc<Conditionals>,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        caller.admit_conditional_keys(&bound, "BATCH")?;
        let options = &mut self.writing.reply.options;
        options.timeout = bound.timeout.or(options.timeout);
        caller.check_wait(options, |node| node.cas_timeout())?;
        self.writing.reply.rights.clone_from(&caller.rights);
        conditional::run(self.writing, bound, self.serial_consistency, shared, out)
    }

    fn add(
        &mut self,
        cache: &StatementCache,
        caller: &Caller,
        index: usize,
        one: &BatchStatement<'_>,
    ) -> Result<Added, ErrorBody> {
        let (state, recorder) = (&self.writing.state, &self.writing.recorder);
        let keyspace = self.keyspace.as_deref();
        let reject = |text: &str| recorder.begin_unplanned(text, keyspace, &state.schema);
        let planned;
        let (statement, parameterized) = match one.source {
            StatementSource::Text(text) => {
                let plans = (!self.bypasses_plans).then_some(&*self.plans);
                planned = plan_text(plans, caller, state, keyspace, text, !one.values.is_empty())
                    .inspect_err(|error| caller.audit_denial(text, error))
                    .inspect_err(|_| reject(text))?;
                let literals = planned.literals.as_deref();
                (&planned.statement, literals.map(|values| (text, values)))
            }
            StatementSource::Prepared(id) => (self.recent.current(cache, state, id)?, None),
        };
        let sent = parameterized.map(|(text, _)| text);
        let StatementKind::Write(WriteStatement::One(plan)) = &statement.kind else {
            reject(sent.unwrap_or(&statement.text));
            return Err(failure::invalid(why_not_in_batch(&statement.kind)));
        };
        if let Some(subject) = statement.subject.filter(|_| index == 0) {
            recorder.begin(subject, true, || statement.describe(&state.schema, true));
        }
        if index >= self.admitted {
            caller.admit(statement, sent, self.writing.reply.options.level, state)?;
        }
        self.is_noted |= is_noted(&statement.kind, caller);
        if statement.unready_code().is_some() && index >= self.compiled {
            self.admitted = self.admitted.max(index + 1);
            return Ok(Added::Uncompiled(Arc::clone(statement)));
        }
        let failed = |error| failure::plan(&error, &statement.text);
        let is_logged = self.kind == BatchKind::Logged;
        let is_counter = self.kind == BatchKind::Counter;
        (self.contents.add(plan, is_logged, is_counter)).map_err(failed)?;
        if plan.is_conditional() && self.conditional.is_none() {
            self.conditional = Some(Box::new(ConditionalBinder::for_batch(is_logged)));
            (self.writes, self.drafts) = Default::default();
            self.admitted = self.admitted.max(index + 1);
            self.writing.reply.options.timeout = caller.timeout;
            return Ok(Added::Restart);
        }
        let mut values = match parameterized {
            Some((_, literals)) => MarkerValues::Literals(literals),
            None => MarkerValues::new(&one.values, &statement.markers).map_err(failed)?,
        };
        note_timestamp(recorder, plan)?;
        if plan.table().is_strongly_consistent && self.client_time.take().is_some() {
            self.writing.reply.warnings.push(IGNORED_NOW.to_owned());
        }
        let lag = self.writing.coordinator.clock().lag();
        expiry::follow_batch(&mut self.context, plan.table(), index, lag);
        let context = &self.context.of_statement(index).map_err(failed)?;
        if let Some(functions) = statement.term_functions() {
            let Some(computed) = self.computed.get(&index) else {
                self.admitted = self.admitted.max(index + 1);
                let calls = TermCalls::new(functions, statement, caller, &values, *context);
                return Ok(Added::Calls(Box::new(calls)));
            };
            values = MarkerValues::Named(computed.to_vec());
        }
        let earlier = self.writes.mutations.len();
        let bound = match &mut self.conditional {
            Some(binder) => {
                caller.admit_to_conditional_batch(plan, &statement.text)?;
                let sees_masks = caller.sees_masks(plan.table());
                self.writing.reply.is_masked |= sees_masks && plan.is_conditional();
                self.writing.reply.hides_lengths |= sees_masks;
                binder.add(plan, &values, context)
            }
            None => plan.bind(&values, context, &mut self.writes),
        };
        if let Err(error) = bound {
            parameterized.ok_or_else(|| failed(error))?;
            if let Some(binder) = &mut self.conditional {
                **binder = ConditionalBinder::for_batch(is_logged);
            }
            (self.writes, self.drafts) = Default::default();
            (self.admitted, self.bypasses_plans) = (self.admitted.max(index + 1), true);
            return Ok(Added::Restart);
        }
        if self.conditional.is_none() {
            let (text, mut drafts) = (&statement.text, take(&mut self.writes.read_before_writes));
            let added = self.writes.mutations.split_at(earlier).1;
            caller.admit_written_keys(std::slice::from_ref(plan), (added, &drafts), text)?;
            caller.conceal(&mut drafts, text)?;
            self.drafts.extend(StatementDraft::all_of(text, drafts));
            self.writing.reply.options.timeout = self.writes.timeout.or(caller.timeout);
            self.writing.reply.is_limited = self.writes.is_limited;
        }
        Ok(Added::Bound)
    }

    /// Binds and writes many statements.
    async fn run_sliced(
        mut self,
        (schema_sync, others): (Rc<SchemaSync>, Rc<OtherWriters>),
        shared: Rc<Conditionals>,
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
                (
                    self.writes,
                    self.drafts,
                    self.contents,
                    self.conditional,
                    self.admitted,
                    self.compiled,
                    self.computed,
                    self.pacer,
                ) = Default::default();
                self.gather(&clients, &caller, &statements).await?
            }
        };
        drop(statements);
        let conditional = (self.conditional.take()).map(|binder| binder.finish(self.context.now));
        let mutations: Vec<Mutation> = gathered.finish().collect();
        if self.is_noted {
            let mut written = Written::default();
            written.add_writes(&mutations, self.drafts.iter().map(|one| &one.draft));
            conditional
                .iter()
                .for_each(|one| written.add_conditional(one));
            Box::pin(others.note(&self.writing.state, caller.login(), written)).await?;
        }
        if let Some(bound) = conditional {
            let mut bytes = BytesMut::new();
            return match self.run_conditional(bound, &caller, &shared, &mut bytes)? {
                Outcome::Ready(sync) => Ok(Response::new(bytes, sync)),
                Outcome::Later(response) => Ok(response.await),
                Outcome::Sent(..) | Outcome::InFlight(_) => {
                    unreachable!("a conditional batch waits for other shards itself")
                }
            };
        }
        caller.check_write_wait(&mut self.writing.reply.options, self.contents.has_counters)?;
        self.note_counters(&shared);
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
        loop {
            if let Some(gathered) = self.gather_once(clients, caller, statements).await? {
                return Ok(gathered);
            }
        }
    }

    /// `None` if the batch starts again.
    async fn gather_once(
        &mut self,
        clients: &Clients,
        caller: &Caller,
        statements: &OwnedBatchStatements,
    ) -> Result<Option<MutationsByPartition>, ErrorBody> {
        let mut gathered = MutationsByPartition::default();
        let mut bytes = 0;
        for (index, one) in statements.iter().enumerate() {
            let count = |error: &ErrorBody| clients.counters.count(error);
            loop {
                match self
                    .add(&clients.statements, caller, index, &one)
                    .inspect_err(count)?
                {
                    Added::Bound => break,
                    Added::Restart => return Ok(None),
                    Added::Calls(calls) => self.call(index, *calls).await.inspect_err(count)?,
                    Added::Uncompiled(statement) => {
                        let state = self.writing.state.shared();
                        compile(&statement, &clients.code, &state, &self.offload)
                            .await
                            .inspect_err(count)?;
                        self.compiled = index + 1;
                    }
                }
            }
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
        Ok(Some(gathered))
    }
}

#[inline]
fn note_timestamp(recorder: &Recorder, plan: &WritePlan) -> Result<(), ErrorBody> {
    if plan.has_timestamp() {
        // Only a follower has such a plan, and this batch would lose its order.
        if plan.table().is_strongly_consistent {
            return Err(failure::invalid(
                "USING TIMESTAMP on a strongly consistent table needs a logged batch that begins with the follower's positions",
            ));
        }
        recorder.note_use(plan.table().id, Use::Timestamp);
    }
    Ok(())
}

/// Plans the text of a statement in a batch, through the cache if there is one.
fn plan_text<'p>(
    plans: Option<&'p PlanCache>,
    caller: &Caller,
    state: &ClusterState,
    keyspace: Option<&str>,
    text: &str,
    has_values: bool,
) -> Result<Planned<'p>, ErrorBody> {
    match plans {
        _ if caller.follower.is_some() => Planned::for_follower(state, keyspace, text),
        // An event for each statement would crowd the others out of a trace.
        Some(plans) => plans.plan(state, keyspace, text, has_values, |_| {}),
        None => Planned::exact(state, keyspace, text),
    }
}
