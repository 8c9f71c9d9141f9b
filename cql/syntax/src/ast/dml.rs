//! Statements that write: `INSERT`, `UPDATE`, `DELETE`, `BATCH`.

use super::expr::Expr;
use super::name::{Name, QualifiedName};
use super::select::Relation;
use crate::{Span, Spanned};

/// `INSERT INTO ...`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Insert {
    /// The table written to.
    pub table: QualifiedName,
    /// Values or JSON.
    pub source: InsertSource,
    /// `IF NOT EXISTS`
    pub if_not_exists: Option<Span>,
    /// `USING TIMESTAMP`, `TTL`, `TIMEOUT`.
    pub using: Using,
}

/// The values of an `INSERT`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum InsertSource {
    /// `(a, b) VALUES (1, 2)`. The two lists may differ in length; the planner says so.
    Values {
        /// The columns that get values.
        columns: Vec<Name>,
        /// Their values.
        values: Vec<Expr>,
        /// The parentheses behind `VALUES`.
        values_span: Span,
        /// The rows behind the first, as in SQL: `VALUES (1, 2), (3, 4)`.
        more_rows: Vec<Spanned<Vec<Expr>>>,
    },
    /// `JSON '...'`
    Json {
        /// A string or a marker.
        value: Expr,
        /// The value of columns that the JSON does not name.
        default: JsonDefault,
    },
}

impl InsertSource {
    /// The rows of `VALUES` behind the first.
    #[must_use]
    pub fn more_rows(&self) -> &[Spanned<Vec<Expr>>] {
        match self {
            Self::Values { more_rows, .. } => more_rows,
            Self::Json { .. } => &[],
        }
    }
}

/// The value that `INSERT JSON` gives to columns that the JSON does not name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum JsonDefault {
    /// `DEFAULT NULL`, which is also what nothing means: they are deleted.
    Null,
    /// `DEFAULT UNSET`: they stay as they are.
    Unset,
}

/// `UPDATE ... SET ...`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Update {
    /// The table written to.
    pub table: QualifiedName,
    /// `USING TIMESTAMP`, `TTL`, `TIMEOUT`.
    pub using: Using,
    /// The changes; at least one.
    pub assignments: Vec<Assignment>,
    /// Which rows: the relations of `WHERE`.
    pub relations: Vec<Relation>,
    /// The `IF` clause, if there is one.
    pub condition: Option<Condition>,
}

/// An entry of `SET`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Assignment {
    /// The column, or the part of one, that changes.
    pub target: Target,
    /// How the value changes the target.
    pub op: AssignmentOp,
    /// The `d` of `c = coalesce(c, d) + v`, which stands in for a null in the column.
    pub default: Option<Expr>,
    /// The new value, or what is added or removed.
    pub value: Expr,
    /// The whole assignment.
    pub span: Span,
}

/// The left side of an assignment, and what a `DELETE` deletes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Target {
    /// `c`
    Column(Name),
    /// `c[k]`
    Element {
        /// The column of the collection.
        column: Name,
        /// The key of the element.
        key: Expr,
    },
    /// `c.f`
    Field {
        /// The column of a UDT.
        column: Name,
        /// The field of the user type in it.
        field: Name,
    },
}

impl Target {
    /// The column that it is or is part of.
    #[must_use]
    pub const fn column(&self) -> &Name {
        match self {
            Self::Column(column) | Self::Element { column, .. } | Self::Field { column, .. } => {
                column
            }
        }
    }
}

/// How a target takes a value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum AssignmentOp {
    /// `c = v`
    Set,
    /// `c = c + v`, `c += v`: counts up, appends, puts in.
    Add,
    /// `c = c - v`, `c -= v`: counts down, removes.
    Subtract,
    /// `c = v + c`: puts before a list.
    Prepend,
}

/// `DELETE ... FROM ...`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Delete {
    /// The cells and elements; empty when whole rows are deleted.
    pub targets: Vec<Target>,
    /// The table deleted from.
    pub table: QualifiedName,
    /// `USING TIMESTAMP`, `TIMEOUT`.
    pub using: Using,
    /// Which rows: the relations of `WHERE`.
    pub relations: Vec<Relation>,
    /// The `IF` clause, if there is one.
    pub condition: Option<Condition>,
    /// `BYPASS LARGE_DATA_GUARDRAILS`
    pub bypass_large_data_guardrails: Option<Span>,
}

/// `IF ...` of an `UPDATE` or `DELETE`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Condition {
    /// The condition without its place.
    pub kind: ConditionKind,
    /// From `IF` to its end.
    pub span: Span,
}

/// The kinds of [`Condition`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConditionKind {
    /// `IF EXISTS`
    Exists,
    /// `IF a = 1 AND ...`; at least one.
    All(Vec<Relation>),
}

/// `USING a AND b`, in the order of the text. Empty without `USING`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Using {
    /// The parameters after `USING`.
    pub parameters: Vec<UsingParameter>,
}

impl Using {
    /// The last value given for `kind`, as the last one counts.
    #[must_use]
    pub fn get(&self, kind: UsingKind) -> Option<&Expr> {
        let last = self.parameters.iter().rev().find(|p| p.kind == kind)?;
        Some(&last.value)
    }

    /// The value of `TIMESTAMP`: microseconds since the epoch, or a marker.
    #[must_use]
    pub fn timestamp(&self) -> Option<&Expr> {
        self.get(UsingKind::Timestamp)
    }

    /// The value of `TTL`: seconds, or a marker.
    #[must_use]
    pub fn ttl(&self) -> Option<&Expr> {
        self.get(UsingKind::Ttl)
    }

    /// The value of `TIMEOUT`: a duration, or a marker.
    #[must_use]
    pub fn timeout(&self) -> Option<&Expr> {
        self.get(UsingKind::Timeout)
    }
}

/// One parameter of `USING`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UsingParameter {
    /// Which of the three parameters.
    pub kind: UsingKind,
    /// An integer or a marker; for `TIMEOUT` a duration or a marker.
    pub value: Expr,
    /// The parameter with its keyword.
    pub span: Span,
}

/// The parameters of `USING`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum UsingKind {
    Timestamp,
    Ttl,
    Timeout,
}

/// `BEGIN BATCH ... APPLY BATCH`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Batch {
    /// Logged, unlogged or of counters.
    pub kind: BatchKind,
    /// `USING TIMESTAMP`, `TIMEOUT` of the whole batch.
    pub using: Using,
    /// The statements; may be empty.
    pub statements: Vec<BatchStatement>,
}

/// The kind of a batch, and its promise.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BatchKind {
    /// All of it or nothing, eventually. Written `BEGIN BATCH` or `BEGIN LOGGED BATCH`.
    Logged,
    /// Nothing across partitions.
    Unlogged,
    /// Changes of counters.
    Counter,
}

/// A statement in a batch, or a write of a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BatchStatement {
    /// The statement.
    pub kind: BatchStatementKind,
    /// Where it stands.
    pub span: Span,
}

/// The statements that a batch may hold.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum BatchStatementKind {
    Insert(Box<Insert>),
    Update(Box<Update>),
    Delete(Box<Delete>),
}
