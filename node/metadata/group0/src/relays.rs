//! Chooses the relays of a large cluster, and with them the nodes that get this node's status.
//!
//! A node sends its status and its load to the relays, and the relays tell all nodes who is silent.
//! The leader is always a relay, so it decides by what it has heard itself. Voters also hear each
//! other, because none may count the vote of another that has lost entries.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, Uuid};
use node_cluster::{ClusterFeature, ClusterState, Topology};
use node_env::{ColdFromIter as _, ColdSort as _};

use crate::message::{Load, Status, Summary};
use crate::options::RelayOptions;
use crate::peers::{Peers, other_nodes};

/// After so many ticks without a leader, all nodes talk to each other. An election is shorter.
const LEADERLESS_TICKS: u64 = 50;

/// After so many ticks without a summary, a node asks all others for their statuses.
const SUMMARY_TICKS: u64 = 15;

/// A summary lists the nodes that have been silent for so many ticks, and so have missed a status.
const SILENT_TICKS: u64 = 8;

/// The most obstacles in a summary.
const OBSTACLES_MAX: usize = 16;

/// A node asks the leader again for a load that it has had for so many ticks.
const LOAD_TICKS: u64 = 600;

/// The most loads that one status asks for.
const WANTED_LOADS_MAX: usize = 32;

/// What this node sends, besides its status.
#[derive(Debug, Default)]
enum Role {
    /// The cluster is small, so all nodes send their statuses to all.
    #[default]
    Direct,
    /// It tells all nodes what it hears.
    Relay(Summary),
    /// It gets summaries, and asks the leader for these loads.
    Relayed(Vec<u128>),
    /// It lacks a leader or summaries, and asks all nodes for their statuses.
    Asking,
}

/// What group 0 knows of its leader and voters when it chooses the relays.
pub(crate) struct Leadership {
    /// The leader that Raft knows of, which may be down.
    pub(crate) leader: Option<HostId>,
    pub(crate) is_leader_up: bool,
    pub(crate) voters: BTreeSet<HostId>,
}

/// The relays, and this node's part beside them.
#[derive(Debug, Default)]
pub(crate) struct Relays {
    pub(crate) options: RelayOptions,
    /// A truncation or the beginning of CDC waits for the applied index of every node, which no summary has.
    pub(crate) awaits_all_nodes: bool,
    hosts: BTreeSet<HostId>,
    /// The nodes that this one hears itself: the relays, and on a voter the voters.
    direct: BTreeSet<HostId>,
    role: Role,
    leader: Option<HostId>,
    leader_tick: u64,
    summary_tick: Option<u64>,
    /// The last load of each member, with the tick at which it came.
    loads: BTreeMap<HostId, (u64, Load)>,
}

impl Relays {
    /// The relays; none while all nodes talk to each other.
    pub(crate) const fn hosts(&self) -> &BTreeSet<HostId> {
        &self.hosts
    }

    /// Chooses the relays and this node's role, before each periodic status.
    pub(crate) fn choose(
        &mut self,
        state: &ClusterState,
        raft: Leadership,
        peers: &Peers,
        obstacles: &[String],
        tick: u64,
    ) {
        let (topology, local) = (&*state.topology, state.local.host_id);
        let is_large = self.options.is_large(topology.present().count())
            && state.feature_enabled(ClusterFeature::Relays);
        if raft.is_leader_up {
            self.leader_tick = tick;
        }
        self.leader = raft.leader;
        self.loads.retain(|host, _| topology.is_member(*host));
        self.hosts.clear();
        if is_large && tick < self.leader_tick + LEADERLESS_TICKS {
            let voters = spread(topology, &raft.voters).into_iter();
            self.hosts
                .extend(voters.take(self.options.voters).chain(raft.leader));
        }
        self.direct.clone_from(&self.hosts);
        if raft.voters.contains(&local) {
            self.direct.extend(raft.voters);
        }
        self.role = if !is_large {
            Role::Direct
        } else if self.hosts.contains(&local) {
            let silent =
                other_nodes(state).filter(|host| peers.is_silent(*host, tick, SILENT_TICKS));
            let obstacles = obstacles.iter().take(OBSTACLES_MAX);
            Role::Relay(Summary {
                silent: silent
                    .map(|host| (host.0.as_u128(), peers.silent_ticks(host, tick)))
                    .collect(),
                obstacles: obstacles
                    .filter(|_| raft.leader == Some(local))
                    .cloned()
                    .collect(),
            })
        } else if self.has_summary(tick) && !self.hosts.is_empty() {
            Role::Relayed(self.wanted_loads(state, peers, tick))
        } else {
            Role::Asking
        };
    }

    fn has_summary(&self, tick: u64) -> bool {
        self.summary_tick
            .is_some_and(|at| tick < at + SUMMARY_TICKS)
    }

    /// Whether the choice cannot wait for the next periodic status. Reads of global indexes wait
    /// for a new leader to relay, and without summaries all nodes are down half a second later.
    pub(crate) fn is_outdated(&self, leader: Option<HostId>, tick: u64) -> bool {
        let lacks_summary = matches!(self.role, Role::Relayed(_)) && !self.has_summary(tick);
        !self.hosts.is_empty() && (leader != self.leader || lacks_summary)
    }

    /// The loads that this node lacks, and the oldest one that is due. So their traffic is constant.
    fn wanted_loads(&self, state: &ClusterState, peers: &Peers, tick: u64) -> Vec<u128> {
        let (mut lacking, mut due) = (Vec::new(), Vec::new());
        for host in peers.live_members(state, tick) {
            match self.loads.get(&host) {
                None => lacking.push(host),
                Some((at, _)) => due.extend((at + LOAD_TICKS <= tick).then_some((*at, host))),
            }
        }
        let oldest = due.into_iter().min().map(|(_, host)| host);
        let wanted = oldest.into_iter().chain(lacking).take(WANTED_LOADS_MAX);
        wanted.map(|host| host.0.as_u128()).collect()
    }

    /// Whether this node lacks the reports of most nodes, so that the leader tells it the obstacles.
    pub(crate) fn relies_on_leader(&self) -> bool {
        !self.hosts.is_empty() && !matches!(self.role, Role::Relay(_))
    }

    /// Whether a node gets this node's periodic status.
    pub(crate) fn gets_status(&self, host: HostId) -> bool {
        match self.role {
            Role::Direct | Role::Relay(_) | Role::Asking => true,
            Role::Relayed(_) => self.awaits_all_nodes || self.direct.contains(&host),
        }
    }

    /// Whether a node gets this node's load without asking.
    pub(crate) fn gets_load(&self, host: HostId) -> bool {
        self.hosts.is_empty() || self.hosts.contains(&host)
    }

    /// Adds to the periodic status for a node what this node's role has for it.
    pub(crate) fn extend_status(&self, host: HostId, status: &mut Status) {
        match &self.role {
            Role::Direct => {}
            Role::Relay(_) if self.hosts.contains(&host) => {}
            Role::Relay(summary) => {
                (status.progress, status.summary) = (None, Some(summary.clone()))
            }
            Role::Relayed(loads) => {
                status.wants_status = self.awaits_all_nodes;
                if self.leader == Some(host) {
                    status.wanted_loads.clone_from(loads);
                }
            }
            Role::Asking => status.wants_status = true,
        }
    }

    /// Notes in `peers` whom a relay has heard. Returns the obstacles, if they are the leader's.
    ///
    /// A relay takes no summary, so that two of them cannot keep a dead node up.
    pub(crate) fn on_summary(
        &mut self,
        (from, summary): (HostId, Summary),
        state: &ClusterState,
        peers: &mut Peers,
        tick: u64,
    ) -> Option<Vec<String>> {
        if !self.relies_on_leader() {
            return None;
        }
        self.summary_tick = Some(tick);
        let silent = BTreeMap::cold_from_iter(summary.silent);
        // A truncation must not wait for a node that only the relays reach.
        let relayed =
            other_nodes(state).filter(|host| !self.awaits_all_nodes && !self.direct.contains(host));
        for host in relayed {
            let ticks = silent.get(&host.0.as_u128()).copied().unwrap_or(Some(0));
            if let Some(heard) = ticks.and_then(|ticks| tick.checked_sub(ticks)) {
                peers.record_relayed(host, heard);
            }
        }
        let mut obstacles = summary.obstacles;
        obstacles.truncate(OBSTACLES_MAX);
        (self.leader == Some(from)).then_some(obstacles)
    }

    /// Keeps the load of a member, to pass it on as the leader.
    pub(crate) fn keep_load(&mut self, host: HostId, load: Load, tick: u64) {
        self.loads.insert(host, (tick, load));
    }

    /// The loads that a status asks for, as far as this node has them.
    pub(crate) fn loads_for(&self, status: &Status) -> impl Iterator<Item = (u128, Load)> {
        let wanted = status.wanted_loads.iter().take(WANTED_LOADS_MAX);
        wanted.filter_map(|id| {
            let (_, load) = self.loads.get(&HostId(Uuid::from_u128(*id)))?;
            Some((*id, load.clone()))
        })
    }
}

/// The voters in an order whose first ones are in different data centers and racks.
fn spread(topology: &Topology, voters: &BTreeSet<HostId>) -> Vec<HostId> {
    let (mut in_rack, mut in_center) = (BTreeMap::new(), BTreeMap::new());
    let mut ranked = Vec::new();
    for (host, node) in topology.present().filter(|(host, _)| voters.contains(host)) {
        let rank: &mut usize = in_rack.entry((&node.data_center, &node.rack)).or_default();
        *rank += 1;
        ranked.push((*rank, host, &node.data_center));
    }
    ranked.cold_sort();
    let mut hosts = Vec::new();
    for (rack_rank, host, center) in ranked {
        let rank: &mut usize = in_center.entry(center).or_default();
        *rank += 1;
        hosts.push((*rank, rack_rank, host));
    }
    hosts.cold_sort();
    hosts.into_iter().map(|(.., host)| host).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::peers::DOWN_TICKS;
    use crate::status::STATUS_TICKS;

    #[test]
    fn a_new_leader_and_missing_summaries_do_not_wait_for_the_next_status() {
        let [old, new] = [1, 2].map(|id| HostId(Uuid::from_u128(id)));
        assert!(!Relays::default().is_outdated(Some(new), 100));
        let relays = Relays {
            hosts: BTreeSet::from([old]),
            role: Role::Relayed(Vec::new()),
            leader: Some(old),
            summary_tick: Some(100),
            ..Relays::default()
        };
        assert!(!relays.is_outdated(Some(old), 100 + 2 * STATUS_TICKS));
        assert!(relays.is_outdated(Some(new), 100));
        assert!(relays.is_outdated(Some(old), 100 + DOWN_TICKS - STATUS_TICKS));
    }
}
