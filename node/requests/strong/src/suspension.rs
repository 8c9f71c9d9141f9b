//! Replicas that may have lost entries or votes: after a forced start, a start without a commit log, or when a leader counts
//! on entries that they lack.
//!
//! Such a replica must not take part under its member id: it would vote as if it had never acknowledged those entries, or twice
//! in a term. So it is suspended, until group 0 takes it from its tablet or leaves it as the only replica. Then it can
//! contradict nobody, and goes on with all that it has. The suspension is stored, since a restart would lose the evidence.
//!
//! The tablets that its group has yet to split off are suspended with it, and its log stands for theirs: it is kept until each
//! has left the node or has gone on alone from that log.

use cql_types::{Token, WriteTime};
use node_raft::{GroupId, GroupState, LogEntry, Members, Payload};

use crate::command::Machine;
use crate::context::{AfterSync, Context};
use crate::group::Group;
use crate::log_store::{GroupRows, Identity, Stored};
use crate::survey::report_survivor;
use crate::transaction::records::Records;

/// What is left of a suspended replica.
pub(crate) struct Suspended(pub(crate) Stored);

impl Suspended {
    /// Of one that has stored nothing.
    pub(crate) fn empty(identity: Identity) -> Self {
        Self(Stored {
            identity,
            state: GroupState::joining(),
            last_time: WriteTime(0),
        })
    }

    /// Of one that still runs.
    pub(crate) fn of(group: &Group, cx: &Context) -> Self {
        let mut state = GroupState::joining();
        state.hard_state.term = cx.driver.position(group.id).map_or(0, |at| at.term);
        if let Some(machine) = group.machine {
            (state.snapshot.index, state.snapshot.term) = (group.applied, group.applied_term);
            state.snapshot.data = machine.encode(&group.records);
            state.entries = cx.driver.entries_after(group.id, group.applied);
        }
        Self(Stored {
            identity: group.identity,
            state,
            last_time: group.last_time(),
        })
    }

    /// Makes the suspension durable, unless it is already.
    pub(crate) fn persist(&mut self, id: GroupId, cx: &mut Context) {
        if self.0.is_suspended() {
            return;
        }
        self.0.set_suspended();
        let (rows, at) = (
            GroupRows::new(cx.replica.shard(), id),
            cx.clock.write_time(),
        );
        let mut change = rows.vote(self.0.state.hard_state.vote, at);
        if self.machine().is_none() {
            // It may have no rows yet, and a start finds a group by this one.
            let machine = Machine {
                first: self.0.identity.last,
                last_time: self.0.last_time,
            };
            change.add(rows.identity(self.0.identity, machine, &[], at));
        }
        cx.frames.push(change);
        cx.after_sync.push(AfterSync::Suspended);
    }

    pub(crate) fn machine(&self) -> Option<Machine> {
        Machine::decode(&self.0.state.snapshot.data).ok()
    }

    /// The records of its snapshot. Those that cannot be read are among what it has lost.
    pub(crate) fn records(&self) -> Records {
        let decoded = Machine::decode_with_records(&self.0.state.snapshot.data);
        decoded.map(|(_, records)| records).unwrap_or_default()
    }

    /// The term and the index of its last entry.
    pub(crate) fn end(&self) -> (u64, u64) {
        let GroupState {
            snapshot, entries, ..
        } = &self.0.state;
        let last = entries.last().map(|entry| (entry.term, entry.index));
        last.unwrap_or_default()
            .max((snapshot.term, snapshot.index))
    }

    /// No row of this replica is later, although the entries of some may be lost.
    pub(crate) fn last_time(&self, cx: &Context) -> WriteTime {
        let applied = self.machine().map(|machine| machine.last_time);
        let now = (!cx.clock.is_outvoted()).then(|| cx.clock.newest_time());
        [applied, now]
            .into_iter()
            .flatten()
            .fold(self.0.last_time, Ord::max)
    }

    /// Starts it as the only voter of a tablet that begins at `first`, and commits every command that it still has.
    pub(crate) fn resume(self, id: GroupId, first: Token, cx: &mut Context) -> Group {
        let (identity, rows) = (self.0.identity, GroupRows::new(cx.replica.shard(), id));
        tracing::warn!(group = %id, table = %identity.table, "a replica that may have lost writes is the only one of its tablet, and goes on");
        let mut machine = self.machine().unwrap_or(Machine::new(first));
        machine.last_time = self.last_time(cx);
        let term = self.end().0.max(self.0.state.hard_state.term) + 1;
        let base = self.0.state.snapshot.index.max(1);
        let mut state = GroupState::initial(Members::of_voters([identity.member]));
        (state.snapshot.index, state.snapshot.term) = (base, term);
        (state.snapshot.data, state.applied) = (machine.encode(&self.records()), base);
        (state.hard_state.term, state.hard_state.commit) = (term, base);
        // The log may have gaps. Its entries move down over them, so a crash in between loses none.
        let commands = self.0.state.entries.into_iter();
        let commands = commands
            .filter(|entry| entry.index > base && matches!(entry.payload, Payload::Command(_)));
        for (index, LogEntry { payload, .. }) in (base + 1..).zip(commands) {
            let entry = LogEntry {
                index,
                term,
                payload,
            };
            cx.frames.push(rows.entry(&entry, cx.clock.write_time()));
            state.entries.push(entry);
        }
        let end = state.entries.last().map_or(base, |entry| entry.index);
        cx.frames
            .push(rows.truncate(end + 1, cx.clock.write_time()));
        let group = Group::create(id, identity, state, cx);
        report_survivor(&group, cx);
        group
    }
}
