//! `BEGIN TRANSACTION`: admits its keys, has the coordinator run it, and responds.
//!
//! Under locks, the response is encoded during the evaluation, so a transaction whose result cannot be sent writes nothing.
//! If a leader evaluates it, as a conditional update or a forwarded statement, the response is encoded after the write.

use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cql_mutation::{
    ConditionalUpdate, Mutation, PartitionUpdate, Partitions, ReadResult, ReadStats, UniqueLookup,
};
use cql_plan::{BoundTransaction, PlanError, RowSink, TransactionKeys, TransactionPlan};
use cql_protocol::{
    Described, ErrorBody, ErrorKind, Head, RateLimitedOperation, RowsMetadata, WriteType,
};
use cql_schema::Table;
use cql_types::PartitionKey;
use futures_util::FutureExt as _;
use futures_util::future::LocalBoxFuture;
use node_auth::GuardrailCheck;
use node_coordinator::{
    CasError, Coordinator, Evaluation, LockSet, ShardView, TRANSACTION_PARTITIONS_MAX,
    TRANSACTION_WRITE_BYTES_MAX, TransactionLimits, TransactionOptions,
};

use super::execution::Execution;
use super::forwarded_message::{ForwardedStatement, decode_result, write_result};
use super::outcome::Outcome;
use super::read::must_widen;
use super::read_reply::{Sink, finish};
use super::write::{WriteExecution, check_sizes};
use super::write_reply::WriteReply;
use crate::clients::Clients;
use crate::failure;
use crate::readmission::cause_of;
use crate::response::{Response, SyncWait};
use crate::routing::Routing;
use crate::statement::Transaction;

const _: () = assert!(TransactionPlan::PARTITIONS_MAX == TRANSACTION_PARTITIONS_MAX);
const _: () = assert!(TransactionPlan::BYTES_MAX == TRANSACTION_WRITE_BYTES_MAX);

/// The usual response without rows, or with only `[applied]`, fits into so many bytes.
const DECISION_BYTES: usize = 128;

const MALFORMED_RESULT: &str = "the response of its leader is malformed";

/// A transaction with its values.
pub(super) struct TransactionRequest {
    statement: Arc<Transaction>,
    bound: BoundTransaction,
    pub(super) keys: TransactionKeys,
    described: Described,
    /// About what it holds. Its plan has the literals of its text.
    bytes: usize,
}

impl TransactionRequest {
    pub(super) fn bind(
        execution: &Execution<'_>,
        statement: &Arc<Transaction>,
    ) -> Result<(WriteReply, Self), ErrorBody> {
        let Execution {
            caller,
            parameters,
            values,
            context,
            ..
        } = execution;
        let bound = statement
            .plan
            .bind(values, context, &|table| caller.sees_masks(table));
        let (bound, keys) =
            bound.map_err(|error| failure::plan(&error, &execution.statement.text))?;
        caller.admit_transaction_keys(&keys, &execution.statement.text)?;
        let mut reply =
            WriteReply::new(execution.responder, parameters.consistency, WriteType::Cas);
        reply.warnings.extend(execution.time_warning());
        reply.options.timeout = keys.timeout.or(caller.timeout);
        caller.check_wait(&mut reply.options, |node| node.cas_timeout())?;
        reply.rights.clone_from(&caller.rights);
        let described = execution.described(&statement.columns);
        Ok((
            reply,
            Self {
                statement: Arc::clone(statement),
                bytes: execution.statement.text.len() + bound.byte_count(),
                bound,
                keys,
                described,
            },
        ))
    }

    fn read_partitions(&self) -> impl Iterator<Item = (&Arc<Table>, &PartitionKey)> {
        self.keys.reads.iter().flat_map(|(table, command)| {
            let Partitions::Keys(keys) = &command.partitions else {
                unreachable!("a transaction reads a range of partitions")
            };
            keys.iter().map(move |key| (table, key))
        })
    }

    /// The partitions that it writes, and then those that it reads.
    pub(super) fn partitions(&self) -> impl Iterator<Item = (&Arc<Table>, &PartitionKey)> {
        self.keys
            .writes
            .iter()
            .map(|(table, key)| (table, key))
            .chain(self.read_partitions())
    }

    /// Counts its keys, and rejects it for a wrong clock, a guardrail or a rate limit.
    fn admit(&self, writing: &mut WriteExecution) -> Result<(), ErrorBody> {
        let (tables, writes) = (
            self.statement.plan.tables().map(|table| table.id),
            &self.keys.writes,
        );
        writing
            .coordinator
            .check_clock(tables)
            .map_err(failure::clock)?;
        for (table, key) in self.read_partitions() {
            let token = || table.token(key);
            writing.recorder.keys().observe(table.id, key, false, token);
            writing.clients.rate_limiter.admit(
                table,
                RateLimitedOperation::Read,
                std::iter::once_with(token),
                writing.coordinator.clock(),
            )?;
        }
        // The row of a lookup is not known yet, so its value stands for its partition.
        for UniqueLookup {
            table, index, term, ..
        } in &self.keys.lookups
        {
            writing.clients.rate_limiter.admit(
                table,
                RateLimitedOperation::Read,
                std::iter::once_with(|| index.token(term)),
                writing.coordinator.clock(),
            )?;
        }
        for (table, key) in writes {
            writing
                .recorder
                .keys()
                .observe(table.id, key, true, || table.token(key));
            writing.reply.is_limited |= table.options.rate_limit.writes.is_some();
        }
        if writing.reply.is_limited || writing.limits.guards_write_levels {
            let empty = writes
                .iter()
                .map(|(table, key)| Mutation::new(table, key.clone(), PartitionUpdate::default()));
            writing.check_limits(&Vec::from_iter(empty))?;
        }
        Ok(())
    }

    /// The leader of the partition by which drivers route it. They would not know which of several tables is meant.
    fn routing(&self, writing: &WriteExecution) -> Option<Routing> {
        let plan = &self.statement.plan;
        let (table, key) = match plan.select() {
            Some(_) if !self.keys.lookups.is_empty() => return None,
            Some(_) => self.read_partitions().next()?,
            None => self.partitions().next()?,
        };
        if plan.tables().any(|other| other.id != table.id) {
            return None;
        }
        Routing::for_write(
            &writing.coordinator,
            &writing.state,
            table.id,
            table.token(key),
        )
    }

    /// What the leader of its only partition can evaluate in its place.
    pub(super) fn for_leader(
        &self,
        state: &ShardView,
        clients: &Clients,
    ) -> Option<(Arc<Table>, ConditionalUpdate)> {
        let [(table, _)] = self.keys.writes.as_slice() else {
            return None;
        };
        if !Coordinator::can_transact_on_leader(state, table) {
            return None;
        }
        let update = self.bound.as_conditional(&self.keys)?;
        // A guardrail on sizes warns or rejects only if the conditions hold, so it needs an evaluation here.
        let is_allowed = !table.options.large_data_guardrails_enabled
            || clients
                .policy
                .load()
                .guardrails
                .allow_sizes_of(table, &update);
        is_allowed.then(|| (Arc::clone(table), update))
    }

    /// Forwards its statement, if it uses only one partition and another node leads that.
    fn forward(&self, writing: &WriteExecution, options: TransactionOptions) -> Option<OnLeader> {
        let WriteExecution {
            coordinator,
            state,
            clients,
            ..
        } = writing;
        let [(table, key)] = self.keys.writes.as_slice() else {
            return None;
        };
        let mut reads = self.read_partitions();
        if !reads.all(|(read_table, read_key)| read_table.id == table.id && read_key == key)
            || !self.keys.lookups.is_empty()
            || !Coordinator::can_transact_on_leader(state, table)
        {
            return None;
        }
        let token = table.token(key);
        let leader = coordinator.strong().remote_leader(state, table, token)?;
        let (values, context) = self.bound.inputs();
        let size_limits = if table.options.large_data_guardrails_enabled {
            let limits = clients.policy.load().guardrails.large_data;
            limits.map(|limit| limit.map(|(_, most)| most))
        } else {
            [None; 5]
        };
        let statement = ForwardedStatement {
            schema: state.schema.version(),
            columns: *self.statement.columns.id(),
            context,
            shows_masks: self.bound.shows_masks(table.id),
            size_limits,
            keyspace: self.statement.keyspace.as_deref(),
            text: &self.statement.text,
            values: (0..values.len()).map(|index| values.get(index)).collect(),
        };
        let (partition, statement) = ((Arc::clone(table), token), statement.encode()?);
        let forwarding =
            coordinator.forward_transaction(state, leader, partition, statement, options);
        Some(OnLeader::Forwarded(forwarding))
    }

    pub(super) fn run(mut self, mut writing: WriteExecution) -> Result<Outcome, ErrorBody> {
        self.admit(&mut writing)?;
        let lookups = self.keys.lookups.iter_mut().map(|one| &mut one.command);
        for command in self
            .keys
            .reads
            .iter_mut()
            .map(|(_, read)| read)
            .chain(lookups)
        {
            if must_widen(command, &writing.state) {
                command.columns.widen_long_ranges();
            }
        }
        if writing.reply.responder.wants_routing {
            writing.reply.routing = self.routing(&writing);
        }
        let options = TransactionOptions {
            level: writing.reply.options.level,
            timeout: writing.reply.options.timeout,
            waited: writing.reply.options.waited(),
            awaits_apply: false,
            limits: TransactionLimits::Ordinary,
        };
        let on_leader = match self.for_leader(&writing.state, &writing.clients) {
            Some((table, update)) => {
                let (coordinator, state) = (&writing.coordinator, &writing.state);
                let deciding = coordinator.transact_on_leader(state, table, update, options);
                Some(OnLeader::Conditional(deciding))
            }
            None => self.forward(&writing, options),
        };
        let Self {
            statement,
            bound,
            keys,
            described,
            bytes,
        } = self;
        let WriteExecution {
            coordinator,
            state,
            limits,
            clients,
            recorder,
            reply,
        } = writing;
        let (responder, level, is_read_only) = (
            reply.responder,
            reply.options.level,
            statement.plan.is_read_only(),
        );
        let evaluator = Box::new(Evaluator {
            statement,
            bound,
            described,
            reply,
            clients,
            tombstone_warn: limits.tombstone_warn,
        });
        let respond = move |result: Result<Evaluated, CasError>| -> Result<Response, ErrorBody> {
            let evaluated =
                result.map_err(|error| failure::transaction(&error, level, is_read_only))?;
            recorder.read(evaluated.rows, &evaluated.stats);
            Ok(Response::new(evaluated.response?, SyncWait::NONE))
        };
        let Some(on_leader) = on_leader else {
            let running = run_with_locks(&coordinator, &state, keys, options, bytes, evaluator);
            return Ok(Outcome::later(responder, running.map(respond)));
        };
        let began = coordinator.clock().monotonic();
        Ok(Outcome::later(responder, async move {
            match on_leader {
                OnLeader::Conditional(deciding) => {
                    if let Some(result) = deciding.await {
                        let returned = Returned::Found(&keys);
                        return respond(result.map(|one| evaluator.of_leader(&one, returned)));
                    }
                }
                OnLeader::Forwarded(forwarding) => {
                    if let Some(result) = forwarding.await {
                        return respond(result.map(|one| evaluator.of_forwarded(&one)));
                    }
                }
            }
            // Both ways share one timeout.
            let options = TransactionOptions {
                waited: options.waited + coordinator.clock().monotonic().saturating_sub(began),
                ..options
            };
            let running = run_with_locks(
                &coordinator,
                &coordinator.state(),
                keys,
                options,
                bytes,
                evaluator,
            );
            respond(running.await)
        }))
    }
}

/// A transaction on its way to the leader of its only partition. Without a result it has had no effect.
enum OnLeader {
    Conditional(LocalBoxFuture<'static, Option<Result<Evaluation, CasError>>>),
    Forwarded(LocalBoxFuture<'static, Option<Result<Bytes, CasError>>>),
}

/// What the result is made of, once a leader has evaluated the transaction.
#[derive(Clone, Copy)]
enum Returned<'r> {
    /// The rows that the conditional update of these keys has found, if it returns them.
    Found(&'r TransactionKeys),
    /// The cells that the forwarded statement has selected.
    Cells(&'r [u8]),
}

pub(super) fn lock_set(keys: TransactionKeys) -> LockSet {
    let writes = keys.writes.into_iter().map(|(table, key)| {
        let token = table.token(&key);
        (table, token)
    });
    LockSet {
        reads: keys.reads,
        writes: writes.collect(),
        queue_max: None,
    }
}

/// `bytes` is about what the request holds.
fn run_with_locks(
    coordinator: &Coordinator,
    state: &ShardView,
    mut keys: TransactionKeys,
    options: TransactionOptions,
    bytes: usize,
    evaluator: Box<Evaluator>,
) -> LocalBoxFuture<'static, Result<Evaluated, CasError>> {
    let evaluate = move |found: Vec<ReadResult>| evaluator.evaluate(&found);
    let lookups = std::mem::take(&mut keys.lookups);
    coordinator.transact(
        state,
        (lock_set(keys), lookups),
        options,
        move || bytes,
        evaluate,
    )
}

/// Makes the response and the mutations of each attempt.
struct Evaluator {
    statement: Arc<Transaction>,
    bound: BoundTransaction,
    described: Described,
    reply: WriteReply,
    clients: Rc<Clients>,
    tombstone_warn: u64,
}

/// The response of an attempt, and how much it has read.
struct Evaluated {
    response: Result<BytesMut, ErrorBody>,
    rows: u64,
    stats: ReadStats,
}

impl Evaluator {
    fn warnings(&self, rows: u64, tombstones: u64) -> Vec<String> {
        let mut warnings = self.reply.warnings.clone();
        if tombstones > self.tombstone_warn {
            warnings.push(format!(
                "Read {rows} live rows and {tombstones} tombstone cells for a transaction"
            ));
        }
        warnings
    }

    fn of_forwarded(&self, result: &[u8]) -> Evaluated {
        if let Some((evaluation, cells)) = decode_result(result) {
            return self.of_leader(&evaluation, Returned::Cells(cells));
        }
        let message = format!("the transaction may have been applied: {MALFORMED_RESULT}");
        let error = failure::unknown_write(message, self.reply.options.level, WriteType::Cas);
        Evaluated {
            response: Err(error),
            rows: 0,
            stats: ReadStats::default(),
        }
    }

    fn of_leader(&self, evaluation: &Evaluation, returned: Returned<'_>) -> Evaluated {
        let warnings = self.warnings(evaluation.rows, evaluation.tombstones);
        let mut response = self.encode_decision(evaluation, returned, &warnings);
        // The code and the message of that error would say that nothing was written.
        if evaluation.is_applied {
            response = response.map_err(|error| {
                let message = format!(
                    "the transaction is applied, but its result cannot be sent: {}",
                    cause_of(&error)
                );
                failure::unknown_write(message, self.reply.options.level, WriteType::Cas)
            });
        }
        Evaluated {
            response,
            rows: evaluation.rows,
            stats: ReadStats {
                rows_scanned: evaluation.rows_scanned,
                tombstones: evaluation.tombstones,
                ..ReadStats::default()
            },
        }
    }

    fn evaluate(&self, found: &[ReadResult]) -> (Evaluated, Vec<Mutation>) {
        let (mut rows, mut stats) = (0, ReadStats::default());
        for result in found {
            rows += result.row_count();
            stats.add(result.stats);
        }
        let warnings = self.warnings(rows, stats.tombstones);
        let (response, mutations) = match self.guarded(found, warnings) {
            Ok((response, mutations)) => (Ok(response), mutations),
            Err(error) => (Err(error), Vec::new()),
        };
        (
            Evaluated {
                response,
                rows,
                stats,
            },
            mutations,
        )
    }

    /// As [`Evaluator::encode`], within the guardrails on sizes.
    fn guarded(
        &self,
        found: &[ReadResult],
        mut warnings: Vec<String>,
    ) -> Result<(BytesMut, Vec<Mutation>), ErrorBody> {
        if let Some(rights) = &self.reply.rights {
            rights.readmit_transaction(&self.statement.plan, &self.bound)?;
        }
        let (response, mutations) = self.encode(found, &warnings)?;
        let guarded = || {
            self.statement
                .plan
                .tables()
                .filter(|table| table.options.large_data_guardrails_enabled)
        };
        let encoded = warnings.len();
        if guarded().next().is_some() {
            let policy = self.clients.policy.load();
            let check = GuardrailCheck {
                guardrails: &policy.guardrails,
                counters: &self.clients.guardrail_counters,
                warnings: &mut warnings,
            };
            check_sizes(
                check,
                mutations
                    .iter()
                    .filter(|one| guarded().any(|table| table.id == one.table)),
            )?;
        }
        // Warnings precede the rows in a frame.
        if warnings.len() > encoded {
            return self.encode(found, &warnings);
        }
        Ok((response, mutations))
    }

    /// The response to a transaction that a leader has evaluated.
    fn encode_decision(
        &self,
        evaluation: &Evaluation,
        returned: Returned<'_>,
        warnings: &[String],
    ) -> Result<BytesMut, ErrorBody> {
        let WriteReply {
            responder,
            routing,
            rights,
            ..
        } = &self.reply;
        let (is_applied, found) = (evaluation.is_applied, evaluation.found.as_deref());
        let has_rows = found.is_some() || matches!(returned, Returned::Cells(_));
        // It is too late to refuse a write, but not to withhold rows.
        if (!is_applied || has_rows && self.statement.plan.has_result())
            && let Some(rights) = rights
        {
            rights.readmit_transaction(&self.statement.plan, &self.bound)?;
        }
        let payload = routing.as_ref().map(Routing::payload);
        let head = Head {
            payload: payload.as_slice(),
            ..responder.head(warnings)
        };
        let mut out = BytesMut::with_capacity(DECISION_BYTES);
        if !self.statement.plan.has_result() {
            responder.encoder.void(&mut out, head);
            return Ok(out);
        }
        let metadata = RowsMetadata {
            columns: &self.statement.columns,
            described: self.described,
            paging_state: None,
        };
        let mut writer = responder.encoder.rows(&mut out, head, &metadata);
        match (returned, found) {
            (Returned::Found(keys), Some(rows)) => {
                let written =
                    self.bound
                        .write_returned(keys, rows, is_applied, &mut Sink(&mut writer));
                written.map_err(evaluation_failure)?;
            }
            (Returned::Found(_), None) => {
                writer.cell(&[is_applied.into()]);
                writer.end_row();
            }
            (Returned::Cells(cells), _) => {
                let written = write_result(cells, &mut Sink(&mut writer));
                written.ok_or_else(|| ErrorBody::new(ErrorKind::ServerError, MALFORMED_RESULT))?;
            }
        }
        finish(writer)?;
        Ok(out)
    }

    fn encode(
        &self,
        found: &[ReadResult],
        warnings: &[String],
    ) -> Result<(BytesMut, Vec<Mutation>), ErrorBody> {
        let WriteReply {
            responder, routing, ..
        } = &self.reply;
        let payload = routing.as_ref().map(Routing::payload);
        let head = Head {
            payload: payload.as_slice(),
            ..responder.head(warnings)
        };
        let mut out = BytesMut::new();
        if !self.statement.plan.has_result() {
            responder.encoder.void(&mut out, head);
            return Ok((
                out,
                self.bound
                    .evaluate(found, &mut NoRows)
                    .map_err(evaluation_failure)?,
            ));
        }
        let metadata = RowsMetadata {
            columns: &self.statement.columns,
            described: self.described,
            paging_state: None,
        };
        let mut writer = responder.encoder.rows(&mut out, head, &metadata);
        let mutations = self
            .bound
            .evaluate(found, &mut Sink(&mut writer))
            .map_err(evaluation_failure)?;
        finish(writer)?;
        Ok((out, mutations))
    }
}

/// It names no place, because the plan may have been made for another text of the same shape.
fn evaluation_failure(error: PlanError) -> ErrorBody {
    failure::plan(
        &PlanError {
            span: None,
            ..error
        },
        "",
    )
}

/// The result of a transaction without a SELECT.
struct NoRows;

impl RowSink for NoRows {
    fn begin_row(&mut self) {
        unreachable!("a transaction without a SELECT has a row")
    }

    fn cell(&mut self, _: Option<&[u8]>) {
        unreachable!("a transaction without a SELECT has a cell")
    }
}
