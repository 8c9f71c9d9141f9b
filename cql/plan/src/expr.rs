//! Expressions: terms, their functions, and the values that a client binds.
//!
//! ```text
//! Expr ─ compile ─► Term ─ evaluate(values, clock, row) ─► bytes
//! ```
//!
//! One language for all clauses; a selection may read columns of a row, the others may not.

mod aggregate;
mod arithmetic;
mod compile;
mod constant;
mod functions;
mod label;
mod literals;
mod markers;
mod masked;
mod number;
mod overload;
mod references;
mod signature;
mod term;
mod typed;
mod values;

pub use literals::{LiteralTypes, LiteralValues};
pub use markers::{Variable, check_count};
pub use values::{BindContext, BindValues, KeyLimits};

pub(crate) use aggregate::{Accumulator, Aggregate};
pub(crate) use compile::{Compiler, Names, cast, field_of, named_call};
pub(crate) use constant::{default_type, is_open, takes_constant};
pub(crate) use functions::{
    CAST, ELEMENT, ELEMENT_METADATA_OF_SLICE, FIELD, Function, GREATEST, Invocation, JSON_ROW,
    LIST, METADATA, METADATA_OF_PART, METADATA_OF_SLICE, ONLY_FIELDS, SLICE, is_monotonic, mix,
    operator, result_of, token_by,
};
pub(crate) use label::{Labels, is_constant, label, reference_name};
pub(crate) use markers::{Receiver, Variables};
pub(crate) use masked::masked;
pub(crate) use number::is_number;
pub(crate) use overload::call;
pub(crate) use references::{Clause, NamedRow, Reference, References};
pub(crate) use signature::{aggregate_signature, token_signature};
pub(crate) use term::{NoRow, Row, Term};
pub(crate) use typed::{Typed, assignable};
pub(crate) use values::OwnedValues;
pub(crate) use values::constant;
