//! The requests that any role may send, and that run with its own permissions. The server implements them; tests have a fake.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use node_api_types::{Credentials, QueryError, QueryRequest, QueryResult};

use crate::guard::AuthError;

/// Logs in the users of the console's queries.
pub trait QueryApi: Send + Sync + 'static {
    /// Checks the credentials of a request. A node without an authenticator ignores them.
    ///
    /// # Errors
    /// They are missing or wrong, or cannot be checked now.
    fn log_in(
        &self,
        credentials: Option<Credentials>,
        client: SocketAddr,
    ) -> BoxFuture<'_, Result<Arc<dyn RoleSession>, AuthError>>;

    /// The names that the node knows for itself, on whatever address it listens.
    fn host_names(&self) -> &[String];
}

/// The user of one request.
pub trait RoleSession: Send + Sync + 'static {
    /// `None` for the node's token, and on a node without an authenticator.
    fn name(&self) -> Option<&str>;

    /// Whether the user may call all protected endpoints.
    fn is_superuser(&self) -> bool;

    /// Runs a `SELECT` as a CQL client of this user would. It ends if the future is dropped.
    ///
    /// # Errors
    /// The statement is refused, or has failed.
    fn select(&self, request: QueryRequest) -> BoxFuture<'_, Result<QueryResult, QueryError>>;
}
