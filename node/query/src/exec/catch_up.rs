//! A statement may be invalid only because this node has yet to apply a change of the schema, and drivers never retry INVALID.
//!
//! ```text
//!  INVALID ─► read barrier ─┬► a newer schema ──────────────────────► the request once more
//!                           ├► no barrier, and a peer has a newer one ─► OVERLOADED: drivers ask another node
//!                           └► otherwise ───────────────────────────► INVALID
//! ```
//!
//! # Cost
//! None for valid statements and on a single node. A shard has one barrier under way, which all its waiting requests share, so
//! a flood of invalid statements holds up no change of the schema.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use cql_plan::DiagnosticCode;
use cql_protocol::{ErrorBody, ErrorKind, Frame, Request};
use cql_types::{HostId, Uuid};
use node_coordinator::ShardView;
use node_env::Deadline;
use node_group0::Group0Handle;
use tokio::sync::Mutex;

use super::executor::Executor;
use super::outcome::Outcome;
use crate::responder::Responder;
use crate::session::Session;

/// How long a request waits for its node to catch up.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// The read barriers of one shard.
#[derive(Default)]
pub(super) struct Barriers {
    /// How many have begun.
    begun: Cell<u64>,
    /// The number of the last one that was passed; locked while one is under way.
    passed: Mutex<u64>,
}

impl Barriers {
    /// Whether one that began after this call is passed in time.
    async fn pass(&self, group0: &Group0Handle) -> bool {
        let (earlier, deadline) = (self.begun.get(), Deadline::after(BARRIER_TIMEOUT));
        let passing = async {
            let mut passed = self.passed.lock().await;
            if *passed <= earlier {
                self.begun.set(self.begun.get() + 1);
                group0.read_barrier(deadline.remaining()).await.ok()?;
                *passed = self.begun.get();
            }
            Some(())
        };
        matches!(deadline.run(passing).await, Ok(Some(())))
    }
}

/// Whether a newer schema may exist, and may make the statement valid.
fn may_be_behind(state: &ShardView, error: &ErrorBody) -> bool {
    let is_about = |topic: DiagnosticCode| error.diagnostic_code == Some(topic.as_str());
    error.kind == ErrorKind::Invalid
        && !is_about(DiagnosticCode::Limit)
        && !is_about(DiagnosticCode::Unsupported)
        && state.topology.nodes.len() > 1
}

impl Executor {
    /// After a request has failed under this version of the schema, and has done nothing: a state with a newer one.
    ///
    /// # Errors
    /// What the client is told if there is none.
    pub(super) async fn catch_up(
        &self,
        version: Uuid,
        error: ErrorBody,
    ) -> Result<Rc<ShardView>, ErrorBody> {
        let coordinator = &self.coordinator;
        if !may_be_behind(&coordinator.state(), &error) {
            return Err(error);
        }
        // Without a majority every typo would wait in vain.
        let is_worth_it = self.group0.leader() != HostId::default() || coordinator.has_old_schema();
        let is_current = is_worth_it && self.barriers.pass(&self.group0).await;
        let state = coordinator.state();
        if state.schema.version() != version {
            Ok(state)
        } else if is_current || !coordinator.has_old_schema() {
            Err(error)
        } else {
            let why = format!(
                "this node has yet to apply the newest change of the schema; nothing was done, try another node. Here: {}",
                error.message
            );
            Err(ErrorBody::new(ErrorKind::Overloaded, why))
        }
    }

    /// A request has just been refused: runs it once more if this node turns out to be behind.
    #[cold]
    pub(crate) fn retry_if_behind(
        &self,
        session: &Session,
        responder: Responder,
        frame: &Frame,
        error: ErrorBody,
    ) -> Result<Outcome, ErrorBody> {
        let state = self.coordinator.state_seen();
        if !may_be_behind(&state, &error) {
            return Err(error);
        }
        let (executor, frame, version) = (self.clone(), frame.clone(), state.schema.version());
        let mut session = session.for_retry();
        Ok(Outcome::later(responder, async move {
            let state = executor.catch_up(version, error.clone()).await?;
            session.caller.follow(&state.access);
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
            executor.answer(outcome, bytes).await
        }))
    }
}
