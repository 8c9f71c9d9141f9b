//! The health of the cluster as one node sees it: who is down, and whether the Raft log has a quorum and a leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_types::HostId;
use node_env::{Metric, metrics};

use super::shedding::Shed;
use super::words;
use crate::context::MonitorContext;

/// A write of a log, or a response of a shard, that takes longer counts as stalled.
pub(super) const STALL: Duration = Duration::from_secs(5);

/// Something that is wrong with the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fault {
    NodeDown(HostId),
    NoQuorum,
    NoLeader,
    Stalled,
    ShardStalled,
    Shedding,
}

/// Whether a node answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Presence {
    Up,
    /// It has had no time to say anything since this node knows of it.
    Unknown,
    Down,
}

/// A node of the cluster, this one included.
#[derive(Clone, Debug)]
pub(super) struct Member {
    /// The address of the node, or else its ID.
    pub(super) name: String,
    pub(super) presence: Presence,
    pub(super) is_in_local_data_center: bool,
    pub(super) is_excluded: bool,
    /// Since its last heartbeat, or else since this node started; `None` if it says that it stops.
    silence: Option<Duration>,
}

/// The cluster at one moment.
#[derive(Clone, Debug)]
pub struct ClusterHealth {
    pub(super) members: BTreeMap<HostId, Member>,
    /// The voters; two sets while they change, and a quorum is a majority of each.
    pub(super) voters: Vec<BTreeSet<HostId>>,
    /// As Raft knows it, or nil.
    pub(super) leader: HostId,
    /// Whether there has been no leader for longer than an election takes.
    pub(super) is_election_overdue: bool,
    /// Whether this node's Raft log waits for its disk.
    is_stalled: bool,
    has_stalled_shard: bool,
    /// What this node has shed lately. That does not impair it, because without it the others would have more load.
    shed: Shed,
}

impl ClusterHealth {
    pub(super) fn of(node: &MonitorContext, is_election_overdue: bool, shed: Shed) -> Self {
        let (state, down, reports) = (
            node.published.load(),
            node.liveness.down.load(),
            node.liveness.reports.load(),
        );
        let (now, heard) = (node.env.clock.monotonic(), node.liveness.last_heard.load());
        let members = state.topology.present().map(|(host, member)| {
            let presence = if down.contains(&host) {
                Presence::Down
            } else if host == state.local.host_id || reports.contains_key(&host) {
                Presence::Up
            } else {
                Presence::Unknown
            };
            let address = member
                .addresses
                .map(|addresses| addresses.internal.to_string());
            let is_stopping = reports.get(&host).is_some_and(|report| report.is_stopping);
            let heard = heard.get(&host).copied().unwrap_or(node.started);
            let member = Member {
                name: address.unwrap_or_else(|| host.to_string()),
                presence,
                is_in_local_data_center: member.data_center == state.local.data_center,
                is_excluded: member.is_excluded,
                silence: (!is_stopping).then(|| now.saturating_sub(heard)),
            };
            (host, member)
        });
        let writing_since = *node.group0.writing_since().load();
        Self {
            is_stalled: writing_since.is_some_and(|since| now.saturating_sub(since) >= STALL),
            has_stalled_shard: *node.has_stalled_shard.load(),
            shed,
            members: members.collect(),
            voters: state.voters(),
            leader: node.group0.leader(),
            is_election_overdue,
        }
    }

    fn presence(&self, host: HostId) -> Presence {
        self.members
            .get(&host)
            .map_or(Presence::Down, |member| member.presence)
    }

    /// The first set of voters of which no majority counts.
    fn without_majority(&self, counts: impl Fn(Presence) -> bool) -> Option<&BTreeSet<HostId>> {
        self.voters.iter().find(|voters| {
            let counted = voters.iter().filter(|voter| counts(self.presence(**voter)));
            2 * counted.count() <= voters.len()
        })
    }

    /// Whether most voters of the Raft log are not down.
    #[must_use]
    pub fn has_quorum(&self) -> bool {
        self.without_majority(|voter| voter != Presence::Down)
            .is_none()
    }

    /// Whether the Raft log has a leader that can commit.
    #[must_use]
    pub fn has_leader(&self) -> bool {
        self.has_quorum() && self.presence(self.leader) != Presence::Down
    }

    /// Whether changes of schema and roles fail, or writes to a shard of this node.
    #[must_use]
    pub fn is_impaired(&self) -> bool {
        self.is_stalled
            || self.has_stalled_shard
            || !self.has_quorum()
            || (self.is_election_overdue && !self.has_leader())
    }

    /// Whether this node is in a minority, so that clients are better off elsewhere.
    ///
    /// Reads and writes need no Raft quorum, so its loss is not enough: one death takes it from a cluster of two, and the
    /// death of one data center from another that still serves LOCAL_QUORUM.
    #[must_use]
    pub fn is_isolated(&self) -> bool {
        let is_up = |member: &&Member| member.presence == Presence::Up;
        let missing = self.members.len() - self.members.values().filter(is_up).count();
        let local = self
            .members
            .values()
            .filter(|member| member.is_in_local_data_center);
        missing > 1
            && self
                .without_majority(|voter| voter == Presence::Up)
                .is_some()
            && 2 * local.clone().filter(is_up).count() <= local.count()
    }

    /// What is wrong now, an election under way included.
    pub(super) fn faults(&self) -> BTreeMap<Fault, String> {
        let mut faults = BTreeMap::new();
        for (host, member) in &self.members {
            if member.presence == Presence::Down {
                let text = format!("Node {} is down (host id {host})", member.name);
                faults.insert(Fault::NodeDown(*host), text);
            }
        }
        if let Some(voters) = self.without_majority(|voter| voter != Presence::Down) {
            let down = voters
                .iter()
                .filter(|voter| self.presence(**voter) == Presence::Down);
            let down = Vec::from_iter(down.map(|voter| self.name(*voter)));
            let text = format!(
                "The Raft log has no quorum, so schema and roles cannot change: {} of {} voters are down ({}); start them, or if they are gone for good, run `messina nodetool recover`",
                down.len(),
                voters.len(),
                down.join(", ")
            );
            faults.insert(Fault::NoQuorum, text);
        }
        if self.is_stalled {
            let text = "A write to the Raft log is stalled, so this node cannot apply schema or role changes: check the disks and their free space, and see the log";
            faults.insert(Fault::Stalled, text.to_owned());
        }
        if self.has_stalled_shard {
            let text = "A shard or its commit log is stalled, so it acknowledges no writes: check the disks and the load of this node";
            faults.insert(Fault::ShardStalled, text.to_owned());
        }
        if let Some(text) = self.shed.problem() {
            faults.insert(Fault::Shedding, text);
        }
        if !self.has_leader() {
            let text = "The Raft log has no leader, so schema and roles cannot change";
            faults.insert(Fault::NoLeader, text.to_owned());
        }
        faults
    }

    pub(super) fn name(&self, host: HostId) -> String {
        let member = self.members.get(&host);
        member.map_or_else(|| host.to_string(), |member| member.name.clone())
    }

    /// What needs attention, each in a sentence without a full stop.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let mut faults = self.faults();
        if !self.is_impaired() {
            faults.remove(&Fault::NoLeader);
        }
        let with_remedy = |(fault, text): (Fault, String)| match fault {
            Fault::NodeDown(host) => {
                let member = self.members.get(&host);
                let is_excluded = member.is_some_and(|member| member.is_excluded);
                let how = match member.and_then(|member| member.silence) {
                    Some(silence) => format!("silent for {}", words::duration(silence)),
                    None => "drained or told to stop".to_owned(),
                };
                let first = if is_excluded {
                    "it can never come back, so"
                } else {
                    "restart it; if it is lost,"
                };
                format!(
                    "{text}, and has been {how}: {first} replace it with `--replace-node-first-boot`, or run `messina nodetool removenode`"
                )
            }
            Fault::NoQuorum
            | Fault::NoLeader
            | Fault::Stalled
            | Fault::ShardStalled
            | Fault::Shedding => text,
        };
        faults.into_iter().map(with_remedy).collect()
    }

    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let members = self.members.values();
        let down = members
            .filter(|member| member.presence == Presence::Down)
            .count();
        metrics! {
            /// Nodes that this node sees as up, including itself.
            Gauge "messina_nodes_up" = self.members.len() - down,
            /// Nodes that are shutting down or have sent no heartbeat for 2 seconds.
            Gauge "messina_nodes_down" = down,
            /// 1 if a majority of the Raft voters is up.
            Gauge "messina_raft_has_quorum" = self.has_quorum(),
            /// 1 if Raft group 0 has a leader; 0 otherwise, including during an election.
            Gauge "messina_raft_has_leader" = self.has_leader(),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use cql_types::Uuid;

    use super::*;

    /// A word for each node: `+` up, `-` down or `?` unheard; `v` votes, `l` leads, `r` is in another data center.
    pub(in crate::health) fn cluster(nodes: &str) -> ClusterHealth {
        let nodes = (1..).zip(nodes.split(' '));
        let nodes = Vec::from_iter(
            nodes.map(|(number, word)| (HostId(Uuid::from_u128(number)), number, word)),
        );
        let with = |mark| {
            nodes
                .iter()
                .filter(move |(_, _, word)| word.contains(mark))
                .map(|(host, ..)| *host)
        };
        let members = nodes.iter().map(|(host, number, word)| {
            let member = Member {
                name: format!("n{number}"),
                presence: match word.chars().next() {
                    Some('+') => Presence::Up,
                    Some('-') => Presence::Down,
                    _ => Presence::Unknown,
                },
                is_in_local_data_center: !word.contains('r'),
                is_excluded: false,
                silence: None,
            };
            (*host, member)
        });
        ClusterHealth {
            members: members.collect(),
            voters: vec![with('v').collect()],
            leader: with('l').next().unwrap_or_default(),
            is_election_overdue: false,
            is_stalled: false,
            has_stalled_shard: false,
            shed: Shed::default(),
        }
    }

    #[test]
    fn only_a_minority_is_out_of_service() {
        // Quorum, leader, isolated.
        for (nodes, expected) in [
            ("+vl", (true, true, false)),
            ("+v +vl -v", (true, true, false)),
            ("+v +v -vl", (true, false, false)),
            ("+vl -v -v", (false, false, true)),
            ("+v ?v ?v", (true, false, true)),
            ("+ -vl", (false, false, false)),
            ("+v +vl +v -v -v", (true, true, false)),
            ("+ +v -v -vl", (false, false, true)),
            ("+v +v + -vr -vr -vlr", (false, false, false)),
        ] {
            let health = cluster(nodes);
            let found = (
                health.has_quorum(),
                health.has_leader(),
                health.is_isolated(),
            );
            assert_eq!(found, expected, "{nodes}");
        }
    }

    #[test]
    fn a_change_of_voters_needs_both_majorities() {
        let mut health = cluster("+vl +v -v - -");
        assert!(health.has_quorum());
        health.voters.extend(cluster("+v + - -v -v").voters);
        assert!(!health.has_quorum());
    }

    #[test]
    fn an_election_is_a_problem_once_it_is_overdue() {
        let mut health = cluster("+v +v +v");
        assert!(health.problems().is_empty() && !health.is_impaired());
        health.is_election_overdue = true;
        assert!(health.problems().concat().contains("no leader") && health.is_impaired());
    }
}
