//! Makes the last replica of a tablet the only voter of its group, after an operator has given up the others.
//!
//! No transition leaves a tablet with one replica before that has stored itself as the only voter, so the mismatch is the order.

use node_cluster::Tablet;
use node_raft::{GroupState, HardState, InvalidState, LogEntry, Members, Payload};
use system_tables::types::TabletStage;

use crate::command::Machine;
use crate::context::Context;
use crate::group::Group;

pub(crate) fn is_due(group: &Group, tablet: &Tablet, cx: &Context) -> bool {
    let is_last = matches!(&tablet.replicas[..], [only] if only.host == cx.state.local.host_id);
    let changes_voters = tablet.transition.as_ref().is_some_and(|transition| {
        matches!(
            transition.stage,
            TabletStage::UseNew | TabletStage::Cleanup | TabletStage::EndMigration
        )
    });
    // Being in a joint configuration says nothing: adding or removing a learner passes through one too.
    let has_other_voters =
        |members: &Members| members.all_voters() != [group.identity.member].into();
    is_last && !changes_voters && cx.driver.members(group.id).is_some_and(has_other_voters)
}

/// Starts the group again. It commits its whole log, since the lost majority may have acknowledged any of it.
pub(crate) fn recover(group: &mut Group, cx: &mut Context) -> Result<(), InvalidState> {
    tracing::warn!(group = %group.id, table = %group.identity.table, "recovering a tablet that has lost its majority; this replica goes on alone");
    cx.handle.counters().recoveries.add(1);
    let mut machine = group.machine.unwrap_or(Machine::new(group.first));
    // A member without a snapshot may have rows.
    machine.last_time = group.last_time();
    let mut state = GroupState::initial(Members::of_voters([group.identity.member]));
    (state.snapshot.index, state.snapshot.term) = (group.applied.max(1), group.applied_term.max(1));
    (state.snapshot.data, state.applied) = (machine.encode(), state.snapshot.index);
    state.hard_state.term = cx
        .driver
        .position(group.id)
        .map_or(0, |at| at.term)
        .max(state.snapshot.term)
        + 1;
    state.hard_state.commit = state.applied;
    let without_members = |entry: LogEntry| match entry.payload {
        Payload::Members(_) => LogEntry {
            payload: Payload::Empty,
            ..entry
        },
        Payload::Empty | Payload::Command(_) => entry,
    };
    state.entries = cx
        .driver
        .entries_after(group.id, state.applied)
        .into_iter()
        .map(without_members)
        .collect();
    // The snapshot comes last: until it is stored, a start does all of this again.
    for entry in state
        .entries
        .iter()
        .filter(|entry| entry.payload == Payload::Empty)
    {
        cx.frames
            .push(group.rows.entry(entry, cx.clock.write_time()));
    }
    let end = state
        .entries
        .last()
        .map_or(state.applied, |entry| entry.index);
    cx.frames
        .push(group.rows.truncate(end + 1, cx.clock.write_time()));
    let term = HardState {
        commit: 0,
        ..state.hard_state
    };
    cx.frames
        .push(group.rows.hard_state(term, cx.clock.write_time()));
    group.stop(cx);
    group.store_snapshot(&state.snapshot, machine, cx);
    *group = Group::start(group.id, group.identity, state, cx)?;
    Ok(())
}
