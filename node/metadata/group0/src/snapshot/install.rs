//! Installs a Raft snapshot: replaces the group 0 tables of this node with those that it has fetched.
//!
//! The difference is written, so rows that the others have deleted meanwhile are removed, although nobody has their tombstones.
//! If it does not fit in one frame, the first frame marks the tables as incomplete and the last one removes the mark: a node
//! that starts with the mark has no group 0 tables until it has installed a whole snapshot.

use std::collections::VecDeque;
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_types::WriteTime;
use node_cluster::{ClusterState, SystemTableCache, load};
use node_env::{ColdCollect as _, injected_bug};
use node_local::LocalFrame;
use node_raft::{HardState, Snapshot};
use system_tables::{Group0Rows, TableError};

use super::fetch::SnapshotMeta;
use crate::error::{ApplyError, FatalError};
use crate::peers::Peers;
use crate::raft_group::RaftGroup;
use crate::recovery::markers::UpgradeState;
use crate::rows::history;
use crate::rows::local_node::access_version_rows;
use crate::rows::markers::{complete_rows, group_rows, incomplete_rows, stored_group};
use crate::rows::peers::peer_rows;
use crate::rows::raft::{Hosts, applied_rows, hard_state_rows, member_rows, snapshot_rows};
use crate::state_id::write_time;
use crate::state_machine::apply::{Applied, SpaceUpdate, version_rows};
use crate::state_machine::spaces::DeadSpace;
use crate::state_machine::{StateMachine, Update, entries_max};
use crate::time::Now;

/// More than a frame gains when it is sealed.
const SEAL_BYTES: usize = 512;

/// What one step of an installation has put into the frame.
pub(crate) enum InstallStep {
    /// Some of the rows; the frame must be persisted before the next step.
    Partial,
    /// All rows, but a space number must be allocated before the next step.
    NeedsSpace,
    /// Everything up to this index.
    Complete(Box<Update>, u64),
}

/// A fetched snapshot on its way into the local tables.
#[derive(Debug)]
pub(super) struct SnapshotInstall {
    meta: SnapshotMeta,
    /// The mutations left to write.
    mutations: VecDeque<Mutation>,
    /// The hard state to store, if the Raft member starts from this snapshot.
    hard_state: Option<HardState>,
    /// Whether the tables are marked as incomplete.
    is_marked: bool,
    /// The spaces that were given up before the last frame.
    dead: Vec<DeadSpace>,
}

impl SnapshotInstall {
    /// Computes the difference between the local tables and `rows`. A node that passes a `hard_state` has started without tables.
    pub(super) fn new(
        meta: SnapshotMeta,
        rows: &SystemTableCache,
        hard_state: Option<HardState>,
        machine: &mut StateMachine,
        now: Now,
    ) -> Self {
        let state_id = history::newest(rows).ok().flatten();
        // Before the first frame, which has rows of that time already.
        if let Some(state_id) = state_id
            && !injected_bug!(machine.bugs, FollowSnapshotClockLate)
        {
            machine.clock.follow(state_id);
        }
        // Above everything that is here: this node has seen less.
        let at = state_id.map_or_else(|| machine.clock.next(now.local), write_time);
        let local = if injected_bug!(machine.bugs, KeepRowsMissingInSnapshot) {
            SystemTableCache::default()
        } else {
            machine.frame.system_cache().group0_part()
        };
        let mutations = if injected_bug!(machine.bugs, OversizedSnapshotChunks) {
            local.difference_in_chunks(rows, at, 256 << 10)
        } else {
            local.difference(rows, at)
        };
        Self {
            meta,
            mutations: mutations.into(),
            hard_state,
            is_marked: hard_state.is_some(),
            dead: Vec::new(),
        }
    }

    /// Adds the next rows to the frame. The last step also makes the new state.
    pub(super) fn step(
        &mut self,
        machine: &mut StateMachine,
        raft: &mut RaftGroup,
        peers: &mut Peers,
        now: Now,
    ) -> Result<InstallStep, FatalError> {
        self.write_some(&mut machine.frame, machine.frame_max / 2);
        let (at, index) = (machine.clock.next(now.local), self.meta.snapshot.index);
        let mut is_last = self.mutations.is_empty();
        if is_last && !machine.spaces.is_short() {
            let digest = machine.frame.system_cache().group0_part().digest();
            if digest != self.meta.digest && !machine.bugs.any() {
                return Err(FatalError::SnapshotDigest);
            }
            match self.finish(machine, raft, peers, at) {
                Ok(Some(update)) => return Ok(InstallStep::Complete(Box::new(update), index)),
                Ok(None) => is_last = false,
                Err(ApplyError::NeedsSpaces(count)) => machine.spaces.want(count),
                Err(error) => return Err(FatalError::Snapshot(error)),
            }
        }
        if !self.is_marked && !injected_bug!(machine.bugs, SkipPartialSnapshotMark) {
            machine.frame.write(incomplete_rows(index, at))?;
            self.is_marked = true;
        }
        Ok(if is_last {
            InstallStep::NeedsSpace
        } else {
            InstallStep::Partial
        })
    }

    /// Moves about `budget` bytes of mutations into the frame, and at least one mutation.
    fn write_some(&mut self, frame: &mut LocalFrame, budget: usize) {
        let mut left = budget;
        while let Some(mutation) = self.mutations.pop_front() {
            let bytes = mutation.encoded_len();
            if bytes > left && left < budget {
                return self.mutations.push_front(mutation);
            }
            left = left.saturating_sub(bytes);
            match Group0Rows::decoded(vec![mutation]) {
                Ok(rows) => frame.apply(&rows),
                Err(table) => unreachable!("table {} is not a group 0 table", table.0),
            }
        }
    }

    /// Adds the local rows that go with the complete tables, and loads the state. An error leaves the frame as it was.
    ///
    /// `None` if they do not fit, and the frame must be persisted first.
    fn finish(
        &mut self,
        machine: &mut StateMachine,
        raft: &mut RaftGroup,
        peers: &mut Peers,
        at: WriteTime,
    ) -> Result<Option<Update>, ApplyError> {
        let local = Arc::clone(&machine.state().local);
        let load_state =
            |frame: &LocalFrame| load(Arc::new(frame.system_cache().clone()), Arc::clone(&local));
        let mut frame = machine.frame.clone();
        frame.write(version_rows(self.meta.schema_version, at))?;
        frame.write(access_version_rows(frame.system_cache(), at)?)?;
        frame.write(peer_rows(frame.system_cache(), &local, at)?)?;
        let state = load_state(&frame)?;
        for (host, _) in state.topology.present() {
            peers.register(host);
        }
        let free = machine.spaces.free();
        let mut spaces = SpaceUpdate::new(free.iter().copied(), at);
        spaces.after_snapshot(&mut frame, &state)?;
        let (mut dead, spaces_used) = spaces.finish(free.len())?;
        let state_id = history::newest(frame.system_cache())?;
        self.write_raft_rows(&mut frame, raft, peers.hosts(), at)?;
        if frame.bytes() + SEAL_BYTES > machine.frame_max
            && (machine.frame.bytes() > entries_max(machine.frame_max)
                || self.give_up_some_spaces(machine, &state, at)?)
        {
            return Ok(None);
        }
        dead.append(&mut self.dead);
        let old = machine.state();
        let state = load_state(&frame)?.replacing(old);
        let applied = Applied {
            tables: state
                .spaces
                .keys()
                .chain(old.spaces.keys())
                .copied()
                .cold_collect(),
            dead,
            spaces_used: 0,
            state,
        };
        machine.spaces.consume(spaces_used);
        machine.frame = frame;
        if injected_bug!(machine.bugs, FollowSnapshotClockLate)
            && let Some(state_id) = state_id
        {
            machine.clock.follow(state_id);
        }
        raft.members = self.meta.snapshot.members.clone();
        Ok(Some(Update {
            snapshot: Some(self.meta.snapshot.clone()),
            ..Update::new(applied, state_id)
        }))
    }

    /// Fills half of the frame with the rows that end the spaces of dropped tables; returns whether there were any.
    /// Every later snapshot lacks these tables too, so a crash needs no undo.
    fn give_up_some_spaces(
        &mut self,
        machine: &mut StateMachine,
        state: &ClusterState,
        at: WriteTime,
    ) -> Result<bool, ApplyError> {
        let mut spaces = SpaceUpdate::new([], at);
        spaces.give_up_dropped(&mut machine.frame, state, machine.frame_max / 2)?;
        let (dead, _) = spaces.finish(0)?;
        let has_any = !dead.is_empty();
        self.dead.extend(dead);
        Ok(has_any)
    }

    fn write_raft_rows(
        &self,
        frame: &mut LocalFrame,
        raft: &RaftGroup,
        hosts: &Hosts,
        at: WriteTime,
    ) -> Result<(), TableError> {
        let (
            group,
            Snapshot {
                index,
                term,
                members,
                ..
            },
        ) = (raft.id, &self.meta.snapshot);
        frame.write(snapshot_rows(group, (*index, *term), *index, at))?;
        frame.write(member_rows(group, members, hosts, at))?;
        frame.write(applied_rows(group, *index, at))?;
        if self.meta.is_before_upgrade && matches!(stored_group(frame.system_cache()), Ok(None)) {
            frame.write(UpgradeState::PreRaft.rows(at))?;
        }
        frame.write(group_rows(group, at))?;
        if let Some(hard_state) = &self.hard_state {
            frame.write(hard_state_rows(group, hosts, hard_state, at))?;
        }
        if self.is_marked {
            frame.write(complete_rows(at))?;
        }
        Ok(())
    }
}
