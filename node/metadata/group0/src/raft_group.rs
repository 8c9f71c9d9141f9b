//! This node's member of the Raft group: the driver, and the rows that persist its log.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, WriteTime};
use node_local::LocalFrame;
use node_raft::{
    Driver, GroupId, GroupState, GroupStatus, IncomingSnapshot, LogEntry, LogPosition, MemberId,
    MemberStep, Members, MembersChange, Payload, PeerMessage, RaftError, RequestId, Role, Snapshot,
    Wait,
};
use node_topology::{TABLET_BYTES, member_id};
use system_tables::TableError;

use crate::error::{FatalError, RaftTimeout};
use crate::event::Output;
use crate::log_retention::RetainedLog;
use crate::message::Body;
use crate::peers::Peers;
use crate::rows::raft::{
    Hosts, add_write, applied_rows, changed_member_rows, entry_bytes, snapshot_rows,
};
use crate::state_machine::StateMachine;
use crate::time::{Now, duration};

/// The id of the group on a node that has not been admitted yet.
pub(crate) const NO_GROUP: GroupId = GroupId(0);

/// A command is submitted again after so many ticks without a result: it may have been lost.
pub(crate) const RESUBMIT_TICKS: u64 = 10;

/// What one poll of the driver leaves to the other parts of group 0.
pub(crate) struct Ready {
    pub(crate) snapshot_offers: Vec<IncomingSnapshot>,
    pub(crate) responses: Vec<(RequestId, Result<LogPosition, RaftError>)>,
}

/// The Raft member. It is not started while the node awaits its first snapshot.
pub(crate) struct RaftGroup {
    driver: Driver,
    pub(crate) id: GroupId,
    /// The configuration as it is stored.
    pub(crate) members: Members,
    log: RetainedLog,
    /// Entries that are committed and not applied.
    pub(crate) committed: VecDeque<LogEntry>,
    /// The last write of the driver in the next frame, and the entries in that frame.
    unpersisted_write: Option<u64>,
    unpersisted_entries: Vec<LogEntry>,
    /// A lagging member needs a newer snapshot than the driver has.
    is_snapshot_wanted: bool,
}

impl RaftGroup {
    pub(crate) fn new(driver: Driver, id: GroupId, members: Members, log: RetainedLog) -> Self {
        Self {
            driver,
            id,
            members,
            log,
            committed: VecDeque::new(),
            unpersisted_write: None,
            unpersisted_entries: Vec::new(),
            is_snapshot_wanted: false,
        }
    }

    /// Starts the member after its first snapshot.
    pub(crate) fn start(&mut self, member: MemberId, state: GroupState) -> Result<(), FatalError> {
        let first = state.snapshot.index;
        self.log.restart(first);
        // Their rows are still there, for the entries of a later leader to replace.
        for entry in state.entries.iter().filter(|entry| entry.index > first) {
            self.log.push(entry.index, entry_bytes(entry));
        }
        Ok(self.driver.start(self.id, member, state)?)
    }

    /// Drops the member and its log for another group, which is yet to be started.
    pub(crate) fn replace(&mut self, id: GroupId, state: &GroupState) {
        self.driver.stop(self.id);
        drop(self.driver.poll());
        self.committed.clear();
        self.log.restart(state.applied);
        (self.id, self.members, self.is_snapshot_wanted) = (id, state.members.clone(), false);
    }

    /// `None` before the member is started.
    pub(crate) fn status(&self) -> Option<GroupStatus> {
        self.driver.status(self.id)
    }

    /// The leader that Raft knows of. Unlike a status, it costs no copy of all members.
    pub(crate) fn leader(&self) -> Option<MemberId> {
        self.driver.position(self.id)?.leader
    }

    /// The status, if this member is the leader.
    pub(crate) fn leader_status(&self) -> Option<GroupStatus> {
        let is_leader = self.driver.position(self.id)?.is_leader;
        is_leader.then(|| self.status())?
    }

    /// The error for an operation that has timed out.
    pub(crate) fn timeout(&self, operation: &str) -> RaftTimeout {
        RaftTimeout(self.driver.timeout_message(self.id, operation))
    }

    /// Tells the driver which nodes to name in timeouts.
    pub(crate) fn set_down(&mut self, down: BTreeSet<HostId>) {
        let down = down.into_iter();
        let dead = down.filter_map(|host| Some((member_id(host)?, host.to_string())));
        self.driver.set_dead(dead.collect());
    }

    pub(crate) fn tick(&mut self, tick: u64) {
        self.driver.tick(duration(tick));
    }

    /// Takes a Raft message, unless it names another sender than the node that it came from.
    pub(crate) fn receive(&mut self, from: HostId, message: PeerMessage) {
        if message.from() == member_id(from) {
            self.driver.receive(self.id, message);
        }
    }

    /// Adds the driver's writes to the frame, sends its messages and queues its committed entries; `None` if it is idle.
    pub(crate) fn poll(
        &mut self,
        machine: &mut StateMachine,
        peers: &Peers,
        out: &mut Output,
        now: Now,
    ) -> Result<Option<Ready>, FatalError> {
        let output = self.driver.poll();
        if output.is_empty() {
            return Ok(None);
        }
        if let Some((group, reason)) = output.failed.into_iter().next() {
            return Err(FatalError::RaftFailed(group, reason));
        }
        // A commit index alone is not worth a frame: the next write with entries repeats it.
        for write in output.writes.into_iter().filter(|write| write.must_sync) {
            let at = machine.clock.next(now.local);
            add_write(
                &mut machine.frame,
                &write,
                peers.hosts(),
                self.log.last(),
                at,
            )?;
            if let Some(snapshot) = &write.snapshot {
                self.log.restart(snapshot.index);
            }
            for entry in &write.entries {
                self.log.push(entry.index, entry_bytes(entry));
            }
            self.unpersisted_write = Some(write.number);
            self.unpersisted_entries.extend(write.entries);
        }
        for outgoing in output.messages {
            if let Some(host) = peers.host(outgoing.to) {
                out.send(host, Body::Raft(outgoing.message));
            }
        }
        let entries = output.committed.into_iter().flat_map(|all| all.entries);
        self.committed
            .extend(entries.filter(|entry| entry.index > machine.applied()));
        self.is_snapshot_wanted |= !output.snapshots_requested.is_empty();
        Ok(Some(Ready {
            snapshot_offers: output.incoming_snapshots,
            responses: output.responses,
        }))
    }

    /// Whether the next frame has a write of the driver.
    pub(crate) fn has_unpersisted(&self) -> bool {
        self.unpersisted_write.is_some()
    }

    /// Takes the driver's write for a frame that applies the entries up to `index`, and returns it with the index that the
    /// frame really applies: a sole voter commits by its own frame, so its next entries count if they are empty or `command`,
    /// whose rows are in the frame.
    pub(crate) fn take_unpersisted(
        &mut self,
        mut index: u64,
        command: Option<&Bytes>,
    ) -> (Option<u64>, u64) {
        let entries = std::mem::take(&mut self.unpersisted_entries);
        if self.driver.is_sole_leader(self.id) {
            for entry in entries {
                let is_applied = match &entry.payload {
                    Payload::Empty => true,
                    Payload::Command(bytes) => Some(bytes) == command,
                    Payload::Members(_) => false,
                };
                if !is_applied || entry.index != index + 1 {
                    break;
                }
                index = entry.index;
            }
        }
        (self.unpersisted_write.take(), index)
    }

    /// Adds the applied index to a frame, and the configuration at that index if it has changed.
    pub(crate) fn write_applied(
        &mut self,
        index: u64,
        hosts: &Hosts,
        frame: &mut LocalFrame,
        at: WriteTime,
    ) -> Result<(), TableError> {
        frame.write(applied_rows(self.id, index, at))?;
        let members = self.driver.members_at(self.id, index);
        if let Some(members) = members.filter(|members| **members != self.members) {
            let rows = changed_member_rows(frame.system_cache(), self.id, members, hosts, at)?;
            frame.write(rows)?;
            self.members = members.clone();
        }
        Ok(())
    }

    pub(crate) fn on_persisted(&mut self, write: u64) {
        self.driver.persisted(self.id, write);
    }

    /// The entries up to `index` are applied durably. The driver must have handed them out.
    pub(crate) fn on_applied(&mut self, index: u64) {
        if let Some(GroupStatus { commit, .. }) = self.status() {
            assert!(
                index <= commit,
                "applied index {index} is above commit index {commit}"
            );
        }
        self.driver.applied(self.id, index);
    }

    /// Whether a new command would be the next one to be applied, and be committed by its own frame. A sole voter may still
    /// have to apply a command of a learner.
    pub(crate) fn commits_locally(&self, applied: u64) -> bool {
        self.driver.is_sole_leader(self.id) && self.log.last() <= applied
    }

    /// Appends a command while this member [commits locally](Self::commits_locally).
    pub(crate) fn append_local(&mut self, command: Bytes) -> Result<(), RaftError> {
        let appended = self
            .driver
            .add_entry(self.id, command, Wait::Proposed, Duration::MAX);
        appended.map(drop)
    }

    /// Appends a command if this member is the leader. The result shows when it is applied.
    pub(crate) fn append(&mut self, command: Bytes) {
        let timeout = duration(RESUBMIT_TICKS);
        if let Err(error) = self
            .driver
            .add_entry(self.id, command, Wait::Proposed, timeout)
        {
            tracing::debug!(%error, "failed to append a group 0 command");
        }
    }

    /// Appends a command, or forwards it to the leader if one is known.
    pub(crate) fn submit(&mut self, command: &Bytes, peers: &Peers, out: &mut Output) {
        let leader = self
            .status()
            .and_then(|status| Some((status.leader?, status.role)));
        match leader {
            Some((member, Role::Leader)) => {
                tracing::trace!(%member, "appending a local group 0 command");
                self.append(command.clone());
            }
            Some((leader, _)) => {
                if let Some(host) = peers.host(leader) {
                    out.send(host, Body::Propose(command.clone()));
                }
            }
            None => {}
        }
    }

    /// Starts a read barrier; `None` if too many are waiting.
    pub(crate) fn read_barrier(&mut self, timeout_ticks: u64) -> Option<RequestId> {
        self.driver
            .read_barrier(self.id, duration(timeout_ticks))
            .ok()
    }

    /// Starts a configuration change. It is rejected while another one is in flight.
    pub(crate) fn change_members(&mut self, steps: Vec<MemberStep>) {
        let change = MembersChange {
            steps,
            context: Bytes::new(),
        };
        let result = self.driver.change_members(self.id, change, duration(1));
        tracing::debug!(?result, "changing the members of group 0");
    }

    /// Transfers the leadership to the voter with the longest log. Returns `false` if this member is not the leader, or is the
    /// only voter.
    pub(crate) fn transfer_leadership(&mut self) -> bool {
        let successor = self.leader_status().and_then(|status| {
            let peers = status.peers.iter();
            let voters = peers.filter(|peer| status.members.voters.contains(&peer.member));
            let best = voters.max_by_key(|peer| (peer.is_active, peer.matched))?;
            Some(best.member)
        });
        if let Some(successor) = successor {
            self.transfer_leadership_to(successor);
        }
        successor.is_some()
    }

    /// Only the leader calls it, so it is not rejected.
    pub(crate) fn transfer_leadership_to(&mut self, successor: MemberId) {
        drop(self.driver.transfer_leadership(self.id, successor));
    }

    /// Declares the tables at `applied` a snapshot; `None` if they were installed and the driver is not there yet.
    pub(crate) fn take_snapshot(&mut self, applied: u64) -> Option<Snapshot> {
        self.driver.snapshot_taken(self.id, applied, Bytes::new())
    }

    /// Takes a snapshot if the driver has asked for one; returns whether it did.
    pub(crate) fn take_wanted_snapshot(&mut self, applied: u64) -> bool {
        let is_taken = self.is_snapshot_wanted && self.take_snapshot(applied).is_some();
        self.is_snapshot_wanted &= !is_taken;
        is_taken
    }

    /// A snapshot is installed, or this member has applied as much by now.
    pub(crate) fn on_snapshot_installed(&mut self, snapshot: &Snapshot) {
        self.driver.snapshot_applied(self.id, snapshot);
    }

    /// An offered snapshot could not be fetched; the leader offers one again.
    pub(crate) fn on_snapshot_failed(&mut self) {
        self.driver.snapshot_failed(self.id);
    }

    /// A peer no longer needs the snapshot that it may have been offered.
    pub(crate) fn on_snapshot_delivered(&mut self, host: HostId) {
        if let Some(member) = member_id(host) {
            self.driver.report_snapshot(self.id, member, true);
        }
    }

    /// Compacts the log if it exceeds its retention limits.
    pub(crate) fn compact_if_due(
        &mut self,
        machine: &mut StateMachine,
        hosts: &Hosts,
        now: Now,
    ) -> Result<(), TableError> {
        // Only the leader sends entries, or offers a snapshot in their place.
        let position = self.driver.position(self.id);
        let offered_bytes = if position.is_some_and(|position| position.is_leader) {
            machine.state().tablets.count() * TABLET_BYTES
        } else {
            0
        };
        match self.log.compact_if_due(machine.applied(), offered_bytes) {
            Some(end) => self.compact(end, machine, hosts, now),
            None => Ok(()),
        }
    }

    /// Discards all applied entries.
    pub(crate) fn compact_all(
        &mut self,
        machine: &mut StateMachine,
        hosts: &Hosts,
        now: Now,
    ) -> Result<(), TableError> {
        self.log.compact_all(machine.applied());
        self.compact(machine.applied(), machine, hosts, now)
    }

    /// Discards the entries up to `end`. Their rows are deleted by the next frame.
    fn compact(
        &mut self,
        end: u64,
        machine: &mut StateMachine,
        hosts: &Hosts,
        now: Now,
    ) -> Result<(), TableError> {
        let applied = machine.applied();
        assert!(
            end <= applied,
            "compacting up to {end}, above applied index {applied}"
        );
        let Some(snapshot) = self.take_snapshot(applied) else {
            return Ok(());
        };
        let (at, frame) = (machine.clock.next(now.local), &mut machine.frame);
        frame.write(snapshot_rows(
            self.id,
            (snapshot.index, snapshot.term),
            end,
            at,
        ))?;
        let rows = changed_member_rows(frame.system_cache(), self.id, &self.members, hosts, at)?;
        frame.write(rows)?;
        self.driver.compact(self.id, end);
        Ok(())
    }
}
