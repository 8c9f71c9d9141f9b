//! The context of the smoke test: a server, a session, and query helpers.

use std::net::SocketAddr;
use std::sync::Arc;

use messina_tests::HANG_TIMEOUT;
use scylla::client::execution_profile::ExecutionProfile;
use scylla::client::session::Session;
use scylla::client::session_builder::SessionBuilder;
use scylla::deserialize::row::DeserializeRow;
use scylla::errors::{DbError, ExecutionError, PrepareError, RequestAttemptError};
use scylla::frame::types::Consistency;
use scylla::response::query_result::QueryResult;

pub(crate) const KEYSPACE: &str = "dialogue_rust";

/// A server, and a session that uses the smoke test's keyspace.
pub(crate) struct SmokeTest {
    pub(crate) address: SocketAddr,
    pub(crate) session: Arc<Session>,
}

pub(crate) async fn connect(address: SocketAddr) -> Session {
    let profile = ExecutionProfile::builder()
        .request_timeout(Some(HANG_TIMEOUT))
        .consistency(Consistency::LocalOne)
        .build();
    SessionBuilder::new()
        .known_node_addr(address)
        .default_execution_profile_handle(profile.into_handle())
        .build()
        .await
        .unwrap()
}

impl SmokeTest {
    pub(crate) async fn run(&self, statement: &str) -> QueryResult {
        self.session
            .query_unpaged(statement, ())
            .await
            .unwrap_or_else(|error| panic!("{statement}: {error}"))
    }

    pub(crate) async fn rows<R>(&self, statement: &str) -> Vec<R>
    where
        R: for<'a> DeserializeRow<'a, 'a>,
    {
        rows(self.run(statement).await)
    }

    pub(crate) async fn one<R>(&self, statement: &str) -> R
    where
        R: for<'a> DeserializeRow<'a, 'a>,
    {
        let mut rows = self.rows(statement).await;
        assert_eq!(rows.len(), 1, "{statement}");
        rows.remove(0)
    }
}

/// All rows of a result.
pub(crate) fn rows<R>(result: QueryResult) -> Vec<R>
where
    R: for<'a> DeserializeRow<'a, 'a>,
{
    let result = result.into_rows_result().unwrap();
    result.rows::<R>().unwrap().map(Result::unwrap).collect()
}

/// The server's verdict in an error.
pub(crate) fn verdict(error: &ExecutionError) -> &DbError {
    match error {
        ExecutionError::LastAttemptError(RequestAttemptError::DbError(error, _)) => error,
        ExecutionError::PrepareError(PrepareError::AllAttemptsFailed {
            first_attempt: RequestAttemptError::DbError(error, _),
        }) => error,
        other => panic!("no verdict of the server: {other}"),
    }
}
