//! What the groups of a node with a full disk do.
//!
//! A leader refuses writes that add data, and makes way for a member that has space. Heartbeats say which nodes are full, so
//! no leader offers them its place, which would pause its writes. A follower goes on logging what the others accept until half of the
//! node's reserve is used, and then falls behind. Votes, changes of members and copies of tablets always go on, so reads
//! work and tablets can leave.

use cql_mutation::RowBuf;
use cql_types::Seconds;
use node_raft::PeerMessage;
use node_replica::{ApplyError, DiskState, WriteError, adds_data};

use crate::context::Context;
use crate::operation::Operation;

pub(crate) fn is_full(cx: &Context) -> bool {
    cx.replica.store().disk().is_full()
}

/// Whether a leader may put a write into the log.
pub(crate) fn check_write(operation: &Operation, cx: &Context) -> Result<(), WriteError> {
    if !is_full(cx) {
        return Ok(());
    }
    let adds_data = match operation {
        Operation::Write(mutation)
        | Operation::Logged(mutation, _)
        | Operation::Replay(mutation) => adds_data(mutation),
        // Expired rows are deleted with a condition.
        Operation::Conditional(conditional) => {
            let is_live = |row: &RowBuf| row.as_ref().is_live(Seconds::MIN);
            let rows = conditional.update.rows.iter().map(|(_, row)| row);
            conditional.has_dependent_changes()
                || rows.chain(&conditional.update.static_row).any(is_live)
        }
        Operation::Increment(_) => true,
        Operation::Advance(_) | Operation::AdvanceTo(_) | Operation::Fence(_) => false,
        Operation::Transaction(_, step) if step.is_write() => {
            step.mutations().iter().any(adds_data)
        }
        // A transaction that is prepared must be able to end.
        Operation::Transaction(..)
        | Operation::ReadBarrier(_)
        | Operation::AwaitWrite(_)
        | Operation::Barrier
        | Operation::Settle(_)
        | Operation::Flush(_)
        | Operation::Frozen(_)
        | Operation::LogEnd
        | Operation::Raise(_)
        | Operation::Standing => return Ok(()),
    };
    let checked = cx.replica.store().check_disk(adds_data);
    checked.map_err(|error| ApplyError::from(error).into())
}

/// Whether a member takes a message. Raft sends a dropped one again, or gives up the transfer.
pub(crate) fn accepts(message: &PeerMessage, is_in_transition: bool, cx: &Context) -> bool {
    // A transition may have no other member to lead.
    let declines_to_lead = || message.transfers_leadership() && !is_in_transition;
    match cx.replica.store().disk().state() {
        DiskState::Ok | DiskState::Low => true,
        DiskState::Full => !declines_to_lead(),
        DiskState::Exhausted => !declines_to_lead() && !message.has_commands(),
    }
}
