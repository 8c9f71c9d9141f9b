//! A statement whose terms call user-defined functions: it is bound in a later time slice, once they have returned.

use std::sync::Arc;
use std::time::Duration;

use cql_plan::{BindContext, Computation, ComputedValues, PlanError, UserFunctions};
use cql_protocol::{Consistency, ErrorBody, QueryParameters, Values, WriteType};
use node_coordinator::Coordinator;

use super::bound::Bound;
use super::execution::Execution;
use super::offload::{OffloadQueue, VALUES_PER_SLICE};
use super::pacer::Pacer;
use crate::authorization::Caller;
use crate::failure;
use crate::limits::QueryLimits;
use crate::responder::Responder;
use crate::response::RequestKind;
use crate::statement::{Statement, StatementKind};
use crate::values::MarkerValues;

/// The calls in the terms of one statement.
pub(super) struct TermCalls {
    computation: Computation<'static, Result<ComputedValues, PlanError>>,
    text: Arc<str>,
    timeout: Option<Duration>,
    is_read: bool,
}

impl TermCalls {
    #[cold]
    pub(super) fn new(
        functions: &Arc<UserFunctions>,
        statement: &Statement,
        caller: &Caller,
        values: &MarkerValues<'_>,
        context: BindContext,
    ) -> Self {
        Self {
            computation: functions.call(values, context),
            text: Arc::clone(&statement.text),
            timeout: functions.timeout(values, &context).or(caller.timeout),
            is_read: matches!(
                statement.kind,
                StatementKind::Read(_) | StatementKind::Explain(_)
            ),
        }
    }

    pub(super) fn pacer(&self, coordinator: &Coordinator, level: Consistency) -> Box<Pacer> {
        let options = coordinator.options();
        let (kind, timeout) = if self.is_read {
            (RequestKind::Read(level), options.read_timeout)
        } else {
            // `BATCH` would promise a replay.
            (
                RequestKind::Write(level, WriteType::Simple),
                options.write_timeout,
            )
        };
        Pacer::new(coordinator, kind, self.timeout.unwrap_or(timeout))
    }

    /// The values to bind the statement with. Their memory stays reserved as long as the pacer lives.
    pub(super) async fn run(
        self,
        pacer: &mut Pacer,
        offload: &OffloadQueue,
    ) -> Result<ComputedValues, ErrorBody> {
        let values = pacer.run(self.computation, offload, false).await?;
        let values = values.map_err(|error| failure::plan(&error, &self.text))?;
        pacer.kept_bytes += values.byte_count();
        Ok(values)
    }
}

/// An admitted [`Execution`] that has outlived its frame.
pub(super) struct DeferredExecution {
    calls: TermCalls,
    pub(super) responder: Responder,
    caller: Caller,
    statement: Arc<Statement>,
    parameters: QueryParameters<'static>,
    paging_state: Option<Vec<u8>>,
    metadata_id: Option<Vec<u8>>,
    context: BindContext,
}

impl DeferredExecution {
    /// `None` if the statement can be bound immediately.
    #[inline]
    pub(super) fn of(statement: &Arc<Statement>, execution: &Execution<'_>) -> Option<Box<Self>> {
        Some(Self::new(statement.term_functions()?, statement, execution))
    }

    #[cold]
    fn new(
        functions: &Arc<UserFunctions>,
        statement: &Arc<Statement>,
        execution: &Execution<'_>,
    ) -> Box<Self> {
        let Execution {
            responder,
            caller,
            parameters,
            context,
            ..
        } = *execution;
        Box::new(Self {
            calls: TermCalls::new(functions, statement, caller, &execution.values, context),
            responder,
            caller: caller.to_detached(),
            statement: Arc::clone(statement),
            parameters: QueryParameters {
                values: Values::none(),
                paging_state: None,
                keyspace: None,
                metadata_id: None,
                ..*parameters
            },
            paging_state: parameters.paging_state.map(Vec::from),
            metadata_id: parameters.metadata_id.map(Vec::from),
            context,
        })
    }

    /// Calls the functions and binds the statement. The pacer holds the memory of the results.
    pub(super) async fn bind(
        self,
        coordinator: &Coordinator,
        offload: &OffloadQueue,
        limits: QueryLimits,
    ) -> Result<(Bound, Box<Pacer>), ErrorBody> {
        let mut pacer = self.calls.pacer(coordinator, self.parameters.consistency);
        let values = self.calls.run(&mut pacer, offload).await?;
        let is_large = values.byte_count() + self.statement.text.len() > VALUES_PER_SLICE;
        let bind = move || {
            let parameters = QueryParameters {
                paging_state: self.paging_state.as_deref(),
                metadata_id: self.metadata_id.as_deref(),
                ..self.parameters
            };
            let values = MarkerValues::Named(values.to_vec());
            Execution::admitted(
                self.responder,
                &self.caller,
                &self.statement,
                &parameters,
                values,
                self.context,
            )
            .bind(&self.statement.kind, &limits)
        };
        let bound = if is_large {
            offload.run(bind).await?
        } else {
            bind()
        };
        let Some(bound) = bound? else {
            unreachable!("USE calls no function")
        };
        Ok((bound, pacer))
    }
}
