//! What a seed switches on. It follows from the seed alone, so it stays the same when the product changes.

use std::collections::BTreeSet;
use std::fmt;

use node_env::{Rng as _, SeededRng};

const ROUNDS: usize = 2;

/// What the clients and the schema use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Feature {
    Strong,
    Plain,
    Conditional,
    Deletes,
    /// A partition with more rows than a replica with views deletes at once.
    LargePartition,
    Counters,
    Batches,
    Truncation,
    Columns,
    Index,
    View,
    AutoRepair,
    /// One clock is ahead, within the tolerance.
    Skew,
    /// The workload of transactions runs too, on tables of its own.
    Transactions,
    /// The tables become strongly consistent beside the first round, and two others are renamed.
    Conversion,
}

/// Each with its word, and in how many of twelve seeds it is on.
const FEATURES: [(Feature, &str, u64); 13] = [
    (Feature::Strong, "strong", 5),
    (Feature::Plain, "plain", 8),
    (Feature::Conditional, "conditional", 8),
    (Feature::Deletes, "deletes", 7),
    (Feature::LargePartition, "large-partition", 5),
    (Feature::Counters, "counters", 3),
    (Feature::Batches, "batches", 6),
    (Feature::Truncation, "truncation", 5),
    (Feature::Columns, "columns", 5),
    (Feature::Index, "index", 3),
    (Feature::View, "view", 2),
    (Feature::AutoRepair, "auto-repair", 3),
    (Feature::Skew, "skew", 6),
];

/// What happens in a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Procedure {
    Writes,
    Topology,
    Restore,
    Undo,
    Recovery,
    TabletRecovery,
    Removal,
    ForcedStart,
    Outage,
}

impl Procedure {
    /// Those with many forms come twice.
    const ALL: [Self; 11] = [
        Self::Writes,
        Self::Topology,
        Self::Restore,
        Self::Undo,
        Self::Recovery,
        Self::TabletRecovery,
        Self::Removal,
        Self::Removal,
        Self::ForcedStart,
        Self::Outage,
        Self::Outage,
    ];

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Writes => "writes",
            Self::Topology => "topology",
            Self::Restore => "restore",
            Self::Undo => "undo",
            Self::Recovery => "recovery",
            Self::TabletRecovery => "tablet-recovery",
            Self::Removal => "removal",
            Self::ForcedStart => "forced-start",
            Self::Outage => "outage",
        }
    }

    /// Whether enough nodes stay up to outvote a wrong clock.
    pub(crate) const fn keeps_nodes_up(self) -> bool {
        matches!(
            self,
            Self::Writes | Self::Topology | Self::Restore | Self::Undo
        )
    }

    /// Whether nodes die for good. A clock that they have outvoted stays so.
    const fn loses_nodes(self) -> bool {
        matches!(self, Self::Recovery | Self::TabletRecovery | Self::Removal)
    }

    /// The factors at which it has most to decide.
    const fn factors(self) -> &'static [u8] {
        match self {
            Self::TabletRecovery => &[4, 4, 4, 3, 2],
            Self::Removal | Self::Topology => &[1, 1, 1, 2, 3],
            Self::Outage | Self::Recovery | Self::ForcedStart => &[3, 3, 3, 3, 3, 1, 2, 4],
            Self::Writes | Self::Restore | Self::Undo => &[1, 2, 3, 3, 4],
        }
    }
}

const FAULTS: [&str; 9] = [
    "crash",
    "partition",
    "one-way",
    "delay",
    "disk",
    "pause",
    "verb",
    "raft",
    "full-disk",
];

/// The modes of `tombstone_gc`, with their words. A strongly consistent table takes the first three.
const GC_MODES: [(Option<&str>, &str); 5] = [
    (None, "gc-default"),
    (Some("repair"), "gc-repair"),
    (Some("disabled"), "gc-disabled"),
    (Some("timeout"), "gc-timeout"),
    (Some("immediate"), "gc-immediate"),
];

const FACTORS: [&str; 4] = ["factor-1", "factor-2", "factor-3", "factor-4"];
const EVENTUAL: &str = "eventual";
const WRONG_CLOCK: &str = "wrong-clock";

#[derive(Debug, Clone, Copy)]
pub(crate) struct Round {
    pub(crate) procedure: Procedure,
    pub(crate) has_wrong_clock: bool,
}

pub(crate) struct Plan {
    pub(crate) seed: u64,
    pub(crate) nodes: u8,
    pub(crate) factor: u8,
    pub(crate) faults: Vec<&'static str>,
    pub(crate) rounds: Vec<Round>,
    features: BTreeSet<Feature>,
    gc_mode: usize,
}

impl Plan {
    pub(crate) fn of(seed: u64) -> Self {
        let mut rng = SeededRng::new(seed).fork("plan");
        let mut of_losses = SeededRng::new(seed).fork("wrong clocks beside losses");
        let rounds = Vec::from_iter((0..ROUNDS).map(|_| {
            let procedure = Procedure::ALL[rng.index(Procedure::ALL.len())];
            Round {
                procedure,
                has_wrong_clock: procedure.keeps_nodes_up() && rng.one_in(2)
                    || procedure.loses_nodes() && of_losses.one_in(5),
            }
        }));
        let chosen = FEATURES.iter().filter(|(.., share)| rng.below(12) < *share);
        let mut features = BTreeSet::from_iter(chosen.map(|(feature, ..)| *feature));
        let first = rounds[0].procedure;
        if first == Procedure::TabletRecovery {
            features.insert(Feature::Strong);
        }
        if !features.contains(&Feature::Conditional) || features.contains(&Feature::Batches) {
            features.insert(Feature::Plain);
        }
        let is_strong = features.contains(&Feature::Strong);
        if is_strong {
            features.remove(&Feature::View);
        }
        // Its rows are dear, and matter where a replica misses their deletion.
        if is_strong
            || rounds
                .iter()
                .all(|round| round.procedure != Procedure::Outage)
        {
            features.remove(&Feature::LargePartition);
        }
        if features.contains(&Feature::LargePartition) && !features.contains(&Feature::View) {
            features.insert(Feature::Index);
        }
        let factor = first.factors()[rng.index(first.factors().len())];
        Self {
            seed,
            nodes: factor.max(3) + u8::from(rng.one_in(4)),
            factor,
            gc_mode: [0, 0, 1, 1, 1, 2, 3, 4][rng.index(if is_strong { 6 } else { 8 })],
            faults: FAULTS.into_iter().filter(|_| rng.one_in(4)).collect(),
            rounds,
            features,
        }
    }

    /// The first round of a seed, on strongly consistent tables, and without the features that have no bearing on transactions.
    pub(crate) fn with_transactions(seed: u64) -> Self {
        let mut plan = Self::of(seed);
        plan.rounds.truncate(1);
        plan.gc_mode %= 3;
        let unused = [Feature::LargePartition, Feature::Counters, Feature::View];
        plan.features.retain(|feature| !unused.contains(feature));
        plan.features
            .extend([Feature::Strong, Feature::Transactions]);
        plan
    }

    /// The rounds of a seed, on tables that begin eventually consistent and can be converted.
    pub(crate) fn with_conversion(seed: u64) -> Self {
        let mut plan = Self::of(seed);
        plan.gc_mode %= 3;
        // The deletion of the large partition would exceed a transaction.
        plan.features
            .retain(|feature| ![Feature::Strong, Feature::LargePartition].contains(feature));
        plan.features.insert(Feature::Conversion);
        plan.features
            .extend(seed.is_multiple_of(3).then_some(Feature::View));
        plan
    }

    /// Whether the tables have Raft groups at some time.
    pub(crate) fn has_raft_groups(&self) -> bool {
        self.has(Feature::Strong) || self.has(Feature::Conversion)
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    pub(crate) fn plays(&self, procedure: Procedure) -> bool {
        self.rounds.iter().any(|round| round.procedure == procedure)
    }

    pub(crate) const fn gc_mode(&self) -> Option<&'static str> {
        GC_MODES[self.gc_mode].0
    }

    /// Whether tombstones go without waiting for a repair, so that deleted rows may return.
    pub(crate) fn purges_unrepaired(&self) -> bool {
        matches!(self.gc_mode(), Some("timeout" | "immediate"))
    }

    /// All words that a plan can have.
    pub(crate) fn vocabulary() -> Vec<&'static str> {
        let mut words = Vec::from(Procedure::ALL.map(Procedure::name));
        words.dedup();
        words.extend([WRONG_CLOCK, EVENTUAL]);
        words.extend(FEATURES.map(|(_, word, _)| word));
        words.extend(GC_MODES.map(|(_, word)| word));
        words.extend(FACTORS.iter().chain(&FAULTS));
        words
    }

    fn feature_words(&self) -> Vec<&'static str> {
        let mut words = vec![
            FACTORS[usize::from(self.factor) - 1],
            GC_MODES[self.gc_mode].1,
        ];
        words.extend((!self.has(Feature::Strong)).then_some(EVENTUAL));
        let features = FEATURES.iter().filter(|(feature, ..)| self.has(*feature));
        words.extend(features.map(|(_, word, _)| word));
        words
    }

    /// The words of a procedure and a wrong clock count for the first round, which has the cluster that the plan describes.
    pub(crate) fn has_all(&self, wanted: &[&str]) -> bool {
        let (mut words, first) = (self.feature_words(), self.rounds[0]);
        words.extend(&self.faults);
        words.push(first.procedure.name());
        words.extend(first.has_wrong_clock.then_some(WRONG_CLOCK));
        wanted.iter().all(|word| words.contains(word))
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rounds = self.rounds.iter().map(|round| {
            if round.has_wrong_clock {
                format!("{},{WRONG_CLOCK}", round.procedure.name())
            } else {
                round.procedure.name().to_owned()
            }
        });
        write!(
            f,
            "{} nodes; features {}; faults {}; rounds {}",
            self.nodes,
            self.feature_words().join(","),
            if self.faults.is_empty() {
                "none".to_owned()
            } else {
                self.faults.join(",")
            },
            Vec::from_iter(rounds).join(" then ")
        )
    }
}
