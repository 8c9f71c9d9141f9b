//! How nodes tell each other the time, and what operators are told of the differences.
//!
//! A heartbeat that is sent as a call is answered with the time. The round trip bounds the moment of that reading, so neither
//! latency nor a pause looks like a wrong clock. Older versions answer with nothing; their time is that of their hello.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use cql_types::HostId;
use node_cluster::Topology;
use node_env::{ClockStatus, NodeClock, PeerClock};
use node_rpc::{Hello, body};
use serde::{Deserialize, Serialize};

use crate::LOGGER;

/// How old a hello may be when the first message of its connection is read.
const HELLO_AGE: Duration = Duration::from_secs(3);

/// The response to a heartbeat.
#[derive(Debug, Serialize, Deserialize)]
struct Time {
    time: i64,
    jump: i64,
    /// The place in [`STATUSES`].
    #[serde(rename = "standing")]
    status: usize,
}

const STATUSES: [ClockStatus; 4] = [
    ClockStatus::Outvoted,
    ClockStatus::Unchecked,
    ClockStatus::Confirmed,
    ClockStatus::Agreed,
];

/// What this node responds to a heartbeat.
pub fn encode_time(clock: &NodeClock) -> Bytes {
    let status = clock.status();
    let time = Time {
        time: clock.newest_time().0,
        jump: clock.jump(),
        status: STATUSES.partition_point(|worse| *worse < status),
    };
    body::to_bytes(&time).into()
}

/// The reading in the response to a heartbeat.
pub(crate) fn decode_time(
    response: &[u8],
    sent: Duration,
    received: Duration,
) -> Option<PeerClock> {
    let remote: Time = body::from_bytes(response).ok()?;
    Some(PeerClock {
        time: remote.time,
        jump: remote.jump,
        status: *STATUSES.get(remote.status)?,
        sent,
        received,
    })
}

/// The incarnation and the time in the newest hello of each node.
#[derive(Default)]
pub struct Hellos(RefCell<BTreeMap<HostId, (u64, PeerClock)>>);

impl Hellos {
    pub(crate) fn reading(&self, host: HostId) -> Option<PeerClock> {
        self.0.borrow().get(&host).map(|(_, reading)| *reading)
    }

    /// Notes the hello of a connection with its first message, which follows it at once.
    pub fn note(&self, hello: &Hello, topology: &Topology, now: Duration) {
        let mut hellos = self.0.borrow_mut();
        // A node may have several connections, and every message brings the hello of its own.
        let is_new = hellos
            .get(&hello.host_id)
            .is_none_or(|(incarnation, known)| {
                *incarnation != hello.incarnation || hello.time > known.time
            });
        if is_new {
            topology.evict_unknown_peers(&mut hellos);
            let reading = PeerClock {
                time: hello.time,
                jump: 0,
                // It never yields, so this node has to.
                status: ClockStatus::Agreed,
                sent: now.saturating_sub(HELLO_AGE),
                received: now,
            };
            hellos.insert(hello.host_id, (hello.incarnation, reading));
        }
    }
}

/// What the status says of the clocks.
pub fn clock_problems(clock: &NodeClock, skews: &BTreeMap<IpAddr, i64>) -> Vec<String> {
    let own = if clock.is_outvoted() {
        Some(
            "The clock of this node is out of sync with the other nodes: it coordinates no requests \
             until the clocks are synchronised",
        )
    } else if !clock.is_checked() {
        Some(
            "The clock has not been checked against another node: tombstone purging is paused until a \
             peer responds or POST /messina/clock confirms the time",
        )
    } else {
        None
    };
    let others = skews
        .iter()
        .filter_map(|(node, skew)| skew_problem(*node, *skew));
    own.map(str::to_owned).into_iter().chain(others).collect()
}

/// What an operator is told of a node whose clock is so far behind this node's; `None` if the two agree.
fn skew_problem(node: IpAddr, skew: i64) -> Option<String> {
    let seconds = skew.unsigned_abs() / 1_000_000;
    let side = if skew > 0 { "behind" } else { "ahead of" };
    (!NodeClock::is_tolerable(skew)).then(|| {
        format!("The clock of node {node} is {seconds} s {side} that of this node: synchronise the clocks")
    })
}

/// Logs each node once when its clock begins to differ, and once when that ends. `warned` are those in between.
pub(crate) fn log_changes(skews: &BTreeMap<IpAddr, i64>, warned: &mut BTreeSet<IpAddr>) {
    warned.retain(|node| skews.contains_key(node));
    for (&node, &skew) in skews {
        match skew_problem(node, skew) {
            Some(problem) if warned.insert(node) => tracing::warn!(target: LOGGER, "{problem}"),
            // Not at the limit, where each reading could change it.
            None if NodeClock::is_tolerable(skew.saturating_mul(2)) && warned.remove(&node) => {
                tracing::info!(target: LOGGER, %node, "peer clock is in sync again");
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use node_env::SimClock;

    use super::*;

    #[test]
    fn the_hello_of_an_older_connection_is_no_new_reading() {
        let hellos = Hellos::default();
        let note = |incarnation, time, now| {
            let hello = Hello {
                cluster_name: String::new(),
                host_id: HostId::default(),
                incarnation,
                data_center: String::new(),
                address: ([127, 0, 0, 1], 7000).into(),
                features: BTreeSet::new(),
                claims: Default::default(),
                shards: 1,
                max_in_flight_bytes: 1,
                max_response_bytes: None,
                time,
            };
            hellos.note(&hello, &Topology::default(), Duration::from_secs(now));
            let reading = hellos.reading(hello.host_id).unwrap();
            (reading.time, reading.received.as_secs())
        };
        assert_eq!(note(1, 100, 10), (100, 10));
        assert_eq!(note(1, 200, 20), (200, 20));
        assert_eq!(note(1, 100, 30), (200, 20));
        // It has restarted with another clock.
        assert_eq!(note(2, 50, 40), (50, 40));
    }

    #[test]
    fn the_time_has_these_bytes() {
        let clock = NodeClock::new(Arc::new(SimClock::manual(7)));
        clock.trust_wall();
        assert_eq!(
            encode_time(&clock).escape_ascii().to_string(),
            r"\xa3dtime\x07djump\x00hstanding\x02"
        );
    }
}
