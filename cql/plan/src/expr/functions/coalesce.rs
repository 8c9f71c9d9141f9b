//! `coalesce(a, b, ...)`: the first argument that is not null.

use cql_types::CqlType;

use super::function::{Function, Nulls, ReturnType};

/// It takes any number of arguments, so it is in no table. Its term finds the result, and evaluates no argument behind that.
pub(crate) static COALESCE: Function = Function {
    names: &["coalesce"],
    arguments: &[],
    returns: ReturnType::First,
    nulls: Nulls::AreSkipped,
    run: |_| unreachable!("coalesce is called with all its arguments"),
};

/// As in Cassandra, a value without bytes is null unless its type has such a value.
pub(crate) const fn may_be_empty(ty: &CqlType) -> bool {
    matches!(ty, CqlType::Ascii | CqlType::Text | CqlType::Blob)
}
