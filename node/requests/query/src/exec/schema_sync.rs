//! A statement may be invalid only because this node has yet to apply a change of the schema, and drivers never retry INVALID.
//!
//! ```text
//!  INVALID ─► read barrier ─┬► a newer schema ──────────────────────► the request once more
//!                           ├► no barrier, and a peer has a newer one ─► OVERLOADED: drivers ask another node
//!                           └► otherwise ───────────────────────────► INVALID
//! ```
//!
//! # Cost
//! None for valid statements and on a single node. A shard has one barrier in flight, which all its waiting requests share, so
//! a flood of invalid statements holds up no change of the schema.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_plan::DiagnosticCode;
use cql_protocol::{ErrorBody, ErrorKind};
use cql_types::{HostId, Uuid};
use node_cluster::ClusterState;
use node_coordinator::{Coordinator, ShardView};
use node_env::Deadline;
use node_group0::{Group0Error, Group0Handle};
use tokio::sync::Mutex;

use crate::held;

/// How long a request waits for its node to catch up.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// The read barriers of one shard.
#[derive(Default)]
struct Barriers {
    /// How many have begun.
    begun: Cell<u64>,
    /// The number of the last one that was passed; locked while one is in flight.
    passed: Mutex<u64>,
}

impl Barriers {
    /// Waits until one that began after this call is passed.
    async fn pass(&self, group0: &Group0Handle, timeout: Duration) -> Result<(), Group0Error> {
        let (earlier, deadline) = (self.begun.get(), Deadline::after(timeout));
        let locked = deadline.run(self.passed.lock()).await;
        let mut passed = locked.map_err(|_| Group0Error::QueueTimeout { waited: timeout })?;
        if *passed <= earlier {
            self.begun.set(self.begun.get() + 1);
            group0.read_barrier(deadline.remaining()).await?;
            *passed = self.begun.get();
        }
        Ok(())
    }
}

/// Whether a newer schema may exist, and may make the statement valid.
pub(super) fn may_be_behind(state: &ShardView, error: &ErrorBody) -> bool {
    let is_about = |topic: DiagnosticCode| error.diagnostic_code == Some(topic.as_str());
    error.kind == ErrorKind::Invalid
        && !is_about(DiagnosticCode::Limit)
        && !is_about(DiagnosticCode::Unsupported)
        && state.topology.nodes.len() > 1
}

/// Brings the schema of one shard up to date before a statement is rejected.
pub(super) struct SchemaSync {
    coordinator: Rc<Coordinator>,
    group0: Group0Handle,
    barriers: Barriers,
}

impl SchemaSync {
    pub(super) fn new(coordinator: Rc<Coordinator>, group0: Group0Handle) -> Self {
        Self {
            coordinator,
            group0,
            barriers: Barriers::default(),
        }
    }

    /// The state with every change that was committed before this call. It waits for as long as a change would.
    pub(super) async fn newest_state(&self) -> Result<Arc<ClusterState>, Group0Error> {
        let timeout = self.group0.change_timeout();
        self.barriers.pass(&self.group0, timeout).await?;
        Ok(self.coordinator.state().shared())
    }

    /// After a request has failed under this version of the schema, and has done nothing: a state with a newer one. For a request
    /// that a conversion has held, it is the state after that hold.
    ///
    /// # Errors
    /// What the client is told if there is none.
    pub(super) async fn catch_up(
        &self,
        version: Uuid,
        error: ErrorBody,
    ) -> Result<Rc<ShardView>, ErrorBody> {
        let coordinator = &self.coordinator;
        if held::is_held(&error) {
            held::await_release(coordinator).await;
            return Ok(coordinator.state());
        }
        if !may_be_behind(&coordinator.state(), &error) {
            return Err(error);
        }
        // Without a majority every typo would wait in vain.
        let is_worth_it =
            self.group0.leader() != HostId::default() || coordinator.schema_agreement().is_behind();
        let passing = self.barriers.pass(&self.group0, BARRIER_TIMEOUT);
        let is_current = is_worth_it
            && matches!(
                Deadline::after(BARRIER_TIMEOUT).run(passing).await,
                Ok(Ok(()))
            );
        let state = coordinator.state();
        if state.schema.version() != version {
            Ok(state)
        } else if is_current || !coordinator.schema_agreement().is_behind() {
            Err(error)
        } else {
            let why = format!(
                "this node has not applied the latest schema change yet; the request was not executed, try another node. Local error: {}",
                error.message
            );
            Err(ErrorBody::new(ErrorKind::Overloaded, why))
        }
    }
}
