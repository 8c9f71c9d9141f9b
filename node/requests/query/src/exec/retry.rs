//! Runs a request again after this node has caught up with the schema; see [`super::schema_sync`].

use bytes::BytesMut;
use cql_protocol::{ErrorBody, Frame, Request};

use super::executor::Executor;
use super::outcome::Outcome;
use super::schema_sync::may_be_behind;
use crate::held;
use crate::responder::Responder;
use crate::session::Session;

impl Executor {
    /// A request has just been rejected: runs it once more if this node turns out to be behind, or after a conversion has
    /// held it.
    #[cold]
    pub(crate) fn retry_if_behind(
        &self,
        session: &Session,
        responder: Responder,
        frame: &Frame,
        error: ErrorBody,
    ) -> Result<Outcome, ErrorBody> {
        let state = self.coordinator.state_seen();
        if !may_be_behind(&state, &error) && !held::is_held(&error) {
            return Err(error);
        }
        let (executor, frame, version) = (self.clone(), frame.clone(), state.schema.version());
        let mut session = session.for_retry();
        Ok(Outcome::later(responder, async move {
            let state = executor
                .schema_sync
                .catch_up(version, error.clone())
                .await?;
            session.caller.refresh(&state.access);
            drop(state);
            let (before, mut bytes) = (session.keyspace.clone(), BytesMut::new());
            let (session, out) = (&mut session, &mut bytes);
            let outcome = match Request::decode(&frame) {
                Ok(Request::Query(query)) => executor.query(session, responder, &query, out),
                Ok(Request::Execute(execute)) => {
                    executor.execute(session, responder, &execute, out)
                }
                Ok(Request::Batch(batch)) => executor.batch(session, responder, &batch, out),
                Ok(Request::Prepare(prepare)) => executor.prepare(session, responder, prepare, out),
                Ok(_) | Err(_) => Err(error),
            };
            let outcome = outcome.inspect_err(|error| executor.clients.counters.count(error))?;
            if session.keyspace != before {
                session.used_by_retry.replace(session.keyspace.take());
            }
            executor.completer.complete(outcome, bytes).await
        }))
    }
}
