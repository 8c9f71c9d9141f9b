//! The replicated state machine: the durable state, and the frame that collects the rows of the next one.

pub(crate) mod apply;
mod retained;
pub(crate) mod spaces;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use cql_schema::ChangeKind;
use cql_types::{Space, Uuid, WriteTime};
use node_cluster::{ClusterState, schema_events};
use node_env::{InjectedBugs, injected_bug};
use node_local::LocalFrame;
use node_raft::{LogEntry, Payload, Snapshot};
use system_tables::TableError;

use self::apply::{Applied, apply};
use self::spaces::{DeadSpace, forget_rows};
use crate::command::{Command, CommandError};
use crate::error::{ApplyError, FatalError};
use crate::event::{Effect, Output};
use crate::features::check_supported;
use crate::recovery::markers::UpgradeState;
use crate::request::ChangeOutcome;
use crate::rows::markers::clock_rows;
use crate::state_id::{StateClock, write_time};
use crate::time::Now;
use crate::versions::Versions;

/// A state time that is so far ahead of the local clock, in µs, comes from the clock of another node.
const REMOTE_CLOCK_MICROS: i64 = 100_000;

/// A space number that was not allocated after so many ticks is requested again.
const SPACE_RETRY_TICKS: u64 = 10;

/// What takes effect once a frame is durable.
#[derive(Debug)]
pub(crate) struct Update {
    pub(crate) applied: Applied,
    /// The id of the new state.
    pub(crate) state_id: Option<Uuid>,
    /// The response to the owner's request, if this completes it.
    pub(crate) outcome: Option<ChangeOutcome>,
    /// The snapshot that this installs.
    pub(crate) snapshot: Option<Snapshot>,
}

impl Update {
    /// An update to a state that responds to nobody.
    pub(crate) fn new(applied: Applied, state_id: Option<Uuid>) -> Self {
        Self {
            applied,
            state_id,
            outcome: None,
            snapshot: None,
        }
    }
}

/// Committed entries whose rows are in the frame.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The last of them.
    pub(crate) index: u64,
    /// The effect of the last one; the others have none.
    pub(crate) update: Option<Update>,
}

/// Space numbers that were allocated and never used.
#[derive(Debug, Default)]
pub(crate) struct SpacePool {
    free: Vec<Space>,
    /// The tick of the outstanding request.
    requested_at: Option<u64>,
    /// So many are needed for the next command or snapshot. Finding that out applies it, so it is done once.
    wanted: usize,
}

impl SpacePool {
    pub(crate) fn free(&self) -> &[Space] {
        &self.free
    }

    /// Requests a number, unless a request is outstanding.
    pub(crate) fn request(&mut self, out: &mut Output, tick: u64) {
        if self
            .requested_at
            .is_none_or(|at| tick >= at + SPACE_RETRY_TICKS)
        {
            self.requested_at = Some(tick);
            out.push(Effect::AllocateSpace);
        }
    }

    /// Requests numbers until there are so many.
    pub(crate) fn want(&mut self, count: usize) {
        self.wanted = count;
    }

    pub(crate) fn is_short(&self) -> bool {
        self.free.len() < self.wanted
    }

    pub(crate) fn on_allocated(&mut self, space: Space) {
        self.requested_at = None;
        self.free.push(space);
    }

    pub(crate) fn on_rejected(&mut self) {
        self.requested_at = None;
    }

    /// Removes the first numbers.
    pub(crate) fn consume(&mut self, count: usize) {
        drop(self.free.drain(..count));
        self.wanted = 0;
    }
}

/// The group 0 tables of this node.
#[derive(Debug)]
pub(crate) struct StateMachine {
    /// The newest durable state.
    state: Arc<ClusterState>,
    /// Its id; `None` before the first command.
    state_id: Option<Uuid>,
    /// The index of the last entry that is applied to it.
    applied: u64,
    /// The upgrade state that is stored with it.
    pub(crate) upgrade: UpgradeState,
    /// The next frame, with rows that are not worth a sync of their own.
    pub(crate) frame: LocalFrame,
    /// Frames sealed since the start.
    frames: u64,
    /// The largest frame that the local commit log takes.
    pub(crate) frame_max: usize,
    pub(crate) clock: StateClock,
    pub(crate) spaces: SpacePool,
    pub(crate) versions: Versions,
    pub(crate) bugs: InjectedBugs,
}

/// The bytes of entries after which a message or a frame takes no more: the largest command must still fit beside them.
pub(crate) fn entries_max(frame_max: usize) -> usize {
    frame_max / 16
}

impl StateMachine {
    /// Starts from a loaded state; `frame` has the rows of this start.
    pub(crate) fn new(
        first: &Update,
        applied: u64,
        frame: LocalFrame,
        frame_max: usize,
        clock: StateClock,
        versions: Versions,
        bugs: InjectedBugs,
    ) -> Self {
        Self {
            state: Arc::new(first.applied.state.clone()),
            state_id: first.state_id,
            upgrade: UpgradeState::of(frame.system_cache()),
            applied,
            frame,
            frames: 0,
            frame_max,
            clock,
            spaces: SpacePool::default(),
            versions,
            bugs,
        }
    }

    pub(crate) fn state(&self) -> &ClusterState {
        &self.state
    }

    pub(crate) fn state_id(&self) -> Option<Uuid> {
        self.state_id
    }

    pub(crate) fn applied(&self) -> u64 {
        self.applied
    }

    /// Whether the topology has more than one node.
    pub(crate) fn has_peers(&self) -> bool {
        self.state.topology.present().nth(1).is_some()
    }

    /// Changes whenever a row is added to the frame, or the frame is sealed.
    pub(crate) fn frame_version(&self) -> (u64, usize) {
        (self.frames, self.frame.mutations().len())
    }

    /// An update that publishes the current state again.
    pub(crate) fn unchanged(&self) -> Update {
        let applied = Applied {
            state: ClusterState::clone(&self.state),
            tables: BTreeSet::new(),
            dead: Vec::new(),
            spaces_used: 0,
        };
        Update::new(applied, self.state_id)
    }

    /// Applies committed entries, up to the first command that has an effect or must wait for a space number.
    pub(crate) fn apply_committed(
        &mut self,
        committed: &mut VecDeque<LogEntry>,
        out: &mut Output,
        now: Now,
    ) -> Result<Option<Batch>, FatalError> {
        if self.spaces.is_short() && !committed.is_empty() {
            self.spaces.request(out, now.tick);
            return Ok(None);
        }
        let (mut index, mut update) = (self.applied, None);
        while update.is_none()
            && let Some(entry) = committed.pop_front()
        {
            if entry.index <= index {
                continue;
            }
            if let Payload::Command(bytes) = &entry.payload
                && let Some(command) = decode(entry.index, bytes)?
            {
                match self.apply_command(&command, now.local) {
                    Ok((applied, frame)) => update = Some(self.accept(&command, applied, frame)?),
                    Err(ApplyError::NeedsSpaces(count)) => {
                        self.spaces.want(count);
                        committed.push_front(entry);
                        self.spaces.request(out, now.tick);
                        break;
                    }
                    // Its proposer sees the other command, and retries.
                    Err(error @ ApplyError::StaleState) => {
                        tracing::debug!(index = entry.index, %error, "skipping a superseded group 0 command");
                    }
                    Err(error @ (ApplyError::Rows(_) | ApplyError::State(_))) => {
                        return Err(FatalError::Apply(entry.index, error));
                    }
                }
            }
            index = entry.index;
        }
        Ok((index > self.applied).then_some(Batch { index, update }))
    }

    /// Applies a command to a copy of the frame.
    fn apply_command(
        &mut self,
        command: &Command,
        now: WriteTime,
    ) -> Result<(Applied, LocalFrame), ApplyError> {
        let state_id = if injected_bug!(self.bugs, SkipStateIdCheck) {
            command.prev_state_id
        } else {
            self.state_id
        };
        let local_time = self.clock.next(now).max(write_time(command.new_state_id));
        let mut frame = self.frame.clone();
        let spaces = self.spaces.free();
        let applied = apply(
            command,
            state_id,
            &self.state,
            spaces,
            local_time,
            &mut frame,
        )?;
        Ok((applied, frame))
    }

    /// Makes that copy the next frame.
    fn accept(
        &mut self,
        command: &Command,
        applied: Applied,
        frame: LocalFrame,
    ) -> Result<Update, FatalError> {
        check_supported(&applied.state.topology.features, &self.versions)?;
        let local = applied
            .state
            .topology
            .nodes
            .get(&applied.state.local.host_id);
        if local.is_some_and(|node| node.is_excluded) {
            return Err(FatalError::Removed);
        }
        self.frame = frame;
        self.spaces.consume(applied.spaces_used);
        self.clock.follow(command.new_state_id);
        Ok(Update::new(applied, Some(command.new_state_id)))
    }

    /// Removes the record of a space that was discarded.
    pub(crate) fn on_discarded(&mut self, dead: DeadSpace, now: Now) -> Result<(), TableError> {
        let rows = forget_rows(self.frame.system_cache(), dead, self.clock.next(now.local))?;
        self.frame.write(rows)
    }

    /// Whether the rows that wait for the next frame, such as one tombstone for each discarded space, are worth their own.
    pub(crate) fn has_many_rows(&self) -> bool {
        /// About four times what such a tombstone takes. Counting spares a look at all of them after each event.
        const MUTATION_BYTES: usize = 512;
        self.frame.mutations().len() > self.frame_max / MUTATION_BYTES
    }

    /// Takes the frame, whose newest rows have the time `at`, and begins the next one.
    pub(crate) fn seal_frame(&mut self, at: WriteTime, now: Now) -> Result<LocalFrame, TableError> {
        // The next start must continue after these rows, and the node's clock will not tell it where that is.
        if at.0 > now.local.0 + REMOTE_CLOCK_MICROS && !injected_bug!(self.bugs, AdoptRemoteClock) {
            self.frame.write(clock_rows(at))?;
            self.frame.assigned = Some(now.local);
        }
        self.frames += 1;
        let next = LocalFrame::on(self.frame.system_cache());
        Ok(std::mem::replace(&mut self.frame, next))
    }

    /// Records that a durable frame has applied the entries up to `index`.
    pub(crate) fn advance(&mut self, index: u64) {
        let applied = self.applied;
        assert!(
            index >= applied,
            "applied index regression {applied} -> {index}"
        );
        self.applied = index;
    }

    /// Makes a durable update the current state. Dead spaces are discarded after the state that drops them is published.
    pub(crate) fn publish(&mut self, update: Update, out: &mut Output) {
        let Applied {
            state,
            tables,
            dead,
            ..
        } = update.applied;
        let (old, new) = (self.state.version, state.version);
        assert!(
            new >= old,
            "cluster state version regression {old} -> {new}"
        );
        self.upgrade = UpgradeState::of(&state.system_cache);
        let mut events = schema_events(&self.state.schema, &state.schema, &tables);
        if injected_bug!(self.bugs, SkipDroppedEvents) {
            events.retain(|event| event.change != ChangeKind::Dropped);
        }
        (self.state, self.state_id) = (Arc::new(state), update.state_id);
        let state = Arc::clone(&self.state);
        out.push(Effect::Publish { state, tables });
        if !events.is_empty() {
            out.push(Effect::NotifyClients(events));
        }
        if let Some(outcome) = update.outcome {
            out.push(Effect::Respond(Ok(outcome)));
        }
        for space in dead {
            out.push(Effect::Discard(space));
        }
    }
}

/// The command of an entry; `None` if it must be skipped.
fn decode(index: u64, bytes: &Bytes) -> Result<Option<Command>, FatalError> {
    match Command::decode(bytes) {
        Ok(command) => Ok(Some(command)),
        // It was reported as failed, and writes went on: now it would remove them.
        Err(error @ CommandError::Obsolete { .. }) => {
            tracing::warn!(index, %error, "skipping an obsolete group 0 command");
            Ok(None)
        }
        Err(error) => Err(FatalError::Decode(index, error)),
    }
}
