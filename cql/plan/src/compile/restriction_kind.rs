//! Which relations of a WHERE clause may stand side by side: a column has one value or some, or bounds, or conditions on
//! its parts.

use cql_schema::{Column, ColumnKind};
use cql_syntax::Span;

use crate::error::PlanError;
use crate::plan::RangeOp;

/// The restriction that a relation puts on its columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RestrictionKind {
    /// `=` and `IN`.
    Value,
    /// `>` and `>=`.
    Start,
    /// `<` and `<=`.
    End,
    /// `CONTAINS` and `[key] =`.
    Part,
    /// `!=`, `NOT IN` and `LIKE`, which leave out some of a range.
    Exclusion,
}

impl RestrictionKind {
    /// Of `=` (`None`) or a range.
    pub(crate) fn of(op: Option<RangeOp>) -> Self {
        match op {
            None => Self::Value,
            Some(op) if op.is_start() => Self::Start,
            Some(_) => Self::End,
        }
    }
}

/// The left side of a relation: neighbouring columns of a key, one other column, or the token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RestrictedColumns {
    /// `None` is the token.
    kind: Option<ColumnKind>,
    first: u16,
    width: u16,
}

impl RestrictedColumns {
    pub(crate) const TOKEN: Self = Self {
        kind: None,
        first: 0,
        width: 1,
    };

    pub(crate) fn column(column: &Column) -> Self {
        let first = match column.kind {
            ColumnKind::PartitionKey | ColumnKind::Clustering => column.position,
            ColumnKind::Static | ColumnKind::Regular => column.number.0,
        };
        Self {
            kind: Some(column.kind),
            first,
            width: 1,
        }
    }

    /// So many columns of a key, from this one on.
    pub(crate) fn columns(first: &Column, width: u16) -> Self {
        Self {
            width,
            ..Self::column(first)
        }
    }

    fn overlaps(self, other: Self) -> bool {
        self.kind == other.kind
            && self.first < other.first + other.width
            && other.first < self.first + self.width
    }
}

/// The relations of a clause so far.
#[derive(Debug, Default)]
pub(crate) struct RestrictionKinds(Vec<(RestrictedColumns, RestrictionKind)>);

impl RestrictionKinds {
    /// Adds a relation; `name` is that of its columns.
    pub(crate) fn add(
        &mut self,
        subject: RestrictedColumns,
        restriction_kind: RestrictionKind,
        name: &str,
        span: Span,
    ) -> Result<(), PlanError> {
        for (other, earlier) in self.0.iter().filter(|(other, _)| other.overlaps(subject)) {
            let message = match (earlier, restriction_kind) {
                (
                    RestrictionKind::Part | RestrictionKind::Exclusion,
                    RestrictionKind::Part | RestrictionKind::Exclusion,
                )
                | (RestrictionKind::Exclusion, RestrictionKind::Start | RestrictionKind::End)
                | (RestrictionKind::Start | RestrictionKind::End, RestrictionKind::Exclusion) => {
                    continue;
                }
                (
                    RestrictionKind::Start | RestrictionKind::End,
                    RestrictionKind::Start | RestrictionKind::End,
                ) if other.first != subject.first => {
                    format!(
                        "{name} cannot be restricted by inequalities that begin with different columns"
                    )
                }
                (RestrictionKind::Start, RestrictionKind::End)
                | (RestrictionKind::End, RestrictionKind::Start) => continue,
                (RestrictionKind::Start, RestrictionKind::Start)
                | (RestrictionKind::End, RestrictionKind::End) => {
                    let side = if restriction_kind == RestrictionKind::Start {
                        "start"
                    } else {
                        "end"
                    };
                    format!("More than one restriction was found for the {side} bound on {name}")
                }
                (RestrictionKind::Value, _)
                | (_, RestrictionKind::Value)
                | (RestrictionKind::Part, _)
                | (_, RestrictionKind::Part) => {
                    format!(
                        "{name} cannot be restricted by more than one relation if it includes an Equal"
                    )
                }
            };
            return Err(PlanError::invalid(message).at(span));
        }
        // Each once, or a long clause would be compared with all of itself.
        if !self.0.contains(&(subject, restriction_kind)) {
            self.0.push((subject, restriction_kind));
        }
        Ok(())
    }
}
