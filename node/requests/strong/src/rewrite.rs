//! Writes the Raft state of a shard's replicas again from memory, after a damaged block has taken some of their rows.
//!
//! The replicas have forgotten nothing, so they go on under their member ids, and no tablet loses a vote.

use tokio::sync::oneshot;

use crate::context::{AfterSync, Context};
use crate::groups::Groups;
use crate::handover;

/// `done` hears when all is synced. It is dropped if some replica has a state that is not in the memory of a shard: one
/// that has failed, or that is on its way between two shards. The driver must have no output left.
pub(crate) fn store_all(groups: &Groups, done: oneshot::Sender<()>, cx: &mut Context) {
    if !groups.failed.is_empty() || !cx.holders.is_at_rest() {
        return;
    }
    for (id, group) in &groups.running {
        let Some(stored) = group.in_memory(cx) else {
            return;
        };
        handover::overwrite(*id, &stored, cx);
        // The deletion of replaced entries may be among what was lost.
        let last = stored.state.entries.last().map(|entry| entry.index);
        let end = last.unwrap_or(stored.state.applied);
        cx.frames
            .push(group.rows.truncate(end + 1, cx.clock.write_time()));
    }
    for (id, left) in &groups.suspended {
        handover::overwrite(*id, &left.0, cx);
    }
    cx.after_sync.push(AfterSync::Notify(done));
}
