//! Whole clusters under faults: real nodes in one thread, on simulated disks, clocks and links, from a seed.
//!
//! ```text
//!  faults ─► world: machines that die and come back, and what must hold of every state ◄─ clients of a workload
//!            then everything is mended, and the workload looks at what is left
//! ```
//!
//! `cargo run -p messina-tests --bin sim -- --help` says how to choose stories. `RUST_LOG=sim=info` prints faults, statements
//! and answers, and `RUST_LOG=debug` what the nodes say, too.

#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::print_stdout,
    reason = "a story stops at the first surprise, and the program talks to who started it"
)]

mod batch;
mod ddl;
mod faults;
mod hints;
mod list;
mod register;
mod roles;
mod story;
mod truncate;
mod voters;
mod world;

use std::process::ExitCode;

use clap::{Command, arg, value_parser};
use node_env::{InjectedBug, InjectedBugs};

use story::{Plot, play};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const WORKLOADS: [&str; 9] = [
    "join", "ddl", "register", "list", "batch", "hints", "truncate", "roles", "voters",
];

/// Rules, and the workload that misses each. Two more need a finer hand: `node/group0/src/tests/fire.rs`.
const RULES: [(InjectedBug, &str); 16] = [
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
];

/// Gives how many statements went well, or what went wrong and how to see it again.
fn run(workload: &str, plot: &Plot) -> Result<u64, String> {
    let played = match workload {
        "ddl" => play::<ddl::Definitions>(plot),
        "register" => play::<register::Registers>(plot),
        "list" => play::<list::Lists>(plot),
        "batch" => play::<batch::Batches>(plot),
        "hints" => play::<hints::Hinted>(plot),
        "truncate" => play::<truncate::Truncations>(plot),
        "roles" => play::<roles::Rights>(plot),
        "voters" => play::<voters::Voters>(plot),
        "join" => play::<story::Idle<4>>(plot),
        _ => play::<story::Idle<0>>(plot),
    };
    let Plot {
        seed,
        nodes,
        faults,
        ..
    } = plot;
    played.map_err(|why| format!("{why}\n  cargo run -p messina-tests --bin sim -- --workload {workload} --nodes {nodes} --seed {seed} --faults {}", faults.join(",")))
}

/// The first seed that misses a rule.
fn first_to_miss(rule: InjectedBug, workload: &str) -> Option<u64> {
    let seed = (0..1_000).find(|seed| {
        run(
            workload,
            &Plot {
                bugs: InjectedBugs::only(rule),
                ..Plot::new(*seed)
            },
        )
        .is_err()
    })?;
    run(workload, &Plot::new(seed)).is_ok().then_some(seed)
}

fn main() -> ExitCode {
    let arguments = Command::new("sim").about("Plays clusters under faults").args([
        arg!(--nodes <NUMBER> "By default three for even seeds and five for odd ones; `voters` adds one").value_parser(value_parser!(u8).range(1..255)),
        arg!(--seed <NUMBER> "The first seed").value_parser(value_parser!(u64)).default_value("0"),
        arg!(--seeds <NUMBER> "How many seeds each workload plays").value_parser(value_parser!(u64)).default_value("1"),
        arg!(--workload <NAMES> "All but idle need three nodes").value_delimiter(',').value_parser([&WORKLOADS[..], &["idle"]].concat()).default_values(WORKLOADS),
        arg!(--faults <NAMES>).value_delimiter(',').value_parser([&faults::ALL[..], &["all", "none"]].concat()).default_value("all"),
        arg!(--rules "Instead, breaks one rule of these workloads after the other, and counts the seeds until a story goes wrong"),
    ]).get_matches();
    let filter = std::env::var("RUST_LOG").unwrap_or_else(|_| "off".to_owned());
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(false)
        .without_time()
        .init();

    let mut violations = 0;
    let workloads = Vec::from_iter(arguments.get_many::<String>("workload").unwrap());
    if arguments.get_flag("rules") {
        let is_wanted = |name: &str| workloads.iter().any(|workload| *workload == name);
        for (rule, workload) in RULES.into_iter().filter(|(_, name)| is_wanted(name)) {
            let found = first_to_miss(rule, workload);
            violations += u64::from(found.is_none());
            println!(
                "| `{rule:?}` | {workload} | {} |",
                found.map_or("not found".to_owned(), |seed| (seed + 1).to_string())
            );
        }
    } else {
        let [first, count]: [u64; 2] =
            ["seed", "seeds"].map(|name| *arguments.get_one(name).unwrap());
        for workload in workloads {
            let mut answers = 0;
            for seed in first..first + count {
                let mut plot = Plot::new(seed);
                plot.nodes = *arguments.get_one("nodes").unwrap_or(&plot.nodes);
                plot.faults = arguments.get_many("faults").unwrap().cloned().collect();
                match run(workload, &plot) {
                    Ok(more) => answers += more,
                    Err(why) => {
                        violations += 1;
                        println!("{why}");
                    }
                }
            }
            println!("{workload}: {count} seeds, {answers} statements went well");
        }
    }
    println!("{violations} violations");
    ExitCode::from(u8::from(violations > 0))
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    /// With seven workloads, some 240 stories.
    const SEEDS: u64 = 34;

    #[rstest]
    fn nothing_goes_wrong(
        #[values("ddl", "register", "list", "batch", "hints", "truncate", "roles")] workload: &str,
    ) {
        let answers = (0..SEEDS)
            .map(|seed| run(workload, &Plot::new(seed)).unwrap_or_else(|why| panic!("{why}")));
        assert!(answers.sum::<u64>() > 15 * SEEDS, "stories of nothing");
    }

    #[test]
    fn nodes_join_under_faults() {
        for seed in 0..SEEDS {
            run("join", &Plot::new(seed)).unwrap();
        }
    }

    #[test]
    fn voters_change_under_faults() {
        for seed in 0..SEEDS / 4 {
            run("voters", &Plot::new(seed)).unwrap();
        }
    }

    /// `docs/internals/testing.md` says how.
    #[rstest]
    #[case("ddl", 55)]
    #[case("ddl", 67)]
    #[case("ddl", 658)]
    #[case("hints", 1114)]
    #[case("join", 161)]
    #[case("join", 1063)]
    fn stories_that_went_wrong_once(#[case] workload: &str, #[case] seed: u64) {
        run(workload, &Plot::new(seed)).unwrap();
    }

    #[test]
    fn every_rule_is_missed() {
        for (rule, workload) in RULES {
            assert!(first_to_miss(rule, workload).is_some(), "{rule:?}");
        }
    }

    #[test]
    fn the_same_seed_tells_the_same_story() {
        assert_eq!(
            run("register", &Plot::new(1)),
            run("register", &Plot::new(1))
        );
    }
}
