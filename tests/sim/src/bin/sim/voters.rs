//! Voters are replaced, and nodes crash between persisting and applying these changes: every acknowledged definition stays.
//!
//! Definitions are few and small, so that a node that returns gets the entries it has missed together.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;

use cql_types::Consistency::One;
use cql_types::HostId;
use node_env::rng::shuffle;
use node_env::{Deadline, Rng as _, SeededRng};
use node_rpc::simulation::SimLink;
use tokio::time::sleep;

use crate::faults::{self, die_before_applying};
use crate::scenario::Workload;
use crate::world::{World, random_duration, voters};

/// The leader replaces a voter that has been silent for ten seconds.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Default)]
pub(crate) struct Voters {
    next: Cell<u32>,
    acknowledged: RefCell<Vec<String>>,
}

impl Workload for Voters {
    const COLUMNS: Option<&str> = None;
    const THINK_TIME_MS: u64 = 8_000;
    // The number of voters is odd, so one node is left to take over a vote.
    const SPARE_NODES: u8 = 1;
    const FAULTS: usize = 5;
    const LONG_RAFT_LOG: bool = true;

    async fn inject_fault(&self, kind: &str, world: &World, rng: &mut SeededRng) {
        if kind == "all" && rng.one_in(2) {
            replace_voter(world, rng).await;
        } else {
            faults::inject(kind, world, false, rng).await;
        }
    }

    async fn act(&self, world: &World, node: usize, _: &mut SeededRng) {
        let name = format!("u{}", self.next.replace(self.next.get() + 1));
        let create = format!("CREATE TYPE k.{name} (a int)");
        if world.request(node, One, &create).await.is_ok() {
            self.acknowledged.borrow_mut().push(name);
        }
    }

    async fn check(&self, world: &World) {
        let select = "SELECT type_name FROM system_schema.types WHERE keyspace_name = 'k'";
        for (node, types) in world.request_each(select).await.iter().enumerate() {
            for name in self.acknowledged.borrow().iter() {
                let is_there = types.iter().any(|found| found == name.as_bytes());
                assert!(is_there, "node {node} has lost type {name}");
            }
        }
    }
}

/// The voters that a node has applied, the outgoing ones included; none if it does not serve.
fn voters_at(world: &World, node: usize) -> BTreeSet<HostId> {
    let node = world.host(node).shared();
    node.map_or_else(BTreeSet::new, |node| voters(&node.published.load()))
}

/// Isolates a voter until another node has its vote, lets it crash while it catches up, and splits the network in halves.
async fn replace_voter(world: &World, rng: &mut SeededRng) {
    let count = world.hosts().len();
    let victim = rng.index(count);
    let witness = (victim + 1) % count;
    let host = &world.host(victim);
    let id = host
        .shared()
        .map(|node| node.published.load().local.host_id);
    let Some(id) = id.filter(|id| voters_at(world, witness).contains(id)) else {
        return;
    };
    tracing::info!(victim, "voter replaced");
    let cut = || SimLink {
        is_cut: true,
        ..SimLink::default()
    };
    world.heal_network();
    world.set_links(|from, to| (from == victim || to == victim).then(cut));
    let deadline = Deadline::after(REPLACEMENT_TIMEOUT);
    while voters_at(world, witness).contains(&id) && !deadline.has_passed() {
        sleep(Duration::from_millis(100)).await;
    }
    sleep(random_duration(rng, 500)).await;
    // Or it would get the entries one by one, from what the links have held back.
    for other in world.hosts() {
        world.network.reset(host.address, other.address);
    }
    world.heal_network();
    die_before_applying(host, rng).await;
    let mut half = Vec::from_iter(0..count);
    shuffle(rng, &mut half);
    half.truncate(count / 2);
    world.set_links(|from, to| (half.contains(&from) != half.contains(&to)).then(cut));
    sleep(random_duration(rng, 12_000)).await;
}
