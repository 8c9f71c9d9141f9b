//! Names: from what a statement says to what the schema knows.

use std::sync::Arc;

use cql_schema::{Column, Keyspace, KeyspaceKind, Schema, SystemWrites, Table};
use cql_syntax::{Name, QualifiedName, Update};

use crate::error::{DiagnosticCode, PlanError, PlanErrorKind};

/// The schema a statement is planned against, and the session's keyspace.
pub(crate) struct Scope<'a> {
    /// The schema that names are resolved in.
    pub(crate) schema: &'a Schema,
    /// The keyspace set by USE.
    pub(crate) keyspace: Option<&'a str>,
    /// Whether the statement is a write of a follower.
    pub(crate) is_follower: bool,
}

impl<'a> Scope<'a> {
    /// The scope of an ordinary session.
    pub(crate) const fn new(schema: &'a Schema, keyspace: Option<&'a str>) -> Self {
        Self {
            schema,
            keyspace,
            is_follower: false,
        }
    }

    /// The keyspace that a name means.
    pub(crate) fn keyspace_of(&self, name: &QualifiedName) -> Result<String, PlanError> {
        match (&name.keyspace, self.keyspace) {
            (Some(keyspace), _) => Ok(keyspace.as_str().to_owned()),
            (None, Some(keyspace)) => Ok(keyspace.to_owned()),
            (None, None) => Err(PlanError::invalid(
                "No keyspace has been specified. USE a keyspace, or explicitly specify keyspace.tablename",
            )
            .with_code(DiagnosticCode::Keyspace)
            .at(name.span())),
        }
    }

    /// The same, if it exists.
    pub(crate) fn existing_keyspace(
        &self,
        name: &QualifiedName,
    ) -> Result<&'a Arc<Keyspace>, PlanError> {
        let keyspace_name = self.keyspace_of(name)?;
        let Some(keyspace) = self.schema.keyspace(&keyspace_name) else {
            let known = self.schema.keyspaces().map(|keyspace| &*keyspace.name);
            let error = PlanError::invalid(format!("Keyspace {keyspace_name} does not exist"))
                .with_code(DiagnosticCode::Keyspace)
                .at(name.span());
            return Err(match keyspace_name.as_str() {
                "information_schema" | "pg_catalog" => error
                    .help("use DESCRIBE, or read system_schema.tables and system_schema.columns"),
                _ => error.did_you_mean(&keyspace_name, known),
            });
        };
        Ok(keyspace)
    }

    /// The table that a name means, with its keyspace.
    pub(crate) fn table(
        &self,
        name: &QualifiedName,
    ) -> Result<(&'a Arc<Keyspace>, &'a Arc<Table>), PlanError> {
        let keyspace = self.existing_keyspace(name)?;
        match keyspace.table(name.name.as_str()) {
            Some(table) => Ok((keyspace, table)),
            None => Err(
                PlanError::invalid(format!("unconfigured table {}", name.name.as_str()))
                    .with_code(DiagnosticCode::Table)
                    .at(name.name.span)
                    .did_you_mean(name.name.as_str(), keyspace.table_names()),
            ),
        }
    }

    /// The table that an UPDATE changes: a user's, or one of the few of the node that take it.
    pub(crate) fn updatable(&self, update: &Update) -> Result<&'a Arc<Table>, PlanError> {
        let (_, table) = self.table(&update.table)?;
        if table.system_writes != Some(SystemWrites::Updates) {
            return self.writable(&update.table);
        }
        match update.using.parameters.first() {
            None => Ok(table),
            Some(parameter) => Err(PlanError::invalid(format!(
                "an UPDATE of {}.{} takes effect immediately and lasts until it is changed again",
                table.keyspace, table.name
            ))
            .at(parameter.span)
            .help("remove USING")),
        }
    }

    /// The table that a statement writes to: a user's, or a system table that superusers may write to.
    pub(crate) fn writable(&self, name: &QualifiedName) -> Result<&'a Arc<Table>, PlanError> {
        let (keyspace, table) = self.table(name)?;
        match keyspace.kind {
            KeyspaceKind::User if table.view.is_some() => Err(PlanError::invalid(
                "Cannot directly modify a materialized view",
            )
            .at(name.span())
            .help(format!(
                "modify its base table {}",
                self.schema.base_of(table).name
            ))),
            KeyspaceKind::User if table.is_cdc_log() => {
                let base = &self.schema.base_of(table).name;
                Err(PlanError::invalid("Cannot directly modify a CDC log")
                    .at(name.span())
                    .help(format!("modify its base table {base}")))
            }
            KeyspaceKind::User => Ok(table),
            KeyspaceKind::System if table.is_superuser_writable() => Ok(table),
            KeyspaceKind::System | KeyspaceKind::Virtual => Err(PlanError::invalid(format!(
                "{}.{} is a system table and is not user-modifiable",
                table.keyspace, table.name
            ))
            .kind(PlanErrorKind::Unauthorized)
            .at(name.span())),
        }
    }
}

/// The column that a name means.
pub(crate) fn column<'t>(table: &'t Table, name: &Name) -> Result<&'t Column, PlanError> {
    table.column(name.as_str()).ok_or_else(|| {
        PlanError::invalid(format!(
            "Undefined column name {} in table {}.{}",
            name.as_str(),
            table.keyspace,
            table.name
        ))
        .with_code(DiagnosticCode::Column)
        .at(name.span)
        .did_you_mean(
            name.as_str(),
            table.columns().iter().map(|column| &*column.name),
        )
    })
}
