//! Which relations of a WHERE clause may stand side by side: a column has one value or some, or bounds, or conditions on
//! its parts.

use cql_schema::{Column, ColumnKind};
use cql_syntax::Span;

use crate::error::PlanError;
use crate::plan::RangeOp;

/// The restriction that a relation puts on its columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    /// `=` and `IN`.
    Value,
    /// `>` and `>=`.
    Start,
    /// `<` and `<=`.
    End,
    /// `CONTAINS` and `[key] =`.
    Part,
    /// `!=`, `NOT IN` and `LIKE`, which leave out some of a range.
    Hole,
}

impl Claim {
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
pub(crate) struct Subject {
    /// `None` is the token.
    kind: Option<ColumnKind>,
    first: u16,
    width: u16,
}

impl Subject {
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

    fn meets(self, other: Self) -> bool {
        self.kind == other.kind
            && self.first < other.first + other.width
            && other.first < self.first + self.width
    }
}

/// The relations of a clause so far.
#[derive(Debug, Default)]
pub(crate) struct Claims(Vec<(Subject, Claim)>);

impl Claims {
    /// Adds a relation; `name` is that of its columns.
    pub(crate) fn add(
        &mut self,
        subject: Subject,
        claim: Claim,
        name: &str,
        span: Span,
    ) -> Result<(), PlanError> {
        for (other, earlier) in self.0.iter().filter(|(other, _)| other.meets(subject)) {
            let message = match (earlier, claim) {
                (Claim::Part | Claim::Hole, Claim::Part | Claim::Hole)
                | (Claim::Hole, Claim::Start | Claim::End)
                | (Claim::Start | Claim::End, Claim::Hole) => continue,
                (Claim::Start | Claim::End, Claim::Start | Claim::End)
                    if other.first != subject.first =>
                {
                    format!(
                        "{name} cannot be restricted by inequalities that begin with different columns"
                    )
                }
                (Claim::Start, Claim::End) | (Claim::End, Claim::Start) => continue,
                (Claim::Start, Claim::Start) | (Claim::End, Claim::End) => {
                    let side = if claim == Claim::Start {
                        "start"
                    } else {
                        "end"
                    };
                    format!("More than one restriction was found for the {side} bound on {name}")
                }
                (Claim::Value, _) | (_, Claim::Value) | (Claim::Part, _) | (_, Claim::Part) => {
                    format!(
                        "{name} cannot be restricted by more than one relation if it includes an Equal"
                    )
                }
            };
            return Err(PlanError::invalid(message).at(span));
        }
        // Each once, or a long clause would be compared with all of itself.
        if !self.0.contains(&(subject, claim)) {
            self.0.push((subject, claim));
        }
        Ok(())
    }
}
