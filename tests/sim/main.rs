//! Single nodes and whole clusters, in one thread, on simulated files, clock and network, from a seed.
//!
//! Clusters are in the module `cluster`; the scenarios described here run one node with its shards.
//!
//! ```text
//!  scenario ─► machine: files, engine, clock ─► node (booted as the real one) ◄─ pipes ─ actors: clients
//!       │                                                                                  │
//!       └─► crash, restart with other shards ─► verify ◄──── world, model: what must be there ◄┘
//! ```
//!
//! Every seed is a scenario of several runs: clients change tables and types, write, read and empty tables; tablets move between shards; storage flushes;
//! the node dies at some moment, at some change of a file or at some operation of the engine, and starts again with another number of shards.
//! Statements go as text or prepared; columns are ints and collections, some values expire, tombstones are purged, group 0 logs are shortened.
//! Now and then a sync, a write or an operation of the engine fails once, or the disk is full, while the node starts or while it serves; then it goes on as well as it can, or ends.
//! The wall clock jumps by days, either way, and comes back; some changes are a few bytes too large for the group 0 log.
//! Nothing acknowledged may be lost, nothing read may disappear, no row may be torn, no batch and no schema change be half there.
//!
//! `MESSINA_SIM_SEEDS=1000` runs so many seeds, `MESSINA_SIM_SEED=17` runs one and, with `--nocapture`, prints every statement and answer;
//! `RUST_LOG=debug` adds what the node says.

mod actor;
mod amplification;
mod backup_format;
mod batches;
mod clock;
mod cluster;
mod coordinator;
mod corruption;
mod direct_reads;
mod engine_faults;
mod expiry;
mod fairness;
mod foreign_directories;
mod group0;
mod injected_bugs;
mod large_requests;
mod log_corruption;
mod look_ahead;
mod machine;
mod model;
mod overload;
mod paging;
mod partition_model;
mod pipeline;
mod plan_cache;
mod query;
mod reads;
mod resharding;
mod scenario;
mod schema_changes;
mod selects;
mod server;
mod snapshots;
mod stalled_clients;
mod statements;
mod syncs;
mod template;
mod verify;
mod workload;
mod world;
mod writes;

use std::ops::Range;

use test_seeds::by_length;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use scenario::{ScenarioConfig, run_scenario};
use world::Coverage;

/// Seeds of the crash scenarios in a long test.
const SEEDS: u64 = 50;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

/// The one `MESSINA_SIM_SEED`, or `MESSINA_SIM_SEEDS`, as in `3000` or `1000..2000`.
fn asked_seeds() -> Option<Range<u64>> {
    if let Some(seed) = number("MESSINA_SIM_SEED") {
        let levels = std::env::var("RUST_LOG").unwrap_or_else(|_| "error".to_owned());
        let _by_another_test = tracing_subscriber::registry()
            .with(levels.parse::<Targets>().unwrap())
            .with(tracing_subscriber::fmt::layer().without_time())
            .try_init();
        return Some(seed..seed + 1);
    }
    test_seeds::asked("MESSINA_SIM_SEEDS")
}

/// The seeds that are asked for, or so many in a long test, or the first.
fn seeds(count: u64) -> Range<u64> {
    asked_seeds().unwrap_or_else(|| 0..by_length(1, count))
}

/// As [`test_seeds::cover`], for the seeds that are asked for or the first `count`. Fewer than that need not exercise enough.
#[must_use]
fn cover(count: u64, mut run: impl FnMut(u64) -> bool) -> bool {
    let Some(asked) = asked_seeds() else {
        return test_seeds::cover(0..count, run);
    };
    let mut is_covered = false;
    for seed in asked.clone() {
        is_covered = run(seed);
    }
    is_covered || asked.end - asked.start < count
}

fn run_scenario_or_panic(config: ScenarioConfig) -> scenario::ScenarioResult {
    let config = ScenarioConfig {
        is_verbose: number("MESSINA_SIM_SEED").is_some(),
        ..config
    };
    run_scenario(config).unwrap_or_else(|why| {
        let seed = config.seed;
        let scenario = if config.corrupts_logs {
            "logs_are_corrupted"
        } else {
            "crash_scenarios"
        };
        panic!(
            "seed {seed}: {why}\n\nto reproduce:\n  \
             MESSINA_SIM_SEED={seed} cargo test -p messina-sim {scenario} -- --nocapture"
        )
    })
}

#[test]
fn nothing_is_lost_in_crash_scenarios() {
    let (mut responses, mut coverage) = (0, Coverage::default());
    let is_covered = cover(SEEDS, |seed| {
        let scenario_result = run_scenario_or_panic(ScenarioConfig {
            fast_paths: messina_sim::fast_paths::of_seed(seed),
            ..ScenarioConfig::new(seed)
        });
        responses += scenario_result.responses;
        coverage += scenario_result.coverage;
        let Coverage {
            changes_made,
            changes_not_made,
            writes_made,
            writes_not_made,
            rows,
            starts_interrupted,
            prepared_again,
            compacted_logs,
            errors,
            too_large,
            starts_failed,
            clock_jumps,
            ranges,
            moves,
            ..
        } = coverage;
        let least = [
            changes_not_made,
            writes_made,
            writes_not_made,
            starts_interrupted,
            prepared_again,
            compacted_logs,
            errors,
            too_large,
            starts_failed,
            clock_jumps,
            ranges,
            moves / 10,
            rows / 100,
        ];
        // Seldom: a node that has decided a change hardly ever dies before it has answered.
        changes_made >= by_length(0, 1) && least.into_iter().min() >= Some(by_length(1, 5))
    });
    println!("{responses} responses, {coverage:?}");
    assert!(
        is_covered,
        "the scenarios exercised too little: {coverage:?}"
    );
}

#[test]
fn the_same_seed_gives_the_same_result() {
    let [first, second] = [3, 4].map(|seed| {
        let config = ScenarioConfig::new(seed);
        let result = run_scenario_or_panic(config);
        assert_eq!(result, run_scenario_or_panic(config));
        result.trace
    });
    assert_ne!(first, second);
}
