//! The injected bugs, and the search for a seed that detects each.
//!
//! A search begins at its seed in `tests/seeds/recorded.txt`.

use backend_memory::EngineKind;
use messina_sim::engines::Engines;
use node_env::{FastPaths, InjectedBug, InjectedBugs};

use crate::scenario::ScenarioConfig;
use crate::{
    BAD_BLOCKS, CHURN_TRANSACTIONS, OPERATIONS, OPERATIONS_CONVERSION, OPERATIONS_TRANSACTIONS,
    POINT_IN_TIME, STORAGE, TRANSACTIONS, config_of, run, seeds_of,
};

/// A bug, the workload that detects it, and the words that the plan of a seed must have for it to be run.
type Entry = (InjectedBug, &'static str, &'static [&'static str]);

/// Declares `TESTED_RULES`, and a test for each of them.
macro_rules! tested_rules {
    ($(($bug:expr, $workload:expr, $words:expr $(,)?)),+ $(,)?) => {
        const TESTED_RULES: &[Entry] = &[$(($bug, $workload, $words)),+];

        #[cfg(test)]
        #[rstest::rstest]
        fn an_injected_bug_is_detected(#[values($($bug),+)] bug: InjectedBug) {
            rules().find(|rule| rule.bug == bug).unwrap().assert_detected();
        }
    };
}

tested_rules![
    // Other rules of group 0 have scenarios in `node/metadata/group0/src/tests`.
    (node_group0::bugs::ForgetMembers, "ddl", &[]),
    (node_group0::bugs::ForgetCommitIndex, "voters", &[]),
    (node_group0::bugs::RespondBeforeCommit, "ddl", &[]),
    (node_group0::bugs::WriteOutsideRaftLog, "ddl", &[]),
    (node_group0::bugs::SkipStateIdCheck, "ddl", &[]),
    (node_group0::bugs::SkipCommandSizeCheck, "ddl", &[]),
    (node_group0::bugs::KeepRowsMissingInSnapshot, "ddl", &[]),
    (node_group0::bugs::SkipPartialSnapshotMark, "ddl", &[]),
    (node_group0::bugs::AdoptRemoteClock, "ddl", &[]),
    (
        node_group0::bugs::InstallOlderTables,
        "recovery-survivors",
        &[]
    ),
    (
        node_membership::bugs::AcceptFormerGroup,
        "recovery-survivors",
        &[]
    ),
    (
        node_coordinator::bugs::ReconcileWithoutTombstones,
        "register",
        &[]
    ),
    (node_coordinator::bugs::SkipReadRepair, "list", &[]),
    (node_coordinator::bugs::CountAckTwice, "register", &[]),
    (node_coordinator::bugs::CountNonReplica, "register", &[]),
    (node_replica::bugs::SkipWriteFence, "truncate", &[]),
    (node_replica::bugs::ReplayTruncatedHints, "truncate", &[]),
    (node_query::bugs::KeepStalePermissions, "roles", &[]),
    (node_local::bugs::IgnoreRepairTime, "repair", &[]),
    (node_replica::bugs::SkipPaxosSync, "cas-list", &[]),
    (node_coordinator::bugs::SkipPaxosRecoveryOnRead, "cas", &[]),
    (node_replica::bugs::UnlockBeforeAppend, "counter", &[]),
    (node_replica::bugs::ReuseCounterWriterId, "counter", &[]),
    // Rules of the Raft groups of tablets. Those that need rare timing have scenarios in `tests/sim/cluster/elastic/strong.rs`.
    (node_strong::bugs::ForgetTabletVote, "strong-cas", &[]),
    (
        node_strong::bugs::AcknowledgeEntryBeforeSync,
        "strong-cas-list",
        &[]
    ),
    (node_cluster::bugs::ReuseMemberId, "churn-strong-cas", &[]),
    (
        node_strong::bugs::EvaluateBesideUnapplied,
        "strong-counter",
        &[]
    ),
    (node_strong::bugs::SkipTabletReadBarrier, "strong-cas", &[]),
    // Each bug of transactions and of CDC also has a scenario. These show that the workloads can fail.
    (node_strong::bugs::ReadIgnoresRecords, TRANSACTIONS, &[]),
    (node_coordinator::bugs::CdcMergeSkipsPartition, "feed", &[]),
    (
        node_coordinator::bugs::CdcFeedWithoutEmptyEntry,
        "strong-feed",
        &[]
    ),
    (node_streaming::bugs::CdcMoveWithoutLog, "churn-feed", &[]),
    // Rules of operands and of concurrent flushes.
    (node_storage::bugs::PurgeWithoutOlderSstables, STORAGE, &[]),
    (node_storage::bugs::PurgeWithoutNewerSstables, STORAGE, &[]),
    (node_storage::bugs::ExpireWithoutOverlaps, STORAGE, &[]),
    (node_storage::bugs::OperandWithoutRangeLock, STORAGE, &[]),
    (node_storage::bugs::SharedKeysWithoutMaximum, STORAGE, &[]),
    (node_storage::bugs::OperandOnLargeRow, STORAGE, &[]),
    (node_storage::bugs::RowCacheWithoutOperand, STORAGE, &[]),
    (node_storage::bugs::IndexWithoutFlushWait, STORAGE, &[]),
    // Rules of damaged blocks.
    (
        node_repair::bugs::RestoreWaitsForDeadReplica,
        BAD_BLOCKS,
        &["self-healing", "last-flush"]
    ),
    (
        node_storage::bugs::FlushReadsSupersededVersions,
        BAD_BLOCKS,
        &["absent-replica", "last-flush"]
    ),
    (
        node_storage::bugs::LossSpansOtherSpaces,
        BAD_BLOCKS,
        &["only-replica"]
    ),
    (
        node_storage::bugs::MetadataLossStays,
        BAD_BLOCKS,
        &["absent-replica", "last-flush"]
    ),
    // Rules of procedures.
    (
        node_strong::bugs::ImportOutsideTabletLog,
        OPERATIONS,
        &["undo", "wrong-clock", "strong"]
    ),
    (
        node_coordinator::bugs::CommitWithoutUpdate,
        OPERATIONS,
        &["outage", "eventual", "conditional", "factor-3"]
    ),
    (
        node_replica::bugs::StoreAheadOfGroup0,
        OPERATIONS,
        &["recovery", "columns"]
    ),
    (
        node_replica::bugs::AcknowledgeDeferredDeletion,
        OPERATIONS,
        &["outage", "large-partition", "factor-3", "gc-repair"]
    ),
    (
        node_cluster::bugs::RecoverChildOnAnySurvivor,
        OPERATIONS,
        &["tablet-recovery", "factor-4"]
    ),
    (
        node_group0::bugs::IgnoreExcludedReplicas,
        OPERATIONS,
        &["removal", "strong", "factor-1"]
    ),
    (
        node_strong::bugs::KeepMemberIdsAfterLoss,
        OPERATIONS,
        &["forced-start", "strong", "factor-3"]
    ),
    (
        node_cluster::bugs::BallotFloorFromClock,
        OPERATIONS,
        &[
            "topology",
            "wrong-clock",
            "eventual",
            "conditional",
            "factor-1"
        ]
    ),
    (
        node_coordinator::bugs::BatchTimeOutsideTabletLog,
        OPERATIONS,
        &["writes", "strong", "batches", "skew"]
    ),
    // Rules of the archive of writes.
    (
        node_archive::bugs::ArchiveUncommittedEntry,
        POINT_IN_TIME,
        &["isolation"]
    ),
    (
        node_archive::bugs::ArchiveUndecidedValue,
        POINT_IN_TIME,
        &["isolation"]
    ),
    (node_archive::bugs::ArchiveByWriteTime, POINT_IN_TIME, &[]),
    (
        node_archive::bugs::ArchiveWithoutOldLogs,
        POINT_IN_TIME,
        &["power-loss"]
    ),
    (
        node_archive::bugs::IgnoreArchiveGap,
        POINT_IN_TIME,
        &["full-spools"]
    ),
];

/// Only `sim --rules` seeks these. Tests rely on their scenarios, which are cheaper.
const OTHER_RULES: &[Entry] = &[
    // Rules of transitions, with scenarios in `tests/sim/cluster/elastic/injected_bugs.rs`.
    (node_streaming::bugs::ExportWithoutFlush, "churn-purge", &[]),
    (node_coordinator::bugs::OneReplicaSetVotes, "churn-cas", &[]),
    (node_group0::bugs::SkipTabletBarrier, "churn-purge", &[]),
    (node_streaming::bugs::SkipPaxosStream, "churn-cas-list", &[]),
    (
        node_streaming::bugs::RebuildFromOneSource,
        "churn-list",
        &[],
    ),
    (
        node_streaming::bugs::DropWithoutStreaming,
        "churn-counter",
        &[],
    ),
    (node_cluster::bugs::PurgePendingSpace, "churn-purge", &[]),
    (node_replica::bugs::SkipReadFence, "churn-purge", &[]),
    // Rules of transactions, with scenarios mostly in `tests/sim/cluster/elastic/transactions`.
    (node_strong::bugs::LeadWithoutLocks, TRANSACTIONS, &[]),
    (node_strong::bugs::CommitKeepsWriteTime, TRANSACTIONS, &[]),
    (node_strong::bugs::ForgetCommitEarly, TRANSACTIONS, &[]),
    (
        node_strong::bugs::SplitWithoutRecords,
        CHURN_TRANSACTIONS,
        &[],
    ),
    (
        node_snapshot::bugs::BackupWithoutDraining,
        OPERATIONS_TRANSACTIONS,
        &["restore"],
    ),
    // Rules of renames and schema batches, with scenarios in `tests/sim/cluster/elastic/renames.rs`.
    (
        node_query::bugs::KeepPlanAfterRename,
        OPERATIONS_CONVERSION,
        &[],
    ),
    (
        node_group0::bugs::IgnoreBatchVersion,
        OPERATIONS_CONVERSION,
        &[],
    ),
    (
        node_group0::bugs::CommitPartOfBatch,
        OPERATIONS_CONVERSION,
        &[],
    ),
];

/// Seeds that `sim --rules` tries to find a bug, unless more or fewer are asked for.
pub(crate) const RULE_SEEDS: u64 = 1_000;

/// A bug, and the seeds that must detect it.
pub(crate) struct Rule {
    pub(crate) bug: InjectedBug,
    pub(crate) workload: &'static str,
    words: &'static [&'static str],
}

impl Rule {
    /// The name under which its seed is recorded.
    fn name(&self) -> String {
        format!("sim {:?}", self.bug)
    }

    fn violation(&self, seed: u64, bugs: InjectedBugs) -> Option<String> {
        // The other rules lie above the engine, and `memory` is faster.
        let engine = if [STORAGE, BAD_BLOCKS].contains(&self.workload) {
            EngineKind::Sstable
        } else {
            EngineKind::Memory
        };
        let config = ScenarioConfig {
            bugs,
            // Some bugs are in a fast path, and the recorded seeds were found with them.
            fast_paths: FastPaths::ENABLED,
            engines: Engines::All(engine),
            has_damage: self.workload == BAD_BLOCKS,
            ..config_of(self.workload, seed)
        };
        run(self.workload, &config).err()
    }

    /// Finds a seed that fails with the bug and passes without it, and returns a row of a table:
    /// the bug, the workload, that seed, how many were tried, and the violation.
    pub(crate) fn search(&self, count: u64) -> Result<String, String> {
        let Self { bug, workload, .. } = *self;
        let first = test_seeds::recorded(&self.name()).unwrap_or(0);
        let row = |found| format!("| `{bug:?}` | {workload} | {found} |");
        let (tried, seed, why) = (1..)
            .zip(seeds_of(workload, first, count, self.words))
            .find_map(|(tried, seed)| {
                Some((tried, seed, self.violation(seed, InjectedBugs::only(bug))?))
            })
            .ok_or_else(|| row(format!("not detected in {count} seeds")))?;
        if let Some(why) = self.violation(seed, InjectedBugs::NONE) {
            return Err(row(format!("a seed fails without the bug: {why}")));
        }
        let why = why.lines().next().unwrap();
        Ok(row(format!("seed {seed} | {tried} tried | {why}")))
    }

    #[cfg(test)]
    fn assert_detected(&self) {
        let (seed, why) = test_seeds::search_among(
            &self.name(),
            |first| seeds_of(self.workload, first, RULE_SEEDS, self.words),
            |seed| self.violation(seed, InjectedBugs::only(self.bug)),
        );
        println!("{why}");
        if let Some(why) = self.violation(seed, InjectedBugs::NONE) {
            panic!("a seed fails without the bug: {why}");
        }
    }
}

pub(crate) fn rules() -> impl Iterator<Item = Rule> {
    let entries = TESTED_RULES.iter().chain(OTHER_RULES);
    entries.map(|&(bug, workload, words)| Rule {
        bug,
        workload,
        words,
    })
}

pub(crate) fn bug_named(name: &str) -> Result<InjectedBug, String> {
    let bugs = Vec::from_iter(rules().map(|rule| rule.bug));
    let found = bugs.iter().find(|bug| format!("{bug:?}") == name);
    found
        .copied()
        .ok_or_else(|| format!("choose one of {bugs:?}"))
}
