//! Nodes in memory: disks that forget what was not synced, a network that loses, delays and reorders, and what must hold at
//! every moment.
//!
//! A step is 10 ms. A node that waits for its disk does nothing else, as in a real one.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use bytes::Bytes;
use cql_schema::Change;
use cql_types::{HostId, Space, Uuid, WriteTime, timeuuid_micros};
use node_cluster::{ClusterState, JoinOptions, LocalNode, SystemTableCache};
use node_env::{InjectedBugs, Rng, SeededRng};
use node_local::LocalFrame;
use node_raft::Role;
use system_tables::system;

use super::scripts::VERSIONS;
use crate::command::Command;
use crate::error::{Group0Error, Rejection};
use crate::event::{Effect, Event};
use crate::group::Group0;
use crate::options::LogRetention;
use crate::request::{ChangeKind, ChangeRequest, Requester};
use crate::rows::history;
use crate::rows::markers::{required_snapshot_index, stored_group};
use crate::rows::raft::{StoredGroup, committed_terms};
use crate::start::{Origin, ResumedGroup, Start};
use crate::versions::Versions;

/// Steps in a tick.
pub(super) const TICK: u64 = 10;

/// What a disk holds: all that was synced.
#[derive(Clone, Default)]
pub(super) struct Disk {
    system_cache: SystemTableCache,
    /// The same with the columns that no cache has.
    stored: SystemTableCache,
}

impl Disk {
    fn write(&mut self, frame: &LocalFrame) {
        for mutation in frame.mutations() {
            self.stored.apply(mutation);
        }
        self.system_cache = frame.system_cache().clone();
    }
}

pub(super) struct Node {
    pub(super) disk: Disk,
    /// `None` while it is down.
    pub(super) group0: Option<Group0>,
    pub(super) up_at: u64,
    /// A frame on its way to the disk, and when it is there.
    pub(super) keeping: Option<(u64, LocalFrame)>,
    /// Events that take their time.
    coming: Vec<(u64, Event)>,
    inbox: Vec<(HostId, Bytes)>,
    /// The most bytes of messages that it has got in one event.
    pub(super) received_max: usize,
    ticked: u64,
    spaces: u32,
    /// The change that it was asked for, by its place in the list of all.
    asked: Option<usize>,
    pub(super) state: Option<Arc<ClusterState>>,
    newest: i64,
    /// Its clock against the others', in µs.
    pub(super) skew: i64,
}

/// What somebody was told about a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// Nothing yet, or that nobody knows.
    Open,
    Done,
    Refused(String),
}

pub(super) struct World {
    pub(super) seed: u64,
    pub(super) rng: SeededRng,
    pub(super) now: u64,
    pub(super) nodes: BTreeMap<u64, Node>,
    network: BTreeMap<(u64, u64), (u64, u64, Bytes)>,
    messages: u64,
    /// Ways on which nothing arrives.
    pub(super) cut: BTreeSet<(u64, u64)>,
    /// Nodes that do nothing until this step, while their messages wait.
    pub(super) paused: BTreeMap<u64, u64>,
    /// One in so many messages is lost, or doubled; 0 for none.
    pub(super) loss: u64,
    pub(super) delay: u64,
    pub(super) sync_time: u64,
    /// One in so many wishes for room or a number is rejected; 0 for none.
    pub(super) refusals: u64,
    pub(super) frame_max: usize,
    pub(super) log_entries: u64,
    pub(super) bugs: InjectedBugs,
    /// The only node that joining ones ask, if not all.
    pub(super) seed_node: Option<u64>,
    /// What the nodes that start from now on ask for when they join.
    pub(super) join: JoinOptions,
    /// The features of nodes from their next start on, if they are not the usual ones.
    pub(super) features: BTreeMap<u64, &'static [&'static str]>,
    /// The digest of the group 0 tables in each state.
    digests: BTreeMap<Uuid, u128>,
    leaders: BTreeMap<u64, u64>,
    /// The term of each committed entry, by its index.
    committed: BTreeMap<i64, i64>,
    pub(super) fates: Vec<Fate>,
    /// What happened, for those who read it.
    pub(super) told: Vec<String>,
    /// Nodes that have ended, with the reason.
    pub(super) ended: BTreeMap<u64, String>,
}

pub(super) fn host(node: u64) -> HostId {
    HostId(Uuid::from_u64_pair(node, node))
}

fn number(host: HostId) -> u64 {
    host.0.as_u64_pair().0
}

impl World {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            seed,
            rng: SeededRng::new(seed),
            now: 0,
            nodes: BTreeMap::new(),
            network: BTreeMap::new(),
            messages: 0,
            cut: BTreeSet::new(),
            paused: BTreeMap::new(),
            loss: 0,
            delay: 1,
            sync_time: 1,
            refusals: 0,
            frame_max: 10 << 20,
            log_entries: 1_000,
            bugs: InjectedBugs::NONE,
            seed_node: None,
            join: JoinOptions::default(),
            features: BTreeMap::new(),
            digests: BTreeMap::new(),
            leaders: BTreeMap::new(),
            committed: BTreeMap::new(),
            fates: Vec::new(),
            told: Vec::new(),
            ended: BTreeMap::new(),
        }
    }

    pub(super) fn clock(&self, node: u64) -> WriteTime {
        let skew = self.nodes.get(&node).map_or(0, |node| node.skew);
        WriteTime(1_750_000_000_000_000 + self.now.cast_signed() * 10_000 + skew)
    }

    /// A node with an empty disk, and with a clock that is ahead by so many µs. The first one founds the cluster, the others
    /// join it.
    pub(super) fn add(&mut self, id: u64, skew: i64) {
        let node = Node {
            disk: Disk::default(),
            group0: None,
            up_at: self.now,
            keeping: None,
            coming: Vec::new(),
            inbox: Vec::new(),
            received_max: 0,
            ticked: 0,
            spaces: 1_023,
            asked: None,
            state: None,
            newest: 0,
            skew,
        };
        self.nodes.insert(id, node);
        self.start(id);
    }

    pub(super) fn start(&mut self, id: u64) {
        let now = self.clock(id);
        let is_seed = |other: &u64| *other != id && self.seed_node.is_none_or(|one| one == *other);
        let others = self.nodes.keys().copied().filter(is_seed);
        let seeds = others.map(host).collect();
        let disk = self.nodes[&id].disk.clone();
        let origin = match stored_group(&disk.system_cache).unwrap() {
            None if id == 1 => Origin::Create,
            None => Origin::Join(seeds),
            Some(group) => {
                let kept = StoredGroup::find(&disk.system_cache, group)
                    .unwrap()
                    .unwrap();
                let hosts = kept.hosts.clone();
                let state = kept.state(&disk.stored).unwrap();
                Origin::Resume(Box::new(ResumedGroup {
                    id: group,
                    state,
                    hosts,
                }))
            }
        };
        let address = IpAddr::V4(Ipv4Addr::new(127, 0, 0, u8::try_from(id).unwrap()));
        let start = Start {
            system_cache: &disk.system_cache,
            local: Arc::new(LocalNode {
                bugs: Default::default(),
                join: self.join.clone(),
                host_id: host(id),
                cluster_name: "test".to_owned(),
                deployment_name: None,
                data_center: "dc1".to_owned(),
                rack: format!("rack{id}"),
                listen_address: address,
                storage_port: 7000,
                rpc_address: address,
                native_port: 9042,
                shards: 1,
                ignore_msb: 12,
            }),
            rng: SeededRng::new(self.rng.next_u64()),
            log_retention: LogRetention {
                snapshot_entries: self.log_entries,
                trailing_entries: self.log_entries / 4,
                ..LogRetention::default()
            },
            frame_max: self.frame_max,
            schema_max: usize::MAX,
            bugs: self.bugs,
        };
        let versions = self.versions(id);
        let (group0, effects) = start.begin(origin, &versions, now).unwrap_or_else(|error| {
            panic!("seed {}: node {id} does not start: {error}", self.seed)
        });
        let is_alone = !group0.has_peers();
        self.nodes.get_mut(&id).unwrap().group0 = Some(group0);
        self.carry_out(id, effects);
        if is_alone {
            self.introduce(id);
        }
    }

    fn versions(&self, id: u64) -> Versions {
        Versions {
            features: self.features.get(&id).unwrap_or(&VERSIONS.features),
            ..VERSIONS
        }
    }

    /// A node alone says what it is at every start. With the first one it founds the cluster.
    pub(super) fn introduce(&mut self, id: u64) {
        let asked = ChangeRequest {
            kind: ChangeKind::UpdateNode(self.versions(id)),
            description: "describe this node".to_owned(),
            at: self.clock(id),
            requester: Requester::Coordinator,
            timeout_ticks: u64::MAX,
        };
        let at = self.now;
        self.nodes
            .get_mut(&id)
            .unwrap()
            .coming
            .push((at, Event::Request(asked)));
    }

    /// Delays the requests and other events that a node expects. It still gets messages.
    pub(super) fn postpone(&mut self, id: u64, steps: u64) {
        for (at, _) in &mut self.nodes.get_mut(&id).unwrap().coming {
            *at += steps;
        }
    }

    /// Ends a node at once. What is on its way to the disk may be there, or not.
    pub(super) fn crash(&mut self, id: u64, for_steps: u64) {
        let is_there = self.rng.one_in(2);
        let up_at = self.now + for_steps;
        let node = self.nodes.get_mut(&id).unwrap();
        if let Some((_, frame)) = node.keeping.take()
            && is_there
        {
            node.disk.write(&frame);
        }
        node.group0 = None;
        node.up_at = up_at;
        node.coming.clear();
        node.inbox.clear();
        node.asked = None;
        node.state = None;
    }

    /// Gives a node another disk.
    pub(super) fn restore(&mut self, id: u64, disk: Disk) {
        let node = self.nodes.get_mut(&id).unwrap();
        (node.disk, node.newest) = (disk, 0);
    }

    /// The commands in the stored log of a node.
    pub(super) fn commands(&self, id: u64) -> Vec<Command> {
        let groups = system::raft::scan(&self.nodes[&id].disk.stored).unwrap();
        let rows = groups.into_iter().flat_map(|group| group.rows);
        let commands = rows.filter_map(|row| Command::decode(row.data.strip_prefix(&[1])?).ok());
        commands.collect()
    }

    /// Whether the group 0 tables on the disk of a node are half written.
    pub(super) fn is_halfway(&self, id: u64) -> bool {
        required_snapshot_index(&self.nodes[&id].disk.system_cache)
            .unwrap()
            .is_some()
    }

    pub(super) fn up(&self) -> Vec<u64> {
        let up = self.nodes.iter().filter(|(_, node)| node.group0.is_some());
        up.map(|(id, _)| *id).collect()
    }

    /// Asks a node for a change, if it is up and free; returns its place in the list of fates.
    pub(super) fn ask(&mut self, id: u64, kind: ChangeKind, seconds: u64) -> Option<usize> {
        let at = self.clock(id).0;
        let now = self.now;
        let node = self.nodes.get_mut(&id).unwrap();
        if node.group0.is_none() || node.asked.is_some() {
            return None;
        }
        let place = self.fates.len();
        self.fates.push(Fate::Open);
        node.asked = Some(place);
        let asked = ChangeRequest {
            kind,
            description: "a change".to_owned(),
            at: WriteTime(at),
            requester: Requester::Owner,
            timeout_ticks: seconds * 10,
        };
        node.coming.push((now, Event::Request(asked)));
        Some(place)
    }

    pub(super) fn change(&mut self, id: u64, change: Change, seconds: u64) -> Option<usize> {
        self.ask(
            id,
            ChangeKind::Schema(Box::new(change), crate::Author::default()),
            seconds,
        )
    }

    fn step_node(&mut self, id: u64, event: Event) {
        let now = self.clock(id);
        let node = self.nodes.get_mut(&id).unwrap();
        let effects = node.group0.as_mut().unwrap().step(event, now);
        self.carry_out(id, effects);
    }

    fn refuses(&mut self) -> bool {
        self.refusals > 0 && self.rng.one_in(self.refusals)
    }

    fn carry_out(&mut self, id: u64, effects: Vec<Effect>) {
        for effect in effects {
            let soon = self.now + self.rng.below(3);
            match effect {
                Effect::AllocateSpace | Effect::WaitForCapacity { .. } if self.refuses() => {
                    let node = self.nodes.get_mut(&id).unwrap();
                    node.coming
                        .push((soon, Event::Rejected(Rejection::CommitLogTimeout)));
                }
                Effect::AllocateSpace => {
                    let node = self.nodes.get_mut(&id).unwrap();
                    node.spaces += 1;
                    node.coming
                        .push((soon, Event::SpaceAllocated(Space(node.spaces))));
                }
                Effect::WaitForCapacity { .. } => {
                    let node = self.nodes.get_mut(&id).unwrap();
                    node.coming.push((soon, Event::CapacityAvailable));
                }
                Effect::Persist(frame) => {
                    let there = self.now + 1 + self.rng.below(self.sync_time);
                    let node = self.nodes.get_mut(&id).unwrap();
                    assert!(node.keeping.is_none(), "two frames at once");
                    node.keeping = Some((there, frame));
                }
                Effect::Publish { state, .. } => {
                    // Loading everything takes long.
                    if state.version.is_multiple_of(7) {
                        super::scripts::check(&state);
                    }
                    self.published(id, state);
                }
                Effect::NotifyClients(changes) => {
                    for change in changes {
                        let (kind, target) = (change.change.as_str(), change.target.as_str());
                        let name = change.name.as_deref().unwrap_or("");
                        let line = format!("{id} tells {kind} {target} {} {name}", change.keyspace);
                        self.told.push(line.trim_end().to_owned());
                    }
                }
                Effect::Respond(answer) => self.answered(id, answer.map(drop)),
                Effect::Discard(dead) => {
                    let node = self.nodes.get_mut(&id).unwrap();
                    node.coming.push((soon, Event::Discarded(dead)));
                }
                Effect::Send { to, message } => self.send(id, number(to), &message),
                Effect::PublishLoad(..) | Effect::PublishObstacles(_) | Effect::Left => {
                    panic!("tablets move without their feature")
                }
                Effect::Fatal(error) => return self.stop(id, error.to_string()),
                Effect::StaleDataDirectory(error) => return self.stop(id, error.to_string()),
            }
        }
    }

    fn stop(&mut self, id: u64, reason: String) {
        self.told.push(format!("{id} ends: {reason}"));
        self.crash(id, u64::MAX / 2);
        self.ended.insert(id, reason);
    }

    fn answered(&mut self, id: u64, answer: Result<(), Group0Error>) {
        let place = self.nodes.get_mut(&id).unwrap().asked.take().unwrap();
        let text = match &answer {
            Ok(()) => "done".to_owned(),
            Err(error) => error.to_string(),
        };
        self.told.push(format!("{id} answers: {text}"));
        self.fates[place] = match answer {
            Ok(()) => Fate::Done,
            Err(
                Group0Error::Timeout {
                    may_commit: true, ..
                }
                | Group0Error::OutcomeUnknown(_),
            ) => Fate::Open,
            Err(error) => Fate::Refused(error.to_string()),
        };
    }

    fn send(&mut self, from: u64, to: u64, message: &Bytes) {
        let copies = match self.loss {
            0 => 1,
            loss if self.rng.one_in(loss) => 0,
            loss if self.rng.one_in(loss) => 2,
            _ => 1,
        };
        for _ in 0..copies {
            self.messages += 1;
            let at = self.now + 1 + self.rng.below(self.delay);
            let place = (at, self.messages);
            self.network.insert(place, (from, to, message.clone()));
        }
    }

    /// Two nodes have the same tables in the same state, and no node goes back.
    fn published(&mut self, id: u64, state: Arc<ClusterState>) {
        let seed = self.seed;
        for (index, term) in committed_terms(&state.system_cache).unwrap() {
            let known = *self.committed.entry(index).or_insert(term);
            assert_eq!(known, term, "seed {seed}: index {index} is committed twice");
        }
        if let Some(newest) = history::newest(&state.system_cache).unwrap() {
            let digest = state.system_cache.group0_part().digest();
            assert_eq!(state.system_cache.group0_digest(), digest);
            let known = *self.digests.entry(newest).or_insert(digest);
            assert_eq!(
                known, digest,
                "seed {seed}: node {id} has other tables in state {newest}"
            );
            let node = self.nodes.get_mut(&id).unwrap();
            let time = timeuuid_micros(&newest).unwrap();
            assert!(
                time >= node.newest,
                "seed {seed}: node {id} goes back to state {newest}"
            );
            node.newest = time;
        }
        self.nodes.get_mut(&id).unwrap().state = Some(state);
    }

    /// One step of time.
    pub(super) fn step(&mut self) {
        self.now += 1;
        while let Some(((at, _), _)) = self.network.first_key_value()
            && *at <= self.now
        {
            let (_, (from, to, message)) = self.network.pop_first().unwrap();
            if !self.cut.contains(&(from, to))
                && let Some(node) = self.nodes.get_mut(&to)
                && node.group0.is_some()
            {
                node.inbox.push((host(from), message));
            }
        }
        for id in self.nodes.keys().copied().collect::<Vec<_>>() {
            let node = &self.nodes[&id];
            if node.group0.is_none() && node.up_at <= self.now {
                self.start(id);
            }
            while let Some(event) = self.next_event(id) {
                self.step_node(id, event);
            }
            self.check_leader(id);
        }
    }

    fn next_event(&mut self, id: u64) -> Option<Event> {
        let now = self.now;
        if self.paused.get(&id).is_some_and(|until| now < *until) {
            return None;
        }
        let node = self.nodes.get_mut(&id).unwrap();
        let group0 = node.group0.as_ref()?;
        if let Some((there, _)) = &node.keeping {
            if *there > now {
                return None;
            }
            let (_, frame) = node.keeping.take()?;
            node.disk.write(&frame);
            return Some(Event::Persisted);
        }
        if let Some(place) = node.coming.iter().position(|(at, _)| *at <= now) {
            return Some(node.coming.remove(place).1);
        }
        if !node.inbox.is_empty() {
            let sizes = node.inbox.iter().map(|(_, message)| message.len());
            node.received_max = node.received_max.max(sizes.sum());
            return Some(Event::Received(std::mem::take(&mut node.inbox)));
        }
        // Clocks do not tick together.
        if group0.has_peers() && (now + id * 3) / TICK > node.ticked {
            node.ticked = (now + id * 3) / TICK;
            return Some(Event::Tick);
        }
        None
    }

    fn check_leader(&mut self, id: u64) {
        let Some(group0) = &self.nodes[&id].group0 else {
            return;
        };
        if let Some(status) = group0.status()
            && status.role == Role::Leader
        {
            let seed = self.seed;
            let known = self.leaders.get(&status.term).copied();
            if known.is_none() {
                self.told.push(format!("{id} leads"));
                self.leaders.insert(status.term, id);
            }
            assert!(
                known.is_none_or(|known| known == id),
                "seed {seed}: two leaders in term {}: {known:?} and {id}",
                status.term
            );
        }
    }

    pub(super) fn run(&mut self, steps: u64) {
        for _ in 0..steps {
            self.step();
        }
    }

    /// Whether all nodes are up, take part, and have the same state.
    pub(super) fn agree(&self) -> bool {
        let states = self.nodes.iter().map(|(id, node)| {
            let state = node.state.as_ref()?;
            let newest = history::newest(&state.system_cache).unwrap()?;
            state.topology.is_normal(host(*id)).then_some(newest)
        });
        let states: Option<BTreeSet<Uuid>> = states.collect();
        states.is_some_and(|states| states.len() == 1)
    }

    /// Whether a node has a table of keyspace `k`.
    pub(super) fn has(&self, id: u64, table: &str) -> bool {
        let state = self.nodes[&id].state.as_ref().unwrap();
        state.schema.table("k", table).is_some()
    }
}
