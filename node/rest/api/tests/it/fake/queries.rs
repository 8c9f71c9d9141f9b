//! Queries that return their own statement, so that a test sees what reached the node.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, pending, ready};
use node_api::{
    AuthError, Credentials, QueryApi, QueryError, QueryRequest, QueryResult, RoleSession,
};
use tokio::sync::SetOnce;

struct FakeQueries {
    needs_login: bool,
    host_names: Vec<String>,
}

struct FakeSession(Option<String>);

/// With logins, any token and any role with the password `right` get in.
pub(crate) fn queries(needs_login: bool) -> Arc<SetOnce<Arc<dyn QueryApi>>> {
    let queries: Arc<dyn QueryApi> = Arc::new(FakeQueries {
        needs_login,
        host_names: vec!["db.example.com".to_owned()],
    });
    Arc::new(SetOnce::from(queries))
}

impl QueryApi for FakeQueries {
    fn log_in(
        &self,
        credentials: Option<Credentials>,
        _: SocketAddr,
    ) -> BoxFuture<'_, Result<Arc<dyn RoleSession>, AuthError>> {
        let name = match credentials {
            _ if !self.needs_login => Ok(None),
            Some(Credentials::Token(_)) => Ok(None),
            Some(Credentials::Password { role, password }) if password == b"right" => {
                Ok(Some(role))
            }
            _ => Err(AuthError::Unauthenticated("who?".to_owned())),
        };
        ready(name.map(|name| Arc::new(FakeSession(name)) as Arc<dyn RoleSession>)).boxed()
    }

    fn host_names(&self) -> &[String] {
        &self.host_names
    }
}

impl RoleSession for FakeSession {
    fn name(&self) -> Option<&str> {
        self.0.as_deref()
    }

    fn is_superuser(&self) -> bool {
        self.0.is_none()
    }

    fn select(&self, request: QueryRequest) -> BoxFuture<'_, Result<QueryResult, QueryError>> {
        let result = match request.statement.as_str() {
            "hang" => return pending().boxed(),
            "deny" => Err(QueryError::Forbidden("no permission".to_owned())),
            statement => Ok(QueryResult {
                plan: vec![statement.to_owned()],
                ..QueryResult::default()
            }),
        };
        ready(result).boxed()
    }
}
