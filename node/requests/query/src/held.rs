//! The end of a conversion holds the requests of its table for a moment; see `docs/internals/conversion.md`.
//!
//! Such a request fails before it has done anything. It then waits for the end of the hold, and runs again from its text.

use std::time::Duration;

use cql_protocol::{ErrorBody, ErrorKind};
use cql_types::TableId;
use node_cluster::{ClusterState, Conversion};
use node_coordinator::Coordinator;
use node_env::Deadline;

/// How long a request waits. Its client then does better with another node, because this one may be cut off.
/// The Java driver gives up after 2 s.
const WAIT_MAX: Duration = Duration::from_millis(1_500);

const HELD: &str = "conversion";

/// Fails if a read or write of these tables must wait.
#[cold]
pub(crate) fn check(
    state: &ClusterState,
    mut tables: impl Iterator<Item = TableId>,
    is_write: bool,
) -> Result<(), ErrorBody> {
    let holds = |one: &Conversion| one.holds_reads() || is_write && one.holds_writes();
    if !tables.any(|table| state.conversion(table).is_some_and(holds)) {
        return Ok(());
    }
    let message = "the table is held for the last step of its conversion to a strongly consistent table, and the request \
        was not executed; retry, or see system.table_conversions";
    Err(ErrorBody {
        diagnostic_code: Some(HELD),
        ..ErrorBody::new(ErrorKind::Overloaded, message)
    })
}

/// Whether [`check`] has returned this error.
pub(crate) fn is_held(error: &ErrorBody) -> bool {
    error.diagnostic_code == Some(HELD)
}

/// Waits until the attempts that hold requests now have ended, or for too long.
pub(crate) async fn await_release(coordinator: &Coordinator) {
    let attempts = |state: &ClusterState| {
        let all = state.tablets.converting();
        Vec::from_iter(all.filter_map(|table| state.conversion(table)?.attempt))
    };
    let holding = attempts(&coordinator.state());
    let have_ended =
        |state: &ClusterState| !attempts(state).iter().any(|one| holding.contains(one));
    let _still_held = Deadline::after(WAIT_MAX)
        .run(coordinator.await_state(have_ended))
        .await;
}
