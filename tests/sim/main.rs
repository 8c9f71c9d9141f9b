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
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a test may stop at the first surprise and talks to who started it"
)]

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
mod paging;
mod partition_model;
mod plan_cache;
mod query;
mod reads;
mod resharding;
mod scenario;
mod schema_changes;
mod selects;
mod server;
mod snapshots;
mod statements;
mod syncs;
mod template;
mod verify;
mod workload;
mod world;
mod writes;

use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use scenario::{ScenarioConfig, run_scenario};
use world::Coverage;

/// Seeds that are run when nothing else is asked for.
const SEEDS: u64 = 50;

fn number(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().unwrap())
}

/// The seeds to run: so many, or what is asked for: the one `MESSINA_SIM_SEED`, or `MESSINA_SIM_SEEDS`, as in `3000` or
/// `1000..2000`.
fn seeds(count: u64) -> std::ops::Range<u64> {
    if let Some(seed) = number("MESSINA_SIM_SEED") {
        let levels = std::env::var("RUST_LOG").unwrap_or_else(|_| "error".to_owned());
        let _by_another_test = tracing_subscriber::registry()
            .with(levels.parse::<Targets>().unwrap())
            .with(tracing_subscriber::fmt::layer().without_time())
            .try_init();
        return seed..seed + 1;
    }
    let Ok(seeds) = std::env::var("MESSINA_SIM_SEEDS") else {
        return 0..count;
    };
    let (first, end) = seeds.split_once("..").unwrap_or(("0", &seeds));
    first.parse().unwrap()..end.parse().unwrap()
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
    let seeds = seeds(SEEDS);
    let (mut responses, mut coverage) = (0, Coverage::default());
    for seed in seeds.clone() {
        let scenario_result = run_scenario_or_panic(ScenarioConfig {
            fast_paths: messina_sim::fast_paths::of_seed(seed),
            ..ScenarioConfig::new(seed)
        });
        responses += scenario_result.responses;
        coverage += scenario_result.coverage;
    }
    let seeds = seeds.end - seeds.start;
    println!("{seeds} seeds, {responses} responses, {coverage:?}");
    if seeds >= SEEDS {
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
        // Seldom: a node that has decided a change hardly ever dies before it has answered.
        assert!(changes_made > 0);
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
        assert!(
            least.into_iter().min() >= Some(5),
            "the scenarios exercised too little: {coverage:?}"
        );
    }
}

#[test]
fn the_same_seed_gives_the_same_result() {
    for seed in [3, 4] {
        let config = ScenarioConfig::new(seed);
        assert_eq!(run_scenario_or_panic(config), run_scenario_or_panic(config));
    }
    let trace = |seed| run_scenario_or_panic(ScenarioConfig::new(seed)).trace;
    assert_ne!(trace(3), trace(4));
}
