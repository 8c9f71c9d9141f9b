//! Applies committed entries, and responds to those who have proposed them.

use cql_types::{Token, WriteTime};
use node_env::{InjectionPoint, injected_bug};
use node_raft::{GroupId, GroupState, LogEntry, Members, Payload};
use node_replica::MessageError;
use node_transactions::{Command as Change, Record};

use crate::cdc::with_log;
use crate::command::{Command, Machine, Split, Writes};
use crate::context::Context;
use crate::group::Group;
use crate::log_store::Identity;
use crate::operation::Refusal;
use crate::participant::archive_time;
use crate::transaction::records::Records;

pub(crate) const BEFORE_MEMBERS: InjectionPoint = InjectionPoint::new(
    "tablet_before_applying_members",
    "a replica of a strongly consistent tablet has stored a change of members, and is about to apply it; a failure is retried",
);

/// A group that a split begins.
pub(crate) struct Child {
    pub(crate) id: GroupId,
    pub(crate) identity: Identity,
    pub(crate) state: GroupState,
    /// Whether this member leads its parent.
    pub(crate) campaigns: bool,
}

/// Applies entries until one needs a newer state of the cluster, or is a split. That returns its children, which must be
/// created before this goes on.
pub(crate) fn apply(group: &mut Group, cx: &mut Context) -> Option<Vec<Child>> {
    let before = group.watermarks();
    let (mut children, mut has_new_members) = (None, false);
    while children.is_none()
        && let Some(entry) = group.unapplied.pop_front()
    {
        let command = match command_of(group, &entry) {
            Ok(command) => command,
            Err(error) => {
                cx.driver.fail(
                    group.id,
                    &format!("entry {} cannot be read: {error}", entry.index),
                );
                group.unapplied.clear();
                break;
            }
        };
        // A truncation that this node applied later would delete the writes that follow it in the
        // log, and a split needs the tablets of its children.
        let can_apply = match &command {
            Some(Command::Write(writes)) => {
                writes.truncation <= cx.route(group.identity).truncation()
            }
            Some(Command::Split(split)) => split.version <= cx.state.topology.version,
            Some(Command::Fence(_)) => true,
            None => {
                !matches!(entry.payload, Payload::Members(_))
                    || cx.injections.check(BEFORE_MEMBERS).is_ok()
            }
        };
        if !can_apply {
            group.unapplied.push_front(entry);
            break;
        }
        let Some(machine) = &mut group.machine else {
            unreachable!("group {} has an entry before its first snapshot", group.id)
        };
        match command {
            Some(Command::Write(writes)) => {
                machine.last_time = machine.last_time.max(writes.time);
                cx.handle.note_time(writes.time);
                group.replicated = writes.replicated;
                let own = (group.proposals.front())
                    .filter(|own| (own.index, own.term) == (entry.index, entry.term));
                let read_at = own.map(|own| own.batch.read_at.take()).unwrap_or_default();
                apply_writes((writes, read_at), &mut group.records, group.identity, cx);
                cx.handle.counters().entries_applied.add(1);
            }
            Some(Command::Split(split)) => {
                children = Some(divide(
                    group.id,
                    group.identity,
                    (machine, &mut group.records),
                    entry.index,
                    &split,
                    cx,
                ));
                group.splitting_in = None;
                // Feeds must watch the children too.
                group.watchers.notify(WriteTime::MAX);
            }
            Some(Command::Fence(_)) => {}
            None => has_new_members |= matches!(entry.payload, Payload::Members(_)),
        }
        (group.applied, group.applied_term) = (entry.index, entry.term);
        respond(group, &entry, cx);
    }
    group.watermarks().assert_follows(before, group.id);
    if group.applied > before.applied {
        group.watchers.notify(group.last_time());
        cx.driver.applied(group.id, group.applied);
        cx.touched.insert(group.id);
    }
    if has_new_members && children.is_none() {
        group.take_snapshot(cx);
    }
    children
}

/// Changes the records, and writes the rows of an entry. Its leader may have `times` in the archive for its first mutations.
pub(crate) fn apply_writes(
    (writes, mut times): (Writes, Vec<i64>),
    records: &mut Records,
    Identity { member, last, .. }: Identity,
    cx: &mut Context,
) {
    let earliest = archive_time::for_write(records, cx);
    // The commits come first, because a write to the same partition in this entry has waited for their locks.
    for change in writes.records {
        let mut archived_at = None;
        match &change.command {
            Change::Prepare(one) => archive_time::add_prepare(one.archive_time, records, cx),
            Change::Resolve(decision) => {
                archived_at = (records.get(change.token, change.id)).and_then(Record::archive_time);
                cx.overdue.resolve(change.id, *decision);
            }
            Change::Forget { .. } => {}
        }
        if let Some((write, time)) = records.apply(change.token, change.id, change.command) {
            cx.handle.counters().commits_applied.add(1);
            let archived_at =
                archived_at.filter(|_| !injected_bug!(cx.bugs, ArchiveTransactionInParts));
            let times = archived_at.map_or_else(Vec::new, |at| vec![at; write.mutations.len()]);
            let truncation = write.truncation;
            cx.frames.push_writes(
                with_log((write.into_committed(time), times), last, &cx.state),
                member,
                truncation,
            );
        }
    }
    if let Some(earliest) = earliest {
        times.resize(writes.mutations.len(), earliest);
    }
    cx.frames.push_writes(
        with_log((writes.mutations, times), last, &cx.state),
        member,
        writes.truncation,
    );
}

/// A leader still has the mutations of its own entries, and need not decode them.
fn command_of(group: &mut Group, entry: &LogEntry) -> Result<Option<Command>, MessageError> {
    let Payload::Command(data) = &entry.payload else {
        return Ok(None);
    };
    let own = group.proposals.front_mut();
    match own.filter(|own| (own.index, own.term) == (entry.index, entry.term)) {
        Some(own)
            if !own.batch.writes.mutations.is_empty() || !own.batch.writes.records.is_empty() =>
        {
            let writes = &mut own.batch.writes;
            let mutations = std::mem::take(&mut writes.mutations);
            Ok(Some(Command::Write(Writes {
                records: std::mem::take(&mut writes.records),
                mutations,
                ..*writes
            })))
        }
        Some(_) | None => Command::decode(data).map(Some),
    }
}

/// An entry decides the proposal for its index, and refutes all those of earlier terms.
fn respond(group: &mut Group, entry: &LogEntry, cx: &mut Context) {
    while let Some(proposal) = group
        .proposals
        .pop_front_if(|one| one.index <= entry.index || one.term < entry.term)
    {
        let is_committed = (proposal.index, proposal.term) == (entry.index, entry.term);
        let mut leader = group
            .leader
            .as_mut()
            .filter(|leader| leader.term == proposal.term);
        for (token, responder, outcome) in proposal.batch.waiters {
            if let Some((leader, token)) = leader.as_mut().zip(token) {
                leader.release(token);
            }
            // Another leader has replaced a proposal that is not committed. It must not be
            // acknowledged, and a retry cannot apply it twice.
            let response = is_committed.then_some(outcome).ok_or(Refusal::Retry(None));
            cx.responses.push((responder, response));
        }
    }
}

fn divide(
    parent: GroupId,
    identity: Identity,
    (machine, records): (&mut Machine, &mut Records),
    index: u64,
    split: &Split,
    cx: &Context,
) -> Vec<Child> {
    let members = cx.driver.members_at(parent, index);
    let voters = Members::of_voters(
        members
            .into_iter()
            .flat_map(|all| all.voters.iter().copied()),
    );
    let campaigns = cx.driver.position(parent).is_some_and(|at| at.is_leader);
    let mut children = Vec::new();
    // Every member skips the same ones, should a split be proposed twice.
    let from = machine.first;
    for &(id, last) in split
        .children
        .iter()
        .filter(|(_, last)| (from..identity.last).contains(last))
    {
        let mut state = GroupState::initial(voters.clone());
        let mut own = records.extract(machine.first..=last);
        if injected_bug!(cx.bugs, SplitWithoutRecords) {
            own = Records::default();
        }
        // With the last write time, so that the child's writes come after its parent's.
        state.snapshot.data = machine.encode(&own);
        machine.first = Token(last.0 + 1);
        children.push(Child {
            id,
            identity: Identity { last, ..identity },
            state,
            campaigns,
        });
    }
    children
}
