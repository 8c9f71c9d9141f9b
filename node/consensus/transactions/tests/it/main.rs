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

/// Adds how often each kind of event has happened.
fn simulate(seed: u64, has_faults: bool, counts: &mut BTreeMap<&'static str, u64>) {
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

#[test]
fn histories_are_strictly_serializable_under_all_faults() {
    let events = [
        "committed",
        "read",
        "written",
        "failed",
        "aborted",
        "unknown",
        "crashed",
        "forgotten",
        "split",
        "merge",
    ];
    let mut counts = BTreeMap::new();
    let is_covered = test_seeds::cover_or_asked("MESSINA_TRANSACTION_SEEDS", 0..150, |seed| {
        simulate(seed, true, &mut counts);
        events.iter().all(|event| counts.contains_key(event))
    });
    println!("{counts:?}");
    assert!(is_covered, "not all of {events:?} are in {counts:?}");
}

#[test]
fn contention_alone_neither_aborts_nor_deadlocks() {
    let mut counts = BTreeMap::new();
    (0..10).for_each(|seed| simulate(seed, false, &mut counts));
    let events = Vec::from_iter(counts.into_keys());
    assert_eq!(events, ["busy", "committed", "read", "written"]);
}
