//! Coordinators and leaders over a network that loses messages and delays some for very long, with elections, splits and merges.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test fails by a panic"
)]

mod clients;
mod leader;
mod requests;
mod world;

use std::collections::BTreeMap;
use std::rc::Rc;

use futures_util::future::join_all;
use node_env::simulation::run;

use crate::world::World;

const CLIENTS: u64 = 6;

/// Returns how often each kind of event has happened.
fn simulate(seeds: std::ops::Range<u64>, has_faults: bool) -> BTreeMap<&'static str, u64> {
    let mut counts = BTreeMap::new();
    for seed in seeds {
        run(async {
            let world = World::start(seed, has_faults);
            // A recovery may abort a transaction that is only slow.
            if has_faults {
                world.spawn(requests::recover_records(Rc::clone(&world)));
            }
            join_all((0..CLIENTS).map(|_| clients::run(&world))).await;
            world.heal().await;
            assert!(world.is_at_rest(), "seed {seed} leaves locks or records");
            clients::read_all(&world).await;
            let history = world.history.take();
            if let Err(anomaly) = list_append::check(&history) {
                panic!("seed {seed}: {anomaly:?}");
            }
            for (event, count) in world.counts.take() {
                *counts.entry(event).or_default() += count;
            }
            world.stop();
        });
    }
    counts
}

#[test]
fn histories_are_strictly_serializable_under_all_faults() {
    let seeds = std::env::var("MESSINA_TRANSACTION_SEEDS");
    let counts = simulate(0..seeds.map_or(150, |seeds| seeds.parse().unwrap()), true);
    println!("{counts:?}");
    let events = [
        "committed",
        "read",
        "written",
        "failed",
        "aborted",
        "unknown",
        "crashed",
    ];
    for event in events.into_iter().chain(["forgotten", "split", "merge"]) {
        assert!(counts.contains_key(event), "no {event} in {counts:?}");
    }
}

#[test]
fn contention_alone_neither_aborts_nor_deadlocks() {
    let counts = simulate(0..10, false);
    let events = Vec::from_iter(counts.into_keys());
    assert_eq!(events, ["busy", "committed", "read", "written"]);
}
