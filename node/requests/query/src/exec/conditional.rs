//! Conditional statements and batches: the lightweight transaction, and its `[applied]` result.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_mutation::{ConditionalResult, ConditionalUpdate, Mutation, PageLimit};
use cql_plan::{APPLIED, BoundConditional, FailureResult};
use cql_protocol::{
    ColumnSpec, ColumnsMetadata, Consistency, Described, ErrorBody, Head, RowsMetadata, WriteType,
};
use cql_schema::{Schema, Table};
use cql_types::{CqlType, Uuid};
use node_coordinator::{
    CasError, CasOptions, CasOutcome, LogPosition, TransactionLimits, TransactionOptions,
};

use super::conditional_batch;
use super::outcome::{Outcome, awaited_by_conversions};
use super::read_reply::{Sink, finish};
use super::write::WriteExecution;
use super::write_reply::WriteReply;
use crate::counters::RequestCounters;
use crate::failure;
use crate::response::{RequestKind, Response, SyncWait};
use crate::routing::Routing;
use crate::statement::result_metadata;
use crate::stats::RequestClass;

const NEWER_CELLS: &str = "The row has cells with a later write time than this conditional write, which does not change those; \
    do not mix conditional and plain writes, or USING TIMESTAMP, on one row";

const IGNORED_TIMESTAMP: &str = "USING TIMESTAMP has no effect in a conditional batch";

/// What the conditional statements of one shard share.
pub(super) struct Conditionals {
    pub(super) counters: Arc<RequestCounters>,
    /// The `[applied]` column of the table that was used last, with the version of that table.
    applied: RefCell<Option<(Uuid, Rc<ColumnsMetadata>)>>,
}

impl Conditionals {
    pub(super) fn new(counters: Arc<RequestCounters>) -> Self {
        Self {
            counters,
            applied: RefCell::default(),
        }
    }

    pub(super) fn applied_column(&self, table: &Table) -> Rc<ColumnsMetadata> {
        let mut last = self.applied.borrow_mut();
        last.take_if(|(version, _)| *version != table.version);
        let (_, columns) = last.get_or_insert_with(|| {
            let column = ColumnSpec {
                keyspace: &table.keyspace,
                table: &table.name,
                name: APPLIED,
                ty: &CqlType::Boolean,
            };
            (table.version, Rc::new(ColumnsMetadata::new(&[column])))
        });
        Rc::clone(columns)
    }
}

/// All that it takes to respond to a conditional statement.
struct ConditionalReply {
    reply: WriteReply,
    serial: Consistency,
    table: Arc<Table>,
    update: Arc<ConditionalUpdate>,
    failure: FailureResult,
    /// The schema with the functions of the masks, if the client sees masks.
    masks: Option<Box<Schema>>,
    shared: Rc<Conditionals>,
}

/// Runs a conditional statement; `serial` is the client's serial consistency.
pub(super) fn run(
    mut writing: WriteExecution,
    bound: BoundConditional,
    serial: Option<Consistency>,
    shared: &Rc<Conditionals>,
    out: &mut BytesMut,
) -> Result<Outcome, ErrorBody> {
    writing.recorder.classify(RequestClass::Lwt);
    if !bound.others.is_empty() {
        return run_transaction(writing, bound, serial, shared);
    }
    let BoundConditional {
        table,
        update,
        failure,
        timeout,
        ignores_timestamp,
        ..
    } = bound;
    writing
        .recorder
        .keys()
        .observe(table.id, &update.key, true, || table.token(&update.key));
    writing
        .coordinator
        .check_clock([table.id])
        .map_err(failure::clock)?;
    writing.reply.is_limited =
        table.options.rate_limit.writes.is_some() || table.options.large_data_guardrails_enabled;
    if writing.reply.is_limited || writing.limits.guards_write_levels {
        writing.check_limits(&[Mutation::new(
            &table,
            update.key.clone(),
            update.update.clone(),
        )])?;
    }
    let WriteExecution {
        coordinator,
        state,
        limits,
        mut reply,
        ..
    } = writing;
    reply
        .warnings
        .extend(ignores_timestamp.then(|| IGNORED_TIMESTAMP.to_owned()));
    if reply.responder.wants_routing {
        reply.routing =
            Routing::for_write(&coordinator, &state, table.id, table.token(&update.key));
    }
    let options = CasOptions {
        serial: serial.unwrap_or(Consistency::Serial),
        commit: reply.options.level,
        timeout: timeout.or(reply.options.timeout),
        waited: reply.options.waited(),
        // One more than allowed, so that too much is seen without being held.
        read_limit: PageLimit {
            bytes: limits.unpaged_bytes + 1,
            tombstones: limits.tombstone_fail + 1,
            ..PageLimit::NONE
        },
    };
    let update = Arc::new(update);
    let outcome = coordinator.cas(&state, Arc::clone(&table), Arc::clone(&update), options);
    let reply = ConditionalReply {
        masks: reply
            .is_masked
            .then(|| Box::new(Schema::clone(&state.schema))),
        reply,
        serial: options.serial,
        table,
        update,
        failure,
        shared: Rc::clone(shared),
    };
    match outcome {
        Ok(CasOutcome::Local(result, position)) => {
            Ok(Outcome::Ready(reply.write(Ok(result), position, out)))
        }
        Ok(CasOutcome::Pending(pending)) => {
            let deciding = Outcome::Later(Box::pin(async move {
                let (result, mut bytes) = (pending.await, BytesMut::new());
                let sync = reply.write(result, LogPosition::NONE, &mut bytes);
                Response::new(bytes, sync)
            }));
            Ok(awaited_by_conversions(&coordinator, &state, deciding))
        }
        Err(error) => Err(reply.error(&error)),
    }
}

/// Runs a conditional batch over several partitions.
#[inline(never)]
fn run_transaction(
    mut writing: WriteExecution,
    mut first: BoundConditional,
    serial: Option<Consistency>,
    shared: &Rc<Conditionals>,
) -> Result<Outcome, ErrorBody> {
    let options = TransactionOptions {
        level: serial.unwrap_or(Consistency::Serial),
        timeout: first.timeout.or(writing.reply.options.timeout),
        waited: writing.reply.options.waited(),
        awaits_apply: true,
        limits: TransactionLimits::Ordinary,
    };
    let others = std::mem::take(&mut first.others);
    let parts = Rc::<[_]>::from_iter([first].into_iter().chain(others));
    conditional_batch::admit(&mut writing, &parts)?;
    let (locks, evaluated) = (conditional_batch::locks(&parts), Rc::clone(&parts));
    let evaluate = move |found| conditional_batch::evaluate(&evaluated, found);
    let measured = Rc::clone(&parts);
    let request_bytes =
        move || -> usize { measured.iter().map(|part| part.update.encoded_len()).sum() };
    let running = writing.coordinator.transact(
        &writing.state,
        (locks, Vec::new()),
        options,
        request_bytes,
        evaluate,
    );
    let (reply, shared) = (writing.reply, Rc::clone(shared));
    let masks = reply
        .is_masked
        .then(|| Box::new(Schema::clone(&writing.state.schema)));
    Ok(Outcome::Later(Box::pin(async move {
        let decision = running
            .await
            .and_then(|decision| decision.map_err(CasError::Refused));
        let Some(shown) = parts.get(decision.as_ref().map_or(0, |(index, _)| *index)) else {
            unreachable!("a condition has failed outside of its batch")
        };
        let reply = ConditionalReply {
            reply,
            serial: options.level,
            table: Arc::clone(&shown.table),
            update: Arc::new(shown.update.clone()),
            failure: shown.failure.clone(),
            masks,
            shared,
        };
        let mut bytes = BytesMut::new();
        let sync = reply.write(
            decision.map(|(_, result)| result),
            LogPosition::NONE,
            &mut bytes,
        );
        Response::new(bytes, sync)
    })))
}

impl ConditionalReply {
    fn write(
        mut self,
        result: Result<ConditionalResult, CasError>,
        position: LogPosition,
        out: &mut BytesMut,
    ) -> SyncWait {
        let written = match result {
            Ok(result) => self.write_result(&result, out),
            Err(error) => Err(self.error(&error)),
        };
        if let Err(error) = written {
            self.reply.responder.error(&error, out);
        }
        SyncWait {
            until: position,
            request_kind: RequestKind::Write(self.serial, WriteType::Cas),
        }
    }

    /// The columns depend on the outcome, so they are always sent, and no client is told to keep them.
    fn write_result(
        &mut self,
        result: &ConditionalResult,
        out: &mut BytesMut,
    ) -> Result<(), ErrorBody> {
        let rows = match result {
            ConditionalResult::Applied { has_newer_cells } => {
                self.shared.counters.lwt_applied.add(1);
                self.reply
                    .warnings
                    .extend(has_newer_cells.then(|| NEWER_CELLS.to_owned()));
                None
            }
            ConditionalResult::NotApplied(found) => {
                self.shared.counters.lwt_not_applied.add(1);
                if let Some(rights) = &self.reply.rights {
                    rights.readmit_row(&self.table, self.masks.is_some())?;
                }
                let masks = self.masks.as_ref().map(|schema| {
                    let keyspace = schema.keyspace(&self.table.keyspace);
                    keyspace
                        .unwrap_or_else(|| unreachable!("the statement is current in this schema"))
                });
                self.failure.rows(&self.table, &self.update, found, masks)
            }
        };
        let columns = match &rows {
            Some(rows) => Rc::new(result_metadata(&rows.columns())),
            None => self.shared.applied_column(&self.table),
        };
        let WriteReply {
            responder,
            routing,
            warnings,
            ..
        } = &self.reply;
        let payload = routing.as_ref().map(Routing::payload);
        let head = Head {
            payload: payload.as_slice(),
            ..responder.head(warnings)
        };
        let metadata = RowsMetadata {
            columns: &columns,
            described: Described::Yes,
            paging_state: None,
        };
        let mut writer = responder.encoder.rows(out, head, &metadata);
        match rows {
            Some(rows) => rows.write(&mut Sink(&mut writer)),
            None => {
                writer.cell(&[matches!(result, ConditionalResult::Applied { .. }).into()]);
                writer.end_row();
            }
        }
        finish(writer)
    }

    fn error(&self, error: &CasError) -> ErrorBody {
        match error {
            CasError::Unknown { .. } => self.shared.counters.lwt_unknown.add(1),
            CasError::Timeout { .. } => self.shared.counters.lwt_timeouts.add(1),
            CasError::Commit(_) => self.shared.counters.lwt_applied.add(1),
            CasError::Refused(cause) if self.reply.hides_lengths && cause.is_about_list() => {
                return failure::invalid("List index out of bound");
            }
            CasError::Refused(_) | CasError::Read(_) => {}
        }
        failure::cas(error, self.serial, self.reply.options.level)
    }
}
