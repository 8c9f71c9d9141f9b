//! The `IF` clause of a write.

use cql_schema::{Column, ColumnKind};
use cql_syntax::{ComparisonOperator, Span};

use crate::expr::Term;
use crate::plan::key_values::ValueSet;

/// What must hold for a write to be applied.
#[derive(Debug)]
pub(crate) enum Conditions {
    Exists,
    NotExists,
    /// Those on regular columns come first, as in the result of a statement that is not applied.
    Columns(Vec<ConditionTerm>),
}

/// A condition on a column, or on an element or field of it.
#[derive(Debug)]
pub(crate) struct ConditionTerm {
    pub(crate) column: Column,
    /// The key of a map, or the index of a list element or field.
    pub(crate) part: Option<Term>,
    /// What stands in for a null in the column.
    pub(crate) default: Option<Term>,
    pub(crate) test: ConditionTest,
    pub(crate) span: Span,
}

/// The operator and the right side of a [`ConditionTerm`].
#[derive(Debug)]
pub(crate) enum ConditionTest {
    Compare(ComparisonOperator, Term),
    In(ValueSet),
    Contains(Term),
    ContainsKey(Term),
}

impl Conditions {
    /// The conditions on columns; none for `IF EXISTS` and `IF NOT EXISTS`.
    pub(crate) fn terms(&self) -> &[ConditionTerm] {
        match self {
            Self::Exists | Self::NotExists => &[],
            Self::Columns(terms) => terms,
        }
    }

    /// Whether one of them needs the statement to name a row.
    pub(crate) fn has_regular_column(&self) -> bool {
        self.terms()
            .iter()
            .any(|term| term.column.kind == ColumnKind::Regular)
    }
}
