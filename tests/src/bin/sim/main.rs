//! Whole clusters under faults: real nodes in one thread, on simulated disks, clocks and links, from a seed.
//!
//! ```text
//!  faults ─► world: machines that die and come back, and what must hold of every state ◄─ clients of a workload
//!            then everything is healed, and the workload looks at what is left
//! ```
//!
//! `cargo run -p messina-tests --bin sim -- --help` says how to choose scenarios. `RUST_LOG=sim=info` prints faults, statements
//! and answers, and `RUST_LOG=debug` what the nodes say, too.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a scenario stops at the first violation, and the program prints its results"
)]

mod batch;
mod cas;
mod cas_list;
mod counter;
mod ddl;
mod faults;
mod hints;
mod list;
mod register;
mod roles;
mod scenario;
mod truncate;
mod update;
mod voters;
mod world;

use std::process::ExitCode;

use clap::{Command, arg, value_parser};
use node_env::{InjectedBug, InjectedBugs};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use scenario::{ScenarioConfig, run_scenario};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const WORKLOADS: [&str; 12] = [
    "join", "ddl", "register", "list", "batch", "hints", "truncate", "roles", "voters", "cas",
    "cas-list", "counter",
];

/// Rules, and the workload that misses each. Two more need a finer hand: `node/group0/src/tests/fire.rs`.
const RULES: [(InjectedBug, &str); 21] = [
    (InjectedBug::ForgetMembers, "ddl"),
    (InjectedBug::ForgetCommitIndex, "voters"),
    (InjectedBug::RespondBeforeCommit, "ddl"),
    (InjectedBug::WriteOutsideRaftLog, "ddl"),
    (InjectedBug::SkipStateIdCheck, "ddl"),
    (InjectedBug::SkipCommandSizeCheck, "ddl"),
    (InjectedBug::KeepRowsMissingInSnapshot, "ddl"),
    (InjectedBug::SkipPartialSnapshotMark, "ddl"),
    (InjectedBug::AdoptRemoteClock, "ddl"),
    (InjectedBug::ReconcileWithoutTombstones, "register"),
    (InjectedBug::SkipReadRepair, "list"),
    (InjectedBug::CountAckTwice, "register"),
    (InjectedBug::CountNonReplica, "register"),
    (InjectedBug::SkipWriteFence, "truncate"),
    (InjectedBug::ReplayTruncatedHints, "truncate"),
    (InjectedBug::KeepStalePermissions, "roles"),
    (InjectedBug::SkipPaxosSync, "cas-list"),
    (InjectedBug::SkipPaxosRecoveryOnRead, "cas"),
    (InjectedBug::OneReplicaSetVotes, "cas"),
    (InjectedBug::UnlockBeforeAppend, "counter"),
    (InjectedBug::ReuseCounterWriterId, "counter"),
];

/// Gives how many statements went well, or what went wrong and how to see it again.
fn run(workload: &str, config: &ScenarioConfig) -> Result<u64, String> {
    let scenario_result = match workload {
        "ddl" => run_scenario::<ddl::Ddl>(config),
        "register" => run_scenario::<register::Registers>(config),
        "list" => run_scenario::<list::Lists>(config),
        "batch" => run_scenario::<batch::Batches>(config),
        "hints" => run_scenario::<hints::Hints>(config),
        "truncate" => run_scenario::<truncate::Truncations>(config),
        "roles" => run_scenario::<roles::Permissions>(config),
        "voters" => run_scenario::<voters::Voters>(config),
        "cas" => run_scenario::<cas::CasRegisters>(config),
        "cas-list" => run_scenario::<cas_list::CasLists>(config),
        "counter" => run_scenario::<counter::Counters>(config),
        "join" => run_scenario::<scenario::Idle<4>>(config),
        _ => run_scenario::<scenario::Idle<0>>(config),
    };
    let ScenarioConfig {
        seed,
        nodes,
        faults,
        ..
    } = config;
    scenario_result.map_err(|why| format!("{why}\n  cargo run -p messina-tests --bin sim -- --workload {workload} --nodes {nodes} --seed {seed} --faults {}", faults.join(",")))
}

/// The first seed that misses a rule.
fn first_failing_seed(rule: InjectedBug, workload: &str) -> Option<u64> {
    let seed = (0..1_000).find(|seed| {
        run(
            workload,
            &ScenarioConfig {
                bugs: InjectedBugs::only(rule),
                ..ScenarioConfig::new(*seed)
            },
        )
        .is_err()
    })?;
    run(workload, &ScenarioConfig::new(seed))
        .is_ok()
        .then_some(seed)
}

fn main() -> ExitCode {
    let arguments = Command::new("sim").about("Deterministic simulation of clusters under injected faults").args([
        arg!(--nodes <NUMBER> "Number of nodes [default: 3 for even seeds, 5 for odd ones]; the `voters` workload adds one").value_parser(value_parser!(u8).range(1..255)),
        arg!(--seed <NUMBER> "First seed to run").value_parser(value_parser!(u64)).default_value("0"),
        arg!(--seeds <NUMBER> "Number of seeds to run per workload").value_parser(value_parser!(u64)).default_value("1"),
        arg!(--workload <NAMES> "Comma-separated workloads; all except `idle` need at least three nodes").value_delimiter(',').value_parser([&WORKLOADS[..], &["idle"]].concat()).default_values(WORKLOADS),
        arg!(--faults <NAMES> "Comma-separated kinds of faults to inject").value_delimiter(',').value_parser([&faults::ALL[..], &["all", "none"]].concat()).default_value("all"),
        arg!(--rules "Inject each known bug of the selected workloads in turn, and report how many seeds it takes to detect it"),
    ]).get_matches();
    let filter = std::env::var("RUST_LOG").unwrap_or_else(|_| "off".to_owned());
    let lines = tracing_subscriber::fmt::layer().with_ansi(false);
    tracing_subscriber::registry()
        .with(filter.parse::<Targets>().unwrap())
        .with(lines.without_time())
        .init();

    let mut violations = 0;
    let workloads = Vec::from_iter(arguments.get_many::<String>("workload").unwrap());
    if arguments.get_flag("rules") {
        let is_wanted = |name: &str| workloads.iter().any(|workload| *workload == name);
        for (rule, workload) in RULES.into_iter().filter(|(_, name)| is_wanted(name)) {
            let found = first_failing_seed(rule, workload);
            violations += u64::from(found.is_none());
            println!(
                "| `{rule:?}` | {workload} | {} |",
                found.map_or("not detected".to_owned(), |seed| (seed + 1).to_string())
            );
        }
    } else {
        let [first, count]: [u64; 2] =
            ["seed", "seeds"].map(|name| *arguments.get_one(name).unwrap());
        for workload in workloads {
            let mut responses = 0;
            for seed in first..first + count {
                let mut config = ScenarioConfig::new(seed);
                config.nodes = *arguments.get_one("nodes").unwrap_or(&config.nodes);
                config.faults = arguments.get_many("faults").unwrap().cloned().collect();
                match run(workload, &config) {
                    Ok(more) => responses += more,
                    Err(why) => {
                        violations += 1;
                        println!("{why}");
                    }
                }
            }
            println!("{workload}: {count} seeds, {responses} statements succeeded");
        }
    }
    println!("{violations} violations");
    ExitCode::from(u8::from(violations > 0))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// With seven workloads, some 240 scenarios.
    const SEEDS: u64 = 34;

    #[rstest]
    fn no_invariant_is_violated(
        #[values("ddl", "register", "list", "batch", "hints", "truncate", "roles")] workload: &str,
    ) {
        let responses = (0..SEEDS).map(|seed| {
            run(workload, &ScenarioConfig::new(seed)).unwrap_or_else(|why| panic!("{why}"))
        });
        assert!(
            responses.sum::<u64>() > 15 * SEEDS,
            "too few statements succeeded"
        );
    }

    #[rstest]
    fn updates_keep_their_guarantees(#[values("cas", "cas-list", "counter")] workload: &str) {
        const SEEDS: u64 = 12;
        let responses = (0..SEEDS).map(|seed| {
            run(workload, &ScenarioConfig::new(seed)).unwrap_or_else(|why| panic!("{why}"))
        });
        assert!(
            responses.sum::<u64>() > 100 * SEEDS,
            "too few statements succeeded"
        );
    }

    #[test]
    fn nodes_join_under_faults() {
        for seed in 0..SEEDS {
            run("join", &ScenarioConfig::new(seed)).unwrap();
        }
    }

    #[test]
    fn voters_change_under_faults() {
        for seed in 0..SEEDS / 4 {
            run("voters", &ScenarioConfig::new(seed)).unwrap();
        }
    }

    /// Seeds that found a bug, in order: a node served without tables after a crash during a snapshot install; a snapshot
    /// chunk exceeded a small commit log frame; one node's clock moved the others'; a stalled disk dropped hints; the leader
    /// ignored a member that crashed after its snapshot; a member that was still starting denied having a cluster.
    #[rstest]
    #[case("cas", 456)]
    #[case("ddl", 55)]
    #[case("ddl", 67)]
    #[case("ddl", 658)]
    #[case("hints", 1114)]
    #[case("join", 161)]
    #[case("join", 1063)]
    fn regression_seeds(#[case] workload: &str, #[case] seed: u64) {
        run(workload, &ScenarioConfig::new(seed)).unwrap();
    }

    #[test]
    fn every_injected_bug_is_detected() {
        for (rule, workload) in RULES {
            assert!(first_failing_seed(rule, workload).is_some(), "{rule:?}");
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_result() {
        assert_eq!(
            run("register", &ScenarioConfig::new(1)),
            run("register", &ScenarioConfig::new(1))
        );
    }
}
