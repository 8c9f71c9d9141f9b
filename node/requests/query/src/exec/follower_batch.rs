//! The batch of a follower: its positions and the rows of many transactions of its source, as one transaction.
//!
//! `docs/internals/transactions.md` has its rules.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::{ConditionalResult, Mutation, merge_in_order};
use cql_plan::{BindContext, BoundConditional, DiagnosticCode, WritePlan, Writes};
use cql_protocol::{
    Batch, BatchKind, BatchStatement, Consistency, Described, ErrorBody, OwnedBatchStatements,
    RowsMetadata, StatementSource, WriteType,
};
use cql_schema::Table;
use cql_types::WriteTime;
use node_coordinator::{
    CasError, RequestOptions, TransactionLimits, TransactionOptions, WriteError, WriteKind,
};
use tokio::task::yield_now;

use super::conditional::Conditionals;
use super::outcome::Outcome;
use super::read_reply::finish;
use super::schema_sync::SchemaSync;
use super::write::WriteExecution;
use super::{conditional_batch, expiry};
use crate::authorization::Caller;
use crate::failure;
use crate::response::{Response, SyncWait};
use crate::session::Session;
use crate::statement::{Statement, StatementKind};
use crate::statement_cache::RecentStatements;
use crate::values::MarkerValues;

/// Followers know by these words that a smaller batch may succeed.
const TOO_LARGE: &str = "The follower's batch is too large";

/// Statements that are bound in one time slice.
const STATEMENTS_PER_SLICE: usize = 128;

/// The most bytes of mutations before they are merged. It only bounds the memory, since no write is as large.
const BOUND_BYTES_MAX: usize = 64 << 20;

/// The statements of a batch, as far as they are bound.
#[derive(Default)]
struct Binder {
    positions: Vec<BoundConditional>,
    /// The rows, each with the timestamp that gives its order.
    rows: Vec<(WriteTime, Mutation)>,
    bytes: usize,
    writes: Writes,
}

/// What a batch writes if the conditions of its positions hold.
struct Changes {
    positions: Vec<BoundConditional>,
    /// There is one for each partition.
    rows: Vec<Mutation>,
}

/// What a transaction writes of the [`Changes`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Nothing,
    Positions,
    All,
}

/// A batch that begins with a conditional write of a follower's position.
pub(super) struct FollowerBatch {
    writing: WriteExecution,
    caller: Caller,
    keyspace: Option<Arc<str>>,
    context: BindContext,
}

fn too_large(cause: &impl std::fmt::Display) -> ErrorBody {
    failure::invalid(format!("{TOO_LARGE}: {cause}")).with_code(DiagnosticCode::Limit.as_str())
}

fn transaction_failure(error: &CasError) -> ErrorBody {
    match error {
        CasError::Refused(cause) if cause.exceeds_limit() => too_large(cause),
        _ => failure::transaction(error, Consistency::Serial, false),
    }
}

fn statement_of(
    writing: &WriteExecution,
    recent: &mut RecentStatements,
    keyspace: Option<&str>,
    one: &BatchStatement<'_>,
) -> Result<Arc<Statement>, ErrorBody> {
    let (cache, state) = (&writing.clients.statements, &writing.state);
    match one.source {
        StatementSource::Prepared(id) => recent.current(cache, state, id).cloned(),
        StatementSource::Text(text) => {
            Statement::plan_for(state, keyspace, text, true).map(Arc::new)
        }
    }
}

fn plans_of(statement: &Statement) -> &[Arc<WritePlan>] {
    match &statement.kind {
        StatementKind::Write(write) => write.plans(),
        _ => &[],
    }
}

impl FollowerBatch {
    /// Whether a batch of a follower's session is one.
    #[cold]
    pub(super) fn is_one(
        writing: &WriteExecution,
        session: &Session,
        batch: &Batch<'_>,
    ) -> Result<bool, ErrorBody> {
        let first = batch.statements().next();
        let Some(first) = first.filter(|_| batch.kind == BatchKind::Logged) else {
            return Ok(false);
        };
        let keyspace = batch.keyspace.or(session.keyspace.as_deref());
        let first = statement_of(writing, &mut RecentStatements::new(true), keyspace, &first)?;
        let plan = plans_of(&first).first();
        Ok(plan.is_some_and(|plan| plan.is_conditional() && plan.table().is_standby_positions()))
    }

    /// Binds and runs a batch that [is one](Self::is_one).
    #[cold]
    pub(super) fn begin(
        writing: WriteExecution,
        session: &Session,
        batch: &Batch<'_>,
        context: BindContext,
        (schema_sync, shared): (&Rc<SchemaSync>, &Rc<Conditionals>),
    ) -> Outcome {
        let (responder, statements) = (writing.reply.responder, batch.owned_statements());
        let (schema_sync, shared) = (Rc::clone(schema_sync), Rc::clone(shared));
        let mut batch = Self {
            writing,
            caller: session.caller.to_detached(),
            keyspace: batch.keyspace.map(Arc::from).or(session.keyspace.clone()),
            context: BindContext {
                timestamp: batch.timestamp.map_or(context.timestamp, WriteTime),
                ..context
            },
        };
        Outcome::later(responder, async move {
            let bound = batch.bind_current(&schema_sync, statements).await;
            let counters = &batch.writing.clients.counters;
            let changes = Rc::new(bound.inspect_err(|error| counters.count(error))?);
            let is_applied = batch.write(&changes).await?;
            let Some(first) = changes.positions.first() else {
                unreachable!("the batch of a follower has no position")
            };
            batch.respond(&shared, &first.table, is_applied)
        })
    }

    /// Binds the batch, and once more if this node was behind with the schema.
    async fn bind_current(
        &mut self,
        schema_sync: &SchemaSync,
        statements: OwnedBatchStatements,
    ) -> Result<Changes, ErrorBody> {
        let binder = match self.bind(&statements).await {
            Ok(binder) => binder,
            Err(error) => {
                let version = self.writing.state.schema.version();
                self.writing.state = schema_sync.catch_up(version, error).await?;
                self.caller.refresh(&self.writing.state.access);
                self.bind(&statements).await?
            }
        };
        if binder.positions.is_empty() {
            return Err(failure::invalid(
                "The table with the follower's positions was dropped meanwhile",
            ));
        }
        let (positions, rows) = (binder.positions, merge_in_order(binder.rows));
        let timeouts = positions.iter().map(|one| one.timeout);
        let options = &mut self.writing.reply.options;
        options.timeout = (timeouts.fold(binder.writes.timeout, Ord::max)).or(self.caller.timeout);
        self.caller.check_wait(options, |node| node.cas_timeout())?;
        let tables = positions.iter().map(|one| one.table.id);
        let tables = tables.chain(rows.iter().map(|one| one.table));
        let checked = self.writing.coordinator.check_clock(tables);
        checked.map_err(failure::clock)?;
        self.writing.recorder.writes(&rows);
        Ok(Changes { positions, rows })
    }

    async fn bind(&mut self, statements: &OwnedBatchStatements) -> Result<Binder, ErrorBody> {
        let (mut binder, mut recent) = (Binder::default(), RecentStatements::new(true));
        binder.writes.uses_fast_paths = self.writing.coordinator.fast_paths().is_enabled();
        for (index, one) in statements.iter().enumerate() {
            let keyspace = self.keyspace.as_deref();
            let statement = statement_of(&self.writing, &mut recent, keyspace, &one)?;
            self.add(&mut binder, index, &statement, &one)?;
            if index % STATEMENTS_PER_SLICE == STATEMENTS_PER_SLICE - 1 {
                yield_now().await;
            }
        }
        Ok(binder)
    }

    fn add(
        &mut self,
        binder: &mut Binder,
        index: usize,
        statement: &Statement,
        one: &BatchStatement<'_>,
    ) -> Result<(), ErrorBody> {
        let (writing, plans) = (&self.writing, plans_of(statement));
        if let Some(subject) = statement.subject.filter(|_| index == 0) {
            let describe = || statement.describe(&writing.state.schema, true);
            writing.recorder.begin(subject, true, describe);
        }
        if plans.is_empty() || statement.functions.is_some() {
            return Err(failure::invalid(
                "The batch of a follower takes only INSERT, UPDATE and DELETE, without user-defined functions",
            ));
        }
        let level = writing.reply.options.level;
        self.caller.admit(statement, None, level, &writing.state)?;
        let failed = |error| failure::plan(&error, &statement.text);
        let values = MarkerValues::new(&one.values, &statement.markers).map_err(failed)?;
        let lag = writing.coordinator.clock().lag();
        for plan in plans {
            let table = plan.table();
            expiry::follow_batch(&mut self.context, table, index, lag);
            let context = self.context.of_statement(index).map_err(failed)?;
            if table.is_standby_positions() {
                let bound = plan.bind_conditional(&values, &context).map_err(failed)?;
                self.caller
                    .admit_conditional_keys(&bound, &statement.text)?;
                binder.bytes += bound.update.write_bytes();
                binder.positions.push(bound);
            } else {
                self.check_followed(table)?;
                let (writes, rows) = (&mut binder.writes, &mut binder.rows);
                let before = rows.len();
                (plan.bind_in_order(&values, &context, writes, rows)).map_err(failed)?;
                let added = rows.iter().skip(before).map(|(_, one)| one.encoded_len());
                binder.bytes += added.sum::<usize>();
            }
            if binder.bytes > BOUND_BYTES_MAX {
                let cause = format!("its statements write more than {BOUND_BYTES_MAX} bytes");
                return Err(too_large(&cause));
            }
        }
        Ok(())
    }

    fn check_followed(&self, table: &Table) -> Result<(), ErrorBody> {
        let Table { keyspace, name, .. } = table;
        let standby = table.standby().zip(self.caller.follower);
        if !standby.is_some_and(|(standby, follower)| standby.is_followed_by(follower)) {
            return Err(failure::invalid(format!(
                "The follower is shut out: it does not follow {keyspace}.{name}"
            )));
        }
        if !table.is_strongly_consistent {
            return Err(failure::invalid(format!(
                "The batch of a follower is a transaction, and {keyspace}.{name} is not strongly consistent; write it separately"
            )));
        }
        Ok(())
    }

    /// Returns whether the conditions have held.
    async fn write(&self, changes: &Rc<Changes>) -> Result<bool, ErrorBody> {
        let row = match (self.transact(changes, Part::All).await, &changes.rows[..]) {
            (Err(CasError::Refused(error)), [row]) if error.exceeds_limit() => row,
            (result, _) => return result.map_err(|error| transaction_failure(&error)),
        };
        // The source takes a plain write to one partition that no transaction could hold.
        let checked = self.transact(changes, Part::Nothing).await;
        if !checked.map_err(|error| transaction_failure(&error))? {
            return Ok(false);
        }
        self.write_plain(row.clone()).await?;
        let written = self.transact(changes, Part::Positions).await;
        written.map_err(|error| transaction_failure(&error))
    }

    async fn write_plain(&self, row: Mutation) -> Result<(), ErrorBody> {
        let coordinator = &self.writing.coordinator;
        let options = RequestOptions {
            level: Consistency::Quorum,
            ..self.writing.reply.options
        };
        // The follower may have been shut out since its conditions were checked, and no lock protects this write.
        let state = coordinator.state();
        if let Some(table) = state.schema.table_by_id(row.table) {
            self.check_followed(table)?;
        }
        let written = match coordinator.write(&state, vec![row], options, WriteKind::Statement) {
            Ok(outcome) => coordinator.await_write(outcome, options).await,
            Err(error) => Err(error),
        };
        match written {
            Ok(_) => Ok(()),
            Err(error) if error.exceeds_limit() => Err(too_large(&error)),
            Err(error) => Err(failure::write(&error, options.level, WriteType::Simple)),
        }
    }

    /// Writes a part of the changes if the conditions hold, and returns whether they do.
    async fn transact(&self, changes: &Rc<Changes>, part: Part) -> Result<bool, CasError> {
        let (writing, mut locks) = (&self.writing, conditional_batch::locks(&changes.positions));
        for row in changes.rows.iter().filter(|_| part == Part::All) {
            let table = writing.state.schema.table_by_id(row.table);
            let table = table.ok_or_else(|| CasError::Refused(WriteError::no_table(row.table)))?;
            locks.writes.push((Arc::clone(table), row.token));
        }
        let options = TransactionOptions {
            level: Consistency::Serial,
            timeout: writing.reply.options.timeout,
            waited: writing.reply.options.waited(),
            // The next batch needs the same positions, and would find them locked.
            awaits_apply: true,
            limits: TransactionLimits::Follower,
        };
        let (evaluated, measured) = (Rc::clone(changes), Rc::clone(changes));
        let evaluate = move |found| {
            let (decision, mut mutations) =
                conditional_batch::evaluate(&evaluated.positions, found);
            let holds =
                decision.map(|(_, result)| matches!(result, ConditionalResult::Applied { .. }));
            match part {
                Part::All if matches!(holds, Ok(true)) => {
                    mutations.extend_from_slice(&evaluated.rows);
                }
                Part::All | Part::Positions => {}
                Part::Nothing => mutations.clear(),
            }
            (holds, mutations)
        };
        let bytes = move || measured.rows.iter().map(Mutation::encoded_len).sum();
        let (coordinator, locks) = (&writing.coordinator, (locks, Vec::new()));
        let running = coordinator.transact(&writing.state, locks, options, bytes, evaluate);
        running.await?.map_err(CasError::Refused)
    }

    fn respond(
        &self,
        shared: &Conditionals,
        positions: &Table,
        is_applied: bool,
    ) -> Result<Response, ErrorBody> {
        let (responder, mut out) = (&self.writing.reply.responder, BytesMut::new());
        let columns = shared.applied_column(positions);
        let metadata = RowsMetadata {
            columns: &columns,
            described: Described::Yes,
            paging_state: None,
        };
        let mut writer = (responder.encoder).rows(&mut out, responder.head(&[]), &metadata);
        writer.cell(&[is_applied.into()]);
        writer.end_row();
        finish(writer)?;
        Ok(Response::new(out, SyncWait::NONE))
    }
}
