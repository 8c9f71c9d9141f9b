//! Why a statement is not allowed.

use cql_schema::SchemaError;

/// An authorization failure; clients get `UNAUTHORIZED`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}{}", .help.as_ref().map_or(String::new(), |help| format!(" ({help})")))]
pub struct Unauthorized {
    /// What is not allowed, in Cassandra's words where it has the same check.
    pub message: String,
    /// How to fix it.
    pub help: Option<String>,
}

/// Why an access check fails, or a change of roles, permissions or service levels.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AccessError {
    /// The user lacks the right to it.
    #[error(transparent)]
    Unauthorized(Unauthorized),
    /// It is invalid for any user.
    #[error(transparent)]
    Invalid(#[from] SchemaError),
}

impl AccessError {
    pub(crate) fn unauthorized(message: impl Into<String>) -> Self {
        Self::Unauthorized(Unauthorized {
            message: message.into(),
            help: None,
        })
    }

    /// Adds a hint.
    pub(crate) fn help(self, help: &str) -> Self {
        match self {
            Self::Unauthorized(error) => Self::Unauthorized(Unauthorized {
                help: Some(help.to_owned()),
                ..error
            }),
            Self::Invalid(error) => Self::Invalid(error.help(help)),
        }
    }
}
