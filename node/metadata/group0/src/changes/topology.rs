//! The commands for moves of tablets, requests of operators and changes of replication. Pure.

use std::sync::Arc;

use cql_schema::{AlterKeyspace, Delta, Diff, Keyspace};
use cql_types::Uuid;
use node_cluster::{ClusterFeature, ClusterState};
use node_topology::{
    Accepted, Action, Cancellation, NodeOperation, TabletChange, TabletMove, TabletStep,
    cancellation, check_operation, plan_migration, plan_move,
};
use system_tables::{Change, Group0};

use super::draft::{Draft, Proposal};
use crate::error::Group0Error;
use crate::features::require;
use crate::replication_warnings::deletion_warning;
use crate::request::ChangeOutcome;
use crate::rows::operations::{close_replication_change, operation_rows, replication_change_rows};
use crate::rows::tablets::{moved_tablet_rows, transition_id};
use crate::rows::transitions::TabletRows;
use crate::state_id::write_time;

fn pending(id: Option<Uuid>) -> ChangeOutcome {
    ChangeOutcome {
        pending: id,
        ..ChangeOutcome::default()
    }
}

pub(super) fn tablet_draft(
    state: &ClusterState,
    state_id: Uuid,
    frame_max: usize,
    add: impl FnOnce(&mut TabletRows<'_>),
) -> Draft {
    let mut rows = TabletRows::new(state, state_id, frame_max);
    add(&mut rows);
    Draft {
        rows: rows.finish(),
        ..Draft::default()
    }
}

/// A move within a node takes effect at once; one between nodes begins a transition.
pub(super) fn move_draft(
    request: &TabletMove,
    state: &ClusterState,
    state_id: Uuid,
    frame_max: usize,
) -> Result<Draft, Group0Error> {
    let table = request.table;
    if request.from.host == request.to.host {
        let rows = moved_tablet_rows(table, &plan_move(state, request)?, write_time(state_id));
        return Ok(Draft {
            rows,
            ..Draft::default()
        });
    }
    let change = plan_migration(state, request)?;
    let outcome = pending(Some(transition_id(state_id, table, change.last_token)));
    let action = Action {
        table,
        change: TabletChange::Transition(change),
        reason: "requested by an operator".into(),
    };
    Ok(Draft {
        outcome,
        ..tablet_draft(state, state_id, frame_max, |rows| rows.add_action(&action))
    })
}

pub(super) fn operation_proposal(
    operation: &NodeOperation,
    state: &ClusterState,
    state_id: Uuid,
    frame_max: usize,
) -> Result<Proposal, Group0Error> {
    require(ClusterFeature::TabletMigration, state)?;
    if matches!(operation, NodeOperation::Resize(_)) {
        require(ClusterFeature::NodeNames, state)?;
    }
    if let Accepted::Pending(id) = check_operation(state, operation)? {
        return Ok(Proposal::Nothing(pending(Some(id))));
    }
    if let NodeOperation::Cancel(id) = operation
        && let Some(Cancellation::Transition(change)) = cancellation(state, *id)
    {
        let step = TabletStep {
            changes: vec![change],
            ..TabletStep::default()
        };
        let draft = tablet_draft(state, state_id, frame_max, |rows| rows.add_step(&step));
        return Ok(Proposal::Change(draft));
    }
    let rows = operation_rows(state, operation, state_id)?;
    if rows.is_empty() {
        return Ok(Proposal::Nothing(ChangeOutcome::default()));
    }
    let has_request = matches!(
        operation,
        NodeOperation::Decommission { .. } | NodeOperation::Remove { .. }
    );
    Ok(Proposal::Change(Draft {
        rows,
        outcome: pending(has_request.then_some(state_id)),
        ..Draft::default()
    }))
}

/// What a change of the schema does to pending changes of replication.
#[derive(Default)]
pub(super) struct DeferredReplication {
    rows: Change<Group0>,
    request: Option<Uuid>,
}

impl DeferredReplication {
    pub(super) fn add_to(self, proposal: Proposal) -> Proposal {
        match proposal {
            Proposal::Change(mut draft) => {
                draft.rows.add(self.rows);
                draft.outcome.pending = self.request;
                Proposal::Change(draft)
            }
            // A statement that goes back to the replication in the schema changes only the request.
            Proposal::Nothing(outcome) if !self.rows.is_empty() => {
                self.add_to(Proposal::Change(Draft {
                    outcome,
                    ..Draft::default()
                }))
            }
            Proposal::Nothing(outcome) => Proposal::Nothing(ChangeOutcome {
                pending: self.request,
                ..outcome
            }),
            Proposal::NeedsSpace => Proposal::NeedsSpace,
        }
    }
}

/// Whether a statement names a replication, be it the one that the keyspace has.
#[must_use]
pub fn sets_replication(alter: &AlterKeyspace) -> bool {
    let mut keys = alter.properties.iter().map(|(key, _)| key);
    keys.any(|key| key.eq_ignore_ascii_case("replication"))
}

/// Takes a new replication out of a change if tablets must move for it: the keyspace gets it when they have. It replaces the goal
/// of a pending change, since the balancer plans from the replicas that there are.
pub(super) fn defer_replication(
    change: &cql_schema::Change,
    delta: &mut Delta,
    state: &ClusterState,
    state_id: Uuid,
) -> Result<DeferredReplication, Group0Error> {
    let (topology, mut deferred) = (&*state.topology, DeferredReplication::default());
    for diff in &delta.keyspaces {
        if let Diff::Dropped(keyspace) = diff {
            let (error, at) = (Some("the keyspace was dropped"), write_time(state_id));
            let closed = close_replication_change(topology, &keyspace.name, error, at);
            deferred.rows.add(closed);
        }
    }
    let cql_schema::Change::AlterKeyspace(alter) = change else {
        return Ok(deferred);
    };
    let name = alter.name.as_str();
    let altered = delta.schema.keyspace(name).cloned();
    let Some((before, after)) = state.schema.keyspace(name).zip(altered) else {
        return Ok(deferred);
    };
    let (goal, ongoing) = (&after.replication, topology.replication_changes.get(name));
    let may_move = state.feature_enabled(ClusterFeature::TabletMigration)
        && topology.present().nth(1).is_some();
    let request = match ongoing {
        Some(_) if !sets_replication(alter) => return Ok(deferred),
        Some(ongoing) if ongoing.goal == *goal => ongoing.request,
        None if before.replication == *goal || !may_move || before.tables.is_empty() => {
            return Ok(deferred);
        }
        Some(_) | None => {
            let replaced = "another ALTER KEYSPACE has replaced this change of replication";
            deferred.rows = replication_change_rows(state, name, goal, replaced, state_id)?;
            state_id
        }
    };
    deferred.request = Some(request);
    let warning = deletion_warning(state, before, goal, request);
    delta.warnings.extend(warning);
    for diff in &mut delta.keyspaces {
        if let Diff::Updated { after, .. } = diff {
            *after = Arc::new(Keyspace {
                replication: before.replication.clone(),
                ..Keyspace::clone(after)
            });
            delta.schema = delta
                .schema
                .with_keyspace(Arc::clone(after), delta.schema.version());
        }
    }
    Ok(deferred)
}
