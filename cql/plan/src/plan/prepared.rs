//! A prepared statement: what the client learns when it prepares, and the plan.

use std::sync::Arc;
use std::time::Duration;

use cql_schema::{Change, Table};
use cql_syntax::DescribeTarget;
use cql_types::{TableId, Uuid};

use crate::expr::{NativeCalls, UserFunctions, Variable};
use crate::plan::projection::ResultColumn;
use crate::plan::read::ReadPlan;
use crate::plan::schema_batch::SchemaBatchPlan;
use crate::plan::transaction::TransactionPlan;
use crate::plan::write::{BatchPlan, WritePlan};

/// A statement that was resolved against a schema.
#[derive(Debug)]
pub struct Prepared {
    /// The markers in the order of their indexes.
    pub variables: Vec<Variable>,
    /// Which variables form the partition key, in key order; empty unless each of its columns has one. Of several for one
    /// column it is the last.
    pub pk_indexes: Vec<u16>,
    /// The columns of the result; none for a statement without rows.
    pub columns: Option<Arc<[ResultColumn]>>,
    /// The tables it was resolved against, with their versions: when one changes it must be prepared again.
    pub tables: Vec<(TableId, Uuid)>,
    /// The user-defined functions that the statement calls. When one changes, the statement must be prepared again.
    pub functions: Option<Arc<UserFunctions>>,
    /// The native functions that the statement calls. When a user-defined one takes such a name, the statement must be prepared again.
    pub native_calls: NativeCalls,
    /// Whether it uses the native `coalesce`, which release 0.5 lacks.
    pub calls_coalesce: bool,
    /// The plan of the statement.
    pub kind: PreparedKind,
}

/// The plan of a prepared statement.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "it is moved once, when it is prepared; a box would be one more step for every read"
)]
pub enum PreparedKind {
    /// INSERT, UPDATE, DELETE.
    Write(Arc<WritePlan>),
    /// BATCH as a statement.
    Batch(BatchPlan),
    /// BEGIN TRANSACTION.
    Transaction(Arc<TransactionPlan>),
    /// SELECT.
    Read(ReadPlan),
    /// A schema change.
    Schema(Change),
    /// BEGIN SCHEMA BATCH.
    SchemaBatch(Arc<SchemaBatchPlan>),
    /// USE.
    Use(Arc<str>),
    /// TRUNCATE, with its `USING TIMEOUT`.
    Truncate(Arc<Table>, Option<Duration>),
    /// PRUNE MATERIALIZED VIEW, of the partitions that this plan reads.
    PruneView(Box<ReadPlan>),
    /// DROP IF EXISTS of what does not exist.
    Nothing,
    /// A statement about roles, permissions or service levels, of which a schema knows nothing.
    Access,
    /// DESCRIBE: rows made of the schema.
    Describe(DescribePlan),
    /// EXPLAIN: one row a line, each with one text cell.
    Explain(Box<ExplainPlan>),
}

/// A planned EXPLAIN.
#[derive(Debug)]
pub struct ExplainPlan {
    /// What can be said without values and without a cluster.
    pub lines: Vec<String>,
    /// Whether the statement is run, too.
    pub analyzes: bool,
    /// The statement.
    pub explained: PreparedKind,
    /// The columns of its result.
    pub columns: Option<Arc<[ResultColumn]>>,
}

/// A planned DESCRIBE.
#[derive(Debug)]
pub struct DescribePlan {
    /// The object, or all of a kind.
    pub target: DescribeTarget,
    /// The session's keyspace.
    pub keyspace: Option<Arc<str>>,
    /// Whether ids and dropped columns are shown.
    pub internals: bool,
    /// Whether the description of the cluster says who keeps the session's keyspace.
    pub has_ranges: bool,
}
