//! Expressions: terms, their functions, and the values that a client binds.
//!
//! ```text
//! Expr ─ compile ─► Term ─ evaluate(values, clock, row) ─► bytes
//! ```
//!
//! One language for all clauses; a selection may read columns of a row, the others may not.

mod aggregate;
mod arithmetic;
mod call;
mod coalesce;
mod compile;
mod constant;
mod functions;
mod label;
mod literals;
mod markers;
mod masked;
mod meter;
mod native_calls;
mod number;
mod overload;
#[cfg(test)]
mod reference_tests;
mod references;
mod signature;
mod term;
mod typed;
mod user_call;
mod user_functions;
mod user_overload;
mod values;

pub use literals::{LiteralTypes, LiteralValues};
pub use markers::{TypeSource, Variable, check_count};
pub use meter::{Computation, Meter};
pub use native_calls::NativeCalls;
pub use user_functions::UserFunctions;
pub use values::{BindContext, BindValues, KeyLimits};

pub(crate) use aggregate::{Accumulator, Aggregate};
pub(crate) use call::resolve_mask;
pub(crate) use compile::{Compiler, Names, cast, field_of, named_call};
pub(crate) use constant::{default_type, is_open, takes_constant};
pub(crate) use functions::{
    CAST, ELEMENT, ELEMENT_METADATA_OF_SLICE, FIELD, Function, GREATEST, JSON_ROW, LIST, METADATA,
    METADATA_OF_PART, METADATA_OF_SLICE, ONLY_FIELDS, SLICE, is_monotonic, may_be_empty, mix,
    result_of, token_by,
};
pub(crate) use label::{is_constant, label, reference_name};
pub(crate) use markers::{Receiver, Variables};
pub(crate) use masked::{masked, user_mask};
pub(crate) use meter::without_pause;
pub(crate) use number::is_number;
pub(crate) use overload::{Argument, call};
pub(crate) use references::{Clause, NamedRow, Reference, References};
pub(crate) use signature::{aggregate_signature, token_signature};
pub(crate) use term::{Memo, NoRow, Row, Term};
pub(crate) use typed::{Typed, assignable};
pub(crate) use user_call::{CallResults, Inputs, UserCall};
pub(crate) use values::OwnedValues;
pub(crate) use values::constant;
