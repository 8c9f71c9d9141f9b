//! A statement that is bound in a later time slice: once its code is compiled, and the user-defined functions in its terms have returned.
//! A write that the follower of a standby must hear of first takes this path too.

use std::sync::Arc;
use std::time::Duration;

use cql_plan::{BindContext, Computation, ComputedValues, PlanError, UserFunctions};
use cql_protocol::{Consistency, ErrorBody, QueryParameters, Values, WriteType};
use node_coordinator::Coordinator;

use super::bound::Bound;
use super::execution::Execution;
use super::offload::{OffloadQueue, VALUES_PER_SLICE};
use super::other_writers::is_noted;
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

/// The values of a [`DeferredExecution`].
enum DeferredValues {
    Copied(ComputedValues),
    Calls(TermCalls),
}

/// An admitted [`Execution`] that has outlived its frame.
pub(super) struct DeferredExecution {
    values: DeferredValues,
    pub(super) responder: Responder,
    pub(super) caller: Caller,
    pub(super) statement: Arc<Statement>,
    parameters: QueryParameters<'static>,
    paging_state: Option<Vec<u8>>,
    metadata_id: Option<Vec<u8>>,
    context: BindContext,
}

impl DeferredExecution {
    /// `None` if the statement can be bound immediately.
    #[inline]
    pub(super) fn of(statement: &Arc<Statement>, execution: &Execution<'_>) -> Option<Box<Self>> {
        let awaits_code = (statement.code.as_ref())
            .is_some_and(|code| statement.term_functions().is_some() || !code.is_ready());
        (awaits_code || is_noted(&statement.kind, execution.caller))
            .then(|| Self::new(statement, execution))
    }

    #[cold]
    fn new(statement: &Arc<Statement>, execution: &Execution<'_>) -> Box<Self> {
        let Execution {
            responder,
            caller,
            parameters,
            context,
            ..
        } = *execution;
        let values = &execution.values;
        Box::new(Self {
            values: match statement.term_functions() {
                Some(functions) => DeferredValues::Calls(TermCalls::new(
                    functions, statement, caller, values, context,
                )),
                None => DeferredValues::Copied(ComputedValues::new(values)),
            },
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

    /// Calls the functions and binds the statement, once its code is compiled. The pacer holds the memory of the results.
    pub(super) async fn bind(
        self,
        coordinator: &Coordinator,
        offload: &OffloadQueue,
        limits: QueryLimits,
    ) -> Result<(Bound, Option<Box<Pacer>>), ErrorBody> {
        let (values, pacer) = match self.values {
            DeferredValues::Copied(values) => (values, None),
            DeferredValues::Calls(calls) => {
                coordinator.note(|| "Calling user-defined functions".to_owned());
                let mut pacer = calls.pacer(coordinator, self.parameters.consistency);
                (calls.run(&mut pacer, offload).await?, Some(pacer))
            }
        };
        if let Some(rights) = &self.caller.rights {
            let checked = rights.readmit_statement(&self.statement);
            checked.inspect_err(|error| self.caller.audit_denial(&self.statement.text, error))?;
        }
        // Binding compiles what has not fitted into the cache.
        let is_large = values.byte_count() + self.statement.text.len() > VALUES_PER_SLICE
            || (self.statement.code.as_ref()).is_some_and(|code| !code.is_compiled());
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
