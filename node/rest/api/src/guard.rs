//! Who may call protected endpoints, and their audit. The server implements it; tests have a fake.

use std::net::IpAddr;

use futures_util::future::BoxFuture;
use node_api_types::Credentials;

/// Decides about requests to protected endpoints, and records them.
pub trait Guard: Send + Sync + 'static {
    /// Checks the credentials of a request. Returns the name of the user, or `None` for the node's token.
    ///
    /// # Errors
    /// They are missing, wrong, not those of a superuser, or cannot be checked now.
    fn authorize(
        &self,
        credentials: Option<Credentials>,
        client: IpAddr,
    ) -> BoxFuture<'_, Result<Option<String>, AuthError>>;

    /// Checks that the credentials are those of any role that may log in, or the node's token.
    ///
    /// # Errors
    /// They are missing, wrong, or cannot be checked now.
    fn authenticate(
        &self,
        credentials: Option<Credentials>,
        client: IpAddr,
    ) -> BoxFuture<'_, Result<(), AuthError>>;

    /// Records a request under the audit options of this moment; false if the audit is off.
    ///
    /// The record is kept if the future is dropped after its first poll.
    fn audit(&self, entry: AuditEntry) -> BoxFuture<'_, bool>;
}

/// Why a request is not let through.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthError {
    /// 401: no valid credentials.
    Unauthenticated(String),
    /// 403: those of a role that is no superuser.
    Forbidden(String),
    /// 503: they cannot be checked now.
    Unavailable(String),
}

/// A request to a protected endpoint. It holds no secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditEntry {
    /// The role that was named, or what stands for the token; `None` without credentials.
    pub username: Option<String>,
    /// Where the client is.
    pub source: IpAddr,
    /// Method, path and parameters.
    pub operation: String,
    /// Whether it was refused, or has failed.
    pub is_error: bool,
}
