//! The injected bugs, and the search for a seed that detects each.
//!
//! A change of the product shifts what a seed does, so a search goes on from its recorded seed.
//! When it gets long, record the seed that `sim --rules` prints.

use backend_memory::EngineKind;
use messina_sim::engines::Engines;
use node_env::{FastPaths, InjectedBug, InjectedBugs};

use crate::scenario::ScenarioConfig;
use crate::{
    CHURN_TRANSACTIONS, OPERATIONS, OPERATIONS_TRANSACTIONS, POINT_IN_TIME, STORAGE, TRANSACTIONS,
    config_of, run, seeds_of,
};

/// Rules, each with the workload that misses it and the seed at which its search begins.
/// Others have scenarios in `node/metadata/group0/src/tests`.
const RULES: [(InjectedBug, &str, u64); 23] = [
    (node_group0::bugs::ForgetMembers, "ddl", 0),
    (node_group0::bugs::ForgetCommitIndex, "voters", 3),
    (node_group0::bugs::RespondBeforeCommit, "ddl", 1),
    (node_group0::bugs::WriteOutsideRaftLog, "ddl", 0),
    (node_group0::bugs::SkipStateIdCheck, "ddl", 1),
    (node_group0::bugs::SkipCommandSizeCheck, "ddl", 0),
    (node_group0::bugs::KeepRowsMissingInSnapshot, "ddl", 0),
    (node_group0::bugs::SkipPartialSnapshotMark, "ddl", 16),
    (node_group0::bugs::AdoptRemoteClock, "ddl", 2),
    (
        node_group0::bugs::InstallOlderTables,
        "recovery-survivors",
        27,
    ),
    (
        node_membership::bugs::AcceptFormerGroup,
        "recovery-survivors",
        0,
    ),
    (
        node_coordinator::bugs::ReconcileWithoutTombstones,
        "register",
        0,
    ),
    (node_coordinator::bugs::SkipReadRepair, "list", 39),
    (node_coordinator::bugs::CountAckTwice, "register", 7),
    (node_coordinator::bugs::CountNonReplica, "register", 25),
    (node_replica::bugs::SkipWriteFence, "truncate", 5),
    (node_replica::bugs::ReplayTruncatedHints, "truncate", 2),
    (node_query::bugs::KeepStalePermissions, "roles", 0),
    (node_local::bugs::IgnoreRepairTime, "repair", 0),
    (node_replica::bugs::SkipPaxosSync, "cas-list", 6),
    (node_coordinator::bugs::SkipPaxosRecoveryOnRead, "cas", 11),
    (node_replica::bugs::UnlockBeforeAppend, "counter", 0),
    (node_replica::bugs::ReuseCounterWriterId, "counter", 2),
];

/// Rules of transitions. These and the others also have scenarios of their own, which are cheaper: `tests/sim/cluster/elastic/injected_bugs.rs`.
const CHURN_RULES: [(InjectedBug, &str, u64); 8] = [
    (node_streaming::bugs::ExportWithoutFlush, "churn-purge", 0),
    (node_coordinator::bugs::OneReplicaSetVotes, "churn-cas", 0),
    (node_group0::bugs::SkipTabletBarrier, "churn-purge", 0),
    (node_streaming::bugs::SkipPaxosStream, "churn-cas-list", 0),
    (node_streaming::bugs::RebuildFromOneSource, "churn-list", 0),
    (
        node_streaming::bugs::DropWithoutStreaming,
        "churn-counter",
        0,
    ),
    (node_cluster::bugs::PurgePendingSpace, "churn-purge", 0),
    (node_replica::bugs::SkipReadFence, "churn-purge", 0),
];

/// Rules of the Raft groups of tablets. Those that need rare timing have scenarios in `tests/sim/cluster/elastic/strong.rs`.
const STRONG_RULES: [(InjectedBug, &str, u64); 5] = [
    (node_strong::bugs::ForgetTabletVote, "strong-cas", 0),
    (
        node_strong::bugs::AcknowledgeEntryBeforeSync,
        "strong-cas-list",
        0,
    ),
    (node_cluster::bugs::ReuseMemberId, "churn-strong-cas", 0),
    (
        node_strong::bugs::EvaluateBesideUnapplied,
        "strong-counter",
        0,
    ),
    (node_strong::bugs::SkipTabletReadBarrier, "strong-cas", 0),
];

/// The rules of transactions that a seed is known to detect. Only `sim --rules` seeks them all. Tests rely on the scenarios
/// that these and the others have, mostly in `tests/sim/cluster/elastic/transactions`.
const TRANSACTION_RULES: [(InjectedBug, &str, u64, &[&str]); 6] = [
    (node_strong::bugs::ReadIgnoresRecords, TRANSACTIONS, 0, &[]),
    (node_strong::bugs::LeadWithoutLocks, TRANSACTIONS, 20, &[]),
    (
        node_strong::bugs::CommitKeepsWriteTime,
        TRANSACTIONS,
        7,
        &[],
    ),
    (node_strong::bugs::ForgetCommitEarly, TRANSACTIONS, 124, &[]),
    (
        node_strong::bugs::SplitWithoutRecords,
        CHURN_TRANSACTIONS,
        2,
        &[],
    ),
    (
        node_snapshot::bugs::BackupWithoutDraining,
        OPERATIONS_TRANSACTIONS,
        21,
        &["restore"],
    ),
];

/// Rules of operands and of concurrent flushes, each with the seed of [`STORAGE`] at which its search begins.
const STORAGE_RULES: [(InjectedBug, u64); 8] = [
    (node_storage::bugs::PurgeWithoutOlderSstables, 0),
    (node_storage::bugs::PurgeWithoutNewerSstables, 0),
    (node_storage::bugs::ExpireWithoutOverlaps, 0),
    (node_storage::bugs::OperandWithoutRangeLock, 0),
    (node_storage::bugs::SharedKeysWithoutMaximum, 5),
    (node_storage::bugs::OperandOnLargeRow, 1),
    (node_storage::bugs::RowCacheWithoutOperand, 0),
    (node_storage::bugs::IndexWithoutFlushWait, 0),
];

/// Rules of procedures, each with the seed of [`OPERATIONS`] at which its search begins, and the words that the plan of a
/// seed must have for it to be run.
const OPERATIONS_RULES: [(InjectedBug, u64, &[&str]); 9] = [
    (
        node_strong::bugs::ImportOutsideTabletLog,
        288,
        &["undo", "wrong-clock", "strong"],
    ),
    (
        node_coordinator::bugs::CommitWithoutUpdate,
        69,
        &["outage", "eventual", "conditional", "factor-3"],
    ),
    (
        node_replica::bugs::StoreAheadOfGroup0,
        65,
        &["recovery", "columns"],
    ),
    (
        node_replica::bugs::AcknowledgeDeferredDeletion,
        61,
        &["outage", "large-partition", "factor-3", "gc-repair"],
    ),
    (
        node_cluster::bugs::RecoverChildOnAnySurvivor,
        25,
        &["tablet-recovery", "factor-4"],
    ),
    (
        node_group0::bugs::IgnoreExcludedReplicas,
        4,
        &["removal", "strong", "factor-1"],
    ),
    (
        node_strong::bugs::KeepMemberIdsAfterLoss,
        12,
        &["forced-start", "strong", "factor-3"],
    ),
    (
        node_cluster::bugs::BallotFloorFromClock,
        160,
        &[
            "topology",
            "wrong-clock",
            "eventual",
            "conditional",
            "factor-1",
        ],
    ),
    (
        node_coordinator::bugs::BatchTimeOutsideTabletLog,
        841,
        &["writes", "strong", "batches", "skew"],
    ),
];

/// Rules of the archive of writes, with seeds of [`POINT_IN_TIME`] and words as for those of procedures.
const POINT_IN_TIME_RULES: [(InjectedBug, u64, &[&str]); 5] = [
    (
        node_archive::bugs::ArchiveUncommittedEntry,
        12,
        &["isolation"],
    ),
    (
        node_archive::bugs::ArchiveUndecidedValue,
        72,
        &["isolation"],
    ),
    (node_archive::bugs::ArchiveByWriteTime, 0, &[]),
    (
        node_archive::bugs::ArchiveWithoutOldLogs,
        0,
        &["power-loss"],
    ),
    (node_archive::bugs::IgnoreArchiveGap, 3, &["full-spools"]),
];

/// Each bug of CDC also has a scenario. These show that the workloads can fail.
const FEED_RULES: [(InjectedBug, &str, u64); 3] = [
    (node_coordinator::bugs::CdcMergeSkipsPartition, "feed", 1),
    (
        node_coordinator::bugs::CdcFeedWithoutEmptyEntry,
        "strong-feed",
        7,
    ),
    (node_streaming::bugs::CdcMoveWithoutLog, "churn-feed", 5),
];

/// Seeds that are tried to find a bug, unless more or fewer are asked for.
pub(crate) const RULE_SEEDS: u64 = 1_000;

/// A bug, and the seeds that must detect it.
pub(crate) struct Rule {
    pub(crate) bug: InjectedBug,
    pub(crate) workload: &'static str,
    first_seed: u64,
    words: &'static [&'static str],
}

impl Rule {
    /// Finds a seed that fails with the bug and passes without it, and returns a row of a table:
    /// the bug, the workload, that seed, how many were tried, and the violation.
    pub(crate) fn search(&self, count: u64) -> Result<String, String> {
        let Self { bug, workload, .. } = *self;
        // The other rules lie above the engine, and `memory` is faster.
        let engine = if workload == STORAGE {
            EngineKind::Sstable
        } else {
            EngineKind::Memory
        };
        let violation = |seed, bugs| {
            let config = ScenarioConfig {
                bugs,
                // Some bugs are in a fast path, and the recorded seeds were found with them.
                fast_paths: FastPaths::ENABLED,
                engines: Engines::All(engine),
                ..config_of(workload, seed)
            };
            run(workload, &config).err()
        };
        let row = |found| format!("| `{bug:?}` | {workload} | {found} |");
        let (tried, seed, why) = (1..)
            .zip(seeds_of(workload, self.first_seed, count, self.words))
            .find_map(|(tried, seed)| {
                Some((tried, seed, violation(seed, InjectedBugs::only(bug))?))
            })
            .ok_or_else(|| row(format!("not detected in {count} seeds")))?;
        if let Some(why) = violation(seed, InjectedBugs::NONE) {
            return Err(row(format!("a seed fails without the bug: {why}")));
        }
        let why = why.lines().next().unwrap();
        Ok(row(format!("seed {seed} | {tried} tried | {why}")))
    }
}

pub(crate) fn rules() -> impl Iterator<Item = Rule> {
    let rule = |(bug, workload, first_seed), words| Rule {
        bug,
        workload,
        first_seed,
        words,
    };
    let of_storage = STORAGE_RULES.map(|(bug, seed)| (bug, STORAGE, seed));
    let plain = (RULES.into_iter())
        .chain(CHURN_RULES)
        .chain(STRONG_RULES)
        .chain(FEED_RULES)
        .chain(of_storage);
    let of_operations =
        OPERATIONS_RULES.map(|(bug, seed, words)| rule((bug, OPERATIONS, seed), words));
    let of_restores =
        POINT_IN_TIME_RULES.map(|(bug, seed, words)| rule((bug, POINT_IN_TIME, seed), words));
    let of_transactions =
        TRANSACTION_RULES.map(|(bug, workload, seed, words)| rule((bug, workload, seed), words));
    plain
        .map(move |entry| rule(entry, &[]))
        .chain(of_operations)
        .chain(of_restores)
        .chain(of_transactions)
}

pub(crate) fn bug_named(name: &str) -> Result<InjectedBug, String> {
    let bugs = Vec::from_iter(rules().map(|rule| rule.bug));
    let found = bugs.iter().find(|bug| format!("{bug:?}") == name);
    found
        .copied()
        .ok_or_else(|| format!("choose one of {bugs:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detect(is_chosen: impl Fn(&Rule) -> bool, count: u64) {
        for rule in rules().filter(is_chosen) {
            println!(
                "{}",
                rule.search(count).unwrap_or_else(|why| panic!("{why}"))
            );
        }
    }

    #[test]
    fn every_injected_bug_is_detected() {
        let mut chosen = RULES.to_vec();
        chosen.extend(STRONG_RULES);
        detect(
            |rule| chosen.iter().any(|(bug, ..)| *bug == rule.bug),
            RULE_SEEDS,
        );
    }

    #[test]
    fn the_workload_of_transactions_can_fail() {
        detect(|rule| rule.bug == node_strong::bugs::ReadIgnoresRecords, 50);
    }

    #[test]
    fn the_workloads_of_feeds_can_fail() {
        detect(|rule| rule.workload.ends_with(crate::FEED), 100);
    }

    #[test]
    fn every_injected_bug_of_the_storage_is_detected() {
        detect(|rule| rule.workload == STORAGE, 300);
    }

    #[test]
    fn every_injected_bug_of_a_procedure_is_detected() {
        detect(|rule| rule.workload == OPERATIONS, 300);
    }

    #[test]
    fn every_injected_bug_of_the_archive_is_detected() {
        detect(|rule| rule.workload == POINT_IN_TIME, 100);
    }
}
