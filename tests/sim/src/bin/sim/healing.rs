//! Nodes that stay away until self-healing rebuilds their replicas, and return during or after that.

use std::net::IpAddr;
use std::time::Duration;

use cql_protocol::OutgoingParameters;
use cql_types::Consistency::One;
use messina_sim::machine::Machine;
use messina_tests::client::SUPERUSER;
use node_cluster::{ClusterState, PurgeHold, RetainedRange, Tablet};
use node_env::{Deadline, Rng as _, SeededRng};
use tokio::time::{sleep, timeout};

use crate::world::{Host, World, random_duration};

/// So short that some crashes and partitions among the faults are healed too.
const DELAY_S: u32 = 3;

/// Other faults may keep a node from being healed. It then returns after this time.
const ABSENCE_MAX: Duration = Duration::from_secs(25);

const POLL: Duration = Duration::from_millis(20);

pub(crate) const ABSENCES: &str = "absences";
pub(crate) const LATE_JOINS: &str = "joins during an absence";

/// In a quarter of the seeds all nodes require a lease, and in an eighth every other node does.
pub(crate) fn set_up(machine: &mut Machine, seed: u64) {
    let address = machine.options.identity.listen_address;
    let is_even = matches!(address, IpAddr::V4(one) if one.octets()[3].is_multiple_of(2));
    machine.options.balancing.requires_lease = seed % 4 == 3 || seed % 8 == 5 && is_even;
    machine.options.balancing.healing_delay_s = Some(DELAY_S);
}

/// Stops a node, or cuts it off while it goes on serving clients, and brings it back later.
pub(crate) async fn absence(world: &World, host: &Host, rng: &mut SeededRng) {
    let id = host.id.get().unwrap();
    let is_rebuilding = |state: &ClusterState| {
        let leaves = |tablet: &Tablet| tablet.leaving_replica().is_some_and(|one| one.host == id);
        let mut transitions = state.tablets.transitions();
        transitions.any(|(_, _, tablet, transition)| transition.is_healing() && leaves(tablet))
    };
    let is_rebuilt =
        |state: &ClusterState| state.topology.is_out(id) && state.tablets_naming(id) == 0;
    let (is_cut_off, returns_early) = (rng.one_in(2), rng.one_in(3));
    tracing::info!(node = %host.address, is_cut_off, returns_early, "a node goes away");
    world.count(ABSENCES);
    let machine = if is_cut_off {
        None
    } else {
        Some(host.stop().await)
    };
    let set_cut = |is_cut| {
        for other in world.hosts().iter().filter(|_| is_cut_off) {
            if other.address != host.address {
                world.network.set_cut(host.address, other.address, is_cut);
            }
        }
    };
    // The longest stay lets repairs and purges go on without the node.
    let longest_ms = match (returns_early, rng.one_in(4)) {
        (true, _) => 600,
        (false, false) => 3_000,
        (false, true) => 25_000,
    };
    let (stay, mut end) = (
        random_duration(rng, longest_ms),
        Deadline::after(ABSENCE_MAX),
    );
    let mut is_awaited = true;
    while !end.has_passed() {
        // Other faults heal the network.
        set_cut(true);
        let state = world.state();
        if is_awaited && (is_rebuilt(&state) || returns_early && is_rebuilding(&state)) {
            (is_awaited, end) = (false, Deadline::after(stay));
        }
        sleep(POLL).await;
    }
    let state = world.state();
    tracing::info!(node = %host.address, "a node returns");
    world.count(if is_rebuilt(&state) {
        "returns after a rebuild"
    } else if is_rebuilding(&state) {
        "returns during a rebuild"
    } else {
        "returns without a rebuild"
    });
    set_cut(false);
    if let Some(machine) = machine {
        host.start(machine);
    }
}

/// A node that requires a lease answers no read at ONE once its removal or replacement has ended.
pub(crate) async fn assert_refuses(world: &World, host: &Host) {
    // It may not know that its Raft groups have more members by now.
    if world.variant.is_strong && world.least_factor.get() == 1 {
        return;
    }
    for key in 0..8 {
        let select = format!("SELECT p FROM k.t WHERE p = {key}");
        let asking = async {
            let mut client = host.log_in(key, SUPERUSER).await?;
            client
                .query_with(&select, &OutgoingParameters::new(One))
                .await
        };
        let response = timeout(ABSENCE_MAX, asking).await;
        assert!(
            !matches!(response, Ok(Ok(_))),
            "{} has answered alone after its removal: {select}",
            host.address
        );
    }
    if host.shared().is_some() {
        world.count("removed nodes that still ran");
    }
}

/// What self-healing has yet to do, or may yet begin.
pub(crate) fn unfinished(world: &World) -> Option<String> {
    if !world.variant.is_healing {
        return None;
    }
    if !world.all_serve() {
        return Some("a node is down".to_owned());
    }
    world.serving().iter().find_map(|node| {
        let state = node.published.load();
        let (out, cache) = (&state.topology.healing.out, &*state.system_cache);
        (!out.is_empty() || PurgeHold::any(cache) || RetainedRange::any(cache)).then(|| {
            format!(
                "{} has {out:?} out, {:?}, and {:?}",
                state.local.listen_address,
                PurgeHold::all(cache),
                node.group0.reports().delivery.load()
            )
        })
    })
}

/// Counts what the running nodes have done with their retained rows.
pub(crate) fn count_deliveries(world: &World) {
    for node in world.serving() {
        let status = node.group0.reports().delivery.load();
        if status.delivered_rows > 0 {
            world.count("deliveries of retained rows");
        }
        if !status.too_old_rows.is_empty() {
            world.count("retained rows that were too old");
        }
    }
}
