//! When a transition changes its direction, and which of its steps would give up the last copy of a tablet.

use std::collections::BTreeSet;

use cql_types::{HostId, TableId};
use node_cluster::{ClusterState, Tablet, TabletReplica, Topology, Transition};
use node_env::{InjectedBugs, injected_bug};
use system_tables::types::{TabletStage, TabletTransition};

use super::TransitionView;
use crate::balancer::rules::{Rules, goal_of};

fn are_excluded(replicas: &[TabletReplica], topology: &Topology) -> bool {
    replicas.iter().all(|one| topology.is_excluded(one.host))
}

/// The replicas that are left if the next stage gives up a complete copy on a node that is not excluded.
fn keepers<'t>(
    tablet: &'t Tablet,
    next: Option<TabletStage>,
    topology: &Topology,
) -> Option<&'t [TabletReplica]> {
    let transition = tablet.transition.as_ref()?;
    let (dropped, kept) = match (transition.stage, next?) {
        (TabletStage::UseNew, TabletStage::Cleanup) => {
            (tablet.leaving_replica()?, &transition.new_replicas)
        }
        (TabletStage::WriteBothReadOldFallbackCleanup, TabletStage::CleanupTarget) => {
            (tablet.pending_replica()?, &tablet.replicas)
        }
        _ => return None,
    };
    (!topology.is_excluded(dropped.host)).then_some(kept)
}

/// Whether the next stage of a tablet would give up its only complete copy on a node that is not excluded.
#[must_use]
pub fn abandons_last_copy(tablet: &Tablet, next: Option<TabletStage>, topology: &Topology) -> bool {
    keepers(tablet, next, topology).is_some_and(|kept| are_excluded(kept, topology))
}

/// A node that must be back before the next stage gives up a copy: all others are down, and may never return.
pub(super) fn awaited_keeper(
    tablet: &Tablet,
    next: Option<TabletStage>,
    topology: &Topology,
    down: &BTreeSet<HostId>,
) -> Option<HostId> {
    let kept = keepers(tablet, next, topology)?.iter().map(|one| one.host);
    let mut kept = kept.filter(|host| !topology.is_excluded(*host));
    kept.next()
        .filter(|first| down.contains(first) && kept.all(|host| down.contains(&host)))
}

/// The stage that begins the way back, while the old replicas still get all writes.
pub(crate) const fn first_stage_back(stage: TabletStage) -> Option<TabletStage> {
    match stage {
        TabletStage::AllowWriteBothReadOld
        | TabletStage::WriteBothReadOld
        | TabletStage::Streaming => Some(TabletStage::CleanupTarget),
        TabletStage::WriteBothReadNew => Some(TabletStage::WriteBothReadOldFallbackCleanup),
        _ => None,
    }
}

/// The stage to which a transition turns, if it must; for a rollback, with the reason.
pub(super) fn reversal(
    state: &ClusterState,
    table: TableId,
    tablet: &Tablet,
    transition: &Transition,
    view: &TransitionView<'_>,
) -> Option<(TabletStage, Option<String>)> {
    let topology = &*state.topology;
    let turns_before =
        |next| !view.ignores_exclusions && abandons_last_copy(tablet, Some(next), topology);
    if turns_before(TabletStage::CleanupTarget) {
        // The pending replica has had every write so far.
        return Some((TabletStage::WriteBothReadNew, None));
    }
    if turns_before(TabletStage::Cleanup) && tablet.raft_group.is_none() {
        // The leaving replica lacks only the writes of this stage, which went to nodes that are gone.
        let failure = "all its new replicas were removed".to_owned();
        return Some((TabletStage::CleanupTarget, Some(failure)));
    }
    let back = first_stage_back(transition.stage)?;
    let pending = tablet.pending_replica().map(|replica| replica.host);
    let has_streamed = transition.stage == TabletStage::WriteBothReadNew
        || transition.stage == TabletStage::Streaming
            && pending
                .and_then(|host| view.reports.get(&host))
                .is_some_and(|report| report.progress.streamed.contains(&transition.id));
    let is_orphaned = !view.ignores_exclusions && are_excluded(&tablet.replicas, topology);
    let failure = if is_orphaned && pending.is_some_and(|host| !topology.is_excluded(host)) {
        // With all the data it is the last copy. With a part, it would hide that the tablet is lost.
        (!has_streamed).then(|| "all its sources were removed".to_owned())
    } else {
        target_failure(tablet, transition, topology, view, state.local.bugs)
            .or_else(|| source_failure(tablet, transition, topology).filter(|_| !has_streamed))
            .or_else(|| healing_failure(tablet, transition, topology))
            .or_else(|| stream_failure(transition, topology, view))
            .or_else(|| obsolescence(state, table, tablet))
    };
    Some((back, Some(failure?)))
}

fn name(topology: &Topology, host: HostId) -> String {
    topology.format_addresses([host]).unwrap_or_default()
}

fn target_failure(
    tablet: &Tablet,
    transition: &Transition,
    topology: &Topology,
    view: &TransitionView<'_>,
    bugs: InjectedBugs,
) -> Option<String> {
    let Some(pending) = tablet.pending_replica().map(|replica| replica.host) else {
        return are_excluded(&transition.new_replicas, topology)
            .then(|| "all replicas that would stay were removed".to_owned());
    };
    let fate = if topology.is_excluded(pending) {
        "was removed"
    } else if view.long_down.contains(&pending) {
        "has been down for a minute"
    } else if topology.is_out(pending) && !injected_bug!(bugs, MoveToNodeThatIsOut) {
        "is marked out"
    } else {
        return None;
    };
    Some(format!(
        "its new replica {} {fate}",
        name(topology, pending)
    ))
}

/// The balancer then rebuilds the replica from all others.
fn source_failure(tablet: &Tablet, transition: &Transition, topology: &Topology) -> Option<String> {
    let source = tablet.leaving_replica()?.host;
    (transition.kind == TabletTransition::Migration && topology.is_excluded(source))
        .then(|| format!("its source {} was removed", name(topology, source)))
}

/// Why a transition gives way to self-healing, or why that is no longer needed.
fn healing_failure(
    tablet: &Tablet,
    transition: &Transition,
    topology: &Topology,
) -> Option<String> {
    if transition.is_healing() {
        let host = tablet.leaving_replica()?.host;
        let has_returned = !topology.is_out(host) && !topology.is_excluded(host);
        return (has_returned && transition.stage != TabletStage::WriteBothReadNew)
            .then(|| format!("node {} has returned", name(topology, host)));
    }
    let mut hosts = tablet.replicas.iter().map(|replica| replica.host);
    let out = hosts.find(|host| tablet.bypasses(*host, topology))?;
    Some(format!("its replica {} is marked out", name(topology, out)))
}

fn stream_failure(
    transition: &Transition,
    topology: &Topology,
    view: &TransitionView<'_>,
) -> Option<String> {
    let session = transition.session()?;
    transition.new_replicas.iter().find_map(|replica| {
        let cause = view
            .reports
            .get(&replica.host)?
            .progress
            .failed
            .get(&session)?;
        let receiver = name(topology, replica.host);
        Some(format!("{receiver} cannot receive it: {cause}"))
    })
}

/// Why a replica must not be added or dropped after all: the replication has changed again, or another replica is lost.
fn obsolescence(state: &ClusterState, table: TableId, tablet: &Tablet) -> Option<String> {
    let (host, is_added) = match (tablet.pending_replica(), tablet.leaving_replica()) {
        (Some(pending), None) => (pending.host, true),
        (None, Some(leaving)) => (leaving.host, false),
        (Some(_), Some(_)) | (None, None) => return None,
    };
    let (topology, schema) = (&*state.topology, &state.schema);
    let keyspace = schema.keyspace(&schema.table_by_id(table)?.keyspace)?;
    let rules = Rules::new(topology, keyspace, goal_of(topology, keyspace));
    let need = if is_added {
        (!rules.lacks(host, &tablet.replicas)).then_some("no longer needs a")
    } else {
        (!rules.can_spare(host, &tablet.replicas)).then_some("still needs its")
    };
    Some(format!(
        "keyspace {} {} replica on {}",
        keyspace.name,
        need?,
        name(topology, host)
    ))
}
