//! Large requests: parsed and bound on an offload thread.
//!
//! ```text
//!  shard            frame ──┐                     ┌──► coordinator ─► answer
//!  offload thread           └─► parse ─► bind ────┘
//! ```
//!
//! Parsing a statement of some hundred thousand words takes a tenth of a second, and so does binding a collection of as
//! many elements. Neither can be done in pieces, and the others of the shard would wait.
//! Smaller requests never come here: going to another thread and back costs more than it saves.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_plan::BindContext;
use cql_protocol::{ErrorBody, Frame, Opcode, QueryParameters, Request};
use node_cluster::ClusterState;
use node_coordinator::ShardView;

use super::bound::Bound;
use super::calls::DeferredExecution;
use super::expiry;
use super::offload::VALUES_PER_SLICE;
use crate::authorization::Caller;
use crate::exec::execution::Execution;
use crate::exec::executor::Executor;
use crate::exec::outcome::Outcome;
use crate::failure;
use crate::limits::QueryLimits;
use crate::request_memory::MemoryPermit;
use crate::responder::Responder;
use crate::response::Response;
use crate::session::Session;
use crate::statement::{Statement, check_keyspace};
use crate::statement_cache::{RecentStatements, StatementCache};
use crate::statement_id::StatementId;
use crate::stats::{Description, Subject};

/// Whether a request that needs a memory permit is also one for [`Executor::large`].
pub(crate) fn needs_offload(frame: &Frame) -> bool {
    match frame.opcode {
        Opcode::Query | Opcode::Prepare => true,
        Opcode::Execute => frame.body.len() > VALUES_PER_SLICE,
        _ => false,
    }
}

/// The context for parsing and binding.
struct Parser {
    responder: Responder,
    caller: Caller,
    state: Arc<ClusterState>,
    statements: StatementCache,
    keyspace: Option<Arc<str>>,
    context: BindContext,
    /// The lag of the node's clock, in microseconds.
    lag: i64,
    limits: QueryLimits,
}

/// The work left for the shard to do.
#[expect(clippy::large_enum_variant, reason = "it is moved once")]
enum Parsed {
    /// To keep a statement.
    Prepare(StatementId, Arc<Statement>),
    /// To carry it out.
    Run(Bound, Option<(Subject, Arc<Description>)>),
    /// To compile its code or call its functions, and then bind it.
    Call(Box<DeferredExecution>, Option<(Subject, Arc<Description>)>),
}

impl Parser {
    fn parse(&self, frame: &Frame) -> Result<Parsed, ErrorBody> {
        let request = Request::decode(frame).map_err(|error| ErrorBody::from(&error))?;
        let (keyspace, is_follower) = (self.keyspace.as_deref(), self.caller.follower.is_some());
        match &request {
            Request::Query(query) => {
                let parameters = &query.parameters;
                check_keyspace(&self.state, parameters.keyspace)?;
                let keyspace = parameters.keyspace.or(keyspace);
                self.bind(
                    &Arc::new(
                        Statement::plan_for(&self.state, keyspace, query.text, is_follower)
                            .inspect_err(|error| self.caller.audit_denial(query.text, error))?,
                    ),
                    parameters,
                )
            }
            Request::Execute(execute) => {
                let mut recent_statements = RecentStatements::new(is_follower);
                let statement =
                    recent_statements.current(&self.statements, &self.state, execute.id)?;
                self.bind(statement, &execute.parameters)
            }
            Request::Prepare(prepare) => {
                let (id, statement) = self
                    .statements
                    .prepare_for(&self.state, keyspace, *prepare, is_follower)
                    .inspect_err(|error| self.caller.audit_denial(prepare.text, error))?;
                self.caller.admit_prepare(&statement, &self.state)?;
                Ok(Parsed::Prepare(id, statement))
            }
            other => unreachable!("{} is never offloaded", other.opcode()),
        }
    }

    fn bind(
        &self,
        statement: &Arc<Statement>,
        parameters: &QueryParameters<'_>,
    ) -> Result<Parsed, ErrorBody> {
        let responder = self.responder;
        let execution = Execution::new(
            responder,
            &self.caller,
            &self.state,
            statement,
            parameters,
            expiry::for_statement(&statement.kind, self.context, self.lag),
        )?;
        let describe = |subject| (subject, statement.describe(&self.state.schema, false));
        if let Some(deferred) = DeferredExecution::of(statement, &execution) {
            return Ok(Parsed::Call(deferred, statement.subject.map(describe)));
        }
        // Others of the connection may have gone on meanwhile.
        let bound = execution.bind(&statement.kind, &self.limits)?;
        bound
            .map(|bound| Parsed::Run(bound, statement.subject.map(describe)))
            .ok_or_else(|| failure::invalid("the request is too large for a USE statement"))
    }
}

impl Executor {
    /// QUERY, EXECUTE or PREPARE of a size that takes long.
    pub(crate) fn large(
        &self,
        session: &Session,
        responder: Responder,
        frame: &Frame,
        permit: MemoryPermit,
    ) -> Outcome {
        let state = self.coordinator.state();
        let parser = Parser {
            responder,
            caller: session.caller.to_detached(),
            state: state.shared(),
            statements: self.clients.statements.clone(),
            keyspace: session.keyspace.clone(),
            context: self.context(),
            lag: self.coordinator.clock().lag(),
            limits: self.limits.get(),
        };
        let (executor, frame) = (self.clone(), frame.clone());
        Outcome::later(responder, async move {
            executor.parse_and_run(state, parser, frame, permit).await
        })
    }

    /// Names the statement of a request that was rejected, or that neither reads nor writes rows.
    #[cold]
    fn begin_unplanned(&self, parser: &Parser, frame: &Frame) {
        let (used, schema) = (parser.keyspace.as_deref(), &parser.state.schema);
        let begin = |text: &str, named: Option<&str>| {
            self.recorder.begin_unplanned(text, named.or(used), schema);
        };
        match Request::decode(frame) {
            Ok(Request::Query(query)) => begin(query.text, query.parameters.keyspace),
            Ok(Request::Prepare(prepare)) => begin(prepare.text, prepare.keyspace),
            Ok(Request::Execute(execute)) => {
                if let Ok(id) = StatementId::try_from(execute.id)
                    && let Ok(statement) = parser.statements.current(&parser.state, &id)
                {
                    begin(&statement.text, None);
                }
            }
            Ok(_) | Err(_) => {}
        }
    }

    async fn parse_and_run(
        &self,
        mut state: Rc<ShardView>,
        parser: Parser,
        frame: Frame,
        permit: MemoryPermit,
    ) -> Result<Response, ErrorBody> {
        let responder = parser.responder;
        let parse = async |parser: Parser, permit: MemoryPermit| {
            let frame = frame.clone();
            // The other thread holds the permit meanwhile: the request may be given up here.
            let parsing = self
                .offload
                .run(move || (parser.parse(&frame), parser, permit));
            parsing.await
        };
        let (mut parsed, mut parser, mut _permit) = parse(parser, permit).await?;
        if !matches!(
            parsed,
            Ok(Parsed::Prepare(..) | Parsed::Run(_, Some(_)) | Parsed::Call(_, Some(_)))
        ) {
            self.begin_unplanned(&parser, &frame);
        }
        if let Err(error) = parsed {
            let caught_up = self
                .schema_sync
                .catch_up(state.schema.version(), error)
                .await;
            state = caught_up.inspect_err(|error| self.clients.counters.count(error))?;
            parser.caller.refresh(&state.access);
            parser.state = state.shared();
            (parsed, parser, _permit) = parse(parser, _permit).await?;
        }
        let compiles = matches!(&parsed, Ok(Parsed::Prepare(_, statement)) if parser.caller.compiles_at_prepare(statement));
        drop((parser, frame));
        let mut bytes = BytesMut::new();
        let parsed = parsed.inspect_err(|error| self.clients.counters.count(error))?;
        if let Parsed::Run(_, Some((subject, description)))
        | Parsed::Call(_, Some((subject, description))) = &parsed
        {
            self.recorder
                .begin(*subject, false, || Arc::clone(description));
        }
        let outcome = match parsed {
            Parsed::Prepare(id, statement) => {
                if compiles {
                    self.compile_code(&statement, state.shared()).await?;
                }
                self.prepared(responder, id, statement, &mut bytes)
            }
            Parsed::Run(bound, _) => self.run_bound(responder, state, bound, &mut bytes)?,
            Parsed::Call(deferred, _) => self.run_deferred(state, deferred),
        };
        self.completer.complete(outcome, bytes).await
    }
}
