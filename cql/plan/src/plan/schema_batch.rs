//! A schema batch, whose statements are compiled only when the schema before each is known.

use cql_syntax::{Spanned, StatementKind};
use cql_types::Uuid;

/// A planned BEGIN SCHEMA BATCH. It depends on no schema.
#[derive(Debug)]
pub struct SchemaBatchPlan {
    /// The version that the schema must have.
    pub version: Option<Uuid>,
    /// The session's keyspace.
    pub keyspace: Option<Box<str>>,
    /// For [`compile_ddl`](crate::compile_ddl).
    pub statements: Vec<Spanned<StatementKind>>,
}
