//! What is known of a statement once it is typed.

use std::fmt;

use super::types;
use crate::model::{Statement, Type};
use crate::names;

/// A statement with all that a caller needs to know.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Typed {
    /// The text to prepare. Its markers are `?`, its tables have their keyspaces, and `SELECT *` lists the columns.
    pub cql: String,
    /// Each name once: in the declared order, or else in that of the text.
    pub parameters: Vec<Parameter>,
    /// For each `?` of the text, the index of its parameter.
    pub binds: Vec<usize>,
    /// The columns of the result.
    pub columns: Vec<Column>,
    /// How many rows it returns.
    pub rows: Rows,
    /// What it does.
    pub kind: Kind,
    /// May a driver send it again after an unknown outcome?
    pub is_idempotent: bool,
    /// Does neither a partition key nor an index narrow it?
    pub scans: bool,
    /// Does it need `ALLOW FILTERING`, or test rows that no index has found?
    pub filters: bool,
}

/// A value that the caller gives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parameter {
    /// The name of its markers. For a `?`, it is what the server calls the marker.
    pub name: String,
    /// With the enums and named tuples of the files.
    pub ty: Type,
    /// May it be null?
    pub is_nullable: bool,
    /// May it be left unset?
    pub may_be_unset: bool,
}

/// A column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// As the server sends it.
    pub name: String,
    /// With the enums and named tuples of the files.
    pub ty: Type,
    /// Can it be null? The null that stands for an empty collection does not count.
    pub is_nullable: bool,
    /// Can the user types and named tuples in it hold what their declarations do not allow, as under a mask?
    pub is_raw: bool,
}

/// The number of rows of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rows {
    /// There is no result.
    None,
    /// Exactly one.
    One,
    /// One or none.
    AtMostOne,
    /// Any number.
    Many,
}

/// The kind of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// SELECT.
    Read,
    /// INSERT, UPDATE, DELETE or BATCH without a condition.
    Write,
    /// The same with `IF`. The first column is `[applied]`, and the others come only with a row that failed the condition.
    Conditional,
    /// BEGIN TRANSACTION.
    Transaction {
        /// The index of the column `[applied]`.
        applied: Option<usize>,
        /// The index of the column `[branch]`.
        branch: Option<usize>,
        /// The highest value of `[branch]`.
        branches: usize,
    },
}

/// Why a text cannot be typed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake {
    /// What is wrong.
    pub message: String,
    /// What to do.
    pub help: Option<String>,
    /// The part of the text that is at fault.
    pub span: Option<cql_syntax::Span>,
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.help.iter().try_for_each(|help| write!(f, "; {help}"))
    }
}

impl std::error::Error for Mistake {}

impl Typed {
    /// The head of its declaration with the types of the parameters, and a line for the result.
    pub fn signature(&self, statement: &Statement) -> String {
        let typed = |name: &str, ty: &Type, is_nullable: bool| {
            let mark = if is_nullable { "?" } else { "" };
            format!("{name} {}{mark}", types::text(ty))
        };
        let flag = |is_set: bool, word: &'static str| if is_set { word } else { "" };
        let parameters = self.parameters.iter().map(|one| {
            typed(&names::dsl(&one.name), &one.ty, one.is_nullable)
                + flag(one.may_be_unset, " @unset")
        });
        let head = format!(
            "statement {}.{}({}){}{}{}",
            names::dsl(&statement.keyspace),
            names::dsl(&statement.name),
            Vec::from_iter(parameters).join(", "),
            flag(self.scans, " @scans"),
            flag(self.filters, " @filters"),
            flag(self.is_idempotent, " @idempotent"),
        );
        let rows = match self.rows {
            Rows::None => return head,
            Rows::One => "one row",
            Rows::AtMostOne => "at most one row",
            Rows::Many => "rows",
        };
        let columns = (self.columns.iter()).map(|one| typed(&one.name, &one.ty, one.is_nullable));
        let columns = Vec::from_iter(columns).join(", ");
        format!("{head}\nreturns {rows} ({columns})")
    }
}
