//! What the pending changes and the topology coordinator borrow for one call.

use crate::event::Output;
use crate::peers::Peers;
use crate::raft_group::RaftGroup;
use crate::state_machine::StateMachine;
use crate::time::Now;

/// The parts of group 0 that a change works with.
pub(crate) struct Context<'a> {
    pub(crate) raft: &'a mut RaftGroup,
    pub(crate) machine: &'a mut StateMachine,
    pub(crate) peers: &'a Peers,
    pub(crate) out: &'a mut Output,
    pub(crate) now: Now,
    /// The node has no group 0 tables yet.
    pub(crate) is_awaiting_snapshot: bool,
    /// The tables are partly replaced, and form no state.
    pub(crate) is_installing_snapshot: bool,
}
