//! Changes of list elements that are named by index.

use cql_mutation::ColumnSet;
use cql_schema::Column;
use cql_syntax::{Expr, Span};
use cql_types::CqlType;

use crate::compile::assignment::{compile_part, part_name};
use crate::error::PlanError;
use crate::expr::Variables;
use crate::plan::{Index, Operation};

/// How many such changes one statement may make: each looks at its list again.
const CHANGES_MAX: usize = 100;

impl Index {
    pub(crate) fn compile(
        expr: &Expr,
        column: &Column,
        variables: &mut Variables,
    ) -> Result<Self, PlanError> {
        let name = part_name("idx", column);
        Ok(Self {
            term: compile_part(expr, &name, &CqlType::Int, variables)?,
            span: expr.span,
        })
    }
}

/// The columns that some of these operations must know; none if they know enough.
pub(crate) fn lists_read(
    operations: &[Operation],
    span: Span,
) -> Result<Option<ColumnSet>, PlanError> {
    let reading = || operations.iter().filter(|operation| operation.needs_read());
    match reading()
        .filter(|operation| operation.ty.is_multi_cell())
        .count()
    {
        0 if reading().next().is_none() => Ok(None),
        0..=CHANGES_MAX => Ok(Some(reading().map(|operation| operation.number).collect())),
        count => Err(PlanError::invalid(format!(
            "{count} list element updates in one statement, at most {CHANGES_MAX} are allowed"
        ))
        .at(span)
        .help("split them across several statements, or overwrite the whole list")),
    }
}
