//! A plan in the making: its limits, the tablets that it has dealt with, and what must wait.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, TableId, Token};
use node_cluster::{TabletReplica, Topology};

use super::homes::{has_replica, is_home};
use super::load::{BalancerInput, Usage};
use super::rates::Rates;
use super::shard_choice::{ReplicaCounts, ShardChoice};
use super::view::{TableView, TabletView};
use crate::balance::moves_between_shards;
use crate::plan::{Action, Plan, ReplicaChange, TabletChange};

/// The whole cluster may have so many transitions for each shard, within these bounds.
const SHARD_TRANSITIONS: usize = 2;
const TRANSITIONS_MIN: usize = 256;
const TRANSITIONS_MAX: usize = 8_192;

/// One plan has as many actions, but no more than this. Like the next limit, it must fit into a
/// command.
const ACTIONS_MAX: usize = 1_024;

/// The tokens of all splits and merges.
const TOKENS_MAX: usize = 2_000;

/// Why a transition cannot begin, other than that streams are busy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Obstacle {
    Down,
    DiskFull,
    NoSuccessor,
    CancelledRemoval,
}

pub(super) struct Planner<'a> {
    pub(super) input: BalancerInput<'a>,
    pub(super) topology: &'a Topology,
    pub(super) usage: Usage,
    pub(super) rates: Rates,
    /// Whether tablets of tables that are not small are on their way home or to their replication, so that loads will change.
    pub(super) is_settling: bool,
    /// Whether the transitions that begin now do without the replicas that are marked out.
    pub(super) is_healing: bool,
    /// The tablets of all tables.
    pub(super) tablet_count: usize,
    pub(super) undrainable: BTreeMap<HostId, String>,
    actions: Vec<Action>,
    claimed: BTreeSet<(TableId, Token)>,
    transitions: usize,
    transitions_max: usize,
    tokens: usize,
    counts: ReplicaCounts,
    /// How many tablets wait, and for which nodes.
    waiting: BTreeMap<Obstacle, (usize, BTreeSet<HostId>)>,
}

fn transitions_max(topology: &Topology) -> usize {
    let nodes = topology.present();
    let shards: usize = nodes.map(|(_, node)| node.shards as usize).sum();
    (SHARD_TRANSITIONS * shards).clamp(TRANSITIONS_MIN, TRANSITIONS_MAX)
}

impl<'a> Planner<'a> {
    pub(super) fn new(input: BalancerInput<'a>, tables: &[TableView<'_>]) -> Self {
        let usage = Usage::new(&input);
        let mut planner = Self {
            input,
            topology: &input.state.topology,
            rates: Rates::new(&input, &usage, tables),
            usage,
            is_settling: false,
            is_healing: false,
            tablet_count: tables.iter().map(|table| table.map.tablets().len()).sum(),
            undrainable: BTreeMap::new(),
            actions: Vec::new(),
            claimed: BTreeSet::new(),
            transitions: 0,
            transitions_max: transitions_max(&input.state.topology),
            tokens: 0,
            counts: ReplicaCounts::default(),
            waiting: BTreeMap::new(),
        };
        for tables in tables.chunk_by(|a, b| std::ptr::eq(a.keyspace, b.keyspace)) {
            let bytes: f64 = tables.iter().map(|table| table.bytes as f64).sum();
            let first = tables.first().into_iter();
            for domain in first.flat_map(|table| &table.keyspace.rules.domains) {
                planner.usage.share_out(domain, bytes);
            }
        }
        for view in tables.iter().flat_map(TableView::tablets) {
            if view.bytes > 0 {
                for replica in view.replicas() {
                    planner.usage.add(*replica, view.bytes);
                }
            }
            if view.tablet.transition.is_some() {
                planner.count_transition(view);
            }
        }
        planner
    }

    fn count_transition(&mut self, view: TabletView<'_>) {
        let streams = view.tablet.stream_plan(self.topology);
        let on = |hosts: &[HostId]| {
            let replica = |host: &HostId| view.tablet.all_replicas().find(|one| one.host == *host);
            Vec::from_iter(hosts.iter().filter_map(replica).copied())
        };
        self.transitions += 1;
        self.usage
            .take_slots(&on(&streams.sources), &on(&streams.receivers), view.bytes);
        if let Some(pending) = view.tablet.pending_replica() {
            self.usage.reserve_space(pending.host, view.bytes);
            let home = view.home();
            self.is_settling |= !view.table.is_small
                && home.contains(&pending.host)
                && !is_home(view.replicas(), home);
        }
    }

    /// Whether a tablet is neither in transition, nor frozen for a merge, nor dealt with.
    pub(super) fn is_free(&self, view: TabletView<'_>) -> bool {
        view.tablet.transition.is_none()
            && view.tablet.merge().is_none()
            && !self.claimed.contains(&(view.table.table.id, view.last()))
    }

    /// Keeps later rules off a tablet.
    pub(super) fn claim(&mut self, view: TabletView<'_>) {
        self.claimed.insert((view.table.table.id, view.last()));
    }

    pub(super) fn actions_left(&self) -> usize {
        let actions_max = self.transitions_max.min(ACTIONS_MAX);
        actions_max.saturating_sub(self.actions.len())
    }

    pub(super) fn can_act(&self) -> bool {
        self.actions_left() > 0
    }

    pub(super) fn can_begin(&self) -> bool {
        self.can_act() && self.transitions < self.transitions_max
    }

    /// How many tokens a split or merge may have.
    pub(super) fn tokens_left(&self) -> usize {
        if self.can_act() {
            TOKENS_MAX - self.tokens
        } else {
            0
        }
    }

    pub(super) fn name(&self, host: HostId) -> String {
        self.topology.format_addresses([host]).unwrap_or_default()
    }

    /// Notes that a tablet waits for some nodes, if there are any.
    pub(super) fn wait(&mut self, obstacle: Obstacle, hosts: &[HostId]) {
        if !hosts.is_empty() {
            let (tablets, all) = self.waiting.entry(obstacle).or_default();
            *tablets += 1;
            all.extend(hosts);
        }
    }

    /// Whether a node is down, or has returned and not marked itself in yet.
    pub(super) fn is_down(&self, host: HostId) -> bool {
        self.input.down.contains(&host) || self.topology.is_out(host)
    }

    /// What keeps a node from receiving a tablet.
    pub(super) fn obstacle(&self, host: HostId, bytes: u64) -> Option<Obstacle> {
        if self.is_down(host) {
            Some(Obstacle::Down)
        } else {
            (!self.usage.can_store(host, bytes)).then_some(Obstacle::DiskFull)
        }
    }

    /// Notes that a tablet waits because none of these nodes can receive it.
    pub(super) fn wait_for_receivers(&mut self, hosts: &[HostId]) {
        let (down, full): (Vec<_>, Vec<_>) = hosts.iter().partition(|host| self.is_down(**host));
        self.wait(Obstacle::Down, &down);
        self.wait(Obstacle::DiskFull, &full);
    }

    /// The loads of all shards, for choosing among them.
    pub(super) fn shards(&self) -> ShardChoice<'_> {
        ShardChoice {
            topology: self.topology,
            usage: &self.usage,
            rates: &self.rates,
            counts: &self.counts,
        }
    }

    /// Lets [`Planner::shards`] know how many replicas of a table each shard has.
    pub(super) fn count_replicas(&mut self, table: &TableView<'_>) {
        self.counts.include(table, &self.usage);
    }

    fn arrival(
        &mut self,
        view: TabletView<'_>,
        host: HostId,
        others: &[TabletReplica],
    ) -> TabletReplica {
        self.count_replicas(view.table);
        self.shards().arrival(view, host, others)
    }

    /// Begins a transition that takes the replica of `from` away and gives one to `to`, which has no [`Planner::obstacle`].
    /// Returns whether it did; not if a replica is down or streams are busy.
    pub(super) fn begin(
        &mut self,
        view: TabletView<'_>,
        from: Option<HostId>,
        to: Option<HostId>,
        reason: impl FnOnce(&Self) -> String,
    ) -> bool {
        let old = view.replicas();
        let live = Vec::from_iter(
            old.iter()
                .copied()
                .filter(|one| !self.topology.is_excluded(one.host))
                .filter(|one| !(self.is_healing && self.topology.is_out(one.host))),
        );
        let down = Vec::from_iter(
            live.iter()
                .map(|one| one.host)
                .filter(|host| self.is_down(*host)),
        );
        if !down.is_empty() {
            self.wait(Obstacle::Down, &down);
            return false;
        }
        self.is_settling |= !view.table.is_small;
        // As in `Tablet::stream_plan`.
        let (leaving, staying): (Vec<_>, Vec<_>) =
            live.into_iter().partition(|one| Some(one.host) == from);
        let sources = if leaving.is_empty() && to.is_some() {
            &staying
        } else {
            &leaving
        };
        if !self.can_begin() || !self.usage.can_send(sources, view.bytes) {
            return false;
        }
        let arriving = to.map(|host| self.arrival(view, host, &staying));
        let receivers = if arriving.is_some() || sources.is_empty() {
            arriving.as_slice()
        } else {
            &staying
        };
        if !self.usage.can_receive(receivers, view.bytes) {
            return false;
        }
        self.usage.take_slots(sources, receivers, view.bytes);
        if let Some(host) = to {
            self.usage.reserve_space(host, view.bytes);
        }
        // A successor takes the position of the replica that leaves.
        let kept = old.iter().filter_map(|one| {
            if Some(one.host) == from {
                arriving
            } else {
                Some(*one)
            }
        });
        let new = kept.chain(arriving.filter(|_| from.is_none())).collect();
        self.transitions += 1;
        let reason = reason(self);
        self.change(view, new, TabletChange::Transition, &reason);
        true
    }

    /// Whether a replica of a tablet may change its shard now. A member of a Raft group stops for
    /// that, so the group needs all others.
    pub(super) fn can_reassign(&self, view: TabletView<'_>) -> bool {
        let is_up =
            |one: &TabletReplica| !self.is_down(one.host) && !self.topology.is_excluded(one.host);
        let map = view.table.map;
        moves_between_shards(self.input.state, map)
            && (!map.is_strongly_consistent() || view.replicas().iter().all(is_up))
    }

    /// Changes the shards of a tablet at once, which [`Planner::can_reassign`] must allow. `to` has
    /// its nodes in their present order. In a Raft group, only the first replica that differs moves.
    pub(super) fn reassign(
        &mut self,
        view: TabletView<'_>,
        mut to: Vec<TabletReplica>,
        reason: &str,
    ) {
        assert!(
            self.can_reassign(view),
            "a tablet must keep its shards: {reason}"
        );
        if view.table.map.is_strongly_consistent() {
            let pairs = to.iter_mut().zip(view.replicas());
            for (new, old) in pairs.filter(|(new, old)| **new != **old).skip(1) {
                assert_eq!(new.host, old.host, "the replicas have changed their order");
                new.shard = old.shard;
            }
        }
        self.change(view, to, TabletChange::Reassign, reason);
    }

    /// Gives a tablet that has lost all replicas new, empty ones at its home.
    pub(super) fn recreate(&mut self, view: TabletView<'_>) {
        // A node that is marked out may still have rows of it from before.
        let topology = self.topology;
        let hosts = view.home().iter().filter(|host| !topology.is_out(**host));
        let mut to = Vec::new();
        for host in hosts {
            let replica = self.arrival(view, *host, &to);
            to.push(replica);
        }
        if to.is_empty() {
            return self.wait(Obstacle::Down, view.home());
        }
        debug_assert!(to.iter().all(|one| !has_replica(view.replicas(), one.host)));
        let lost = self
            .topology
            .format_addresses(view.replicas().iter().map(|one| one.host));
        self.change(
            view,
            to,
            TabletChange::Reassign,
            &format!("all replicas are lost ({})", lost.unwrap_or_default()),
        );
    }

    fn change(
        &mut self,
        view: TabletView<'_>,
        to: Vec<TabletReplica>,
        kind: fn(ReplicaChange) -> TabletChange,
        reason: &str,
    ) {
        let (table, from) = (view.table.table.id, view.replicas());
        for replica in from {
            self.usage.remove(*replica, view.bytes);
        }
        for replica in &to {
            self.usage.add(*replica, view.bytes);
        }
        self.rates.change(view, &to);
        self.counts.change(view, &to, &self.usage);
        self.claim(view);
        self.actions.push(Action {
            table,
            change: kind(ReplicaChange {
                last_token: view.last(),
                from: from.to_vec(),
                to,
            }),
            reason: reason.into(),
        });
    }

    /// Splits or merges claimed tablets at some tokens, if there are any; at most [`Planner::tokens_left`].
    pub(super) fn resize(
        &mut self,
        table: &TableView<'_>,
        kind: fn(Vec<Token>) -> TabletChange,
        tokens: Vec<Token>,
        reason: &str,
    ) {
        if !tokens.is_empty() {
            self.tokens += tokens.len();
            self.actions.push(Action {
                table: table.table.id,
                change: kind(tokens),
                reason: reason.into(),
            });
        }
    }

    pub(super) fn finish(self) -> Plan {
        let waiting = self
            .waiting
            .into_iter()
            .map(|(obstacle, (tablets, hosts))| {
                let subject = if tablets == 1 {
                    "1 tablet waits".to_owned()
                } else {
                    format!("{tablets} tablets wait")
                };
                let object = match obstacle {
                    Obstacle::Down => "nodes that are down",
                    Obstacle::DiskFull => "disk space",
                    Obstacle::NoSuccessor => "a node to take the place of excluded ones",
                    Obstacle::CancelledRemoval => {
                        "`nodetool removenode` to be repeated for nodes whose removal was cancelled"
                    }
                };
                let nodes = if obstacle == Obstacle::CancelledRemoval {
                    // That command takes host IDs, and `nodetool status` no longer shows them.
                    Vec::from_iter(hosts.iter().map(HostId::to_string)).join(", ")
                } else {
                    self.topology.format_addresses(hosts).unwrap_or_default()
                };
                format!("{subject} for {object} ({nodes})")
            });
        Plan {
            actions: self.actions,
            waiting: waiting.collect(),
            undrainable: self.undrainable.into_iter().collect(),
        }
    }
}
