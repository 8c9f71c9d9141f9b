//! The agreed log of this node: events in, effects out. Nothing here waits, reads a clock or touches a disk.
//!
//! ```text
//! a node alone    Ask ─► MakeRoom ─► Room ─► Keep(entry and effects) ─► Kept ─► Publish, Tell, Answer, Discard
//!
//! one of several  Ask ─► Send ─► Received ─► MakeRoom ─► Room ─► Send(command), to the leader
//!                 Received(entries) ─► Keep(entries) ─► Kept ─► Send
//!                 Received(they are agreed on) ─► Keep(effects) ─► Kept ─► Publish, Tell, Answer, Discard
//! ```
//!
//! # Invariants
//! * A change is prepared before it is proposed: its command was applied to the newest state, its sizes are known, there
//!   is room for it, and the numbers of its spaces are durable. What can be refused is refused here.
//! * A command names the state that it was made from. So it may be handed in as often as nobody answers: it is applied once,
//!   or another one came first and it never is. The next state tells which, and nothing else has to.
//! * What a node alone writes is decided: the entry and its effects are one frame of the local log. Several nodes keep an
//!   entry first, and its effects when most have it.
//! * From `Keep` on there is no way back: the frame becomes durable, or the node ends. Until then nothing else happens here,
//!   so a node whose disk hangs falls silent, and another one leads.
//! * Spaces are given up after the state that does not name them was published.
//!
//! # Cost
//! A change of a node alone costs one frame with one sync, and what it changes of image and state. In a cluster every node
//! writes two, and the leader speaks with most of them twice.

mod apply;
mod changes;
mod others;
mod tables;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::Mutation;
use cql_schema::SchemaChange;
use cql_types::{HostId, Space, TableId, Uuid, WriteTime};
use node_cluster::{ClusterState, schema_events};
use node_env::{BrokenRule, SeededRng};
use node_local::LocalFrame;
use node_raft::{Driver, GroupId, GroupState, LogEntry, Members, Payload, Snapshot};
use system_tables::types::NodeState;

use crate::change::{Asked, ChangeOutcome, Group0Error};
use crate::ids::StateClock;
use crate::kept_log::KeptLog;
use crate::machine::{Applied, DeadSpace, forget_rows};
use crate::marks::clock_rows;
use crate::message::{Body, Message};
use crate::operation::{Emptying, Operation};
use crate::peers::{DEAD_TICKS, Peers};
use crate::pull::{Pulling, Served, SnapshotPoint};
use crate::raft_rows::{Broken, add_write, applied_rows, entry_bytes, member_rows, snapshot_rows};
use crate::versions::Versions;

/// Times of states that are so far ahead of the node, in µs, come from the clock of another.
const FOREIGN_MICROS: i64 = 100_000;

/// An input event for the agreed log. After [`Effect::Keep`] only [`Event::Kept`] may come.
#[derive(Debug)]
pub(crate) enum Event {
    /// A change is asked for. The next one after this was answered.
    Ask(Asked),
    /// A number that no space ever had, durably.
    Space(Space),
    /// The log has room.
    Room,
    /// There is no number, or no room.
    Refused { why: String },
    /// The frame is durable.
    Kept,
    /// A dead space was given up.
    Discarded(DeadSpace),
    /// No shard works under a version of the topology before this one any more.
    Drained(i64),
    /// A tenth of a second has passed. A node alone needs none.
    Tick,
    /// Messages of other nodes came: all that there are, so that they share a frame.
    Received(Vec<(HostId, Bytes)>),
}

/// An action for the owner of the agreed log, which must carry them out in order.
#[derive(Debug)]
pub(crate) enum Effect {
    /// Get a number for a space: `Space` or `Refused`.
    NeedSpace,
    /// Wait for room in the local log: `Room` or `Refused`.
    MakeRoom { bytes: usize },
    /// Write a frame: `Kept`, or the end of the node.
    Keep(LocalFrame),
    /// Publish a state. What storage is told about these tables may have changed.
    Publish {
        state: Arc<ClusterState>,
        tables: BTreeSet<TableId>,
    },
    /// Tell clients everything that a change has changed.
    Tell(Vec<SchemaChange>),
    /// Answer the requester.
    Answer(Result<ChangeOutcome, Group0Error>),
    /// Give up a space, whenever there is time: `Discarded`.
    Discard(DeadSpace),
    /// Send a message, at once or never. It may get lost, and others may come before it.
    Send { to: HostId, message: Bytes },
    /// The node must end: it cannot do what was agreed, or must not take part any more.
    End { why: String },
    /// The node must end and not start again: its data directory has gone back in time.
    OlderCopy { why: String },
}

/// The state that takes effect once a frame is durable.
#[derive(Debug)]
pub(crate) struct Next {
    pub(crate) applied: Applied,
    /// The id of the newest state.
    pub(crate) newest: Option<Uuid>,
    /// The answer for the requester, if there is one.
    pub(crate) agreed: Option<ChangeOutcome>,
    /// Where the agreed tables are in the log, if another node has given them.
    pub(crate) given: Option<Snapshot>,
}

impl Next {
    /// Nothing new.
    fn same(state: &ClusterState, newest: Option<Uuid>) -> Self {
        Self {
            applied: Applied {
                state: state.clone(),
                tables: BTreeSet::new(),
                dead: Vec::new(),
                numbers: 0,
            },
            newest,
            agreed: None,
            given: None,
        }
    }
}

/// A frame on its way to the disk.
#[derive(Debug)]
struct Keeping {
    /// The last write of the driver that is in it.
    write: Option<u64>,
    /// Up to this entry the tables have everything.
    index: u64,
    next: Option<Next>,
}

/// The agreed tables are not here, or only half of them.
#[derive(Debug)]
pub(crate) struct Absent {
    /// The node's stored group state, if it was a member.
    pub(crate) old: Option<GroupState>,
    /// Tables that have less than this entry are of no use.
    pub(crate) at_least: u64,
    /// Nodes that can be asked, in turn.
    pub(crate) contacts: VecDeque<HostId>,
}

/// Tables that another node has given, on their way into the own ones.
#[derive(Debug)]
struct Installing {
    /// The mutations left to write.
    pieces: VecDeque<Mutation>,
    place: SnapshotPoint,
    /// Whether the disk says that the tables are half there.
    is_marked: bool,
    /// How many new spaces they need, once that is known. Finding out loads all tables, so it is done once.
    spaces_needed: usize,
}

/// The agreed log.
pub(crate) struct Group0 {
    driver: Driver,
    group: GroupId,
    versions: Versions,
    /// When this life began.
    start: i64,
    /// The newest state that is durable.
    state: Arc<ClusterState>,
    /// Its id; `None` before the first command.
    newest: Option<Uuid>,
    /// The last entry whose effects are in it.
    applied: u64,
    /// The members as they are written down.
    members: Members,
    clock: StateClock,
    /// The node's time while `now`, which never goes back, is ahead of it: for all that other nodes see.
    pub(crate) corrected: Option<WriteTime>,
    rng: SeededRng,
    log: KeptLog,
    /// The largest frame that the local log takes.
    frame_max: usize,
    schema_max: usize,
    /// Numbers that no space ever had.
    spaces: Vec<Space>,
    /// The tick at which a number was asked for, until it comes.
    space_asked: Option<u64>,
    /// Messages whose entries wait for a frame with room.
    inbox: VecDeque<(HostId, Bytes)>,
    /// Entries that are agreed on and not applied.
    committed: VecDeque<LogEntry>,
    /// The next frame, with rows that are not worth one of their own.
    begun: LocalFrame,
    /// The last write of the driver that is in it, and the entries.
    write: Option<u64>,
    entries: Vec<LogEntry>,
    keeping: Option<Keeping>,
    /// Frames written since the start.
    frames: u64,
    /// Changes that wait for their turn, and the one under way.
    queue: VecDeque<Asked>,
    operation: Option<Operation>,
    /// A truncation that is agreed on. It holds up no other change: the leader needs one to end it.
    emptying: Option<Emptying>,
    ticks: u64,
    /// Silent for so many, a node counts as dead.
    pub(crate) dead_ticks: u64,
    peers: Peers,
    /// The oldest version of the topology under which a shard may still work.
    oldest_version: i64,
    /// Whether a leader should look for its next step.
    has_news: bool,
    snapshot_wanted: bool,
    absent: Option<Absent>,
    /// How often it has asked for the tables. A question with the number of the last gets the tables of that moment.
    pulls: u64,
    /// How many parts of tables it has received.
    parts: u64,
    pulling: Option<Pulling>,
    installing: Option<Installing>,
    /// Whether a snapshot was installed since the command under way was submitted.
    has_skipped_entries: bool,
    served: BTreeMap<HostId, Served>,
    effects: Vec<Effect>,
    broken: Option<BrokenRule>,
}

/// The bytes of entries behind which a message or a frame takes no more: the largest command must still fit beside them.
pub(crate) fn entries_max(frame_max: usize) -> usize {
    frame_max / 16
}

/// The state that an agreed log resumes from.
pub(crate) struct Begin {
    pub(crate) driver: Driver,
    pub(crate) group: GroupId,
    pub(crate) versions: Versions,
    /// Rows of this start.
    pub(crate) frame: LocalFrame,
    /// The first state.
    pub(crate) next: Next,
    pub(crate) applied: u64,
    pub(crate) members: Members,
    pub(crate) peers: Peers,
    pub(crate) absent: Option<Absent>,
    pub(crate) clock: StateClock,
    pub(crate) rng: SeededRng,
    pub(crate) log: KeptLog,
    pub(crate) frame_max: usize,
    pub(crate) schema_max: usize,
    pub(crate) broken: Option<BrokenRule>,
}

impl Group0 {
    /// Begins with the frame of this start.
    pub(crate) fn begin(begin: Begin, now: WriteTime) -> Result<(Self, Vec<Effect>), Broken> {
        let mut group0 = Self {
            driver: begin.driver,
            group: begin.group,
            versions: begin.versions,
            start: now.0,
            state: Arc::new(begin.next.applied.state.clone()),
            newest: begin.next.newest,
            applied: begin.applied,
            members: begin.members,
            clock: begin.clock,
            corrected: None,
            rng: begin.rng,
            log: begin.log,
            frame_max: begin.frame_max,
            schema_max: begin.schema_max,
            spaces: Vec::new(),
            space_asked: None,
            inbox: VecDeque::new(),
            committed: VecDeque::new(),
            begun: begin.frame,
            write: None,
            entries: Vec::new(),
            keeping: None,
            frames: 0,
            queue: VecDeque::new(),
            operation: None,
            ticks: 0,
            dead_ticks: DEAD_TICKS,
            peers: begin.peers,
            oldest_version: 0,
            has_news: false,
            snapshot_wanted: false,
            absent: begin.absent,
            pulls: 0,
            parts: 0,
            pulling: None,
            emptying: None,
            installing: None,
            has_skipped_entries: false,
            served: BTreeMap::new(),
            effects: Vec::new(),
            broken: begin.broken,
        };
        group0.turn(now)?;
        group0.keep(Some(begin.next), begin.applied, None, now)?;
        let effects = std::mem::take(&mut group0.effects);
        Ok((group0, effects))
    }

    /// Takes an event, at `now` by the node's clock.
    pub(crate) fn step(&mut self, event: Event, now: WriteTime) -> Vec<Effect> {
        let taken = self.take(event, now).and_then(|()| self.settle(now));
        let effects = std::mem::take(&mut self.effects);
        match taken {
            Ok(()) => effects,
            Err(Broken(why)) => vec![Effect::End { why }],
        }
    }

    /// Whether there are other nodes, so that time counts.
    pub(crate) fn has_peers(&self) -> bool {
        self.absent.is_some() || self.state.topology.present().nth(1).is_some()
    }

    /// Changes whenever this node gets an entry, or a part of the tables.
    pub(crate) fn progress(&self) -> impl PartialEq + use<> {
        (self.applied, self.parts)
    }

    /// Says that an operation has timed out, and which voters are dead if that is why.
    pub(crate) fn late(&self, operation: &str) -> String {
        self.driver.late(self.group, operation)
    }

    /// The node that leads; nil while none is known.
    pub(crate) fn leading_host(&self) -> HostId {
        let host = self
            .leader()
            .and_then(|(leader, _)| self.peers.hosts.get(&leader).copied());
        // A member without a vote starts no election, so Raft remembers a dead leader for ever.
        let is_heard = |host: &HostId| {
            *host == self.state.local.host_id
                || !self
                    .peers
                    .is_silent(*host, self.ticks, self.dead_ticks.max(DEAD_TICKS))
        };
        host.filter(is_heard).unwrap_or_default()
    }

    /// A look at the Raft group; `None` before the node belongs to one.
    #[cfg(test)]
    pub(crate) fn status(&self) -> Option<node_raft::GroupStatus> {
        self.driver.status(self.group)
    }

    fn take(&mut self, event: Event, now: WriteTime) -> Result<(), Broken> {
        if let Event::Kept = event {
            return self.kept(now);
        }
        assert!(
            self.keeping.is_none(),
            "{event:?} while a frame is on its way to the disk"
        );
        match event {
            Event::Ask(asked) => self.queue.push_back(asked),
            Event::Space(space) => {
                self.space_asked = None;
                self.spaces.push(space);
                self.space_came(now);
            }
            Event::Room => self.room_came(now)?,
            Event::Refused { why } => self.refused(why),
            Event::Discarded(dead) => {
                let rows = forget_rows(dead, self.clock.next(now));
                self.begun.write(rows)?;
            }
            Event::Drained(version) => {
                self.oldest_version = version;
                if self.absent.is_none() && !self.state.topology.requests.is_empty() {
                    self.has_news = true;
                    self.tell_status();
                }
            }
            Event::Tick => self.tick(now),
            Event::Received(messages) => self.inbox.extend(messages),
            Event::Kept => unreachable!("it was taken above"),
        }
        Ok(())
    }

    /// Does what can be done until something has to come from outside.
    fn settle(&mut self, now: WriteTime) -> Result<(), Broken> {
        while self.keeping.is_none() {
            self.receive_some(now)?;
            if std::mem::take(&mut self.has_news) && self.has_peers() {
                self.lead(now);
            }
            self.turn(now)?;
            // A command is sure to fit into a frame with its own entry, not with those of others.
            if self.write.is_some() && self.begun.bytes() > entries_max(self.frame_max) {
                return self.keep(None, self.applied, None, now);
            }
            self.answer_truncation();
            if self.overtaken(now)? || self.next_change(now)? {
                continue;
            }
            if self.snapshot_wanted && self.snapshot().is_some() {
                self.snapshot_wanted = false;
                continue;
            }
            let applied = if self.installing.is_some() {
                self.install(now)?
            } else {
                self.apply_committed(now)?
            };
            match applied {
                Some((next, index)) => self.keep(next, index, None, now)?,
                None if self.write.is_some() => self.keep(None, self.applied, None, now)?,
                None if self.inbox.is_empty() => return Ok(()),
                None => {}
            }
        }
        Ok(())
    }

    /// Takes the next messages, as many as share a frame.
    fn receive_some(&mut self, now: WriteTime) -> Result<(), Broken> {
        let mut taken = 0;
        while taken <= entries_max(self.frame_max)
            && let Some((from, bytes)) = self.inbox.pop_front()
        {
            taken += bytes.len();
            self.receive(from, &bytes, now)?;
        }
        Ok(())
    }

    /// Lets the driver say everything, and does it.
    fn turn(&mut self, now: WriteTime) -> Result<(), Broken> {
        loop {
            let output = self.driver.turn();
            if output.is_empty() {
                return Ok(());
            }
            if let Some((group, why)) = output.failed.into_iter().next() {
                return Err(Broken(format!("group {group} has failed: {why}")));
            }
            // A commit index alone is not worth a frame: the next write with entries repeats it.
            for write in output.writes.into_iter().filter(|write| write.must_sync) {
                let at = self.clock.next(now);
                let last = self.log.last();
                add_write(&mut self.begun, &write, &self.peers.hosts, last, at)?;
                if let Some(snapshot) = &write.snapshot {
                    self.log.restart(snapshot.index);
                }
                for entry in &write.entries {
                    self.log.push(entry.index, entry_bytes(entry));
                }
                self.write = Some(write.number);
                self.entries.extend(write.entries);
            }
            for outgoing in output.messages {
                if let Some(host) = self.peers.hosts.get(&outgoing.to).copied() {
                    self.send(host, Body::Raft(outgoing.message));
                }
            }
            let entries = output.committed.into_iter().flat_map(|all| all.entries);
            self.committed
                .extend(entries.filter(|entry| entry.index > self.applied));
            self.snapshot_wanted |= !output.snapshots_wanted.is_empty();
            for offer in output.snapshots_offered {
                self.offered(&offer);
            }
            for (ticket, answer) in output.answers {
                self.barrier_ended(ticket, answer, now);
            }
        }
    }

    fn send(&mut self, to: HostId, body: Body) {
        let message = Message {
            group: self.group,
            start: self.start,
            applied: self.applied,
            known: self.peers.applied(to),
            body,
        };
        let message = message.encode();
        self.effects.push(Effect::Send { to, message });
    }

    /// Closes the frame: with it the tables have everything up to `index`. `own` is a command whose effects are in it.
    fn keep(
        &mut self,
        mut next: Option<Next>,
        mut index: u64,
        own: Option<&Bytes>,
        now: WriteTime,
    ) -> Result<(), Broken> {
        let entries = std::mem::take(&mut self.entries);
        // Otherwise they are handed out once they are agreed on.
        if self.driver.decides_alone(self.group) {
            for entry in entries {
                let is_done = match &entry.payload {
                    Payload::Empty => true,
                    Payload::Command(command) => Some(command) == own,
                    Payload::Members(_) => false,
                };
                if !is_done || entry.index != index + 1 {
                    break;
                }
                index = entry.index;
            }
        }
        let at = self.clock.next(now);
        // Tables that were given bring these rows along.
        let is_given = next.as_ref().is_some_and(|next| next.given.is_some());
        if self.absent.is_none() && !is_given && (next.is_some() || index > self.applied) {
            let rows = applied_rows(self.group, index, at);
            self.begun.write(rows)?;
            let members = self.driver.members_at(self.group, index);
            if let Some(members) = members.filter(|members| **members != self.members) {
                let rows = member_rows(self.group, members, &self.peers.hosts, at);
                self.members = members.clone();
                self.begun.write(rows)?;
            }
        }
        // The next start goes on behind these rows, and the node's clock will not tell it where that is.
        if at.0 > now.0 + FOREIGN_MICROS && self.broken != Some(BrokenRule::ClocksStayApart) {
            self.begun.write(clock_rows(at))?;
            self.begun.assigned = Some(now);
        }
        let following = LocalFrame::on(self.begun.system_cache());
        let frame = std::mem::replace(&mut self.begun, following);
        if let Some(next) = &mut next {
            let system_cache = if self.absent.is_some() && !is_given {
                frame.system_cache().without_group0()
            } else {
                frame.system_cache().clone()
            };
            next.applied.state.system_cache = Arc::new(system_cache);
        }
        self.keeping = Some(Keeping {
            write: self.write.take(),
            index,
            next,
        });
        self.frames += 1;
        self.effects.push(Effect::Keep(frame));
        Ok(())
    }

    fn kept(&mut self, now: WriteTime) -> Result<(), Broken> {
        let Some(Keeping { write, index, next }) = self.keeping.take() else {
            unreachable!("no frame is on its way to the disk")
        };
        let is_more = index > self.applied;
        self.applied = index;
        self.has_news |= is_more;
        let given = next.and_then(|next| self.take_over(next));
        if let Some(number) = write {
            self.driver.persisted(self.group, number);
        }
        match given {
            Some(snapshot) => self.given(&snapshot)?,
            None if is_more => {
                // The driver hands entries out before it hears that they are applied.
                self.turn(now)?;
                self.driver.applied(self.group, index);
            }
            None => {}
        }
        self.turn(now)?;
        if self.absent.is_none()
            && let Some(end) = self.log.shorten(self.applied)
        {
            self.shorten_log(end, now)?;
        }
        Ok(())
    }

    /// Makes a state the newest one; returns where its tables are, if they were given.
    fn take_over(&mut self, next: Next) -> Option<Snapshot> {
        let Next {
            applied,
            newest,
            agreed,
            given,
        } = next;
        let state = Arc::new(applied.state);
        let events = schema_events(&self.state.schema, &state.schema, &applied.tables);
        for (host, node) in state.topology.present() {
            self.peers.introduce(host);
            let before = self.state.topology.nodes.get(&host).map(|node| node.state);
            match (before, node.state) {
                (None, _) => self.peers.expect(host, self.ticks),
                // It would hear of it when it asks again.
                (Some(NodeState::None), NodeState::Bootstrapping) => {
                    self.send(host, Body::Admitted)
                }
                (Some(NodeState::Bootstrapping), NodeState::Normal) => {
                    tracing::info!(node = %host, address = node.addresses.map(|at| tracing::field::display(at.internal)), "a node has joined the cluster")
                }
                _ => {}
            }
        }
        self.state = Arc::clone(&state);
        self.newest = newest;
        let tables = applied.tables;
        self.effects.push(Effect::Publish { state, tables });
        if !events.is_empty() {
            self.effects.push(Effect::Tell(events));
        }
        if let Some(agreed) = agreed {
            self.effects.push(Effect::Answer(Ok(agreed)));
        }
        let dead = applied.dead.into_iter().map(Effect::Discard);
        self.effects.extend(dead);
        given
    }

    /// Tells the driver that the tables are a snapshot; `None` if they were given and it has yet to hear of their entries.
    fn snapshot(&mut self) -> Option<Snapshot> {
        let (index, data) = (self.applied, Bytes::new());
        self.driver.snapshot_taken(self.group, index, data)
    }

    /// Lets the entries up to `end` go. The rows go with the next frame: until then the log is longer by one change.
    fn shorten_log(&mut self, end: u64, now: WriteTime) -> Result<(), Broken> {
        let Some(snapshot) = self.snapshot() else {
            return Ok(());
        };
        let at = self.clock.next(now);
        let place = (snapshot.index, snapshot.term);
        self.begun
            .write(snapshot_rows(self.group, place, end, at))?;
        let members = member_rows(self.group, &self.members, &self.peers.hosts, at);
        self.begun.write(members)?;
        self.driver.compact(self.group, end);
        Ok(())
    }
}
