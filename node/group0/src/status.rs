//! The status that members send each other: state id, digest of the tables, and drained topology version.

use std::collections::VecDeque;

use crate::event::Output;
use crate::message::{Body, Status};
use crate::peers::other_nodes;
use crate::state_machine::StateMachine;

/// Members send their status at this interval.
pub(crate) const STATUS_TICKS: u64 = 5;

/// The digests of so many states are remembered.
const STATES_MAX: usize = 16;

/// The recent statuses of this node, the newest first.
#[derive(Debug, Default)]
pub(crate) struct StatusReporter {
    recent: VecDeque<Status>,
}

impl StatusReporter {
    /// Sends the status to all other nodes. The digest is computed once for each state.
    pub(crate) fn broadcast(
        &mut self,
        machine: &StateMachine,
        oldest_version: i64,
        out: &mut Output,
    ) {
        let state = machine.state_id().map_or(0, |id| id.as_u128());
        let known = self.recent.front().filter(|known| known.state == state);
        let known = known.map(|known| known.digest);
        let status = Status {
            state,
            digest: known.unwrap_or_else(|| machine.state().system_cache.group0_part().digest()),
            oldest_version,
        };
        for host in other_nodes(machine.state()) {
            out.send(host, Body::Status(status.clone()));
        }
        if known.is_none() {
            self.recent.truncate(STATES_MAX - 1);
            self.recent.push_front(status);
        }
    }

    /// Whether a peer has other tables in a state that this node has had, too.
    pub(crate) fn has_diverged(&self, status: &Status) -> bool {
        let same = self.recent.iter().find(|known| known.state == status.state);
        same.is_some_and(|known| known.digest != status.digest)
    }
}
