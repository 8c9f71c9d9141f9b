//! Runs one call of a user-defined function or aggregate.
//!
//! A [`Term`] never holds such a call, since it could not pause. A plan lists its calls, inner ones first, and terms read the results
//! as they read columns or bound values.

use std::borrow::Cow;
use std::convert::Infallible;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use arc_swap::Guard;
use cql_java::{Budget, Program, State};
use cql_schema::{Keyspace, Signature, UserAggregate, UserFunction};
use cql_types::CqlType;

use crate::code::{Code, Source};
use crate::error::{DiagnosticCode, FailedCall, HIDDEN_CAUSE, PlanError, PlanErrorKind};
use crate::expr::meter::Meter;
use crate::expr::term::{Row, Term};
use crate::expr::values::{BindContext, BindValues};

/// The most bytes that the results of all calls of one row or statement may have.
const RESULT_BYTES_MAX: usize = 32 << 20;

/// A call with more arguments than this allocates.
const INLINE_ARGUMENTS: usize = 4;

/// The steps that entering and leaving a body count as.
const CALL_STEPS: u64 = 8;

/// The cause with which a call fails that has used up the time of its request.
const INTERRUPTED: &str = "the call did not finish within the timeout of its request; look for an endless loop, or add USING TIMEOUT";

/// What a call means.
#[derive(Debug, Clone)]
pub(crate) enum Callee {
    Function(Arc<UserFunction>),
    /// A function that sees values which the client must not.
    Mask(Arc<UserFunction>),
    Aggregate(Arc<UserAggregate>),
}

impl Callee {
    /// The functions and aggregates of a name.
    pub(super) fn overloads(keyspace: &Keyspace, name: &str) -> Vec<Self> {
        let functions = keyspace.functions_named(name).cloned().map(Self::Function);
        functions
            .chain(
                keyspace
                    .aggregates_named(name)
                    .cloned()
                    .map(Self::Aggregate),
            )
            .collect()
    }

    pub(crate) fn parameters(&self) -> &[CqlType] {
        match self {
            Self::Function(function) | Self::Mask(function) => &function.argument_types,
            Self::Aggregate(aggregate) => &aggregate.argument_types,
        }
    }

    pub(crate) fn returns(&self) -> &CqlType {
        match self {
            Self::Function(function) | Self::Mask(function) => &function.return_type,
            Self::Aggregate(aggregate) => &aggregate.return_type,
        }
    }

    pub(super) fn signature(&self) -> Signature {
        match self {
            Self::Function(function) | Self::Mask(function) => function.signature(),
            Self::Aggregate(aggregate) => aggregate.signature(),
        }
    }

    /// The function that gets the arguments.
    #[inline]
    pub(crate) fn function(&self) -> &UserFunction {
        match self {
            Self::Function(function) | Self::Mask(function) => function,
            Self::Aggregate(aggregate) => &aggregate.state_function,
        }
    }

    #[inline]
    pub(crate) fn aggregate(&self) -> Option<&UserAggregate> {
        match self {
            Self::Function(_) | Self::Mask(_) => None,
            Self::Aggregate(aggregate) => Some(aggregate),
        }
    }
}

/// What the arguments of a call may read.
pub(crate) struct Inputs<'a, R, V: ?Sized> {
    pub(crate) row: &'a R,
    pub(crate) values: &'a V,
    pub(crate) ctx: BindContext,
}

/// A call with its arguments.
#[derive(Clone)]
pub(crate) struct UserCall<C = Infallible> {
    pub(crate) callee: Callee,
    pub(crate) arguments: Vec<Term<C>>,
    /// A body may name the types of this keyspace.
    pub(super) keyspace: Arc<Keyspace>,
}

impl<C: fmt::Debug> fmt::Debug for UserCall<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {:?}", self.callee.signature(), self.arguments)
    }
}

impl<C> UserCall<C> {
    /// Calls a function. Its result is in `buffer`, unless the call pauses and needs [`Self::resume`].
    #[inline]
    pub(crate) fn evaluate<'b, R: Row<C>, V: BindValues + ?Sized>(
        &self,
        inputs: &Inputs<'_, R, V>,
        buffer: &'b mut Vec<u8>,
        meter: &mut Meter,
    ) -> Result<Option<&'b [u8]>, PlanError> {
        buffer.clear();
        let has_value = self.run(inputs, meter, |program, arguments, budget| {
            program.call(arguments, millis(&inputs.ctx), buffer, budget)
        })?;
        meter.count_value(buffer.len());
        Ok(has_value.then_some(buffer))
    }

    /// The state with which an aggregate begins a group.
    pub(crate) fn initial_state(
        &self,
        aggregate: &UserAggregate,
        meter: &mut Meter,
    ) -> Result<State, PlanError> {
        let initial = aggregate.initial_state.as_deref();
        let state = State::new(&aggregate.state_type, initial)
            .map_err(|cause| self.failed(&aggregate.state_function, &cause))?;
        meter.count_value(state.retained_bytes());
        Ok(state)
    }

    /// Adds a row to the state of an aggregate. If the call pauses, it needs [`Self::resume_accumulating`].
    #[inline]
    pub(crate) fn accumulate<R: Row<C>, V: BindValues + ?Sized>(
        &self,
        state: &mut State,
        inputs: &Inputs<'_, R, V>,
        meter: &mut Meter,
    ) -> Result<(), PlanError> {
        self.run(inputs, meter, |program, arguments, budget| {
            program.accumulate(state, arguments, millis(&inputs.ctx), budget)
        })
    }

    /// Turns the state of an aggregate into its result, as [`Self::evaluate`] does with arguments.
    pub(crate) fn finish<'b>(
        &self,
        state: State,
        ctx: &BindContext,
        buffer: &'b mut Vec<u8>,
        meter: &mut Meter,
    ) -> Result<Option<&'b [u8]>, PlanError> {
        buffer.clear();
        meter.budget.seed = ctx.unique;
        let last = self.final_function();
        let finished = match last {
            Some(function) => {
                let code = Source::Body(function, &self.keyspace).code();
                self.program(function, &code)?
                    .finish(state, millis(ctx), buffer, &mut meter.budget)
            }
            None => state.serialize(buffer, &mut meter.budget.steps),
        };
        let has_value = finished
            .map_err(|cause| self.failed(last.unwrap_or(self.callee.function()), &cause))?;
        meter.count_value(buffer.len());
        Ok(has_value.then_some(buffer))
    }

    /// Runs a paused [`Self::evaluate`] or [`Self::finish`] to its end. The caller holds `value_bytes` meanwhile.
    pub(crate) async fn resume<'b>(
        &self,
        buffer: &'b mut Vec<u8>,
        value_bytes: usize,
        meter: &mut Meter,
    ) -> Result<Option<&'b [u8]>, PlanError> {
        let function = self.final_function().unwrap_or(self.callee.function());
        let code = Guard::into_inner(Source::Body(function, &self.keyspace).code());
        let (program, mut has_value) = (self.program(function, &code)?, false);
        while meter.has_paused_call() {
            if !meter.pause_call(value_bytes).await {
                return Err(self.failed(function, &INTERRUPTED));
            }
            has_value = program
                .resume(buffer, &mut meter.budget)
                .map_err(|cause| self.failed(function, &cause))?;
        }
        meter.count_value(buffer.len());
        Ok(has_value.then_some(buffer.as_slice()))
    }

    /// Runs a paused [`Self::accumulate`] to its end. The caller holds `value_bytes` meanwhile.
    pub(crate) async fn resume_accumulating(
        &self,
        state: &mut State,
        value_bytes: usize,
        meter: &mut Meter,
    ) -> Result<(), PlanError> {
        let function = self.callee.function();
        let code = Guard::into_inner(Source::Body(function, &self.keyspace).code());
        let program = self.program(function, &code)?;
        while meter.has_paused_call() {
            if !meter.pause_call(value_bytes).await {
                return Err(self.failed(function, &INTERRUPTED));
            }
            program
                .resume_accumulating(state, &mut meter.budget)
                .map_err(|cause| self.failed(function, &cause))?;
        }
        Ok(())
    }

    fn final_function(&self) -> Option<&UserFunction> {
        self.callee.aggregate()?.final_function.as_deref()
    }

    #[inline]
    fn run<T, R: Row<C>, V: BindValues + ?Sized>(
        &self,
        Inputs { row, values, ctx }: &Inputs<'_, R, V>,
        meter: &mut Meter,
        run: impl FnOnce(&Program, &[Option<&[u8]>], &mut Budget) -> Result<T, cql_java::Failure>,
    ) -> Result<T, PlanError> {
        let (function, count) = (self.callee.function(), self.arguments.len());
        let code = Source::Body(function, &self.keyspace)
            .code_or_compile(|| meter.count_compilation(function.body.len()));
        let program = self.program(function, &code)?;
        let (mut few_buffers, mut many_buffers) =
            ([const { Vec::<u8>::new() }; INLINE_ARGUMENTS], Vec::new());
        let (mut few, mut many) = ([None::<&[u8]>; INLINE_ARGUMENTS], Vec::new());
        let buffers = slots(&mut few_buffers, &mut many_buffers, count);
        let arguments = slots(&mut few, &mut many, count);
        for ((slot, buffer), term) in arguments.iter_mut().zip(buffers).zip(&self.arguments) {
            *slot = match term.argument(*row, *values, ctx)? {
                None => None,
                Some(Cow::Borrowed(bytes)) => Some(bytes),
                Some(Cow::Owned(bytes)) => {
                    *buffer = bytes;
                    Some(buffer.as_slice())
                }
            };
            meter.count_value(slot.map_or(0, <[u8]>::len));
        }
        meter.budget.steps += CALL_STEPS;
        meter.budget.seed = ctx.unique;
        run(program, arguments, &mut meter.budget).map_err(|cause| self.failed(function, &cause))
    }

    #[inline]
    fn program<'c>(
        &self,
        function: &UserFunction,
        code: &'c Code,
    ) -> Result<&'c Program, PlanError> {
        match code {
            Code::Body(Ok(program)) => Ok(program),
            Code::Body(Err(cause)) => Err(self
                .failed(
                    function,
                    &format_args!("this node cannot compile the body: {cause}"),
                )
                .help("replace it with CREATE OR REPLACE FUNCTION")),
            Code::Missing | Code::Pattern(_) => unreachable!("a body compiles to a program"),
        }
    }

    #[cold]
    fn failed(&self, function: &UserFunction, cause: &dyn fmt::Display) -> PlanError {
        let call = FailedCall {
            keyspace: function.keyspace.to_string(),
            name: function.name.to_string(),
            argument_types: function.signature().argument_types,
        };
        let cause = match self.callee {
            Callee::Mask(_) => &HIDDEN_CAUSE,
            Callee::Function(_) | Callee::Aggregate(_) => cause,
        };
        let types = call.argument_types.join(", ");
        PlanError::invalid(format!(
            "execution of '{}.{}[{types}]' failed: {cause}",
            call.keyspace, call.name
        ))
        .kind(PlanErrorKind::Calculation(Box::new(call)))
        .with_code(DiagnosticCode::Function)
    }
}

/// Returns `count` slots, which are in `many` if `few` is too short.
#[inline]
fn slots<'s, T: Default>(few: &'s mut [T], many: &'s mut Vec<T>, count: usize) -> &'s mut [T] {
    few.get_mut(..count).unwrap_or_else(|| {
        many.resize_with(count, T::default);
        many.as_mut_slice()
    })
}

/// The time that a body sees, which is that of its statement.
#[inline]
fn millis(ctx: &BindContext) -> i64 {
    ctx.node_time / 1_000
}

/// The results of a list of calls, as far as they have run.
#[derive(Debug, Default)]
pub(crate) struct CallResults {
    bytes: Vec<u8>,
    ranges: Vec<Option<Range<usize>>>,
}

impl CallResults {
    #[inline]
    pub(crate) fn push(&mut self, value: Option<&[u8]>) -> Result<(), PlanError> {
        let (start, bytes) = (self.bytes.len(), value.unwrap_or_default());
        if start + bytes.len() > RESULT_BYTES_MAX {
            return Err(too_large());
        }
        self.bytes.extend_from_slice(bytes);
        self.ranges.push(value.map(|_| start..self.bytes.len()));
        Ok(())
    }

    #[inline]
    pub(crate) fn get(&self, index: usize) -> Option<&[u8]> {
        self.bytes.get(self.ranges.get(index)?.clone()?)
    }

    pub(crate) fn count(&self) -> usize {
        self.ranges.len()
    }

    #[inline]
    pub(crate) fn byte_count(&self) -> usize {
        self.bytes.len()
    }

    #[inline]
    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
        self.ranges.clear();
    }
}

#[cold]
fn too_large() -> PlanError {
    PlanError::invalid(format!(
        "the functions of one row or statement return more than {RESULT_BYTES_MAX} bytes"
    ))
    .with_code(DiagnosticCode::Limit)
    .help("call fewer of them at a time")
}
