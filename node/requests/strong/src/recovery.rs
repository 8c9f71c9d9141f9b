//! Makes the last replica of a tablet the only voter of its group, after an operator has given up the others.
//!
//! No transition leaves a tablet with one replica before that has stored itself as the only voter, so the mismatch is the order.

use cql_types::Token;
use node_cluster::{ClusterState, Tablet};
use node_env::injected_bug;
use node_raft::{
    GroupId, GroupState, HardState, InvalidState, LogEntry, MemberId, Members, Payload,
};
use system_tables::types::TabletStage;

use crate::apply::{Child, apply_writes};
use crate::cdc::place_within;
use crate::command::{Command, Machine};
use crate::context::Context;
use crate::group::Group;
use crate::log_store::{Identity, Stored};
use crate::survey::{report_records, report_survivor};
use crate::transaction::records::Records;

pub(crate) fn is_due(group: &Group, tablet: &Tablet, cx: &Context) -> bool {
    let is_last = matches!(&tablet.replicas[..], [only] if only.host == cx.state.local.host_id);
    let changes_voters = tablet.transition.as_ref().is_some_and(|transition| {
        matches!(
            transition.stage,
            TabletStage::UseNew | TabletStage::Cleanup | TabletStage::EndMigration
        )
    });
    let has_others = |members| has_other_voters(members, group.identity.member);
    is_last && !changes_voters && cx.driver.members(group.id).is_some_and(has_others)
}

/// A joint configuration says nothing: adding or removing a learner passes through one too.
fn has_other_voters(members: &Members, own: MemberId) -> bool {
    members.all_voters() != [own].into()
}

/// Starts the group again. It commits its whole log, since the lost majority may have acknowledged any of it.
pub(crate) fn recover(group: &mut Group, cx: &mut Context) -> Result<(), InvalidState> {
    tracing::warn!(group = %group.id, table = %group.identity.table, "recovering a tablet that has lost its majority; this replica goes on alone");
    cx.handle.counters().recoveries.add(1);
    // A member that waits for its first snapshot has rows that no log covers. They are older than the order to recover.
    let mut machine = group.machine.unwrap_or(Machine {
        last_time: cx.state.newest_change_time(),
        ..Machine::new(group.first)
    });
    machine.last_time = machine.last_time.max(group.last_time());
    let mut state = GroupState::initial(Members::of_voters([group.identity.member]));
    (state.snapshot.index, state.snapshot.term) = (group.applied.max(1), group.applied_term.max(1));
    (state.snapshot.data, state.applied) = (machine.encode(&group.records), state.snapshot.index);
    state.hard_state.term = cx
        .driver
        .position(group.id)
        .map_or(0, |at| at.term)
        .max(state.snapshot.term)
        + 1;
    state.hard_state.commit = state.applied;
    // A change of members that is still in the log would bring the lost voters back, and the group
    // would again lack a majority.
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
    let before = group.watermarks();
    *group = Group::start(group.id, group.identity, state, cx)?;
    group.watermarks().assert_follows(before, group.id);
    report_survivor(group, cx);
    Ok(())
}

/// A tablet that was split off a group which has not applied that split, so that its last writes are in the log of that group.
pub(crate) struct Heir {
    first: Token,
    pub(crate) id: GroupId,
    pub(crate) identity: Identity,
    /// Whether this node has its only replica.
    pub(crate) is_alone: bool,
    pub(crate) is_moving: bool,
}

/// The heirs of a group that this node has a replica of, ascending.
pub(crate) fn heirs(identity: Identity, machine: Machine, state: &ClusterState) -> Vec<Heir> {
    let (local, mut first, mut heirs) = (state.local.host_id, machine.first, Vec::new());
    let map = state.tablets.get(identity.table);
    let map = map.filter(|_| !injected_bug!(state.local.bugs, RecoverChildOnAnySurvivor));
    let below = map
        .into_iter()
        .flat_map(|map| map.overlapping(machine.first, identity.last));
    for tablet in below.filter(|tablet| tablet.last_token < identity.last) {
        let last = tablet.last_token;
        if let Some(group) = &tablet.raft_group
            && tablet.storage_on(local).is_some()
            && group.founding.is_none()
            && group.member(local) == Some(identity.member.get())
        {
            heirs.push(Heir {
                first,
                id: GroupId(group.id.as_u128()),
                identity: Identity { last, ..identity },
                is_alone: matches!(&tablet.replicas[..], [only] if only.host == local),
                is_moving: tablet.transition.is_some(),
            });
        }
        first = Token(last.0 + 1);
    }
    heirs
}

/// The [`heirs`] of a group that does not run.
pub(crate) fn stored_heirs(stored: &Stored, state: &ClusterState) -> Vec<Heir> {
    let machine = Machine::decode(&stored.state.snapshot.data);
    machine.map_or(Vec::new(), |machine| heirs(stored.identity, machine, state))
}

/// Applies the entries behind the machine of a group to heirs that are alone, as their recovery would, and returns their
/// groups. These must be created before its rows are deleted.
pub(crate) fn bequeath(
    (id, identity, mut machine): (GroupId, Identity, Machine),
    mut records: Records,
    entries: &[LogEntry],
    heirs: Vec<Heir>,
    cx: &mut Context,
) -> Vec<Child> {
    if heirs.is_empty() {
        return Vec::new();
    }
    tracing::warn!(group = %id, table = %identity.table, tablets = heirs.len(), "recovering tablets from the log of the tablet that they were split off; this replica goes on alone");
    cx.handle.counters().recoveries.add(heirs.len() as u64);
    let is_inherited = |token: Token| {
        let heir = heirs.get(heirs.partition_point(|heir| heir.identity.last < token));
        heir.is_some_and(|heir| heir.first <= token)
    };
    for entry in entries {
        let Payload::Command(data) = &entry.payload else {
            continue;
        };
        match Command::decode(data) {
            Ok(Command::Write(mut writes)) => {
                machine.last_time = machine.last_time.max(writes.time);
                writes.mutations.retain(|one| is_inherited(one.token));
                writes.records.retain(|one| is_inherited(one.token));
                for heir in &heirs {
                    place_within(&mut writes.mutations, &(heir.first..=heir.identity.last));
                }
                apply_writes((writes, Vec::new()), &mut records, identity, cx);
            }
            Ok(Command::Split(_) | Command::Fence(_)) => {}
            Err(error) => {
                tracing::error!(group = %id, index = entry.index, %error, "an entry cannot be read; the recovered tablets lack its writes");
            }
        }
    }
    let children = heirs.into_iter().map(
        |Heir {
             first,
             id,
             identity,
             ..
         }| {
            let mut state = GroupState::initial(Members::of_voters([identity.member]));
            let own = records.extract(first..=identity.last);
            report_records(identity.table, &own, cx);
            state.snapshot.data = Machine { first, ..machine }.encode(&own);
            Child {
                id,
                identity,
                state,
                campaigns: true,
            }
        },
    );
    children.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sole_voter_that_adds_a_learner_has_no_other_voters() {
        let [own, other] = [1, 2].map(|id| MemberId::new(id).unwrap());
        let adding_learner = Members {
            learners: [other].into(),
            outgoing: [own].into(),
            ..Members::of_voters([own])
        };
        assert!(!has_other_voters(&adding_learner, own));
        let removing_voter = Members {
            outgoing: [own, other].into(),
            ..Members::of_voters([own])
        };
        assert!(has_other_voters(&removing_voter, own));
        assert!(has_other_voters(&Members::of_voters([own, other]), own));
    }
}
