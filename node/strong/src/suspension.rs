//! Replicas that may have lost entries or votes: after a forced start, a start without a commit log, or when a leader counts
//! on entries that they lack.
//!
//! Such a replica must not take part under its member id: it would vote as if it had never acknowledged those entries, or twice
//! in a term. So it is suspended, until group 0 takes it from its tablet or leaves it as the only replica. Then it can
//! contradict nobody, and goes on with all that it has.

use cql_types::{Token, WriteTime};
use node_raft::{GroupId, GroupState, LogEntry, Members, Payload};

use crate::command::Machine;
use crate::context::Context;
use crate::group::Group;
use crate::log_store::{GroupRows, Identity, Stored};
use crate::operation::LogEnd;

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
        if let Some(machine) = group.machine {
            (state.snapshot.index, state.snapshot.term) = (group.applied, group.applied_term);
            state.snapshot.data = machine.encode();
            state.entries = cx.driver.entries_after(group.id, group.applied);
        }
        Self(Stored {
            identity: group.identity,
            state,
            last_time: group.last_time(),
        })
    }

    pub(crate) fn machine(&self) -> Option<Machine> {
        Machine::decode(&self.0.state.snapshot.data).ok()
    }

    pub(crate) fn end(&self) -> LogEnd {
        let GroupState {
            snapshot, entries, ..
        } = &self.0.state;
        let last = entries.last().map(|entry| (entry.term, entry.index));
        let (term, index) = last
            .unwrap_or_default()
            .max((snapshot.term, snapshot.index));
        LogEnd {
            term,
            index,
            ancestor: None,
        }
    }

    /// Starts it as the only voter of a tablet that begins at `first`, and commits every command that it still has.
    pub(crate) fn resume(self, id: GroupId, first: Token, cx: &mut Context) -> Group {
        let (identity, rows) = (self.0.identity, GroupRows::new(cx.replica.shard(), id));
        tracing::warn!(group = %id, table = %identity.table, "a replica that may have lost writes is the only one of its tablet, and goes on");
        let mut machine = self.machine().unwrap_or(Machine::new(first));
        machine.last_time = machine.last_time.max(self.0.last_time);
        // It may have rows whose entries are lost.
        if !cx.clock.is_outvoted() {
            machine.last_time = machine.last_time.max(cx.clock.newest_time());
        }
        let term = self.end().term.max(self.0.state.hard_state.term) + 1;
        let base = self.0.state.snapshot.index.max(1);
        let mut state = GroupState::initial(Members::of_voters([identity.member]));
        (state.snapshot.index, state.snapshot.term) = (base, term);
        (state.snapshot.data, state.applied) = (machine.encode(), base);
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
        Group::create(id, identity, state, cx)
    }
}
