//! Restores from the other replicas what a damaged block held.

use std::sync::Arc;

use cql_schema::Table;
use cql_types::Uuid;
use node_cluster::{ClusterState, Tablet};
use node_env::spawn::offload;
use node_storage::{LostRange, SpaceRange};

use crate::error::RepairError;
use crate::local_session::{hosts_of, stored_ranges};
use crate::participant::Participant;
use crate::session::Session;

/// The transitions of the tablets of which this node has lost rows, and which it cannot send.
/// An only replica is left out: nothing restores it, and each retry would abort periodic repair.
pub(crate) fn blocked_moves(state: &ClusterState, lost: &[LostRange]) -> Vec<Uuid> {
    let is_lost = |range: SpaceRange| lost.iter().any(|lost| lost.within(range).is_some());
    let transitions = state.tablets.transitions();
    let blocked = transitions.filter_map(|(table, first, tablet, transition)| {
        let spaces = state
            .with_log(table)
            .filter_map(|id| state.space_assignments(id));
        let mut stored =
            spaces.flat_map(|spaces| stored_ranges(spaces, (first.0, tablet.last_token.0)));
        (tablet.replicas.len() > 1 && stored.any(is_lost)).then_some(transition.id)
    });
    blocked.collect()
}

/// Restores all lost ranges that have other replicas. Returns the last failure, if any.
pub(crate) async fn restore_all(local: &Participant) -> Result<(), RepairError> {
    let storage = local.node.storage.for_repair();
    let mut outcome = Ok(());
    if storage.lost_ranges().is_empty() {
        return outcome;
    }
    release_unused(local).await?;
    // Each restored part changes the list.
    let lost_in = |range| {
        storage
            .lost_ranges()
            .into_iter()
            .find_map(|lost| Some((lost.within(range)?, lost)))
    };
    let (state, known) = (local.node.states.load(), storage.lost_ranges());
    for (id, map) in state.user_tablets_with_logs() {
        let Some((table, spaces)) = state
            .schema
            .table_by_id(id)
            .zip(state.space_assignments(id))
        else {
            continue;
        };
        if !stored_ranges(spaces, (i64::MIN, i64::MAX))
            .any(|range| known.iter().any(|lost| lost.within(range).is_some()))
        {
            continue;
        }
        for (first, tablet) in map.ranges() {
            for stored in stored_ranges(spaces, (first.0, tablet.last_token.0)) {
                while let Some((range, lost)) = lost_in(stored) {
                    if let Err(error) = restore(local, (&state, table), tablet, lost, range).await {
                        outcome = Err(error);
                        break;
                    }
                }
            }
        }
    }
    let dead = local.node.storage.dead_ranges();
    for dead in dead.iter().flat_map(|dead| [*dead, dead.companion()]) {
        while let Some((range, lost)) = lost_in(dead) {
            mark_restored(local, lost, range).await?;
        }
    }
    outcome
}

async fn release_unused(local: &Participant) -> Result<(), RepairError> {
    let (state, storage) = (local.node.states.load(), local.node.storage.for_repair());
    let release = move || {
        state.allocated_spaces().map_or(Ok(()), |spaces| {
            let ranges = spaces.into_iter();
            storage.release_unused(&Vec::from_iter(
                ranges.map(|(space, first, last)| SpaceRange { space, first, last }),
            ))
        })
    };
    Ok(offload(&local.node.env.spawn, "release unused lost keys", release).await??)
}

async fn restore(
    local: &Participant,
    (state, table): (&ClusterState, &Arc<Table>),
    tablet: &Tablet,
    lost: LostRange,
    range: SpaceRange,
) -> Result<(), RepairError> {
    let (node, hosts) = (&local.node, hosts_of(tablet));
    if let Some(transition) = &tablet.transition {
        return Err(RepairError::InTransition(transition.stage.stored()));
    }
    // A space may span tablets that this node does not have.
    if hosts.contains(&state.local.host_id) {
        let (task, storage) = (
            node.repairs.begin_automatic(table.id),
            node.storage.for_repair(),
        );
        let mut session = Session::new(
            local,
            &task,
            (state, table),
            &hosts,
            vec![(range.first.0, range.last.0)],
        );
        // The session compares whole partitions, which other losses may touch.
        let erase = async {
            for lost in storage
                .lost_ranges()
                .iter()
                .filter(|lost| lost.within(range).is_some())
            {
                storage.erase_outdated(lost, range).await?;
            }
            Ok(())
        };
        let restored = Box::pin(session.restore(&hosts, erase)).await;
        node.repairs.tasks.forget(&task);
        restored?;
        node.repairs.counters.restored_ranges.add(1);
        tracing::info!(keyspace = %table.keyspace, table = %table.name, first_token = range.first.0, last_token = range.last.0, "restored a damaged range from the other replicas");
    }
    mark_restored(local, lost, range).await
}

pub(crate) async fn mark_restored(
    local: &Participant,
    lost: LostRange,
    range: SpaceRange,
) -> Result<(), RepairError> {
    let storage = local.node.storage.for_repair();
    // This forgets the marks of the range while it still counts as lost.
    storage.save_marks().await?;
    Ok(offload(
        &local.node.env.spawn,
        "mark a range as restored",
        move || storage.mark_restored(&lost, range),
    )
    .await??)
}
