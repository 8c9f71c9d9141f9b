//! Advances tablet transitions, from what the nodes report. The stages are in [`node_cluster::Transition`].
//!
//! A stage's barrier is passed when every replica of the tablet has applied the stage, and no request of an earlier stage can
//! reach one any more: all coordinators have drained those, or the replicas have applied a fence. So a node that is down stalls
//! only its own tablets, and not even those once it is [marked out](Tablet::bypasses).
//!
//! # Invariants
//! * The last complete copy on a node that is not excluded is never deleted; see [`abandons_last_copy`].
//! * A copy that has not been streamed to its end never becomes a replica.
//! * Whoever is excluded, a transition ends, or waits for `recovertablets` with a replica to recover from.

mod reversal;
#[cfg(test)]
mod table;

use std::collections::{BTreeMap, BTreeSet};

use cql_types::{HostId, TableId, Token, Uuid, WriteTime};
use node_cluster::{ClusterState, Completeness, LocalProgress, Tablet, Topology, Transition};
use system_tables::types::TabletStage;

pub use self::reversal::abandons_last_copy;
pub(crate) use self::reversal::first_stage_back;
use self::reversal::{awaited_keeper, reversal};

/// What a node has last said of itself.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// The oldest topology version under which it may still coordinate.
    pub oldest_version: i64,
    /// The topology version that it has applied.
    pub version: i64,
    /// The fence that it has applied.
    pub fence_version: i64,
    /// No conditional update that it has applied as the only replica is later than this, in µs. It is a time that such an
    /// update has used, and not that of its clock, because it becomes the least write time of the table's transactions.
    pub write_time: i64,
    /// Its streams.
    pub progress: LocalProgress,
}

/// What the leader observes of all nodes, itself included.
#[derive(Debug)]
pub struct TransitionView<'a> {
    /// A node without a report has applied and drained nothing.
    pub reports: &'a BTreeMap<HostId, NodeReport>,
    /// Nodes that are silent.
    pub down: BTreeSet<HostId>,
    /// Those of them that have been for a minute: they get no tablets that are on their way.
    pub long_down: BTreeSet<HostId>,
    /// Requests of the versions before this one have had time enough to end.
    pub overdue_version: i64,
    /// For simulations only: every barrier counts as passed.
    pub skips_barriers: bool,
    /// For simulations only: a transition goes on although the replicas that it depends on are excluded.
    pub ignores_exclusions: bool,
    /// For simulations only: no barrier waits for a node that is marked out.
    pub bypasses_always: bool,
}

/// One tablet's next stage.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StageChange {
    /// Its table.
    pub table: TableId,
    /// Its last token.
    pub last_token: Token,
    /// The id of its transition.
    pub transition: Uuid,
    /// The stage that it must still be in.
    pub from: TabletStage,
    /// `None` ends the transition.
    pub to: Option<TabletStage>,
    /// See [`TabletMap::ballot_floor`](node_cluster::TabletMap::ballot_floor).
    pub ballot_floor: Option<WriteTime>,
    /// Why it is rolled back, if that begins here.
    pub failure: Option<String>,
}

/// What the leader commits for the tablets in transition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TabletStep {
    /// One for a tablet at most.
    pub changes: Vec<StageChange>,
    /// The fence rises to this version, if it is lower.
    pub fence_version: i64,
}

/// What a tablet in transition waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    /// This replica has not applied the stage or its fence.
    Replica(HostId),
    /// This node still coordinates requests of an earlier stage.
    Requests(HostId),
    /// This node is still receiving the data.
    Stream(HostId),
    /// This node is down, or fails the requests of a stream.
    Source(HostId),
    /// This replica of a strongly consistent tablet is down, and its Raft group has no majority without it.
    Majority(HostId),
    /// This replica of a strongly consistent tablet does not have the new voters of its Raft group yet.
    Voters(HostId),
    /// This replica of a strongly consistent tablet is left without a majority.
    Recovery(HostId),
}

/// The next step; `None` while all tablets must wait.
#[must_use]
pub fn next_tablet_step(state: &ClusterState, view: &TransitionView<'_>) -> Option<TabletStep> {
    let topology = &*state.topology;
    let drained = Drained::of(topology, view);
    let mut step = TabletStep::default();
    for (table, _, tablet, transition) in state.tablets.transitions() {
        let mut change = StageChange {
            table,
            last_token: tablet.last_token,
            transition: transition.id,
            from: transition.stage,
            to: None,
            ballot_floor: None,
            failure: None,
        };
        if let Some((stage, failure)) = reversal(state, table, tablet, transition, view) {
            (change.to, change.failure) = (Some(stage), failure);
            step.changes.push(change);
            continue;
        }
        let version = transition.version;
        match find_obstacle(tablet, transition, topology, view, &drained) {
            None => {
                change.to = next_stage(transition.stage);
                assert!(
                    view.ignores_exclusions || !abandons_last_copy(tablet, change.to, topology),
                    "a transition would delete the last copy of {tablet:?}"
                );
                if let ([only], TabletStage::WriteBothReadOld) =
                    (&tablet.replicas[..], transition.stage)
                {
                    change.ballot_floor = view
                        .reports
                        .get(&only.host)
                        .map(|report| WriteTime(report.write_time));
                }
                step.changes.push(change);
                // Nothing was drained for the end of a stream.
                if transition.stage != TabletStage::Streaming && !view.skips_barriers {
                    step.fence_version = step.fence_version.max(version);
                }
            }
            Some(Obstacle::Requests(_))
                if drained.live >= version || view.overdue_version >= version =>
            {
                step.fence_version = step.fence_version.max(version);
            }
            Some(
                Obstacle::Replica(_)
                | Obstacle::Requests(_)
                | Obstacle::Stream(_)
                | Obstacle::Source(_)
                | Obstacle::Majority(_)
                | Obstacle::Voters(_)
                | Obstacle::Recovery(_),
            ) => {}
        }
    }
    (!step.changes.is_empty() || step.fence_version > topology.fence_version).then_some(step)
}

/// What the tablets in transition wait for, each with how many do and the oldest topology version among them.
#[must_use]
pub fn obstacles(
    state: &ClusterState,
    view: &TransitionView<'_>,
) -> BTreeMap<Obstacle, (usize, i64)> {
    let drained = Drained::of(&state.topology, view);
    let mut all = BTreeMap::new();
    for (_, _, tablet, transition) in state.tablets.transitions() {
        if let Some(obstacle) = find_obstacle(tablet, transition, &state.topology, view, &drained) {
            let (count, version) = all.entry(obstacle).or_insert((0, transition.version));
            (*count, *version) = (*count + 1, transition.version.min(*version));
        }
    }
    all
}

/// How far the coordinators have drained.
struct Drained {
    /// The member that is furthest behind, and its oldest version.
    slowest: Option<(i64, HostId)>,
    /// The oldest version of the members that are up.
    live: i64,
}

impl Drained {
    fn of(topology: &Topology, view: &TransitionView<'_>) -> Self {
        let members = topology
            .nodes
            .keys()
            .filter(|host| topology.is_member(**host));
        let oldest = members.map(|host| {
            (
                view.reports
                    .get(host)
                    .map_or(0, |report| report.oldest_version),
                *host,
            )
        });
        let is_live = |(_, host): &(i64, HostId)| topology.is_up(*host, &view.down);
        Self {
            slowest: oldest.clone().min(),
            live: oldest
                .filter(is_live)
                .map(|(version, _)| version)
                .min()
                .unwrap_or(0),
        }
    }
}

fn find_obstacle(
    tablet: &Tablet,
    transition: &Transition,
    topology: &Topology,
    view: &TransitionView<'_>,
    drained: &Drained,
) -> Option<Obstacle> {
    let reports = |host: &HostId, holds: &dyn Fn(&NodeReport) -> bool| {
        view.reports.get(host).is_some_and(holds)
    };
    let or_majority = |obstacle| lacking_majority(tablet, topology, view).unwrap_or(obstacle);
    let is_bypassed = |host: HostId| {
        tablet.bypasses(host, topology) || view.bypasses_always && topology.is_out(host)
    };
    let is_awaited = |host: &HostId| !topology.is_excluded(*host) && !is_bypassed(*host);
    if transition.stage == TabletStage::Streaming {
        let plan = tablet.stream_plan(topology);
        let is_done = |report: &NodeReport| report.progress.streamed.contains(&transition.id);
        let mut receivers = plan.receivers.into_iter();
        let receiver = receivers.find(|host| !reports(host, &is_done))?;
        // A Raft group sends from whichever replica leads.
        let fails = |source: &HostId| {
            tablet.raft_group.is_none() && view.down.contains(source)
                || reports(&receiver, &|report| {
                    report.progress.failing_sources.contains_key(source)
                })
        };
        let source = plan.sources.into_iter().find(fails);
        let source = source.filter(|_| !view.down.contains(&receiver));
        return Some(or_majority(
            source.map_or(Obstacle::Stream(receiver), Obstacle::Source),
        ));
    }
    if transition.stage == TabletStage::UseNew && tablet.raft_group.is_some() {
        let mut new = transition
            .new_replicas
            .iter()
            .map(|replica| replica.host)
            .filter(is_awaited);
        let is_done = |report: &NodeReport| report.progress.reconfigured.contains(&transition.id);
        if let Some(host) = new.find(|host| !reports(host, &is_done)) {
            return Some(or_majority(Obstacle::Voters(host)));
        }
    }
    let next = next_stage(transition.stage);
    if !view.ignores_exclusions {
        if abandons_last_copy(tablet, next, topology) {
            // Only a Raft group gets here. Its voters may have changed already, so it cannot go back by itself.
            return lacking_majority(tablet, topology, view);
        }
        if let Some(host) = awaited_keeper(tablet, next, topology, &view.down) {
            return Some(Obstacle::Replica(host));
        }
    }
    if view.skips_barriers {
        return None;
    }
    // It finds out when it is back: its space is marked with the id of the transition.
    let abandoned = tablet
        .pending_replica()
        .filter(|pending| transition.is_rolling_back() && view.down.contains(&pending.host));
    let replicas = || {
        let hosts = tablet
            .all_replicas()
            .filter(|replica| Some(**replica) != abandoned);
        hosts.map(|replica| replica.host).filter(is_awaited)
    };
    let version = transition.version;
    if let Some(host) = replicas().find(|host| !reports(host, &|report| report.version >= version))
    {
        return Some(Obstacle::Replica(host));
    }
    let (_, slowest) = drained.slowest.filter(|(oldest, _)| *oldest < version)?;
    if topology.fence_version < version {
        return Some(Obstacle::Requests(slowest));
    }
    replicas()
        .find(|host| !reports(host, &|report| report.fence_version >= version))
        .map(Obstacle::Replica)
}

/// What the Raft group of a tablet waits for, if it has no majority.
fn lacking_majority(
    tablet: &Tablet,
    topology: &Topology,
    view: &TransitionView<'_>,
) -> Option<Obstacle> {
    let is_complete = |host| matches!(tablet.storage_on(host), Some((_, Completeness::Complete)));
    let hosts = tablet.all_replicas().map(|replica| replica.host);
    let mut survivors = hosts.filter(|host| !topology.is_excluded(*host) && is_complete(*host));
    if tablet.has_lost_majority(topology) {
        survivors.next().map(Obstacle::Recovery)
    } else if tablet.lacks_majority(|host| !topology.is_up(host, &view.down)) {
        let down = survivors.find(|host| view.down.contains(host));
        down.map(Obstacle::Majority)
    } else {
        None
    }
}

fn next_stage(stage: TabletStage) -> Option<TabletStage> {
    match stage {
        TabletStage::AllowWriteBothReadOld => Some(TabletStage::WriteBothReadOld),
        TabletStage::WriteBothReadOld => Some(TabletStage::Streaming),
        TabletStage::Streaming => Some(TabletStage::WriteBothReadNew),
        TabletStage::WriteBothReadNew => Some(TabletStage::UseNew),
        TabletStage::UseNew => Some(TabletStage::Cleanup),
        TabletStage::Cleanup => Some(TabletStage::EndMigration),
        TabletStage::WriteBothReadOldFallbackCleanup => Some(TabletStage::CleanupTarget),
        TabletStage::CleanupTarget => Some(TabletStage::RevertMigration),
        TabletStage::EndMigration | TabletStage::RevertMigration => None,
        TabletStage::RebuildRepair
        | TabletStage::Repair
        | TabletStage::EndRepair
        | TabletStage::Restore => {
            unreachable!("no enabled feature has the tablet stage {stage:?}")
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_types::{Seconds, ShardId};
    use node_cluster::{TabletMap, TabletReplica};
    use node_env::InjectedBugs;
    use system_tables::types::TabletStage::*;
    use system_tables::types::{NodeState, TabletTransition};

    use super::*;
    use crate::fixtures::{cluster, host};

    const SESSION: Uuid = Uuid::from_u128(9);
    const VERSION: i64 = 5;

    /// A tablet moves from nodes 1 and 2 to 1 and 3; node 4 only coordinates. All have reported everything.
    struct Case {
        state: ClusterState,
        reports: BTreeMap<HostId, NodeReport>,
        down: BTreeSet<HostId>,
        long_down: BTreeSet<HostId>,
        overdue_version: i64,
    }

    impl Case {
        fn new(stage: TabletStage) -> Self {
            let mut state = cluster(&[1, 2, 3, 4].map(|number| (number, NodeState::Normal)));
            let on = |numbers: [u64; 2]| {
                numbers
                    .map(|number| TabletReplica {
                        host: host(number, 1),
                        shard: ShardId(0),
                    })
                    .to_vec()
            };
            let transition = Transition {
                stage,
                new_replicas: on([1, 3]),
                kind: TabletTransition::Migration,
                id: SESSION,
                version: VERSION,
                started: WriteTime(0),
                reason: "test".into(),
            };
            let tablet = Tablet {
                raft_group: None,
                last_token: Token::MAX,
                replicas: on([1, 2]),
                transition: Some(Box::new(transition)),
            };
            state.tablets.set(
                TableId(Uuid::nil()),
                TabletMap::new(vec![tablet]).ok(),
                host(1, 1),
            );
            let progress = LocalProgress {
                streamed: [SESSION].into(),
                ..LocalProgress::default()
            };
            let report = NodeReport {
                oldest_version: VERSION,
                version: VERSION,
                fence_version: 1,
                write_time: 0,
                progress,
            };
            let reports = state
                .topology
                .nodes
                .keys()
                .map(|host| (*host, report.clone()))
                .collect();
            Self {
                state,
                reports,
                down: BTreeSet::new(),
                long_down: BTreeSet::new(),
                overdue_version: 0,
            }
        }

        fn report(&mut self, number: u64) -> &mut NodeReport {
            self.reports.get_mut(&host(number, 1)).unwrap()
        }

        fn silence(&mut self, number: u64) {
            self.reports.remove(&host(number, 1));
            self.down.insert(host(number, 1));
        }

        /// Commits the fence, and lets these nodes apply it.
        fn fence(&mut self, numbers: &[u64]) {
            std::sync::Arc::make_mut(&mut self.state.topology).fence_version = VERSION;
            numbers
                .iter()
                .for_each(|number| self.report(*number).fence_version = VERSION);
        }

        fn exclude(&mut self, number: u64) {
            self.silence(number);
            let nodes = &mut std::sync::Arc::make_mut(&mut self.state.topology).nodes;
            nodes.get_mut(&host(number, 1)).unwrap().is_excluded = true;
        }

        fn next(self) -> &'static str {
            let Self {
                state,
                reports,
                down,
                long_down,
                overdue_version,
            } = self;
            let view = TransitionView {
                reports: &reports,
                down,
                long_down,
                overdue_version,
                skips_barriers: false,
                ignores_exclusions: false,
                bypasses_always: false,
            };
            match next_tablet_step(&state, &view)
                .map(|step| step.changes.first().map(|change| change.to))
            {
                None => "-",
                Some(None) => "fence",
                Some(Some(to)) => to.map_or("end", |stage| stage.stored()),
            }
        }
    }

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

    /// What follows each of these stages.
    fn steps(facts: impl Fn(&mut Case)) -> String {
        let next = STAGES.map(|stage| {
            let mut case = Case::new(stage);
            facts(&mut case);
            case.next()
        });
        next.join(" ").replace("write_both_read_", "")
    }

    const FORWARD: &str =
        "old streaming new use_new cleanup end_migration end cleanup_target revert_migration end";

    #[test]
    fn a_stage_ends_when_replicas_have_applied_it_and_coordinators_have_drained() {
        assert_eq!(steps(|_| {}), FORWARD);
        assert_eq!(
            steps(|case| case.report(2).version -= 1),
            "- - new - - - - - - -"
        );
        assert_eq!(
            steps(|case| case.report(4).oldest_version -= 1),
            "- - new - - - - - - -"
        );
        let without_stream = FORWARD.replacen(" new ", " - ", 1);
        assert_eq!(
            steps(|case| case.report(3).progress.streamed.clear()),
            without_stream
        );
    }

    #[test]
    fn a_silent_or_slow_coordinator_is_fenced_off() {
        let fences = "fence fence new fence fence fence fence fence fence fence";
        assert_eq!(steps(|case| case.silence(4)), fences);
        assert_eq!(
            steps(|case| (case.report(4).oldest_version, case.overdue_version) = (1, VERSION)),
            fences
        );
        let fenced = |numbers| {
            steps(|case| {
                case.silence(4);
                case.fence(numbers);
            })
        };
        assert_eq!(fenced(&[1, 3]), "- - new - - - - - - -");
        assert_eq!(fenced(&[1, 2, 3]), FORWARD);
    }

    /// Node 2 is marked out. The tablet has a third replica on node 4 if it `has_majority`.
    fn without_node_2(kind: TabletTransition, has_majority: bool) -> impl Fn(&mut Case) {
        move |case| {
            let table = TableId(Uuid::nil());
            let map = case.state.tablets.get(table).unwrap();
            let mut tablet = map.tablet(Token::MAX).unwrap().clone();
            let third = has_majority.then_some(TabletReplica {
                host: host(4, 1),
                shard: ShardId(0),
            });
            let transition = tablet.transition.as_mut().unwrap();
            transition.kind = kind;
            transition.new_replicas.extend(third);
            tablet.replicas.extend(third);
            let map = TabletMap::new(vec![tablet]).ok();
            case.state.tablets.set(table, map, host(1, 1));
            case.silence(2);
            case.fence(&[1, 3, 4]);
            let topology = std::sync::Arc::make_mut(&mut case.state.topology);
            topology.healing.out.insert(host(2, 1), Seconds(0));
        }
    }

    #[test]
    fn a_replica_that_is_marked_out_is_bypassed_while_the_others_are_a_majority() {
        let healing = without_node_2(TabletTransition::RebuildV2, true);
        assert_eq!(steps(&healing), FORWARD);
        let back = "cleanup_target cleanup_target cleanup_target old_fallback_cleanup";
        assert_eq!(
            steps(without_node_2(TabletTransition::Migration, true)),
            FORWARD.replacen("old streaming new use_new", back, 1)
        );
        let waiting = "- - new - - - - - - -";
        assert_eq!(
            steps(without_node_2(TabletTransition::RebuildV2, false)),
            waiting
        );
        let unfenced = steps(|case| {
            healing(case);
            case.report(4).fence_version = 1;
        });
        assert_eq!(unfenced, waiting);
        let returned = steps(|case| {
            healing(case);
            let topology = std::sync::Arc::make_mut(&mut case.state.topology);
            topology.healing.out.clear();
        });
        assert_eq!(
            returned,
            "cleanup_target cleanup_target cleanup_target - - - - - - -"
        );
    }

    #[test]
    fn no_tablet_goes_to_a_node_that_is_marked_out() {
        let with = |bugs: InjectedBugs| {
            steps(|case| {
                std::sync::Arc::make_mut(&mut case.state.local).bugs = bugs;
                let topology = std::sync::Arc::make_mut(&mut case.state.topology);
                topology.healing.out.insert(host(3, 1), Seconds(0));
            })
        };
        let back = "cleanup_target cleanup_target cleanup_target old_fallback_cleanup";
        assert_eq!(
            with(InjectedBugs::NONE),
            FORWARD.replacen("old streaming new use_new", back, 1)
        );
        let bug = InjectedBugs::only(crate::bugs::MoveToNodeThatIsOut);
        assert_eq!(with(bug), FORWARD);
    }

    #[test]
    fn a_transition_is_rolled_back_until_only_the_new_replicas_are_written() {
        let back = "cleanup_target cleanup_target cleanup_target old_fallback_cleanup";
        let target_is_down = steps(|case| {
            case.silence(3);
            case.long_down.insert(host(3, 1));
            case.fence(&[1, 2]);
        });
        assert_eq!(
            target_is_down,
            format!("{back} - - - cleanup_target revert_migration end")
        );
        let excluded = |number, others| {
            steps(|case| {
                case.exclude(number);
                case.fence(others);
            })
        };
        assert_eq!(
            excluded(3, &[1, 2]),
            FORWARD.replacen("old streaming new use_new", back, 1)
        );
        let with_the_session =
            FORWARD.replacen("streaming new", "cleanup_target cleanup_target", 1);
        assert_eq!(
            excluded(2, &[1, 3]),
            FORWARD.replacen("old streaming", "cleanup_target cleanup_target", 1),
            "a finished stream needs its source no more"
        );
        assert_eq!(
            steps(|case| case.report(3).progress.failed = [(SESSION, "full".into())].into()),
            with_the_session
        );
    }
}
