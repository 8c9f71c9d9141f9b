//! The line that a change of the schema or of roles, or a TRUNCATE, leaves in the log of its coordinator.

use std::sync::Arc;

use node_auth::Login;
use node_group0::{ChangeOutcome, Group0Error};

use crate::statement::Group0Statement;

/// Logs when it is dropped, so a client that hangs up before the response leaves a line too.
pub(super) struct DdlLog<'s> {
    /// Without its passwords.
    statement: &'s str,
    keyspace: Option<String>,
    role: Option<Arc<str>>,
    is_schema_change: bool,
    /// `None` if nothing has changed.
    outcome: Option<&'static str>,
}

impl<'s> DdlLog<'s> {
    pub(super) fn begin(
        change: &Group0Statement,
        login: Option<&Login>,
        statement: &'s str,
    ) -> Self {
        let keyspace = match change {
            Group0Statement::Schema(change) => Some(change.subject().0),
            Group0Statement::Truncate(table, _) => Some(&*table.keyspace),
            Group0Statement::Access(_) => None,
        };
        let mut log = Self::of_schema(keyspace, login, statement);
        log.is_schema_change = matches!(change, Group0Statement::Schema(_));
        log
    }

    /// For a change of the schema; `keyspace` is `None` if it is about several.
    pub(super) fn of_schema(
        keyspace: Option<&str>,
        login: Option<&Login>,
        statement: &'s str,
    ) -> Self {
        Self {
            statement,
            // The name is not checked yet, and may have any length.
            keyspace: keyspace.map(|name| name.chars().take(256).collect()),
            role: login.map(|login| Arc::clone(&login.role)),
            is_schema_change: true,
            outcome: None,
        }
    }

    /// Waits for group 0, and logs what has become of the change.
    pub(super) async fn follow(
        mut self,
        change: impl Future<Output = Result<ChangeOutcome, Group0Error>>,
    ) -> Result<ChangeOutcome, Group0Error> {
        self.outcome = Some("unknown");
        let result = change.await;
        match &result {
            Ok(outcome) if self.is_schema_change && outcome.done.is_none() => self.outcome = None,
            Ok(_) => self.outcome = Some("applied"),
            Err(
                Group0Error::Timeout {
                    may_commit: true, ..
                }
                | Group0Error::OutcomeUnknown(_)
                | Group0Error::Stopping,
            ) => {}
            Err(_) => self.outcome = None,
        }
        result
    }
}

impl Drop for DdlLog<'_> {
    fn drop(&mut self) {
        if let Some(outcome) = self.outcome {
            // Fields that are strings are quoted and escaped, so no text can begin another line or field.
            let (role, keyspace) = (self.role.as_deref(), self.keyspace.as_deref());
            tracing::info!(outcome, role, keyspace, statement = self.statement, "DDL");
        }
    }
}
