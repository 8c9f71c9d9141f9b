//! Each workload keeps its guarantees, and its seeds exercise what they should.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};

use rstest::rstest;
use test_seeds::{by_length, cover};

use super::*;
use crate::world::{HEALED, STATEMENTS};

type Run = (&'static str, u64);

/// Runs a seed, unless another test has done so: the test of a group of workloads adds up the runs of their own tests.
fn counts_of(workload: &'static str, seed: u64) -> Counts {
    static RUNS: Mutex<BTreeMap<Run, Arc<OnceLock<Counts>>>> = Mutex::new(BTreeMap::new());
    let counts = Arc::clone(RUNS.lock().unwrap().entry((workload, seed)).or_default());
    let play = || run(workload, &config_of(workload, seed)).unwrap_or_else(|why| panic!("{why}"));
    counts.get_or_init(play).clone()
}

/// Runs the workload as its group does.
fn assert_passes(workload: &'static str, group: impl IntoIterator<Item = Run>) {
    let runs = group.into_iter().filter(|(name, _)| *name == workload);
    let mut counts = Counts::new();
    for (_, seed) in runs.take(by_length(1, usize::MAX)) {
        add(&mut counts, counts_of(workload, seed));
    }
    assert!(counts.values().any(|count| *count > 0), "nothing happened");
}

/// `is_enough` gets the sums of the runs so far, and their number.
fn assert_covers(runs: impl IntoIterator<Item = Run>, is_enough: impl Fn(&Counts, u64) -> bool) {
    let mut counts = Counts::new();
    let is_covered = cover((1..).zip(runs), |(number, (workload, seed))| {
        add(&mut counts, counts_of(workload, seed));
        is_enough(&counts, number)
    });
    assert!(is_covered, "the seeds exercised too little: {counts:?}");
}

fn first_seeds(workload: &'static str, count: u64) -> impl Iterator<Item = Run> {
    (0..count).map(move |seed| (workload, seed))
}

fn count(counts: &Counts, what: &str) -> u64 {
    counts.get(what).copied().unwrap_or(0)
}

fn has_all(counts: &Counts, events: &[&str]) -> bool {
    events.iter().all(|what| counts.contains_key(what))
}

#[rstest]
fn no_invariant_is_violated(
    #[values(
        "ddl", "register", "list", "batch", "hints", "truncate", "roles", "renames"
    )]
    workload: &'static str,
) {
    assert_covers(first_seeds(workload, 34), |counts, runs| {
        count(counts, STATEMENTS) > 15 * runs
    });
}

#[rstest]
fn updates_keep_their_guarantees(
    #[values("cas", "cas-list", "counter", "index", "view")] workload: &'static str,
) {
    assert_covers(first_seeds(workload, 12), |counts, runs| {
        count(counts, STATEMENTS) > 100 * runs
    });
}

#[test]
fn health_tells_the_truth() {
    assert_covers(first_seeds("health", 6), |counts, _| {
        count(counts, health::CHECKS) > 10
    });
}

fn churn_runs() -> impl Iterator<Item = Run> {
    CHURN_WORKLOADS.into_iter().zip(0..)
}

#[rstest]
fn a_workload_keeps_its_guarantees_while_nodes_come_and_go(
    #[values(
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
        "churn-health"
    )]
    workload: &'static str,
) {
    assert_passes(workload, churn_runs());
}

#[test]
fn churn_changes_nodes_factors_and_tablets() {
    let events = [
        "joins",
        "decommissions",
        "factor changes",
        "replicas moved",
        "splits",
        STATEMENTS,
    ];
    assert_covers(churn_runs(), |counts, _| has_all(counts, &events));
}

/// Only the second requires a lease.
const LATE_JOIN_RUNS: [Run; 2] = [("healing-purge", 4), ("healing-purge", 19)];

#[test]
fn a_node_joins_while_another_is_away() {
    assert_passes("healing-purge", LATE_JOIN_RUNS);
    assert_covers(LATE_JOIN_RUNS, |counts, _| {
        has_all(counts, &[healing::LATE_JOINS])
    });
}

#[test]
fn merges_meet_a_group_0_without_a_quorum() {
    assert_covers(first_seeds("churn-strong-cas", 30), |counts, _| {
        counts.contains_key("merges without group 0")
    });
}

#[test]
fn a_replica_fails_beside_a_retired_voter() {
    let seeds = seeds_of(OPERATIONS, 0, 6, &["forced-start", "strong", "factor-4"]);
    assert_covers(seeds.map(|seed| (OPERATIONS, seed)), |counts, _| {
        counts.contains_key("cuts beside a retired voter")
    });
}

const HEALING_RUNS: [Run; 3] = [
    ("healing-hints", 1),
    ("healing-counter", 2),
    ("healing-strong-cas", 3),
];

#[rstest]
fn a_workload_keeps_its_guarantees_while_nodes_are_healed(
    #[values("healing-hints", "healing-counter", "healing-strong-cas")] workload: &'static str,
) {
    assert_passes(workload, HEALING_RUNS);
}

#[test]
fn nodes_are_healed_and_return() {
    let events = [HEALED, "returns after a rebuild", STATEMENTS];
    assert_covers(HEALING_RUNS, |counts, _| has_all(counts, &events));
}

fn strong_runs() -> impl Iterator<Item = Run> {
    STRONG_WORKLOADS.into_iter().zip(0..)
}

#[rstest]
fn a_strongly_consistent_table_keeps_its_guarantees(
    #[values(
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
        "strong-health"
    )]
    workload: &'static str,
) {
    assert_passes(workload, strong_runs());
}

#[test]
fn strongly_consistent_tablets_move_split_and_crash() {
    let events = [
        "replicas moved",
        "splits",
        "tablets copied",
        "crashes before applying members",
        STATEMENTS,
    ];
    assert_covers(strong_runs(), |counts, _| has_all(counts, &events));
}

/// The first seed of each kind comes first, so that a short test can leave out the others.
fn transaction_runs() -> impl Iterator<Item = Run> {
    let kinds: [(_, _, &[&str]); 4] = [
        (TRANSACTIONS, 12, &[]),
        (CHURN_TRANSACTIONS, 2, &[]),
        // A quarter of the restores only merge a table without transactions.
        (OPERATIONS_TRANSACTIONS, 2, &["restore"]),
        (OPERATIONS_TRANSACTIONS, 1, &["recovery"]),
    ];
    let mut runs = Vec::from_iter(kinds.into_iter().flat_map(|(workload, seeds, words)| {
        let runs = seeds_of(workload, 0, seeds, words).map(move |seed| (workload, seed));
        runs.enumerate()
    }));
    runs.sort_by_key(|(place, _)| *place);
    runs.into_iter().map(|(_, run)| run)
}

#[rstest]
fn a_history_of_transactions_is_strictly_serializable(
    #[values(TRANSACTIONS, CHURN_TRANSACTIONS, OPERATIONS_TRANSACTIONS)] workload: &'static str,
) {
    assert_passes(workload, transaction_runs());
}

#[test]
fn transactions_of_every_kind_commit_and_are_restored() {
    let events = [
        "audits",
        "conditional batches",
        "conditional transactions",
        "transactions without a lock",
        "reads of one partition",
        "transactions on one partition that return rows",
        "transactions to forward",
        "restores of transactions",
        "scans",
        "unknown outcomes",
        "writes of users",
    ];
    assert_covers(transaction_runs(), |counts, _| {
        count(counts, messina_tests::transactions::COMMITS) > 100 && has_all(counts, &events)
    });
}

#[test]
fn tables_are_converted_and_renamed_beside_procedures() {
    let renames = [
        "renames without conversions",
        "renames during conversions",
        "renames after conversions",
        "swaps of tables",
    ];
    assert_covers(first_seeds(OPERATIONS_CONVERSION, 12), |counts, _| {
        count(counts, "conversions beside procedures") > 1 && has_all(counts, &renames)
    });
}

fn feed_runs() -> impl Iterator<Item = Run> {
    (0..4).flat_map(|seed| FEED_WORKLOADS.map(|workload| (workload, seed)))
}

#[rstest]
fn a_feed_keeps_its_guarantees(
    #[values("feed", "strong-feed", "churn-feed", "churn-strong-feed")] workload: &'static str,
) {
    assert_passes(workload, feed_runs());
}

#[test]
fn feeds_meet_every_kind_of_write_and_of_tablet_change() {
    let events = [
        "conditional writes",
        "failed pages",
        "images compared",
        "logged batches",
        "merges",
        "replicas moved",
        "restarts of readers",
        "splits",
        "transactions",
    ];
    assert_covers(feed_runs(), |counts, _| has_all(counts, &events));
}

#[test]
fn replicas_become_equal_and_no_deleted_row_returns() {
    let events = ["requests after an incremental repair", "purges"];
    assert_covers(first_seeds("repair", 4), |counts, _| {
        has_all(counts, &events)
    });
}

const RECOVERY_RUNS: [Run; 4] = [
    ("recovery-survivors", 2),
    ("recovery-register", 0),
    ("recovery-cas", 0),
    ("recovery-strong-cas", 0),
];

#[rstest]
fn a_workload_goes_on_after_the_majority_is_lost(
    #[values(
        "recovery-survivors",
        "recovery-register",
        "recovery-cas",
        "recovery-strong-cas"
    )]
    workload: &'static str,
) {
    assert_passes(workload, RECOVERY_RUNS);
}

#[test]
fn majorities_are_lost_during_moves() {
    assert_covers(RECOVERY_RUNS, |counts, _| {
        counts.contains_key("majorities lost during moves")
    });
}

#[rstest]
#[case::nodes_join("join", 34)]
#[case::voters_change("voters", 8)]
fn group0_keeps_its_invariants_under_faults(#[case] workload: &str, #[case] seeds: u64) {
    for seed in 0..by_length(1, seeds) {
        run(workload, &ScenarioConfig::new(seed)).unwrap();
    }
}

#[test]
fn rows_equal_a_model_that_purges_nothing() {
    let events = [
        "compactions",
        "crashes in the engine",
        "index builds",
        "moves",
    ];
    assert_covers(first_seeds(STORAGE, 8), |counts, _| {
        events.iter().all(|what| count(counts, what) > 0)
    });
}

fn first_seed_with(workload: &str, word: &str) -> Option<u64> {
    seeds_of(workload, 0, 1, &[word]).next()
}

/// With the seeds that detect the bugs, which must pass without them, this runs every procedure.
#[rstest]
fn procedures_lose_only_what_they_may(#[values("restore", "undo", "full-disk")] word: &str) {
    let counts = counts_of(OPERATIONS, first_seed_with(OPERATIONS, word).unwrap());
    assert!(counts[STATEMENTS] > 50, "{counts:?}");
}

#[rstest]
fn a_quarter_of_the_seeds_have_damage_by_default(
    #[values("register", OPERATIONS, STORAGE)] workload: &str,
) {
    let has_damage = |seed: &u64| damage::is_default(config_of(workload, *seed).damage_seed);
    let damaged = (0..1_000).filter(has_damage).count();
    assert!((180..320).contains(&damaged), "{damaged}");
}

#[rstest]
fn a_workload_keeps_its_guarantees_under_damage(
    #[values("register", "strong-counter", STORAGE)] workload: &str,
) {
    for seed in 3..by_length(4, 12) {
        let config = ScenarioConfig {
            has_damage: true,
            ..config_of(workload, seed)
        };
        let counts = run(workload, &config).unwrap_or_else(|why| panic!("{why}"));
        assert!(count(&counts, damage::STRUCK) > 0, "{counts:?}");
    }
}

#[rstest]
fn a_workload_keeps_its_guarantees_beside_stalled_clients(
    #[values("cas", "churn-register")] workload: &str,
) {
    let mut counts = Counts::new();
    let is_covered = cover(0..8, |seed| {
        let config = ScenarioConfig {
            has_stalls: true,
            ..config_of(workload, seed)
        };
        let more = run(workload, &config).unwrap_or_else(|why| panic!("{why}"));
        add(&mut counts, more);
        has_all(&counts, &stalls::KINDS) && has_all(&counts, &[stalls::PROBES, STATEMENTS])
    });
    assert!(is_covered, "the seeds exercised too little: {counts:?}");
}

#[rstest]
#[case::clocks_a_day_apart("ddl", 0, remedies::REPLACED)]
#[case::clocks_that_have_drifted("voters", 8, remedies::REPLACED)]
#[case::end_of_the_system_log_is_lost("strong-truncate", 8, remedies::REPLACED)]
#[case::first_source_of_a_snapshot_has_left("churn-strong-truncate", 1, damage::STRUCK)]
#[case::free_node_leaves("healing-counter", 2, healing::ABSENCES)]
#[case::export_from_a_node_with_a_key(OPERATIONS, 47, damage::STRUCK)]
#[case::tables_without_conditional_writes(POINT_IN_TIME, 34, damage::STRUCK)]
fn the_operator_copes_with_what_happens_beside_damage(
    #[case] workload: &str,
    #[case] seed: u64,
    #[case] event: &str,
) {
    let config = ScenarioConfig {
        has_damage: true,
        ..config_of(workload, seed)
    };
    let counts = run(workload, &config).unwrap_or_else(|why| panic!("{why}"));
    assert!(count(&counts, event) > 0, "{counts:?}");
}

#[rstest]
#[case::itself(node_cluster::REPLACE_NODE, Some(remedies::Remedy::Replace))]
#[case::gone("remove or replace the nodes that are gone", None)]
#[case::down("if it is lost, replace it with `--replace-node-first-boot`", None)]
fn the_operator_replaces_only_the_node_that_asks_for_it(
    #[case] message: &str,
    #[case] remedy: Option<remedies::Remedy>,
) {
    assert_eq!(remedies::remedy_in(message), remedy);
}

/// The seeds that detect the bugs of damaged blocks have the other circumstances.
#[rstest]
fn damage_ends_beside_another_fault(#[values("dead-replica", "damaged-replica")] word: &str) {
    let words = [word];
    let runs = seeds_of(BAD_BLOCKS, 0, 8, &words).map(|seed| (BAD_BLOCKS, seed));
    assert_covers(runs, |counts, _| count(counts, remedies::FOUND) > 0);
}

#[test]
fn a_restore_has_the_writes_before_its_time_and_none_after_it() {
    let words = point_in_time::Plan::vocabulary().into_iter();
    let with_words = words.filter_map(|word| first_seed_with(POINT_IN_TIME, word));
    let seeds = BTreeSet::from_iter(with_words.chain(0..6));
    let runs = seeds.into_iter().map(|seed| (POINT_IN_TIME, seed));
    assert_covers(runs, |counts, _| {
        let restored = count(counts, point_in_time::RESTORED);
        restored > 2 * count(counts, point_in_time::REFUSED)
            && count(counts, point_in_time::DUE) > 20 * restored
            && count(counts, point_in_time::EXCLUDED) > 20 * restored
    });
}

#[test]
fn a_time_that_the_status_calls_restorable_is_restored() {
    let words = restorable::Plan::vocabulary().into_iter();
    let seeds = words.map(|word| first_seed_with(RESTORABLE, word).unwrap());
    let mut counts = Counts::new();
    for seed in BTreeSet::from_iter(seeds) {
        add(&mut counts, counts_of(RESTORABLE, seed));
    }
    let restored = count(&counts, point_in_time::RESTORED);
    assert!(
        restored > 0 && count(&counts, point_in_time::DUE) > restored,
        "{counts:?}"
    );
}

#[test]
fn the_status_has_gaps_between_restorable_times() {
    let words = ["deleted-writes"];
    let runs = seeds_of(RESTORABLE, 0, 30, &words).map(|seed| (RESTORABLE, seed));
    assert_covers(runs, |counts, _| count(counts, restorable::WITH_GAPS) > 0);
}

#[rstest]
#[case::procedure(OPERATIONS, first_seed_with(OPERATIONS, "restore").unwrap())]
#[case::point_in_time(POINT_IN_TIME, 0)]
#[case::restorable(RESTORABLE, 0)]
#[case::damage(BAD_BLOCKS, first_seed_with(BAD_BLOCKS, "dead-replica").unwrap())]
fn a_seed_of_restores_replays(#[case] workload: &'static str, #[case] seed: u64) {
    let again = run(workload, &config_of(workload, seed));
    assert_eq!(again, Ok(counts_of(workload, seed)));
}

#[rstest]
fn the_same_seed_gives_the_same_result(
    #[values("register", STORAGE, TRANSACTIONS)] workload: &str,
) {
    let config = ScenarioConfig {
        engines: Engines::Mixed,
        ..ScenarioConfig::new(1)
    };
    assert_eq!(run(workload, &config), run(workload, &config));
}
