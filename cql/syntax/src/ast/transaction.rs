//! `BEGIN TRANSACTION ... COMMIT TRANSACTION`.
//!
//! A reference such as `x.balance` is an [`ExprKind::Field`](super::ExprKind::Field) of the
//! [`ExprKind::Column`](super::ExprKind::Column) that a `LET` has named.

use super::dml::BatchStatement;
use super::expr::Expr;
use super::name::Name;
use super::select::{ComparisonOperator, Select, Selector};
use crate::Span;

/// A transaction. Each of its parts may be absent.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Transaction {
    /// The rows that references name.
    pub lets: Vec<Let>,
    /// What the client gets.
    pub select: Option<TransactionSelect>,
    /// `IF`, each `ELSE IF`, and `ELSE`. Without an `IF` there is one, which has no conditions.
    pub branches: Vec<TransactionBranch>,
    /// The writes behind `END IF`, which are always applied.
    pub trailing_writes: Vec<BatchStatement>,
}

impl Transaction {
    /// All writes, in the order of the text.
    pub fn writes(&self) -> impl Iterator<Item = &BatchStatement> {
        let in_branches = self.branches.iter().flat_map(|branch| &branch.writes);
        in_branches.chain(&self.trailing_writes)
    }
}

/// Writes that a transaction applies if this is the first branch whose conditions hold.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransactionBranch {
    /// All of them must hold. Only the last branch may have none.
    pub conditions: Vec<TransactionCondition>,
    /// The writes, whose values may have references.
    pub writes: Vec<BatchStatement>,
}

/// `LET name = (SELECT ...)`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Let {
    /// The name of the row.
    pub name: Name,
    /// The name as it was written, whose case the columns of the result keep.
    pub spelling: Box<str>,
    /// The read of the row.
    pub select: Select,
}

/// The `SELECT` of a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransactionSelect {
    /// `SELECT ... FROM ...`
    Rows(Box<Select>),
    /// `SELECT x.a, y.b`. `[applied]` is a list of the column `applied`, and `[branch]` likewise.
    References(Vec<Selector>),
}

/// One condition of a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TransactionCondition {
    /// The left side.
    pub left: Expr,
    /// The operator, with the right side.
    pub test: TransactionTest,
    /// The whole condition.
    pub span: Span,
}

/// The operator and the right side of a [`TransactionCondition`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TransactionTest {
    /// `IS NULL`
    IsNull,
    /// `IS NOT NULL`
    IsNotNull,
    /// `= v`, `< v` and the like.
    Compare(ComparisonOperator, Expr),
}
