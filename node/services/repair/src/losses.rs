//! Which tablets the lost keys of this node belong to, and which replicas can restore them. Pure.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_schema::Table;
use cql_types::{HostId, Token, Uuid};
use node_cluster::{ClusterState, RepairTimes, Tablet};
use node_env::injected_bug;
use node_liveness::DamagedTablets;
use node_storage::{LostRange, SpaceRange};

use crate::local_session::stored_ranges;

/// What a lost range has of one tablet.
pub(crate) struct LostPart<'s> {
    pub(crate) table: &'s Arc<Table>,
    pub(crate) tablet: &'s Tablet,
    pub(crate) times: RepairTimes,
    pub(crate) range: SpaceRange,
}

pub(crate) fn lost_rows<'s>(state: &'s ClusterState, losses: &[LostRange]) -> Vec<LostPart<'s>> {
    lost_parts(state, losses, |range| range)
}

pub(crate) fn lost_paxos_state<'s>(
    state: &'s ClusterState,
    losses: &[LostRange],
) -> Vec<LostPart<'s>> {
    lost_parts(state, losses, SpaceRange::companion)
}

fn lost_parts<'s>(
    state: &'s ClusterState,
    losses: &[LostRange],
    keys_of: fn(SpaceRange) -> SpaceRange,
) -> Vec<LostPart<'s>> {
    let mut parts = Vec::new();
    for (id, map) in state.user_tablets_with_logs() {
        let Some((table, spaces)) = state
            .schema
            .table_by_id(id)
            .zip(state.space_assignments(id))
        else {
            continue;
        };
        let stored = stored_ranges(spaces, (i64::MIN, i64::MAX)).map(keys_of);
        for lost in stored.flat_map(|range| losses.iter().filter_map(move |one| one.within(range)))
        {
            let tablets = map.overlapping_ranges(lost.first, lost.last);
            parts.extend(tablets.map(|(first, tablet)| LostPart {
                table,
                tablet,
                times: map.repair_times(first),
                range: SpaceRange {
                    first: first.max(lost.first),
                    last: tablet.last_token.min(lost.last),
                    ..lost
                },
            }));
        }
    }
    parts
}

impl LostPart<'_> {
    /// Whether this node can have been a Paxos acceptor here. A block can span the empty companion
    /// space of any table, and a space can span tablets that this node does not have.
    pub(crate) fn has_acceptor(&self, local: HostId) -> bool {
        let table = self.table;
        !(table.is_cdc_log() || table.is_counter() || table.view.is_some())
            && self.tablet.raft_group.is_none()
            && self.tablet.storage_on(local).is_some()
    }
}

/// Whether this node has lost rows or Paxos state of a tablet that has other replicas. Requests for those keys need a quorum
/// without it.
#[must_use]
pub fn has_damaged_replica(state: &ClusterState, losses: &[LostRange]) -> bool {
    if losses.is_empty() {
        return false;
    }
    let local = state.local.host_id;
    let mut parts = lost_paxos_state(state, losses);
    parts.retain(|part| part.has_acceptor(local));
    parts.extend(lost_rows(state, losses));
    let mut tablets = parts.iter().map(|part| part.tablet);
    tablets.any(|tablet| tablet.replicas.len() > 1 && tablet.storage_on(local).is_some())
}

/// The tablets of which this node has lost rows, those of a CDC log included. Lost Paxos state does not count, because only
/// transactions need it.
pub(crate) fn damaged_tablets(state: &ClusterState, losses: &[LostRange]) -> DamagedTablets {
    if losses.is_empty() {
        return DamagedTablets::default();
    }
    let mut tablets = BTreeSet::new();
    for LostPart { table, tablet, .. } in lost_rows(state, losses) {
        if tablet.storage_on(state.local.host_id).is_some() {
            tablets.insert((state.tablets.base_of(table.id), tablet.last_token));
        }
    }
    DamagedTablets::new(&tablets)
}

/// The transitions of the tablets of which this node has lost rows, and which it cannot send.
/// An only replica is left out: nothing restores it, and each retry would abort periodic repair.
pub(crate) fn blocked_moves(state: &ClusterState, lost: &[LostRange]) -> Vec<Uuid> {
    let is_lost = |range: SpaceRange| lost.iter().any(|lost| lost.within(range).is_some());
    let transitions = state.tablets.transitions();
    let blocked = transitions.filter_map(|(table, Token(first), tablet, transition)| {
        let spaces = state
            .with_log(table)
            .filter_map(|id| state.space_assignments(id));
        let mut stored =
            spaces.flat_map(|spaces| stored_ranges(spaces, (first, tablet.last_token.0)));
        (tablet.replicas.len() > 1 && stored.any(is_lost)).then_some(transition.id)
    });
    blocked.collect()
}

/// The other replicas of a tablet, as a restore sees them.
#[derive(Debug, Default)]
pub(crate) struct Sources {
    pub(crate) live: Vec<HostId>,
    /// They are down, but may be back at once with a write that a quorum has acknowledged.
    pub(crate) awaited: Vec<HostId>,
    /// The restore does without them.
    pub(crate) absent: Vec<HostId>,
}

impl Sources {
    /// An operator does without a node by naming only the others as `chosen`.
    pub(crate) fn of(
        state: &ClusterState,
        (table, replicas): (&Table, &[HostId]),
        down: &BTreeSet<HostId>,
        chosen: Option<&BTreeSet<HostId>>,
    ) -> Self {
        let (topology, mut sources) = (&state.topology, Self::default());
        for &host in replicas.iter().filter(|host| **host != state.local.host_id) {
            // Any replica of a Raft group has all that is committed once it passes a read barrier.
            let is_dispensable = topology.is_excluded(host)
                || topology.is_out(host)
                || table.is_strongly_consistent
                || chosen.is_some_and(|chosen| !chosen.contains(&host));
            // A node that is heard stays out until it has caught up, and until then it may refuse every session.
            if topology.is_up(host, down) && !topology.is_out(host) {
                sources.live.push(host);
            } else if is_dispensable && !injected_bug!(state.local.bugs, RestoreWaitsForDeadReplica)
            {
                sources.absent.push(host);
            } else {
                sources.awaited.push(host);
            }
        }
        sources
    }
}
