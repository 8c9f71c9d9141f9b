//! `SELECT`, and the relations that it shares with the other statements.

use super::dml::Using;
use super::expr::Expr;
use super::name::{Marker, Name, QualifiedName};
use crate::{Span, Spanned};

/// `SELECT ... FROM ...`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Select {
    /// `SELECT JSON`: one column with a JSON text.
    pub json: bool,
    /// `SELECT DISTINCT`: partitions instead of rows.
    pub distinct: bool,
    /// The columns of the result.
    pub selectors: Selectors,
    /// The table read.
    pub from: QualifiedName,
    /// What is read of the table instead of its live rows.
    pub function: Option<TableFunction>,
    /// The relations, all of which must hold. Empty without `WHERE`.
    pub relations: Vec<Relation>,
    /// `GROUP BY`: columns or calls. Empty without it.
    pub group_by: Vec<Expr>,
    /// `ORDER BY`. Empty without it.
    pub order_by: Vec<OrderByColumn>,
    /// `PER PARTITION LIMIT`: an integer or a marker.
    pub per_partition_limit: Option<Expr>,
    /// `LIMIT`: an integer or a marker.
    pub limit: Option<Expr>,
    /// `ALLOW FILTERING`.
    pub allow_filtering: Option<Span>,
    /// `WITH included_indexes = {...} AND excluded_indexes = {...}`.
    pub index_hints: Option<Box<IndexHints>>,
    /// `BYPASS CACHE`.
    pub bypass_cache: Option<Span>,
    /// `USING TIMEOUT`; no other parameter is accepted here.
    pub using: Using,
}

/// The indexes that a `SELECT` must use, and those that it must not.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct IndexHints {
    /// `included_indexes`
    pub included: Vec<QualifiedName>,
    /// `excluded_indexes`
    pub excluded: Vec<QualifiedName>,
    /// The clause behind `WITH`.
    pub span: Span,
}

/// The function in `FROM function(table)`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TableFunction {
    /// What the node stores of the table.
    MutationFragments,
    /// The change feed of the table.
    Changes,
}

impl TableFunction {
    /// The function as it is written in CQL.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::MutationFragments => "MUTATION_FRAGMENTS",
            Self::Changes => "CHANGES",
        }
    }
}

/// The columns that a `SELECT` returns.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Selectors {
    /// `*`
    All(Span),
    /// At least one selector.
    List(Vec<Selector>),
}

/// `expr [AS alias]`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Selector {
    /// The expression whose value is shown.
    pub expr: Expr,
    /// The name of the column in the result.
    pub alias: Option<Name>,
}

/// One entry of `ORDER BY`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OrderByColumn {
    /// The clustering column.
    pub column: Name,
    /// The order.
    pub by: OrderBy,
}

/// How rows are ordered by a column.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum OrderBy {
    /// Smallest first; also what nothing means.
    Ascending,
    /// Largest first.
    Descending,
    /// `ANN OF v`: nearest to the vector `v` first.
    Nearest(Expr),
    /// `ANN OF v DESC`, which is valid syntax that no index serves.
    NearestDescending(Expr),
}

/// `left test`, such as `a = 1`, `(a, b) IN ?`, `token(pk) > 7`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Relation {
    /// The left side.
    pub left: Left,
    /// The comparison, with its right side.
    pub test: Test,
    /// The whole relation.
    pub span: Span,
}

/// The left side of a [`Relation`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Left {
    /// `a`
    Column(Name),
    /// `(a, b)`
    Columns(Vec<Name>),
    /// `token(a, b)`; without columns, the bare `token` of `CHANGES`.
    Token(Vec<Name>),
    /// `a[k]`
    Element {
        /// The column of the collection.
        column: Name,
        /// The key of the element.
        key: Expr,
    },
    /// `a.f`
    Field {
        /// The column of a UDT.
        column: Name,
        /// The field of the user type in it.
        field: Name,
    },
    /// `coalesce(a, d)`, only behind `IF`.
    Coalesce {
        /// The column.
        column: Name,
        /// What stands in for a null in it.
        default: Expr,
    },
    /// `expr(index, ...)`: a question that only this index understands; its test is [`Test::Matches`].
    Index(QualifiedName),
}

/// The operator and the right side of a [`Relation`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Test {
    /// `= v`, `< v` and the like.
    Compare(Spanned<ComparisonOperator>, Expr),
    /// `IN ...`
    In(InValues),
    /// `NOT IN ...`
    NotIn(InValues),
    /// `CONTAINS v`: an element of a list or set, a value of a map.
    Contains(Expr),
    /// `CONTAINS KEY k`
    ContainsKey(Expr),
    /// `NOT CONTAINS v`
    NotContains(Expr),
    /// `NOT CONTAINS KEY k`
    NotContainsKey(Expr),
    /// `LIKE 'pattern%'`
    Like(Expr),
    /// `BETWEEN low AND high`, both inclusive.
    Between(Expr, Expr),
    /// `IS NULL`
    IsNull,
    /// `IS NOT NULL`
    IsNotNull,
    /// `expr(index, v)`: the value that is given to the index.
    Matches(Expr),
}

/// The right side of `IN`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum InValues {
    /// `(a, b)`; may be empty. A marker inside stands for one value.
    List(Vec<Expr>),
    /// A marker for the whole list.
    Marker(Marker),
}

/// The operators of [`Test::Compare`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ComparisonOperator {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

impl ComparisonOperator {
    /// The operator as it is written in CQL.
    #[must_use]
    pub const fn symbol(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
        }
    }
}
