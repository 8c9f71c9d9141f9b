//! Keeps what depends on a change of group 0 out of a member's log until its node has applied that change.
//!
//! # Invariant
//! A node has applied every truncation, column, view, split and stage that its tablets' logs and snapshots depend on. A recovery of
//! group 0 keeps what any survivor has applied, so no entry waits for a state that never comes, or meets another one of that version.
//!
//! Votes, heartbeats and writes that need nothing new pass, so a group goes on while its members differ in group 0.

use cql_types::WriteTime;
use node_env::injected_bug;
use node_raft::{LogEntry, Payload, PeerMessage};

use crate::command::Command;
use crate::context::Context;
use crate::envelope::Versions;
use crate::log_store::Identity;

/// Whether the state of this node has all that the command of an entry names. One that cannot be read stops its group later.
pub(crate) fn is_covered(entry: &LogEntry, identity: Identity, cx: &Context) -> bool {
    let Payload::Command(data) = &entry.payload else {
        return true;
    };
    match Command::decode(data) {
        _ if injected_bug!(cx.bugs, StoreAheadOfGroup0) => true,
        Ok(Command::Write(writes)) => {
            writes.truncation <= cx.route(identity).truncation()
                && cx.state.knows_columns(&writes.mutations)
                && (writes.records.iter()).all(|one| cx.state.knows_columns(one.mutations()))
        }
        Ok(Command::Split(split)) => split.version <= cx.state.topology.version,
        Ok(Command::Fence(fence)) => {
            fence.schema_time <= Versions::of(&cx.state, identity.table).schema_time
        }
        Err(_) => true,
    }
}

/// Whether a member may take a message, whose sender has this truncation and, unless it is of release 0.4, these versions.
pub(crate) fn admits(
    message: &PeerMessage,
    (truncation, versions): (WriteTime, Option<Versions>),
    identity: Identity,
    cx: &Context,
) -> bool {
    if message.entries().len() == 0 && !message.has_snapshot()
        || injected_bug!(cx.bugs, StoreAheadOfGroup0)
    {
        return true;
    }
    let own = Versions::of(&cx.state, identity.table);
    let knows_stages = versions.is_none_or(|theirs| theirs.topology <= own.topology);
    // The invariant holds on the sender, so its entries need no decoding unless it is ahead.
    let knows_all = knows_stages
        && versions.is_some_and(|theirs| theirs.schema_time <= own.schema_time)
        && truncation <= cx.route(identity).truncation();
    // A snapshot has members and a first token. The stream of its rows compares truncation and schema.
    knows_all
        || (knows_stages || !message.has_snapshot())
            && message.entries().all(|entry| match entry.payload {
                Payload::Members(_) => knows_stages,
                Payload::Empty | Payload::Command(_) => is_covered(&entry, identity, cx),
            })
}
