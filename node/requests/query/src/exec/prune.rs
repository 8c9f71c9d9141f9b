//! PRUNE MATERIALIZED VIEW: the half of a view check that deletes rows without a base row.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use cql_plan::{Paging, ReadPlan};
use cql_protocol::{ErrorBody, ErrorKind, WriteType};
use cql_types::{Bound, Consistency};
use node_coordinator::{ViewCheckError, prune_view};
use node_env::Deadline;

use super::executor::Executor;
use super::outcome::Outcome;
use crate::failure;
use crate::responder::Responder;
use crate::response::{Response, SyncWait};

/// Without USING TIMEOUT: the most that it allows.
const TIMEOUT: Duration = Duration::from_hours(1);

const WHOLE: Paging<'static> = Paging {
    rows: None,
    state: None,
    bytes: u64::MAX,
    tombstones: u64::MAX,
};

/// A check reads all replicas, whatever the client's level is.
fn failed(error: &ViewCheckError) -> ErrorBody {
    match error {
        ViewCheckError::Read(error) => failure::read(error, Consistency::All),
        ViewCheckError::Write(error) => failure::write(error, Consistency::All, WriteType::Simple),
        ViewCheckError::Dropped => failure::invalid(error.to_string()),
        ViewCheckError::Down(_) | ViewCheckError::NoReplica | ViewCheckError::LostMajority => {
            let kind = ErrorKind::Unavailable {
                consistency: Consistency::All,
                required: 1,
                alive: 0,
            };
            ErrorBody::new(kind, error.to_string())
        }
        ViewCheckError::Definition(_) | ViewCheckError::Table(_) | ViewCheckError::Injected(_) => {
            ErrorBody::new(ErrorKind::ServerError, error.to_string())
        }
    }
}

fn timed_out() -> ErrorBody {
    let kind = ErrorKind::ReadTimeout {
        consistency: Consistency::All,
        received: 0,
        block_for: 1,
        data_present: false,
    };
    ErrorBody::new(
        kind,
        "PRUNE MATERIALIZED VIEW timed out; restrict it to a token range, or run `nodetool viewcheck --repair`",
    )
}

impl Executor {
    pub(super) fn prune_view(
        &self,
        responder: Responder,
        plan: &ReadPlan,
        text: &str,
    ) -> Result<Outcome, ErrorBody> {
        let (values, context): (&[Bound<&[u8]>], _) = (&[], self.context());
        let invalid = |error| failure::plan(&error, text);
        let partitions = plan
            .bind(values, &context, &WHOLE)
            .map_err(invalid)?
            .partitions;
        let deadline = Deadline::after(
            plan.timeout(values, &context)
                .map_err(invalid)?
                .unwrap_or(TIMEOUT),
        );
        let permit = Arc::clone(&self.prunes).try_acquire_owned().map_err(|_| {
            ErrorBody::new(
                ErrorKind::Overloaded,
                "another PRUNE MATERIALIZED VIEW is running on this shard; retry when it has ended",
            )
        })?;
        let (coordinator, view) = (Rc::clone(&self.coordinator), Arc::clone(plan.table()));
        Ok(Outcome::later(responder, async move {
            let pruning = deadline.run(prune_view(&coordinator, &view, &partitions));
            // Others need the permit, so the reads must not wait for the client.
            let pruning = coordinator.read_memory().without_flow(Box::pin(pruning));
            pruning
                .await
                .map_err(|_| timed_out())?
                .map_err(|error| failed(&error))?;
            drop(permit);
            let mut bytes = BytesMut::new();
            responder.void(&[], &mut bytes);
            Ok(Response::new(bytes, SyncWait::NONE))
        }))
    }
}
