//! Authorization failures.

use std::sync::Arc;

use cql_schema::SchemaError;
use cql_syntax::Permission;

use crate::permission::Resource;

/// Why a user may not execute a statement. The messages are those of Cassandra where it has one.
#[derive(Debug, thiserror::Error)]
pub enum AuthorizationError {
    /// The node has no authenticator, and the statement needs a role.
    #[error("You have to be logged in and not anonymous to perform this request")]
    Anonymous,
    /// The role was dropped, or has lost `LOGIN`, since it logged in.
    #[error("User {0} is not permitted to log in any more")]
    LoginRevoked(Arc<str>),
    /// Neither the role nor one that it inherits from has the permission.
    #[error("User {role} has no {} permission on {resource} or any of its parents", .permission.word())]
    MissingPermission {
        /// The role that has logged in.
        role: Arc<str>,
        /// What it lacks.
        permission: Permission,
        /// Where it lacks it.
        resource: Resource,
    },
    /// The action is reserved for superusers.
    #[error("Only superusers can {0}")]
    NotSuperuser(&'static str),
    /// A role must not change its own superuser status.
    #[error(
        "You aren't allowed to alter your own superuser status or that of a role granted to you"
    )]
    OwnSuperuserStatus,
    /// The statement is about permissions, and the node has no authorizer.
    #[error("Permissions are not supported by AllowAllAuthorizer")]
    NoAuthorizer,
    /// The node has no authorizer, but the permissions of the cluster forbid the change.
    #[error(transparent)]
    ClusterPermissions(Box<Self>),
}

impl From<AuthorizationError> for SchemaError {
    /// `UNAUTHORIZED`, but `INVALID` for a missing authorizer.
    fn from(error: AuthorizationError) -> Self {
        let message = error.to_string();
        match error {
            AuthorizationError::Anonymous => Self::unauthorized(message).help("set the option authenticator to PasswordAuthenticator"),
            AuthorizationError::LoginRevoked(_)
            | AuthorizationError::MissingPermission { .. }
            | AuthorizationError::NotSuperuser(_)
            | AuthorizationError::OwnSuperuserStatus => Self::unauthorized(message),
            AuthorizationError::NoAuthorizer => Self::invalid(message).help("set the option authorizer to CassandraAuthorizer"),
            AuthorizationError::ClusterPermissions(cause) => Self::from(*cause).help(
                "this node has no authorizer, but the cluster has permissions, and they guard its roles and service levels",
            ),
        }
    }
}
