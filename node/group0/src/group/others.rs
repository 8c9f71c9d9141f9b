//! The other nodes: what they say, what they are told, and what a leader does for them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cql_types::{HostId, Uuid, WriteTime};
use node_env::BrokenRule;
use node_raft::{GroupId, MembersChange, Role};
use system_tables::types::NodeState;

use super::changes::time;
use super::{Effect, Group0};
use crate::change::{Asked, Asker, ChangeKind};
use crate::command::Command;
use crate::ids::write_time;
use crate::join::{Facts, JoinRequest, LEFT, Standing, Step, next, standing};
use crate::message::{Body, Message, Refused, Status};
use crate::peers::{Heed, state_number};
use crate::raft_rows::{Broken, member_of};

/// Nodes tell each other what they have after so many ticks.
const STATUS_TICKS: u64 = 5;

/// A voter that was silent for so many ticks gives its vote to another node, if one can take it: a restart is shorter.
const SILENT_TICKS: u64 = 100;

/// A node that was silent for so many ticks while it joined is given up: a quarter of an hour.
const ABANDONED_TICKS: u64 = 9_000;

/// Callers are added to the nodes that can be asked for a snapshot until there are so many.
const CONTACTS_MAX: usize = 64;

/// A step of the leader may take so many ticks. Then it looks again what comes next.
const STEP_TICKS: u64 = 100;

/// Nodes that ask to join wait for their turn in a queue of this length; they ask again.
const QUEUE_MAX: usize = 16;

/// A learner is almost where the leader is if so many entries are missing.
const LAG: u64 = 16;

/// A command of a clock that is so far ahead, in µs, is not taken: all states to come would have its times.
const AHEAD_MICROS: i64 = 10_000_000;

impl Group0 {
    /// A tenth of a second has passed.
    pub(super) fn tick(&mut self, now: WriteTime) {
        self.ticks += 1;
        if let Some(absent) = &mut self.absent {
            if self.group.0 == 0
                && let Some(contact) = absent.next_contact()
            {
                let (local, versions) = (&self.state.local, &self.versions);
                let request = JoinRequest::new(local, versions, self.corrected.unwrap_or(now));
                self.send(contact, Body::Join(request));
            }
        } else if self.ticks.is_multiple_of(STATUS_TICKS) {
            self.tell_status();
            let dead = self.silent(self.dead_ticks).into_iter();
            let dead = dead.filter_map(|host| Some((member_of(host)?, host.to_string())));
            self.driver.set_dead(dead.collect::<BTreeMap<_, _>>());
        }
        self.driver.tick(time(self.ticks));
        self.hurry();
        self.hurry_tables();
        self.has_news = true;
    }

    /// The other nodes of which nothing was heard for so long.
    pub(super) fn silent(&self, ticks: u64) -> BTreeSet<HostId> {
        let others = self.others();
        let silent = others.filter(|host| self.peers.is_silent(*host, self.ticks, ticks));
        silent.collect()
    }

    pub(super) fn others(&self) -> impl Iterator<Item = HostId> {
        let here = self.state.local.host_id;
        let present = self.state.topology.present().map(|(host, _)| host);
        present.filter(move |host| *host != here)
    }

    pub(super) fn tell_status(&mut self) {
        let state = state_number(self.newest);
        let known = self.peers.last().filter(|known| known.state == state);
        let oldest_version = self.oldest_version;
        let status = match known.cloned() {
            Some(status) => Status {
                oldest_version,
                ..status
            },
            None => {
                let digest = self.state.system_cache.group0_part().digest();
                let status = Status {
                    state,
                    digest,
                    oldest_version,
                };
                self.peers.remember(status.clone());
                status
            }
        };
        for host in self.others().collect::<Vec<_>>() {
            self.send(host, Body::Status(status.clone()));
        }
    }

    /// Takes a message. What makes no sense is dropped: everything that matters is said again.
    pub(super) fn receive(
        &mut self,
        from: HostId,
        bytes: &Bytes,
        now: WriteTime,
    ) -> Result<(), Broken> {
        let message = match Message::decode(bytes) {
            Ok(message) => message,
            Err(error) => {
                tracing::debug!(%from, %error, "a message is dropped");
                return Ok(());
            }
        };
        let Message {
            group,
            start,
            applied,
            known,
            body,
        } = message;
        // Indexes of two groups have nothing to do with each other. A node that asks to join has no group yet.
        if group != self.group && group.0 != 0 && self.group.0 != 0 {
            tracing::debug!(%from, %group, "a message of another group is dropped");
            return Ok(());
        }
        let is_wary = self.broken != Some(BrokenRule::OldDisksAreRefused);
        if group == self.group && group.0 != 0 {
            if let Some(absent) = &mut self.absent {
                // The snapshot that it waits for must make up for what it has forgotten.
                absent.at_least = absent.at_least.max(known);
                // It may have forgotten members, too.
                if absent.contacts.len() < CONTACTS_MAX && !absent.contacts.contains(&from) {
                    absent.contacts.push_back(from);
                }
            } else if known > self.applied && is_wary {
                let why = format!(
                    "node {from} knows that this node had entry {known} of the Raft log, and now it has {}: its disk is older \
                     than it was",
                    self.applied
                );
                self.effects.push(Effect::OlderCopy { why });
                return Ok(());
            }
        }
        let sender = self.state.topology.nodes.get(&from);
        if sender.is_some_and(|node| node.state == NodeState::Left) {
            if !matches!(body, Body::Refused(_)) {
                let why = LEFT.to_owned();
                self.send(from, Body::Refused(Refused { why }));
            }
            return Ok(());
        }
        if self.peers.is_further(from, start, applied)
            && let Some(member) = member_of(from)
        {
            // If it was offered the tables, that is over, and its answer may be lost: a leader would send it nothing for ten seconds.
            self.driver.report_snapshot(self.group, member, true);
        }
        self.peers.evict_unknown_peers(&self.state.topology);
        match self.peers.hear(from, start, applied, self.ticks) {
            Heed::Yes => {}
            // It may ask for a snapshot, after which it counts again.
            Heed::Forgotten if !is_wary || matches!(body, Body::Join(_) | Body::Pull(_)) => {}
            Heed::No => return Ok(()),
            Heed::Forgotten => {
                tracing::error!(%from, applied, "a node has less of the agreed log than it had, and is not heard until it has a snapshot");
                return Ok(());
            }
        }
        let is_joining = !self.state.topology.is_normal(self.state.local.host_id);
        match body {
            Body::Join(request) if self.absent.is_none() => self.ask_to_join(from, request, now),
            Body::Admitted if self.group.0 == 0 => self.admitted(from, group),
            Body::Refused(Refused { why }) if is_joining => {
                return Err(Broken(format!(
                    "node {from} lets this node not join: {why}"
                )));
            }
            Body::Part(part) if group == self.group => self.part_came(from, &part, now)?,
            Body::Join(_) | Body::Admitted | Body::Refused(_) | Body::Part(_) => {}
            Body::Raft(_) | Body::Propose(_) | Body::Status(_) | Body::Pull(_) => {
                if group == self.group && self.absent.is_none() {
                    self.member_says(from, body, now);
                }
            }
        }
        Ok(())
    }

    /// Takes what members tell each other.
    fn member_says(&mut self, from: HostId, body: Body, now: WriteTime) {
        match body {
            Body::Raft(message) => {
                // Numbers are given by host ids; one that does not fit is from nobody.
                if message.from() == member_of(from) {
                    self.driver.receive(self.group, message);
                }
            }
            Body::Propose(command) => self.proposed(from, command, now),
            Body::Status(status) => {
                self.peers.drained(from, status.oldest_version);
                self.has_news |= !self.state.topology.requests.is_empty();
                if self.peers.differs(&status) {
                    let state = Uuid::from_u128(status.state);
                    let here = self.state.local.host_id;
                    tracing::error!(%from, %here, %state, "two nodes have different agreed tables in one state");
                }
            }
            Body::Pull(pull) => self.serve(from, &pull),
            Body::Part(_) | Body::Join(_) | Body::Admitted | Body::Refused(_) => {
                unreachable!("nodes say this before they are members, too")
            }
        }
    }

    /// Another member has a command for the log.
    fn proposed(&mut self, from: HostId, command: Bytes, now: WriteTime) {
        match Command::decode(&command) {
            Ok(decoded)
                if write_time(decoded.new_state_id).0 > self.clock.next(now).0 + AHEAD_MICROS =>
            {
                tracing::warn!(%from, "a change is not taken: the clock of its node is far ahead");
            }
            Ok(_) => self.add_command(command),
            Err(error) => tracing::warn!(%from, %error, "a change is not taken"),
        }
    }

    /// A node wants to join: it is told how far it is, or takes its first step.
    fn ask_to_join(&mut self, host: HostId, request: JoinRequest, now: WriteTime) {
        match standing(&request, host, &self.state, self.corrected.unwrap_or(now)) {
            Standing::Asked if self.has_lost_majority() => {
                let why = self.late("read_barrier");
                self.send(host, Body::Refused(Refused { why }));
            }
            Standing::Asked => {}
            Standing::Admitted => self.send(host, Body::Admitted),
            Standing::Refused(why) => self.send(host, Body::Refused(Refused { why })),
            Standing::New => {
                let is_it = |asked: &Asked| matches!(asked.wanted, ChangeKind::Join(known, _) if known == host);
                let under_way = self.operation.iter().map(|operation| &operation.asked);
                let is_known = under_way.chain(&self.queue).any(is_it);
                if !is_known && self.queue.len() < QUEUE_MAX {
                    let wanted = ChangeKind::Join(host, Box::new(request));
                    self.want(wanted, format!("node {host} asks to join"), now);
                }
            }
        }
    }

    /// Whether half of the voters have been silent for longer than a restart takes.
    fn has_lost_majority(&self) -> bool {
        let voters = self.members.all_voters();
        let silent = self.silent(SILENT_TICKS).into_iter().filter_map(member_of);
        2 * silent.filter(|member| voters.contains(member)).count() >= voters.len()
    }

    /// The cluster itself wants something.
    fn want(&mut self, wanted: ChangeKind, description: String, now: WriteTime) {
        self.queue.push_back(Asked {
            wanted,
            description,
            at: now,
            asker: Asker::Cluster,
            patience: STEP_TICKS,
        });
    }

    /// Takes the next step of the cluster, if this member leads and no other step is under way.
    pub(super) fn lead(&mut self, now: WriteTime) {
        let is_step = |asked: &Asked| matches!(asked.wanted, ChangeKind::Step(_));
        let under_way = self.operation.iter().map(|operation| &operation.asked);
        if self.absent.is_some() || under_way.chain(&self.queue).any(is_step) {
            return;
        }
        let Some(status) = self.driver.status(self.group) else {
            return;
        };
        if status.role != Role::Leader {
            return;
        }
        let peers = status.peers.iter();
        let caught_up = peers.filter(|peer| {
            peer.is_active && peer.matched > 0 && peer.matched + LAG >= status.last_index
        });
        // One that has yet to join has no shards, and starts them with a newer state.
        let heard = self.others().filter(|host| {
            self.state.topology.is_normal(*host)
                && !self.peers.is_silent(*host, self.ticks, self.dead_ticks)
        });
        let facts = Facts {
            oldest_version: heard
                .map(|host| self.peers.oldest_version(host))
                .fold(self.oldest_version, Ord::min),
            members: &status.members,
            leader: status.member,
            caught_up: caught_up.map(|peer| peer.member).collect(),
            silent: self.silent(SILENT_TICKS),
            abandoned: self.silent(ABANDONED_TICKS),
        };
        match next(&self.state.topology, &facts) {
            None => {}
            Some(Step::Topology(step)) => {
                let description = format!("{step:?}");
                self.want(ChangeKind::Step(step), description, now);
            }
            Some(Step::Members(steps)) => {
                let change = MembersChange {
                    steps,
                    context: Bytes::new(),
                };
                // Refused while another one is under way; what comes next is found again at every tick.
                let changed = self.driver.change_members(self.group, change, time(1));
                tracing::debug!(?changed, "the members of the agreed log change");
            }
        }
    }

    /// The first answer to a node that joins.
    fn admitted(&mut self, from: HostId, group: GroupId) {
        self.group = group;
        self.pull_from(from, 0);
    }
}
