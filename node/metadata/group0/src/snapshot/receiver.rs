//! Receives snapshots: decides when and from whom to fetch one, retries, and has it installed.

use std::collections::{BTreeSet, VecDeque};

use cql_types::HostId;
use node_raft::{GroupState, HardState, Snapshot};
use node_topology::member_id;

use super::fetch::SnapshotFetch;
pub(crate) use super::install::InstallStep;
use super::install::SnapshotInstall;
use crate::error::FatalError;
use crate::event::Output;
use crate::features::{self, check_supported};
use crate::message::{Body, SnapshotChunk};
use crate::peers::Peers;
use crate::raft_group::{NO_GROUP, RaftGroup};
use crate::state_machine::StateMachine;
use crate::time::Now;

/// A request is sent again after so many ticks without a chunk, and so often in all.
const RETRY_TICKS: u64 = 5;
const ATTEMPTS_MAX: u32 = 10;

/// Senders of messages are added to the contacts until there are so many.
const CONTACTS_MAX: usize = 64;

/// A node that has started without complete group 0 tables.
#[derive(Debug)]
pub(crate) struct AwaitingSnapshot {
    /// Its stored Raft state, if it was a member.
    pub(crate) old: Option<GroupState>,
    /// The snapshot must include this entry.
    pub(crate) min_index: u64,
    /// The nodes to ask, in rotation.
    pub(crate) contacts: VecDeque<HostId>,
    /// The contacts that have sent a message since the start.
    pub(crate) heard: BTreeSet<HostId>,
}

impl AwaitingSnapshot {
    /// The next node to ask. A copy of a single node knows none until a member sends a message.
    pub(crate) fn next_contact(&mut self) -> Option<HostId> {
        let last = self.contacts.pop_front()?;
        self.contacts.push_back(last);
        self.contacts.front().copied()
    }

    /// A member has seen this node apply entry `known`. The snapshot must make up for that, and this node may have lost the
    /// record of that member, too.
    pub(crate) fn on_member_message(&mut self, from: HostId, known: u64) {
        self.min_index = self.min_index.max(known);
        if self.contacts.len() < CONTACTS_MAX && !self.contacts.contains(&from) {
            self.contacts.push_back(from);
        }
        if self.contacts.contains(&from) {
            self.heard.insert(from);
        }
    }

    /// A contact that has been heard, to ask instead of one that has not. The stored members may have died or left since,
    /// and each start would otherwise wait for the same ones first.
    fn instead_of(&mut self, silent: HostId) -> Option<HostId> {
        if self.old.is_none() || self.heard.contains(&silent) {
            return None;
        }
        let is_heard = |host: &HostId| self.heard.contains(host);
        let position = self.contacts.iter().position(is_heard)?;
        // The contacts in between keep their turn, since the heard one may have no snapshot either.
        self.contacts.swap(0, position);
        self.contacts.front().copied()
    }

    /// The hard state of the member that continues from a snapshot: its earlier vote still holds.
    fn hard_state(&self, snapshot: &Snapshot) -> HardState {
        let old = self.old.as_ref().map(|old| old.hard_state);
        // Its entries after the snapshot stay, and so must their commit index.
        let commit = old.map_or(0, |old| old.commit).max(snapshot.index);
        let old = old.filter(|old| old.term >= snapshot.term);
        HardState {
            term: old.map_or(snapshot.term, |old| old.term),
            vote: old.and_then(|old| old.vote),
            commit,
        }
    }
}

/// The snapshot that this node is waiting for, fetching or installing.
#[derive(Debug)]
pub(crate) struct SnapshotReceiver {
    pub(crate) awaiting: Option<AwaitingSnapshot>,
    fetch: Option<SnapshotFetch>,
    install: Option<SnapshotInstall>,
    /// The id of the last transfer. It counts from the start time, so that it differs from those of earlier runs.
    transfer: u64,
    /// Chunks received since the start.
    chunks: u64,
}

impl SnapshotReceiver {
    pub(crate) fn new(awaiting: Option<AwaitingSnapshot>, start: i64) -> Self {
        Self {
            awaiting,
            fetch: None,
            install: None,
            transfer: start.cast_unsigned(),
            chunks: 0,
        }
    }

    pub(crate) fn is_awaiting(&self) -> bool {
        self.awaiting.is_some()
    }

    pub(crate) fn is_installing(&self) -> bool {
        self.install.is_some()
    }

    pub(crate) fn chunks(&self) -> u64 {
        self.chunks
    }

    /// Starts to fetch a snapshot that includes entry `min_index`, unless one is being installed.
    pub(crate) fn fetch_from(&mut self, host: HostId, min_index: u64, out: &mut Output, tick: u64) {
        if self.is_installing() {
            return;
        }
        self.transfer += 1;
        let fetch = SnapshotFetch::new(host, self.transfer, min_index, tick);
        out.send(host, Body::SnapshotRequest(fetch.request.clone()));
        self.fetch = Some(fetch);
    }

    /// Repeats a request whose chunk has not come, gives the transfer up, or tries the next contact.
    pub(crate) fn on_tick(&mut self, raft: &mut RaftGroup, out: &mut Output, tick: u64) {
        if let (Some(fetch), Some(awaiting)) = (&self.fetch, &mut self.awaiting)
            && fetch.sent_at + RETRY_TICKS <= tick
            && let Some(contact) = awaiting.instead_of(fetch.from)
        {
            let min_index = awaiting.min_index;
            self.fetch_from(contact, min_index, out, tick);
        }
        match &mut self.fetch {
            Some(fetch) if fetch.sent_at + RETRY_TICKS > tick => {}
            Some(fetch) if fetch.attempts < ATTEMPTS_MAX => {
                (fetch.sent_at, fetch.attempts) = (tick, fetch.attempts + 1);
                out.send(fetch.from, Body::SnapshotRequest(fetch.request.clone()));
            }
            Some(_) => self.abort_fetch(raft),
            None => {
                if raft.id != NO_GROUP
                    && self.install.is_none()
                    && let Some(awaiting) = &mut self.awaiting
                    && let Some(contact) = awaiting.next_contact()
                {
                    let min_index = awaiting.min_index;
                    self.fetch_from(contact, min_index, out, tick);
                }
            }
        }
    }

    pub(crate) fn cancel_fetch(&mut self) {
        self.fetch = None;
    }

    fn abort_fetch(&mut self, raft: &mut RaftGroup) {
        self.fetch = None;
        raft.on_snapshot_failed();
    }

    /// Takes a chunk, and requests the next one or begins the installation.
    pub(crate) fn on_chunk(
        &mut self,
        from: HostId,
        chunk: &SnapshotChunk,
        raft: &mut RaftGroup,
        machine: &mut StateMachine,
        out: &mut Output,
        now: Now,
    ) -> Result<(), FatalError> {
        let Some(mut fetch) = self.fetch.take_if(|fetch| fetch.from == from) else {
            return Ok(());
        };
        let sequence = fetch.request.sequence;
        let added = fetch.add_chunk(chunk, now.tick);
        // Before anything is written: a newer version must find the tables as they were.
        check_supported(&features::enabled(&fetch.rows)?, &machine.versions)?;
        match added {
            // The log has brought as much meanwhile.
            Ok(Some(meta)) if !self.is_awaiting() && machine.applied() >= meta.snapshot.index => {
                raft.on_snapshot_installed(&meta.snapshot);
            }
            Ok(Some(meta)) => {
                let awaiting = self.awaiting.as_ref();
                let hard_state = awaiting.map(|awaiting| awaiting.hard_state(&meta.snapshot));
                self.install = Some(SnapshotInstall::new(
                    meta,
                    &fetch.rows,
                    hard_state,
                    machine,
                    now,
                ));
            }
            Ok(None) => {
                if fetch.request.sequence != sequence {
                    self.chunks += 1;
                    out.send(from, Body::SnapshotRequest(fetch.request.clone()));
                }
                self.fetch = Some(fetch);
            }
            Err(error) => {
                tracing::warn!(%from, %error, "discarding an invalid group 0 snapshot");
                self.abort_fetch(raft);
            }
        }
        Ok(())
    }

    /// Takes the next step of the installation; `None` if there is none.
    pub(crate) fn install(
        &mut self,
        machine: &mut StateMachine,
        raft: &mut RaftGroup,
        peers: &mut Peers,
        now: Now,
    ) -> Result<Option<InstallStep>, FatalError> {
        let Some(install) = &mut self.install else {
            return Ok(None);
        };
        let step = install.step(machine, raft, peers, now)?;
        if matches!(step, InstallStep::Complete(..)) {
            self.install = None;
        }
        Ok(Some(step))
    }

    /// The snapshot is durable: the Raft member of the node `local` continues or starts from it.
    pub(crate) fn on_installed(
        &mut self,
        snapshot: Snapshot,
        local: HostId,
        raft: &mut RaftGroup,
    ) -> Result<(), FatalError> {
        let Some(awaiting) = self.awaiting.take() else {
            raft.on_snapshot_installed(&snapshot);
            return Ok(());
        };
        let Some(member) = member_id(local) else {
            unreachable!("the host id was checked at startup")
        };
        let state = GroupState {
            hard_state: awaiting.hard_state(&snapshot),
            entries: awaiting.old.map_or_else(Vec::new, |old| old.entries),
            applied: snapshot.index,
            members: snapshot.members.clone(),
            snapshot,
        };
        raft.start(member, state)
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    #[test]
    fn a_heard_contact_that_fails_keeps_no_other_from_its_turn() {
        let [dead, quiet, heard] = [1, 2, 3].map(|id| HostId(Uuid::from_u128(id)));
        let mut awaiting = AwaitingSnapshot {
            old: Some(GroupState::default()),
            min_index: 0,
            contacts: VecDeque::from([dead, quiet, heard]),
            heard: BTreeSet::from([heard]),
        };
        assert_eq!(awaiting.instead_of(dead), Some(heard));
        assert_eq!(awaiting.next_contact(), Some(quiet));
    }
}
