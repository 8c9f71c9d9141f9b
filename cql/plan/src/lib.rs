//! From an AST and a schema to a plan; from a plan and bound values to mutations or a read command; from rows to a
//! result.
//!
//! ```text
//! Statement ─ prepare(schema, keyspace) ─► Prepared ─ bind(values, clock) ─► Mutation | ReadBeforeWrite | ConditionalUpdate | ReadCommand | Change
//!                                                                ReadResult ─ Projection ─► cells
//!                                                                ReadResult ─ ReadBeforeWrite ─► Mutation
//! ```
//!
//! Four modules: `expr` computes, `plan` says what a statement does, `compile` makes plans, and `bind` carries them out with the
//! values of a request. The last two know the others and not each other.
//!
//! Pure: no clock, no randomness, no I/O; what a request needs of them comes with its [`BindContext`].
//! Everything that a statement says is resolved when it is prepared, so that a bound request only evaluates terms.

mod bind;
mod code;
mod compile;
mod error;
mod expr;
mod pattern;
mod plan;

pub use bind::{
    APPLIED, BoundConditional, BoundFeed, BoundTransaction, ComputedValues, ConditionalBinder,
    DescribedObject, FailureResult, FailureRows, FeedFrom, Groups, ListUpdates, Paging,
    PartialStates, PlainRows, RangeAggregates, ReadBeforeWrite, RowContext, RowCursor, RowSink,
    TransactionKeys, Writes, check_restored_value,
};
pub use code::CodeCache;
pub use compile::{
    BatchContents, DdlError, PlanSummary, UserCode, apply_ddl, compile_ddl, prepare,
    prepare_for_follower, prepare_parameterized,
};
pub use error::{DiagnosticCode, FailedCall, PlanError, PlanErrorKind};
pub use expr::{
    BindContext, BindValues, Computation, KeyLimits, LiteralTypes, LiteralValues, Meter,
    NativeCalls, TypeSource, UserFunctions, Variable, check_count,
};
pub use pattern::Pattern;
pub use plan::{
    BatchPlan, DescribePlan, ExplainPlan, Prepared, PreparedKind, Projection, ReadPlan,
    ResultColumn, SchemaBatchPlan, TransactionPlan, WritePlan,
};
