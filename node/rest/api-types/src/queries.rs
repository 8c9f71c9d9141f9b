//! A `SELECT` that the console runs, and its result.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How long a query may take, with all its pages and its plan.
pub const QUERY_TIMEOUT: Duration = Duration::from_secs(30);

/// The body of `POST /messina/query`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct QueryRequest {
    /// One `SELECT`, or its `EXPLAIN`.
    pub statement: String,
    /// The name of a consistency level; `LOCAL_QUORUM` if there is none.
    pub consistency: Option<String>,
}

/// The first rows of a query, and its plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct QueryResult {
    /// There are none if the statement is an `EXPLAIN`.
    pub columns: Vec<QueryColumn>,
    /// Each has a cell for each column; `None` is null.
    pub rows: Vec<Vec<Option<QueryCell>>>,
    /// The limit that has ended the query early, if one has.
    pub truncated_by: Option<QueryLimit>,
    /// The lines of `EXPLAIN`.
    pub plan: Vec<String>,
    /// The warnings that a driver would get.
    pub warnings: Vec<String>,
}

/// A column of a result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct QueryColumn {
    /// Its name or alias.
    pub name: String,
    /// Its type, as in CQL.
    #[serde(rename = "type")]
    pub ty: String,
}

/// A value as text, because a JSON number would lose digits in a browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum QueryCell {
    /// The whole value.
    Whole(String),
    /// A value that is too long to show.
    Truncated {
        /// The beginning of a text or blob; it is empty for other types.
        prefix: String,
        /// The size of the whole value.
        bytes: usize,
    },
}

/// What ends a query before its last row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum QueryLimit {
    /// The number of rows.
    Rows,
    /// Their size.
    Bytes,
    /// [`QUERY_TIMEOUT`].
    Time,
    /// The columns of the table have changed between two pages.
    SchemaChange,
}

/// Why a query has no result. Each variant has the message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QueryError {
    /// 400: the statement is wrong, or is no `SELECT`.
    Invalid(String),
    /// 403: the role lacks a permission, or the node runs no queries for this port.
    Forbidden(String),
    /// 503: a retry may succeed.
    Unavailable(String),
    /// 504: it has timed out.
    Timeout(String),
    /// 500: it has failed.
    Failed(String),
}
