//! BEGIN SCHEMA BATCH.
//!
//! ```text
//! read barrier ─► version ─► each statement on a preview: compile, authorize and audit, compile its code, apply
//!              ─► group 0, which compiles and checks all again ─► the other nodes ─► a moment for the builds
//! ```
//!
//! The preview runs on an offload thread, a statement at a time. It does what group 0 has no time for, and keeps invalid
//! batches away from it.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_plan::{PlanError, SchemaBatchPlan, UserCode, compile_ddl};
use cql_protocol::ErrorBody;
use cql_schema::{Change, Schema, SchemaError, Table};
use cql_syntax::{Span, Spanned, StatementKind, find_name};
use futures_util::future::join_all;
use node_auth::User;
use node_group0::{
    Author, BatchPreview, BatchStatement, ChangeOutcome, Group0Error, SchemaBatch,
    authorize_schema_change,
};

use super::ddl::conversion::batch_warnings;
use super::ddl::new_build::{NewBuild, wait_for_all};
use super::ddl::standby::complete_fences;
use super::ddl::{DdlExecutor, dropped_tables, set_default_class};
use super::ddl_log::DdlLog;
use super::schema_sync::SchemaSync;
use crate::authorization::Requester;
use crate::failure;
use crate::responder::Responder;
use crate::response::{Response, SyncWait};
use crate::statement::Utility;

/// One statement of a batch.
#[derive(Debug, Clone)]
struct Part {
    plan: Arc<SchemaBatchPlan>,
    index: usize,
    defaults_to_sai: bool,
}

impl Part {
    fn statement(&self) -> &Spanned<StatementKind> {
        let statement = self.plan.statements.get(self.index);
        statement.unwrap_or_else(|| unreachable!("a batch has no statement {}", self.index))
    }

    fn change(&self, schema: &Schema) -> Result<Change, PlanError> {
        let Spanned { node, span } = self.statement();
        let mut change = compile_ddl(node, *span, schema, self.plan.keyspace.as_deref())?;
        set_default_class(&mut change, self.defaults_to_sai);
        Ok(change)
    }

    /// The error for the client, with a place in this statement. `text` is that of the batch.
    fn failure(&self, error: &Group0Error, text: &str) -> ErrorBody {
        let Group0Error::Schema(error) = error else {
            return failure::group0(error, text);
        };
        let whole = self.statement().span;
        let name = (error.subject.as_deref()).and_then(|name| find_name(whole.text(text), name));
        let name = name.map(|name| Span::new(whole.start + name.start, whole.start + name.end));
        failure::schema_at(error, Some(name.unwrap_or(whole)), text)
    }
}

impl BatchStatement for Part {
    /// It has compiled in the preview, so it fails only if the schema has changed since.
    fn compile(&self, schema: &Schema) -> Result<Change, SchemaError> {
        let change = self.change(schema);
        change.map_err(|error| SchemaError::invalid(error.to_string()))
    }
}

/// What the preview has found for the time around the command.
#[derive(Default)]
struct Findings {
    /// The existing tables that the batch drops.
    dropped: Vec<Arc<Table>>,
    /// Of the statements that find their index there already.
    existing: Vec<NewBuild>,
    keyspaces: BTreeSet<String>,
}

/// One execution of a schema batch.
pub(super) struct SchemaBatchRequest {
    pub(super) ddl: DdlExecutor,
    pub(super) schema_sync: Rc<SchemaSync>,
    pub(super) utility: Arc<Utility>,
    pub(super) plan: Arc<SchemaBatchPlan>,
    pub(super) requester: Requester,
}

impl SchemaBatchRequest {
    /// The response can name one object, which is the last that has changed. Clients learn of the others by events.
    pub(super) async fn respond(self, responder: Responder) -> Result<Response, ErrorBody> {
        let committed = Box::pin(self.commit()).await;
        let outcome = committed.inspect_err(|error| self.ddl.clients.counters.count(error))?;
        let mut bytes = BytesMut::new();
        match &outcome.done {
            Some(done) => responder.encoder.schema_change(
                &mut bytes,
                responder.head(&outcome.warnings),
                &crate::schema_event(done),
            ),
            None => responder.void(&outcome.warnings, &mut bytes),
        }
        Ok(Response::new(bytes, SyncWait::NONE))
    }

    async fn commit(&self) -> Result<ChangeOutcome, ErrorBody> {
        let (
            ddl,
            Utility {
                text, description, ..
            },
        ) = (&self.ddl, &*self.utility);
        if ddl.coordinator.clock().is_outvoted() {
            return Err(failure::clock(node_coordinator::ClockOutvoted));
        }
        let defaults_to_sai = ddl.clients.policy.load().defaults_to_sai;
        let parts = Vec::from_iter((0..self.plan.statements.len()).map(|index| Part {
            plan: Arc::clone(&self.plan),
            index,
            defaults_to_sai,
        }));
        let author = ddl.author(self.requester.login.clone(), self.requester.follower);
        let findings = self.preview(&parts, &author).await?;
        if parts.is_empty() {
            return Ok(ChangeOutcome::default());
        }
        let boxed = |part: &Part| -> Box<dyn BatchStatement> { Box::new(part.clone()) };
        let batch = SchemaBatch {
            version: self.plan.version,
            statements: Vec::from_iter(parts.iter().map(boxed)),
        };
        let keyspace = findings
            .keyspaces
            .first()
            .filter(|_| findings.keyspaces.len() == 1);
        let log = DdlLog::of_schema(
            keyspace.map(String::as_str),
            author.login.as_ref(),
            description,
        );
        let before = ddl.coordinator.state().schema.clone();
        let change = ddl.group0.apply_schema_batch(batch, author, description);
        let committed = log
            .follow(ddl.change_schema(findings.dropped, change))
            .await;
        let mut outcome = committed.map_err(|error| {
            if let Group0Error::InStatement(number, cause) = &error
                && let Some(part) = parts.get(number - 1)
            {
                return failure::in_statement(*number, part.failure(cause, text));
            }
            failure::group0(&error, text)
        })?;
        let warnings = batch_warnings(&before, &ddl.clients, &ddl.coordinator);
        outcome.warnings.extend(warnings);
        outcome.warnings.extend(ddl.audit_warnings(&before));
        ddl.await_agreement(false, &mut outcome).await;
        Box::pin(complete_fences(&ddl.coordinator, &mut outcome)).await?;
        let built = wait_for_all(&ddl.coordinator, &outcome.builds).await;
        outcome.warnings.extend(built);
        let existing = findings.existing.iter();
        let waits = existing.map(|one| one.wait_for_existing(&ddl.coordinator, &ddl.group0, text));
        for waited in join_all(waits).await {
            // The other statements stay in effect, so this is no failure of the batch.
            outcome
                .warnings
                .extend(waited.unwrap_or_else(|error| Some(error.message)));
        }
        Ok(outcome)
    }

    /// Tries the batch on the newest state.
    async fn preview(&self, parts: &[Part], author: &Author) -> Result<Findings, ErrorBody> {
        let _guard = self.requester.offload_lock.lock().await;
        let failed = |error| failure::group0(&error, &self.utility.text);
        let state = self.schema_sync.newest_state().await.map_err(failed)?;
        let mut preview = BatchPreview::new(self.plan.version, &state, author).map_err(failed)?;
        let mut findings = Findings::default();
        for (part, number) in parts.iter().zip(1..) {
            let tried = self.try_part(part, preview, &mut findings).await;
            preview = tried.map_err(|error| failure::in_statement(number, error))?;
        }
        let dropped = findings.dropped.iter();
        let dropped = dropped.filter_map(|table| state.schema.table_by_id(table.id).cloned());
        findings.dropped = Vec::from_iter(dropped);
        Ok(findings)
    }

    /// Takes the steps of a statement that comes alone, in their order.
    async fn try_part(
        &self,
        part: &Part,
        mut preview: BatchPreview,
        findings: &mut Findings,
    ) -> Result<BatchPreview, ErrorBody> {
        let (offload, text) = (&self.ddl.offload, &self.utility.text);
        let (schema, span) = (preview.state().schema.clone(), part.statement().span);
        let compiling = {
            let (part, schema) = (part.clone(), schema.clone());
            offload.run(move || part.change(&schema))
        };
        let change = compiling
            .await?
            .map_err(|error| failure::plan(&error, text))?;
        let login = self.requester.login.as_ref();
        let allowed = login.map_or(Ok(()), |login| {
            let user = User::new(login.clone(), &preview.state().access);
            authorize_schema_change(&user, &change, preview.state())
        });
        if let Some(trail) = &self.requester.trail {
            trail.record_batched(span.text(text), &change, allowed.is_err(), &schema);
        }
        allowed.map_err(|error| part.failure(&error.into(), text))?;
        let code = Arc::new(UserCode::of_change(&change));
        let mut next = (!code.is_ready()).then_some(0);
        while let Some(position) = next {
            let (code, cache) = (Arc::clone(&code), self.ddl.clients.code.clone());
            let schema = schema.clone();
            let compiling = offload.run(move || code.compile_next(position, &cache, &schema, ""));
            next = compiling.await?.map_err(|error| {
                let span = Some(span);
                failure::plan(&PlanError { span, ..error }, text)
            })?;
        }
        findings.dropped.extend(dropped_tables(&change, &schema));
        findings.keyspaces.insert(change.subject().0.to_owned());
        let build = NewBuild::of(&change, &schema, login);
        let (is_change, preview) = offload.run(move || (preview.add(&change), preview)).await?;
        if !is_change.map_err(|error| part.failure(&error, text))? {
            findings.existing.extend(build);
        }
        Ok(preview)
    }
}
