//! Which faults of the cluster are worth a line of the log: one when a fault has lasted, and one when it is over. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::HostId;

use super::cluster::{ClusterHealth, Fault, Presence};

/// A process that was paused finds all others silent, until their next heartbeat.
const SILENCE_DELAY: Duration = Duration::from_secs(1);

/// An election takes one to two seconds, and a split vote as much again.
const ELECTION_DELAY: Duration = Duration::from_secs(5);

/// For a node that was never heard: nodes that are started together do not come up together.
const START_DELAY: Duration = Duration::from_secs(10);

/// A line for the log.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Event {
    Raised(String),
    Cleared(String),
}

struct Alarm {
    since: Duration,
    is_raised: bool,
}

/// The faults that there are, and since when.
#[derive(Default)]
pub(super) struct Alarms {
    alarms: BTreeMap<Fault, Alarm>,
    /// Until when the silence of each node is no news.
    expected_until: BTreeMap<HostId, Duration>,
}

impl Alarms {
    /// Takes a look at the cluster; `now` never goes back.
    pub(super) fn observe(&mut self, health: &ClusterHealth, now: Duration) -> Vec<Event> {
        self.expected_until
            .retain(|host, _| health.members.contains_key(host));
        for (host, member) in &health.members {
            let until = self
                .expected_until
                .entry(*host)
                .or_insert(now + START_DELAY);
            if member.presence == Presence::Up {
                *until = Duration::ZERO;
            }
        }
        let is_expected = |host: &HostId| {
            self.expected_until
                .get(host)
                .is_some_and(|until| now < *until)
        };
        let faults = health.faults();
        let mut events = Vec::new();
        self.alarms.retain(|fault, alarm| {
            let lasts = faults.contains_key(fault);
            if alarm.is_raised && !lasts {
                events.push(Event::Cleared(match fault {
                    Fault::NodeDown(host) if !health.members.contains_key(host) => {
                        format!("The node with host id {host} has left the cluster")
                    }
                    Fault::NodeDown(host) => {
                        format!("Node {} is up again (host id {host})", health.name(*host))
                    }
                    Fault::NoQuorum => "The Raft log has a quorum again".to_owned(),
                    Fault::Stalled => "Writes to the Raft log have resumed".to_owned(),
                    Fault::ShardStalled => "All shards acknowledge writes again".to_owned(),
                    Fault::Shedding => "This node no longer sheds requests".to_owned(),
                    Fault::NoLeader => format!(
                        "The Raft log has a leader again: {}",
                        health.name(health.leader)
                    ),
                }));
            }
            lasts
        });
        let voter_is_expected = health.voters.iter().flatten().any(is_expected);
        for (fault, text) in faults {
            let (delay, is_excused) = match &fault {
                Fault::NodeDown(host) => (SILENCE_DELAY, is_expected(host)),
                Fault::NoQuorum => (SILENCE_DELAY, voter_is_expected),
                Fault::NoLeader => (ELECTION_DELAY, voter_is_expected),
                Fault::Stalled | Fault::ShardStalled | Fault::Shedding => (Duration::ZERO, false),
            };
            let alarm = self.alarms.entry(fault).or_insert(Alarm {
                since: now,
                is_raised: false,
            });
            if is_excused {
                alarm.since = now;
            } else if !alarm.is_raised && now - alarm.since >= delay {
                alarm.is_raised = true;
                events.push(Event::Raised(text));
            }
        }
        events
    }

    /// Whether there has been no leader for longer than an election takes.
    pub(super) fn is_election_overdue(&self) -> bool {
        self.alarms
            .get(&Fault::NoLeader)
            .is_some_and(|alarm| alarm.is_raised)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::cluster::tests::cluster;

    /// The log of a node whose cluster is each of these for so many seconds.
    fn log(stages: &[(&str, u64)]) -> Vec<String> {
        let mut alarms = Alarms::default();
        let seconds = stages
            .iter()
            .flat_map(|(nodes, seconds)| (0..*seconds).map(move |_| nodes));
        let events = (0..)
            .zip(seconds)
            .flat_map(|(now, nodes)| alarms.observe(&cluster(nodes), Duration::from_secs(now)));
        let lines = events.map(|event| match event {
            Event::Raised(text) => format!("WARN {text}"),
            Event::Cleared(text) => format!("INFO {text}"),
        });
        lines
            .map(|line| line.split([',', '(']).next().unwrap().trim().to_owned())
            .collect()
    }

    #[test]
    fn a_start_an_election_and_a_pause_raise_no_alarm() {
        let well = ("+v +vl +v", 5);
        let start = [("+v ?v ?v", 2), ("+v -v -v", 6), ("+v +v +v", 3), well];
        assert_eq!(log(&start), [""; 0]);
        assert_eq!(
            log(&[well, ("+v +v +v", 4), well, ("+v -vl -v", 1), well]),
            [""; 0]
        );
    }

    #[test]
    fn each_fault_is_logged_once_and_so_is_its_end() {
        let stages = [
            ("+v +vl +v", 1),
            ("+v +vl -v", 30),
            ("+v -v -v", 30),
            ("+v +v -v", 2),
            ("+vl +v -v", 30),
        ];
        let expected = [
            "WARN Node n3 is down",
            "WARN Node n2 is down",
            "WARN The Raft log has no quorum",
            "WARN The Raft log has no leader",
            "INFO Node n2 is up again",
            "INFO The Raft log has a quorum again",
            "INFO The Raft log has a leader again: n1",
        ];
        assert_eq!(log(&stages), expected);
    }

    #[test]
    fn a_node_that_never_comes_is_missed() {
        assert_eq!(log(&[("+v +vl -v", 30)]), ["WARN Node n3 is down"]);
    }
}
