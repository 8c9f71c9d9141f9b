//! The next step of every kind of transition, in every stage, with every set of excluded nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::Arc;

use cql_types::{HostId, ShardId, TableId, Token, Uuid};
use node_cluster::{
    ClusterState, Completeness, LocalProgress, RaftGroup, Tablet, TabletMap, TabletReplica,
};
use system_tables::types::TabletStage::{self, *};
use system_tables::types::{NodeState, TabletTransition};

use super::{NodeReport, Obstacle, TransitionView, next_tablet_step, obstacles};
use crate::balancer::model::{host, transition};
use crate::fixtures::cluster;

const TABLE: TableId = TableId(Uuid::nil());

/// Node 9 only coordinates.
const NODES: [u8; 5] = [1, 2, 3, 4, 9];

/// The old and the new replicas of each shape, at factors 1 to 3.
const SHAPES: [(&str, &[u8], &[u8]); 11] = [
    ("migration", &[1], &[4]),
    ("migration", &[1, 2], &[4, 2]),
    ("migration", &[1, 2, 3], &[4, 2, 3]),
    ("rebuild", &[1], &[4]),
    ("rebuild", &[1, 2], &[4, 2]),
    ("rebuild", &[1, 2, 3], &[4, 2, 3]),
    ("addition", &[1], &[1, 4]),
    ("addition", &[1, 2], &[1, 2, 4]),
    ("drop", &[1, 2], &[2]),
    ("drop", &[1, 2, 3], &[2, 3]),
    ("drop", &[1, 2, 3, 4], &[2, 3, 4]),
];

const STAGES: [TabletStage; 10] = [
    AllowWriteBothReadOld,
    WriteBothReadOld,
    Streaming,
    WriteBothReadNew,
    UseNew,
    Cleanup,
    EndMigration,
    WriteBothReadOldFallbackCleanup,
    CleanupTarget,
    RevertMigration,
];

/// One cell of the table. All nodes that are not excluded have applied the stage and its fence.
#[derive(Debug, Clone)]
struct Case {
    tablet: Tablet,
    excluded: BTreeSet<HostId>,
    /// Whether they have also finished the stream or the change of voters.
    has_reported: bool,
    /// Whether the new replica has been silent for a minute since.
    is_target_down: bool,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Next {
    Stage(TabletStage),
    End,
    Wait(Obstacle),
}

impl Case {
    fn stage(&self) -> TabletStage {
        self.tablet.transition.as_ref().unwrap().stage
    }

    fn in_stage(&self, stage: TabletStage) -> Self {
        let mut case = self.clone();
        case.tablet.transition.as_mut().unwrap().stage = stage;
        case
    }

    fn state(&self) -> ClusterState {
        let mut state = cluster(&NODES.map(|number| (number.into(), NodeState::Normal)));
        for (host, node) in Arc::make_mut(&mut state.topology).nodes.iter_mut() {
            node.is_excluded = self.excluded.contains(host);
        }
        let map = TabletMap::new(vec![self.tablet.clone()]).unwrap();
        state.tablets.set(TABLE, Some(map), host(9));
        state
    }

    fn next(&self, ignores_exclusions: bool) -> Next {
        let done = BTreeSet::from_iter(self.has_reported.then_some(Uuid::nil()));
        let report = NodeReport {
            oldest_version: 1,
            version: 1,
            fence_version: 1,
            progress: LocalProgress {
                streamed: done.clone(),
                reconfigured: done,
                ..LocalProgress::default()
            },
            ..NodeReport::default()
        };
        let hosts = NODES.map(host).into_iter();
        let live = hosts.filter(|host| !self.excluded.contains(host));
        let reports = BTreeMap::from_iter(live.map(|host| (host, report.clone())));
        let mut down = self.excluded.clone();
        down.extend(self.is_target_down.then_some(host(4)));
        let view = TransitionView {
            reports: &reports,
            down: down.clone(),
            long_down: down,
            overdue_version: 0,
            skips_barriers: false,
            ignores_exclusions,
            bypasses_always: false,
        };
        let state = self.state();
        let change = next_tablet_step(&state, &view).and_then(|mut step| step.changes.pop());
        match change {
            Some(change) => change.to.map_or(Next::End, Next::Stage),
            None => Next::Wait(*obstacles(&state, &view).keys().next().unwrap()),
        }
    }

    /// The nodes that are not excluded, and have all that the tablet had before this stage.
    fn holders(&self) -> BTreeSet<HostId> {
        let is_filled = matches!(
            self.stage(),
            WriteBothReadNew | WriteBothReadOldFallbackCleanup
        ) || self.stage() == Streaming && self.has_reported;
        let has_all = |host: &HostId| match self.tablet.storage_on(*host) {
            Some((_, Completeness::Complete)) => true,
            Some((_, Completeness::Pending(_))) => is_filled,
            None => false,
        };
        let hosts = NODES.map(host).into_iter();
        hosts
            .filter(|host| !self.excluded.contains(host) && has_all(host))
            .collect()
    }

    /// The invariant that its next step breaks, if any.
    fn violation(&self, ignores_exclusions: bool) -> Option<&'static str> {
        let (next, before) = (self.next(ignores_exclusions), self.holders());
        match next {
            Next::Stage(stage) => {
                let after = Self {
                    has_reported: false,
                    ..self.in_stage(stage)
                }
                .holders();
                if !before.is_empty() && after.is_empty() {
                    Some("the last copy is given up")
                } else if !after.is_subset(&before) {
                    Some("a partial copy is promoted")
                } else {
                    None
                }
            }
            Next::Wait(Obstacle::Recovery(host)) => {
                let is_lost = self.tablet.has_lost_majority(&self.state().topology);
                (!is_lost || !before.contains(&host)).then_some("no recovery can help")
            }
            Next::Wait(
                Obstacle::Replica(host)
                | Obstacle::Requests(host)
                | Obstacle::Stream(host)
                | Obstacle::Source(host)
                | Obstacle::Majority(host)
                | Obstacle::Voters(host),
            ) => (self.excluded.contains(&host) || before.is_empty())
                .then_some("it waits for what cannot happen"),
            Next::End => None,
        }
    }
}

/// The cases in the first stage, each with its name.
fn rows() -> Vec<(String, Case)> {
    let on = |numbers: &[u8]| {
        Vec::from_iter(numbers.iter().map(|number| TabletReplica {
            host: host(*number),
            shard: ShardId(0),
        }))
    };
    let mut rows = Vec::new();
    for (is_strong, (shape, old, new)) in [false, true]
        .into_iter()
        .flat_map(|is_strong| SHAPES.map(|shape| (is_strong, shape)))
    {
        let mut transition = transition(&on(old), on(new));
        if shape != "migration" {
            transition.kind = TabletTransition::Rebuild;
        }
        let nodes = BTreeSet::from_iter(old.iter().chain(new).copied());
        let group = RaftGroup::founded(Uuid::nil(), Token::MIN, nodes.iter().copied().map(host));
        let tablet = Tablet {
            last_token: Token::MAX,
            replicas: on(old),
            transition: Some(transition),
            raft_group: is_strong.then(|| Arc::new(group)),
        };
        for set in 0..1_u32 << nodes.len() {
            let chosen = nodes
                .iter()
                .enumerate()
                .filter(|(bit, _)| (set >> bit) & 1 == 1);
            let excluded = Vec::from_iter(chosen.map(|(_, number)| *number));
            // A rebuild takes the place of an excluded replica.
            if shape == "rebuild" && !excluded.contains(&1) {
                continue;
            }
            let consistency = if is_strong { "strong" } else { "eventual" };
            let case = Case {
                tablet: tablet.clone(),
                excluded: excluded.iter().copied().map(host).collect(),
                has_reported: false,
                is_target_down: false,
            };
            rows.push((
                format!("{consistency} {shape} {old:?} -> {new:?} without {excluded:?}"),
                case,
            ));
        }
    }
    rows
}

fn all_cases() -> Vec<Case> {
    let mut cases = Vec::new();
    for (_, row) in rows() {
        for (stage, facts) in STAGES
            .into_iter()
            .flat_map(|stage| (0..4).map(move |facts| (stage, facts)))
        {
            cases.push(Case {
                has_reported: facts & 1 != 0,
                is_target_down: facts & 2 != 0,
                ..row.in_stage(stage)
            });
        }
    }
    cases
}

#[test]
fn no_step_loses_the_last_copy_promotes_a_part_or_waits_in_vain() {
    for case in all_cases() {
        assert_eq!(case.violation(false), None, "{case:?}");
    }
}

#[test]
fn each_invariant_breaks_if_exclusions_are_ignored() {
    let cases = all_cases();
    let found = BTreeSet::from_iter(cases.iter().filter_map(|case| case.violation(true)));
    for violation in [
        "the last copy is given up",
        "a partial copy is promoted",
        "it waits for what cannot happen",
    ] {
        assert!(found.contains(violation), "{violation}: {found:?}");
    }
}

#[test]
fn every_transition_ends_or_awaits_a_recovery() {
    for first in all_cases()
        .into_iter()
        .filter(|case| case.has_reported && !case.is_target_down)
    {
        let mut case = first.clone();
        let last = (0..STAGES.len()).find_map(|_| match case.next(false) {
            Next::Stage(stage) => {
                case = case.in_stage(stage);
                None
            }
            last @ (Next::End | Next::Wait(_)) => Some(last),
        });
        assert!(
            matches!(last, Some(Next::End | Next::Wait(Obstacle::Recovery(_)))),
            "{first:?} comes to {last:?}"
        );
    }
}

#[test]
fn the_decisions_are_as_recorded() {
    let word = |next| match next {
        Next::End | Next::Stage(EndMigration | RevertMigration) => "end",
        Next::Stage(CleanupTarget) => "back",
        Next::Stage(WriteBothReadOldFallbackCleanup) => "fallback",
        Next::Stage(stage) => stage.stored().trim_start_matches("write_both_"),
        Next::Wait(Obstacle::Recovery(_)) => "recovery",
        Next::Wait(_) => "wait",
    };
    let mut mint = goldenfile::Mint::new(concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts"));
    let mut file = mint.new_goldenfile("transitions").unwrap();
    writeln!(file, "# What follows each stage. `a/b` is before and after the new replicas report their stream or their voters.").unwrap();
    writeln!(file, "# {}", STAGES.map(|stage| stage.stored()).join(" ")).unwrap();
    for (name, row) in rows() {
        let mut line = format!("{name}:");
        for stage in STAGES {
            let [before, after] = [false, true].map(|has_reported| {
                word(
                    Case {
                        has_reported,
                        ..row.in_stage(stage)
                    }
                    .next(false),
                )
            });
            write!(line, " {before}").unwrap();
            if after != before {
                write!(line, "/{after}").unwrap();
            }
        }
        writeln!(file, "{line}").unwrap();
    }
}
