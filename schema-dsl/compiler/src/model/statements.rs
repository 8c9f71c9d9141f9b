//! Named CQL statements, as they are declared. The crate `schema-dsl` types them.

use crate::source::Span;

/// A statement.
#[derive(Clone, Debug)]
pub struct Statement {
    /// The keyspace of the tables that it names without one.
    pub keyspace: String,
    /// Its name, without quotes.
    pub name: String,
    /// Its documentation.
    pub doc: String,
    /// In the order of the declaration.
    pub parameters: Vec<Parameter>,
    /// Where `@scans` stands.
    pub scans: Option<Span>,
    /// Where `@filters` stands.
    pub filters: Option<Span>,
    /// Where `@idempotent` stands.
    pub idempotent: Option<Span>,
    /// What stands between the `$$`.
    pub cql: String,
    /// Where that stands.
    pub cql_span: Span,
    /// Its name in the text.
    pub span: Span,
}

impl Statement {
    /// `keyspace.name`
    pub fn full_name(&self) -> String {
        format!("{}.{}", self.keyspace, self.name)
    }
}

/// A parameter of a [`Statement`].
#[derive(Clone, Debug)]
pub struct Parameter {
    /// The name of its bind markers, without quotes.
    pub name: String,
    /// May it be null?
    pub is_nullable: bool,
    /// May it be left unset?
    pub may_be_unset: bool,
    /// Its name in the text.
    pub span: Span,
}
