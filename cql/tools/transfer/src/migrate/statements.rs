//! Sends statements by their text, and prepares each once.

use std::borrow::Cow;
use std::collections::HashMap;
use std::rc::Rc;

use scylla::statement::prepared::PreparedStatement;
use tokio::sync::Mutex;

use crate::fault::Fault;
use crate::request::{Bound, ReadError, Retry, push_value, write};
use crate::source::Cluster;

/// The requests of one table that are in flight.
pub(super) const REQUESTS: usize = 32;

/// A statement with its bound values.
pub(super) type Write<'t> = (Cow<'t, str>, Vec<u8>);

/// The values of `USING TIMESTAMP ?`, or of `USING TTL ? AND TIMESTAMP ?`.
pub(super) fn using(ttl: Option<i32>, time: i64) -> Vec<u8> {
    let mut out = Vec::new();
    if let Some(ttl) = ttl {
        push_value(Some(&ttl.to_be_bytes()), &mut out);
    }
    push_value(Some(&time.to_be_bytes()), &mut out);
    out
}

/// It lives for one version of a table, which has a few texts for each column.
pub(super) struct Statements<'a> {
    cluster: &'a Cluster,
    prepared: Mutex<HashMap<String, Rc<PreparedStatement>>>,
}

impl<'a> Statements<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        Self {
            cluster,
            prepared: Mutex::default(),
        }
    }

    pub(super) async fn get(&self, text: &str) -> Result<Rc<PreparedStatement>, Fault> {
        let statement = self.prepare(text).await;
        statement.map_err(|failure| Fault::Transient(failure.error))
    }

    async fn prepare(&self, text: &str) -> Result<Rc<PreparedStatement>, ReadError> {
        let mut prepared = self.prepared.lock().await;
        if let Some(statement) = prepared.get(text) {
            return Ok(Rc::clone(statement));
        }
        let statement = Rc::new(Box::pin(self.cluster.try_prepare(text)).await?);
        prepared.insert(text.to_owned(), Rc::clone(&statement));
        Ok(statement)
    }

    pub(super) async fn clear(&self) {
        self.prepared.lock().await.clear();
    }

    /// Sends one request. A constraint can refuse it as early as at its preparation.
    pub(super) async fn send(&self, writes: &[Write<'_>], retry: Retry) -> Result<(), Fault> {
        let mut statements = Vec::with_capacity(writes.len());
        for (text, _) in writes {
            statements.push(self.prepare(text).await?);
        }
        let bound = statements.iter().zip(writes);
        let bound = Vec::from_iter(
            bound.map(|(statement, (_, values))| (&**statement, Bound(values, None))),
        );
        let result = retry.run(|| write(&self.cluster.session, &bound)).await;
        result.map_err(|error| Fault::of(self.cluster, &error))
    }
}
