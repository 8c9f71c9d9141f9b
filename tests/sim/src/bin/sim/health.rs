//! Health tells the truth: once a node has said for some seconds that every tablet has its quorum, QUORUM requests succeed.
//!
//! No fault begins during a check, because a node learns of one only after seconds. Earlier faults of the network last.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::Consistency::Quorum;
use messina::boot::{NodeShared, Phase};
use messina::health::HealthMonitor;
use messina_sim::tablets::tablet;
use messina_tests::client::ClientError;
use node_api::Lack;
use node_env::{Rng as _, SeededRng};
use tokio::time::{Instant, sleep};

use crate::faults;
use crate::scenario::Workload;
use crate::world::{World, until};

/// Longer than a pause or a stall lasts, and than it takes to miss a node.
const STEADY: Duration = Duration::from_secs(5);

const PERIOD: Duration = Duration::from_millis(250);

/// Keys among which each tablet's is sought. A scan reaches those that have none.
const KEYS: i32 = 32;

/// Health promises no latency, and over a slow link more than one handshake in four times out.
const SLOW_LINK_RETRIES: usize = 8;

/// With several slow nodes, the hops of a request add up to more than the default timeouts.
const LONG_TIMEOUT: &str = " USING TIMEOUT 60s";

pub(crate) const CHECKS: &str = "checks of health";

#[derive(Default)]
pub(crate) struct Health;

/// A real node says so when it opens its ports, which a simulated one does without.
fn announce_serving(world: &World) {
    for node in world.serving() {
        if *node.liveness.phase.load() == Phase::Starting {
            node.liveness.phase.publish(Phase::Serving);
        }
    }
}

fn is_ok(node: &NodeShared) -> bool {
    let monitor = HealthMonitor::new(node.clone());
    let cluster = monitor.now();
    cluster.problems().is_empty()
        && cluster.has_leader()
        && monitor.data().problems().is_empty()
        && node.strong.leaderless_groups() == 0
        && !node.env.clock.is_outvoted()
}

/// A degraded node promises that too, unless its tablets have Raft groups, whose leaders depend on links that it cannot see.
fn promises_quorum(world: &World, node: &NodeShared) -> bool {
    if world.variant.is_strong {
        return is_ok(node);
    }
    let monitor = HealthMonitor::new(node.clone());
    monitor.data().lacking(Lack::WriteQuorum) == 0
        && monitor.now().has_leader()
        && !node.env.clock.is_outvoted()
}

/// Whether a node keeps its promise for [`STEADY`].
async fn is_steady(world: &World, number: usize) -> bool {
    let (host, end) = (world.host(number), Instant::now() + STEADY);
    let mut is_steady = true;
    while Instant::now() < end {
        announce_serving(world);
        let node = host.shared().filter(|_| world.has(&host));
        is_steady &= node.is_some_and(|node| promises_quorum(world, &node));
        sleep(PERIOD).await;
    }
    is_steady && world.host(number).address == host.address
}

/// Writes to the tablets, and reads them all.
async fn probe(world: &World, node: usize) -> Result<(), String> {
    let state = world.state();
    let keys = BTreeMap::from_iter((0..KEYS).map(|key| (tablet(&state, key).last_token, key)));
    let writes = keys
        .values()
        .map(|key| format!("INSERT INTO k.t (p) VALUES ({key})"));
    for mut statement in writes.chain(["SELECT p FROM k.t".to_owned()]) {
        if world.slow_senders.get() > 1 {
            statement.push_str(LONG_TIMEOUT);
        }
        let mut response = world.request(node, Quorum, &statement).await;
        for _ in 0..SLOW_LINK_RETRIES {
            let code = response.as_ref().err().and_then(ClientError::code);
            let is_timeout = matches!(code, Some(ErrorCode::WriteTimeout | ErrorCode::ReadTimeout));
            if !is_timeout || world.slow_senders.get() == 0 {
                break;
            }
            response = world.request(node, Quorum, &statement).await;
        }
        response.map_err(|error| format!("{statement}: {error}"))?;
    }
    Ok(())
}

/// Whether health reports a Raft group without a leader. Only the replicas of its tablet can know that.
fn reports_no_leader(world: &World) -> bool {
    let nodes = world.serving();
    nodes.iter().any(|node| node.strong.leaderless_groups() > 0)
}

impl Workload for Health {
    const COLUMNS: Option<&str> = Some("p int PRIMARY KEY");
    const FAULTS: usize = 6;
    const MAY_HAVE_RELAYS: bool = false;

    async fn inject_fault(&self, kind: &str, world: &World, rng: &mut SeededRng) {
        faults::inject(kind, world, false, rng).await;
        sleep(STEADY / 2).await;
        let (node, hosts) = (rng.index(world.hosts().len()), world.hosts());
        let (address, began) = (world.host(node).address, Instant::now());
        if !is_steady(world, node).await {
            return world.count("alarms of health");
        }
        world.count(CHECKS);
        let was_damaged = world.is_damaged();
        // Health knows of no damage that the probe is the first to meet.
        if let Err(why) = probe(world, node).await
            && !(was_damaged || world.is_damaged())
            && !(world.slow_senders.get() > 1 && reports_no_leader(world))
        {
            // A node that was started with a failing disk dies by itself, and an operator kills some.
            let mut deaths = hosts.iter().flat_map(|host| host.deaths.borrow().clone());
            let has_changed = deaths.any(|at| at >= began) || !is_steady(world, node).await;
            assert!(
                has_changed,
                "{address} says that all tablets have a quorum, but {why}"
            );
        }
    }

    async fn act(&self, world: &World, _: usize, _: &mut SeededRng) {
        announce_serving(world);
    }

    async fn check(&self, world: &World) {
        until("all nodes say ok", PERIOD, async || {
            announce_serving(world);
            world.serving().iter().all(is_ok)
        })
        .await;
        for node in 0..world.hosts().len() {
            probe(world, node).await.unwrap();
        }
    }
}
