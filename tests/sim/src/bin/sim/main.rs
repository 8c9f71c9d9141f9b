//! Whole clusters under faults: real nodes in one thread, on simulated disks, clocks and links, from a seed.
//!
//! ```text
//!  faults ─► world: machines that die and come back, and what must hold of every state ◄─ clients of a workload
//!            then everything is healed, and the workload looks at what is left
//! ```
//!
//! `cargo sim --help` says how to choose scenarios. `RUST_LOG=sim=info` prints faults, statements
//! and answers, and `RUST_LOG=debug` what the nodes say, too.

mod bad_blocks;
mod batch;
mod cas;
mod cas_list;
mod churn;
mod counter;
mod damage;
mod ddl;
mod fast_paths;
mod faults;
mod feed;
mod healing;
mod health;
mod hints;
mod index;
mod list;
mod nodetool;
mod operations;
mod point_in_time;
mod purge;
mod recovery;
mod register;
mod remedies;
mod renames;
mod repair;
mod restorable;
mod roles;
mod rules;
mod scale;
mod scenario;
mod stalls;
mod storage;
mod strong;
mod survivors;
#[cfg(test)]
mod tests;
mod transactions;
mod truncate;
mod update;
mod voters;
mod world;

use std::convert::identity;
use std::process::ExitCode;

use clap::{ArgMatches, Command, arg, value_parser};
use messina_sim::engines::Engines;
use node_env::{InjectedBug, InjectedBugs, Rng as _, SeededRng};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

use operations::Plan;
use recovery::Loss;
use rules::{RULE_SEEDS, Rule, bug_named, rules};
use scenario::{ScenarioConfig, on_large_stack, run_scenario};
use world::Counts;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const WORKLOADS: [&str; 17] = [
    "join", "ddl", "register", "list", "batch", "hints", "truncate", "roles", "voters", "cas",
    "cas-list", "counter", "index", "view", "repair", "health", "renames",
];

/// Workloads while nodes come and go, and tablets move. [`CHURN`] stands for all of them.
const CHURN_WORKLOADS: [&str; 13] = [
    "churn-register",
    "churn-list",
    "churn-batch",
    "churn-hints",
    "churn-truncate",
    "churn-purge",
    "churn-cas",
    "churn-cas-list",
    "churn-counter",
    "churn-index",
    "churn-view",
    "churn-repair",
    "churn-health",
];

const CHURN: &str = "churn";

/// Workloads with churn and self-healing, in which nodes stay away and return. [`HEALING`] stands
/// for all of them.
const HEALING_WORKLOADS: [&str; 18] = [
    "healing-register",
    "healing-list",
    "healing-batch",
    "healing-hints",
    "healing-truncate",
    "healing-purge",
    "healing-cas",
    "healing-cas-list",
    "healing-counter",
    "healing-index",
    "healing-view",
    "healing-repair",
    "healing-health",
    "healing-strong-cas",
    "healing-strong-cas-list",
    "healing-strong-counter",
    "healing-strong-batch",
    "healing-strong-truncate",
];

const HEALING: &str = "healing";

/// Workloads in which most voters die. [`RECOVERY`] stands for all of them.
const RECOVERY_WORKLOADS: [&str; 16] = [
    "recovery-survivors",
    "recovery-ddl",
    "recovery-roles",
    "recovery-batch",
    "recovery-hints",
    "recovery-repair",
    "recovery-register",
    "recovery-list",
    "recovery-truncate",
    "recovery-purge",
    "recovery-cas",
    "recovery-cas-list",
    "recovery-counter",
    "recovery-index",
    "recovery-view",
    "recovery-strong-cas",
];

const RECOVERY: &str = "recovery";

/// Workloads on a strongly consistent table. [`STRONG`] stands for all of them.
const STRONG_WORKLOADS: [&str; 11] = [
    "strong-cas",
    "strong-cas-list",
    "strong-counter",
    "strong-batch",
    "strong-truncate",
    "churn-strong-cas",
    "churn-strong-cas-list",
    "churn-strong-counter",
    "churn-strong-batch",
    "churn-strong-truncate",
    "strong-health",
];

const STRONG: &str = "strong";

/// Random features under random faults and procedures of an operator.
const OPERATIONS: &str = "operations";

/// The same, while tables are renamed, and converted to strongly consistent ones.
const OPERATIONS_CONVERSION: &str = "operations-conversion";

/// Transactions under faults, under churn too, and beside a procedure of [`OPERATIONS`].
const TRANSACTIONS: &str = "transactions";
const CHURN_TRANSACTIONS: &str = "churn-transactions";
const OPERATIONS_TRANSACTIONS: &str = "operations-transactions";
const TRANSACTION_WORKLOADS: [&str; 3] =
    [TRANSACTIONS, CHURN_TRANSACTIONS, OPERATIONS_TRANSACTIONS];

/// Readers of a change feed, on both kinds of tables, with and without churn. [`CDC`] stands for all of them.
const FEED_WORKLOADS: [&str; 4] = [FEED, "strong-feed", "churn-feed", "churn-strong-feed"];
const FEED: &str = "feed";
const CDC: &str = "cdc";

/// Restores to random times, after a journalled load under faults.
const POINT_IN_TIME: &str = "point-in-time";

/// Restores to the times that the status calls restorable, after the location, keys or nodes were lost.
const RESTORABLE: &str = "restorable";

/// One node, with what only an engine with operands and compaction groups does.
const STORAGE: &str = "storage";

/// Damage beside a dead node, an only replica or purged tombstones.
const BAD_BLOCKS: &str = "bad-blocks";

/// The scenario of a seed. One with churn begins with two to five nodes.
fn config_of(workload: &str, seed: u64) -> ScenarioConfig {
    let mut config = ScenarioConfig::new(seed);
    config.is_strong = workload.contains(STRONG);
    config.has_damage = workload == BAD_BLOCKS;
    config.damage_seed = SeededRng::new(seed).fork(workload).next_u64();
    if workload.starts_with(CHURN) {
        (config.has_churn, config.nodes) =
            (true, [3, 4, 2, 3, 5][usize::try_from(seed % 5).unwrap()]);
    } else if workload.starts_with(HEALING) {
        (config.has_churn, config.is_healing) = (true, true);
        config.nodes = [5, 5, 4, 4, 3][usize::try_from(seed % 5).unwrap()];
    } else if workload == TRANSACTIONS || workload.ends_with(FEED) {
        config.nodes = if seed % 9 == 8 { 5 } else { 3 };
    } else if workload == "recovery-survivors" {
        config.loss = Some(Loss::MostReplicas);
    } else if ["recovery-ddl", "recovery-roles"].contains(&workload) {
        (config.loss, config.nodes) = (Some(Loss::MostReplicas), 5);
    } else if workload.starts_with(RECOVERY) {
        (config.loss, config.nodes) = (Some(Loss::OneReplica), 5);
    }
    config
}

/// The plan of a seed, if the workload plays the procedures of an operator.
fn plan_of(workload: &str, seed: u64) -> Option<Plan> {
    match workload {
        OPERATIONS => Some(Plan::of(seed)),
        OPERATIONS_CONVERSION => Some(Plan::with_conversion(seed)),
        OPERATIONS_TRANSACTIONS => Some(Plan::with_transactions(seed)),
        _ => None,
    }
}

/// Gives what has happened, or what went wrong and how to see it again.
fn run(workload: &str, config: &ScenarioConfig) -> Result<Counts, String> {
    let ScenarioConfig {
        seed,
        nodes,
        engines,
        faults,
        ..
    } = config;
    let bug = rules().find(|rule| InjectedBugs::only(rule.bug) == config.bugs);
    let bug = bug.map_or_else(String::new, |rule| format!(" --bug {:?}", rule.bug));
    let fast_paths = fast_paths::name(config.fast_paths);
    let damage = if config.has_damage { "on" } else { "off" };
    let stalls = if config.has_stalls { "on" } else { "off" };
    let report = |why: String, flags: String| {
        let why = Vec::from_iter(why.lines().map(str::trim)).join(" ");
        format!(
            "{workload} seed {seed}: {why}\n  cargo sim --workload {workload} --seed {seed} --engine {engines} --fast-paths {fast_paths} --damage {damage} --stalls {stalls}{bug} {flags}"
        )
    };
    if let Some(plan) = plan_of(workload, *seed) {
        let played = on_large_stack(|| operations::run(&plan, config));
        return played.map_err(|why| report(why, format!("# {plan}")));
    }
    if workload == POINT_IN_TIME {
        let plan = point_in_time::Plan::of(*seed);
        let played = on_large_stack(|| point_in_time::run(&plan, config));
        return played.map_err(|why| report(why, format!("# {plan:?}")));
    }
    if workload == RESTORABLE {
        let plan = restorable::Plan::of(*seed);
        let played = on_large_stack(|| restorable::run(&plan, config));
        return played.map_err(|why| report(why, format!("# {plan:?}")));
    }
    if workload == BAD_BLOCKS {
        let plan = bad_blocks::Plan::of(*seed);
        let played = on_large_stack(|| bad_blocks::run(&plan, config));
        return played.map_err(|why| report(why, format!("# {plan:?}")));
    }
    if workload == STORAGE {
        let played = on_large_stack(|| storage::run(config));
        return played.map_err(|why| report(why, String::new()));
    }
    let scenario_result = match workload
        .trim_start_matches("churn-")
        .trim_start_matches("healing-")
        .trim_start_matches("recovery-")
        .trim_start_matches("strong-")
    {
        TRANSACTIONS => on_large_stack(|| transactions::run(config)),
        FEED => on_large_stack(|| feed::run(config)),
        "survivors" => run_scenario::<survivors::Survivors>(config),
        "purge" => run_scenario::<purge::Purges>(config),
        "repair" => run_scenario::<repair::Repairs>(config),
        "health" => run_scenario::<health::Health>(config),
        "ddl" => run_scenario::<ddl::Ddl>(config),
        "register" => run_scenario::<register::Registers>(config),
        "list" => run_scenario::<list::Lists>(config),
        "batch" => run_scenario::<batch::Batches>(config),
        "hints" => run_scenario::<hints::Hints>(config),
        "truncate" => run_scenario::<truncate::Truncations>(config),
        "renames" => run_scenario::<renames::Renames>(config),
        "roles" => run_scenario::<roles::Permissions>(config),
        "voters" => run_scenario::<voters::Voters>(config),
        "cas" => run_scenario::<cas::CasRegisters>(config),
        "cas-list" => run_scenario::<cas_list::CasLists>(config),
        "counter" => run_scenario::<counter::Counters>(config),
        "index" => run_scenario::<index::Indexes<false>>(config),
        "view" => run_scenario::<index::Indexes<true>>(config),
        "join" => run_scenario::<scenario::Idle<4>>(config),
        _ => run_scenario::<scenario::Idle<0>>(config),
    };
    scenario_result.map_err(|why| {
        report(
            why,
            format!("--nodes {nodes} --faults {}", faults.join(",")),
        )
    })
}

fn add(counts: &mut Counts, more: Counts) {
    for (what, count) in more {
        *counts.entry(what).or_default() += count;
    }
}

/// So many seeds from `first` on; of a workload with plans, those whose plans have the words.
fn seeds_of(workload: &str, first: u64, count: u64, words: &[&str]) -> impl Iterator<Item = u64> {
    /// Some words never meet in a plan, so the search must end.
    const SKIPPED_MAX: u64 = 10_000;
    (first..first.saturating_add(count.saturating_mul(SKIPPED_MAX)))
        .filter(move |seed| match workload {
            POINT_IN_TIME => point_in_time::Plan::of(*seed).has_all(words),
            RESTORABLE => restorable::Plan::of(*seed).has_all(words),
            BAD_BLOCKS => bad_blocks::Plan::of(*seed).has_all(words),
            _ => plan_of(workload, *seed).is_none_or(|plan| plan.has_all(words)),
        })
        .take(count.try_into().unwrap())
}

/// Switches damage and stalled clients on. Tests and searches for bugs do not come here, so the seeds that they name keep their
/// schedules.
fn choose_extra_faults(config: &mut ScenarioConfig, arguments: &ArgMatches, counts: &mut Counts) {
    let is_on = |name: &str, is_default: bool| match arguments.get_one::<String>(name) {
        Some(state) => state == "on",
        None => is_default && arguments.get_one::<InjectedBug>("bug").is_none(),
    };
    config.has_damage |= is_on("damage", damage::is_default(config.damage_seed));
    config.has_stalls = is_on(
        "stalls",
        !config.has_damage && stalls::is_default(config.damage_seed),
    );
    *counts.entry(damage::SEEDS_WITH).or_default() += u64::from(config.has_damage);
    *counts.entry(stalls::SEEDS_WITH).or_default() += u64::from(config.has_stalls);
}

fn main() -> ExitCode {
    let arguments = Command::new("sim").about("Deterministic simulation of clusters under injected faults").args([
        arg!(--nodes <NUMBER> "Number of nodes [default: 3 for even seeds, 5 for odd ones; 2 to 5 with churn; mostly 3 for `transactions` and the feeds]; the `voters` workload adds one").value_parser(value_parser!(u8).range(1..255)),
        arg!(--seed <NUMBER> "First seed to run").value_parser(value_parser!(u64)).default_value("0"),
        arg!(--seeds <NUMBER> "Number of seeds to run per workload [default: 1; up to 1000 with --rules]").value_parser(value_parser!(u64)),
        arg!(--workload <NAMES> "Comma-separated workloads; `cdc` is all `*feed`, which no other group has; `churn` is all `churn-*` but `churn-transactions`, which need two nodes; `healing` is all `healing-*`, which add self-healing to that and need three; `recovery` is all `recovery-*`, which need five; `strong` is all `strong-*` and `churn-strong-*`; `operations`, `operations-conversion`, `operations-transactions`, `point-in-time`, `restorable` and `bad-blocks` take their nodes and faults from the seed, and `storage` has one node; all others except `idle` need three").value_delimiter(',').value_parser([&WORKLOADS[..], &CHURN_WORKLOADS, &HEALING_WORKLOADS, &RECOVERY_WORKLOADS, &STRONG_WORKLOADS, &TRANSACTION_WORKLOADS, &FEED_WORKLOADS, &[CDC, CHURN, HEALING, RECOVERY, STRONG, OPERATIONS, OPERATIONS_CONVERSION, POINT_IN_TIME, RESTORABLE, BAD_BLOCKS, STORAGE, "idle"]].concat()).default_values([&WORKLOADS[..], &TRANSACTION_WORKLOADS, &[CDC, CHURN, HEALING, RECOVERY, STRONG, OPERATIONS, OPERATIONS_CONVERSION, POINT_IN_TIME, RESTORABLE, BAD_BLOCKS, STORAGE]].concat()),
        arg!(--engine <NAME> "The engine of the nodes: `sstable`, `memory`, or `mixed` for both [default: by the seed]").value_parser(value_parser!(Engines)),
        arg!(--"fast-paths" <STATE> "Whether requests take their fast paths [default: off for half of the seeds]").value_parser(fast_paths::NAMES),
        arg!(--damage [STATE] "Whether bits flip, blocks tear and reads fail; `bad-blocks` always has that, and `restorable` never [default: on for a quarter of the seeds; off with --bug]").value_parser(["on", "off"]).default_missing_value("on"),
        arg!(--stalls [STATE] "Whether further clients stop reading or sending; `point-in-time`, `restorable`, `bad-blocks` and `storage` ignore it [default: on for a quarter of the seeds without damage; off with --bug]").value_parser(["on", "off"]).default_missing_value("on"),
        arg!(--faults <NAMES> "Comma-separated kinds of faults to inject").value_delimiter(',').value_parser([&faults::ALL[..], &["all", "none"]].concat()).default_value("all"),
        arg!(--with <WORDS> "Run only those seeds of `operations`, `operations-transactions`, `point-in-time`, `restorable` or `bad-blocks` whose plans have all of these comma-separated words").value_delimiter(',').value_parser([Plan::vocabulary(), point_in_time::Plan::vocabulary(), restorable::Plan::vocabulary(), bad_blocks::Plan::vocabulary()].concat()),
        arg!(--bug <NAME> "Switch on one of the injected bugs that --rules lists").value_parser(bug_named),
        arg!(--rules "Inject each known bug of the selected workloads in turn, and report the first seed that detects it"),
    ]).subcommand(scale::command()).get_matches();
    let filter = std::env::var("RUST_LOG").unwrap_or_else(|_| "off".to_owned());
    let lines = tracing_subscriber::fmt::layer().with_ansi(false);
    tracing_subscriber::registry()
        .with(filter.parse::<Targets>().unwrap())
        .with(lines.without_time())
        .init();
    if let Some(arguments) = arguments.subcommand_matches(scale::NAME) {
        return scale::main(arguments);
    }

    let mut violations = 0;
    let names = arguments.get_many::<String>("workload").unwrap();
    let expand = |name| match name {
        CDC => FEED_WORKLOADS.to_vec(),
        CHURN => CHURN_WORKLOADS.to_vec(),
        HEALING => HEALING_WORKLOADS.to_vec(),
        RECOVERY => RECOVERY_WORKLOADS.to_vec(),
        STRONG => STRONG_WORKLOADS.to_vec(),
        _ => vec![name],
    };
    let workloads = Vec::from_iter(names.map(String::as_str).flat_map(expand));
    let seeds = arguments.get_one::<u64>("seeds").copied();
    let bug = arguments.get_one::<InjectedBug>("bug").copied();
    let words = Vec::from_iter(
        arguments
            .get_many::<String>("with")
            .into_iter()
            .flatten()
            .map(String::as_str),
    );
    if arguments.get_flag("rules") {
        let is_wanted = |rule: &Rule| {
            workloads.contains(&rule.workload) && bug.is_none_or(|bug| bug == rule.bug)
        };
        for rule in rules().filter(is_wanted) {
            let found = rule.search(seeds.unwrap_or(RULE_SEEDS));
            violations += u64::from(found.is_err());
            println!("{}", found.unwrap_or_else(identity));
        }
    } else {
        let (first, count) = (
            *arguments.get_one::<u64>("seed").unwrap(),
            seeds.unwrap_or(1),
        );
        for workload in workloads {
            let mut counts = Counts::new();
            let mut ran = 0;
            for seed in seeds_of(workload, first, count, &words) {
                ran += 1;
                let mut config = config_of(workload, seed);
                config.bugs = bug.map_or(InjectedBugs::NONE, InjectedBugs::only);
                config.nodes = *arguments.get_one("nodes").unwrap_or(&config.nodes);
                config.engines = *arguments.get_one("engine").unwrap_or(&config.engines);
                config.faults = arguments.get_many("faults").unwrap().cloned().collect();
                let forced = arguments.get_one::<String>("fast-paths");
                config.fast_paths =
                    forced.map_or(config.fast_paths, |name| fast_paths::named(name));
                *counts.entry(fast_paths::SEEDS_WITHOUT).or_default() +=
                    u64::from(!config.fast_paths.is_enabled());
                if workload != RESTORABLE {
                    choose_extra_faults(&mut config, &arguments, &mut counts);
                }
                match run(workload, &config) {
                    Ok(more) => add(&mut counts, more),
                    Err(why) => {
                        violations += 1;
                        println!("{why}");
                    }
                }
            }
            println!("{workload}: {ran} seeds, {counts:?}");
        }
    }
    println!("{violations} violations");
    ExitCode::from(u8::from(violations > 0))
}
