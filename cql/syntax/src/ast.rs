//! The syntax tree of a statement.
//!
//! The tree is owned (it does not borrow from the text), free of meaning (names are not resolved, literals are kept as text), and complete: printing it gives a text that parses to the same tree.
//! Statements of features that the database lacks are here as well, so that the planner can refuse them with a span.
//!
//! [`Statement`] is the root; [`Expr`] is everything that has a value; [`Name`] is everything that names something.

mod access;
mod annotation;
mod constraint;
mod ddl;
mod describe;
mod dml;
mod expr;
mod name;
mod property;
mod schema_batch;
mod select;
mod transaction;
mod types;

pub use access::*;
pub use annotation::*;
pub use constraint::*;
pub use ddl::*;
pub use describe::*;
pub use dml::*;
pub use expr::*;
pub use name::*;
pub use property::*;
pub use schema_batch::*;
pub use select::*;
pub use transaction::*;
pub use types::*;

use crate::Span;

/// One parsed statement.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Statement {
    /// The statement without its place.
    pub kind: StatementKind,
    /// From its first to its last token, without the semicolon.
    pub span: Span,
    pub(crate) markers: Vec<Marker>,
}

impl Statement {
    /// The bind markers in the order of the text; `markers()[i].index == i`.
    #[must_use]
    pub fn markers(&self) -> &[Marker] {
        &self.markers
    }
}

/// Every kind of statement.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StatementKind {
    Select(Box<Select>),
    Insert(Box<Insert>),
    Update(Box<Update>),
    Delete(Box<Delete>),
    Batch(Batch),
    Transaction(Box<Transaction>),
    Use(Name),
    /// Only `USING TIMEOUT` is accepted.
    Truncate(QualifiedName, Using),
    CreateKeyspace(CreateKeyspace),
    AlterKeyspace(AlterKeyspace),
    DropKeyspace(DropKeyspace),
    CreateTable(CreateTable),
    AlterTable(AlterTable),
    DropTable(DropObject),
    CreateType(CreateType),
    AlterType(AlterType),
    DropType(DropObject),
    CreateIndex(CreateIndex),
    DropIndex(DropObject),
    CreateView(Box<CreateView>),
    AlterView(AlterView),
    DropView(DropObject),
    /// The `SELECT *` of the rows to look at.
    PruneView(Box<Select>),
    CreateFunction(Box<CreateFunction>),
    DropFunction(DropFunction),
    CreateAggregate(Box<CreateAggregate>),
    DropAggregate(DropFunction),
    CreateTrigger(CreateTrigger),
    DropTrigger(DropTrigger),
    Comment(Annotation),
    SecurityLabel(Annotation),
    SchemaBatch(SchemaBatch),
    CreateRole(CreateRole),
    /// The server chooses the name of the role.
    CreateGeneratedRole(Vec<RoleOption>),
    AlterRole(AlterRole),
    DropRole(DropRole),
    CreateUser(CreateUser),
    AlterUser(AlterUser),
    DropUser(DropRole),
    Grant(Grant),
    Revoke(Grant),
    ListRoles(ListRoles),
    ListUsers,
    ListSuperusers,
    AddIdentity(AddIdentity),
    DropIdentity(DropRole),
    ListPermissions(ListPermissions),
    CreateServiceLevel(CreateServiceLevel),
    AlterServiceLevel(AlterServiceLevel),
    DropServiceLevel(DropServiceLevel),
    AttachServiceLevel(AttachServiceLevel),
    DetachServiceLevel(DetachServiceLevel),
    ListServiceLevels(ListServiceLevels),
    Describe(Describe),
    Explain {
        analyzes: bool,
        explained: Box<StatementKind>,
    },
}

impl StatementKind {
    /// Whether it is about roles, permissions or service levels.
    #[must_use]
    pub const fn is_about_access(&self) -> bool {
        matches!(
            self,
            Self::CreateRole(_)
                | Self::CreateGeneratedRole(_)
                | Self::AlterRole(_)
                | Self::DropRole(_)
                | Self::CreateUser(_)
                | Self::AlterUser(_)
                | Self::DropUser(_)
                | Self::Grant(_)
                | Self::Revoke(_)
                | Self::ListRoles(_)
                | Self::ListPermissions(_)
                | Self::AddIdentity(_)
                | Self::DropIdentity(_)
                | Self::CreateServiceLevel(_)
                | Self::AlterServiceLevel(_)
                | Self::DropServiceLevel(_)
                | Self::AttachServiceLevel(_)
                | Self::DetachServiceLevel(_)
                | Self::ListServiceLevels(_)
                | Self::ListUsers
                | Self::ListSuperusers
        )
    }

    /// The words that the statement starts with, for messages: `CREATE TABLE`.
    #[must_use]
    pub const fn verb(&self) -> &'static str {
        match self {
            Self::Select(_) => "SELECT",
            Self::Insert(_) => "INSERT",
            Self::Update(_) => "UPDATE",
            Self::Delete(_) => "DELETE",
            Self::Batch(_) => "BATCH",
            Self::Transaction(_) => "TRANSACTION",
            Self::Use(_) => "USE",
            Self::Truncate(..) => "TRUNCATE",
            Self::CreateKeyspace(_) => "CREATE KEYSPACE",
            Self::AlterKeyspace(_) => "ALTER KEYSPACE",
            Self::DropKeyspace(_) => "DROP KEYSPACE",
            Self::CreateTable(_) => "CREATE TABLE",
            Self::AlterTable(_) => "ALTER TABLE",
            Self::DropTable(_) => "DROP TABLE",
            Self::CreateType(_) => "CREATE TYPE",
            Self::AlterType(_) => "ALTER TYPE",
            Self::DropType(_) => "DROP TYPE",
            Self::CreateIndex(_) => "CREATE INDEX",
            Self::DropIndex(_) => "DROP INDEX",
            Self::CreateView(_) => "CREATE MATERIALIZED VIEW",
            Self::AlterView(_) => "ALTER MATERIALIZED VIEW",
            Self::DropView(_) => "DROP MATERIALIZED VIEW",
            Self::PruneView(_) => "PRUNE MATERIALIZED VIEW",
            Self::CreateFunction(_) => "CREATE FUNCTION",
            Self::DropFunction(_) => "DROP FUNCTION",
            Self::CreateAggregate(_) => "CREATE AGGREGATE",
            Self::DropAggregate(_) => "DROP AGGREGATE",
            Self::CreateTrigger(_) => "CREATE TRIGGER",
            Self::DropTrigger(_) => "DROP TRIGGER",
            Self::Comment(_) => "COMMENT ON",
            Self::SecurityLabel(_) => "SECURITY LABEL",
            Self::SchemaBatch(_) => "SCHEMA BATCH",
            Self::CreateRole(_) => "CREATE ROLE",
            Self::CreateGeneratedRole(_) => "CREATE GENERATED ROLE",
            Self::AlterRole(_) => "ALTER ROLE",
            Self::DropRole(_) => "DROP ROLE",
            Self::CreateUser(_) => "CREATE USER",
            Self::AlterUser(_) => "ALTER USER",
            Self::DropUser(_) => "DROP USER",
            Self::Grant(_) => "GRANT",
            Self::Revoke(_) => "REVOKE",
            Self::ListRoles(_) => "LIST ROLES",
            Self::AddIdentity(_) => "ADD IDENTITY",
            Self::DropIdentity(_) => "DROP IDENTITY",
            Self::ListUsers => "LIST USERS",
            Self::ListSuperusers => "LIST SUPERUSERS",
            Self::ListPermissions(_) => "LIST PERMISSIONS",
            Self::CreateServiceLevel(_) => "CREATE SERVICE LEVEL",
            Self::AlterServiceLevel(_) => "ALTER SERVICE LEVEL",
            Self::DropServiceLevel(_) => "DROP SERVICE LEVEL",
            Self::AttachServiceLevel(_) => "ATTACH SERVICE LEVEL",
            Self::DetachServiceLevel(_) => "DETACH SERVICE LEVEL",
            Self::ListServiceLevels(_) => "LIST SERVICE LEVELS",
            Self::Describe(_) => "DESCRIBE",
            Self::Explain { .. } => "EXPLAIN",
        }
    }
}
