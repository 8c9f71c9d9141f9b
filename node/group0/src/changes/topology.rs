//! The commands for moves of tablets, requests of operators and changes of replication. Pure.

use std::sync::Arc;

use cql_schema::{Delta, Diff, Keyspace, SchemaError};
use cql_types::Uuid;
use node_cluster::{ClusterState, MIGRATION_FEATURE};
use node_topology::{
    Accepted, Action, NodeOperation, TabletChange, TabletMove, check_operation, plan_migration,
    plan_move,
};
use system_tables::{Change, Group0};

use super::propose::{Draft, Proposal};
use crate::error::Group0Error;
use crate::features::require;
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
) -> Result<Proposal, Group0Error> {
    require(MIGRATION_FEATURE, state)?;
    if let Accepted::Pending(id) = check_operation(state, operation)? {
        return Ok(Proposal::Nothing(pending(Some(id))));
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
    pub(super) fn add_to(self, mut proposal: Proposal) -> Proposal {
        if let Proposal::Change(draft) = &mut proposal {
            draft.rows.add(self.rows);
            draft.outcome.pending = self.request;
        }
        proposal
    }
}

/// Takes a new replication out of a change if tablets must move for it: the keyspace gets it when they have.
pub(super) fn defer_replication(
    change: &cql_schema::Change,
    delta: &mut Delta,
    state: &ClusterState,
    state_id: Uuid,
) -> Result<DeferredReplication, Group0Error> {
    let (topology, mut deferred) = (&*state.topology, DeferredReplication::default());
    let altered = match change {
        cql_schema::Change::AlterKeyspace(alter) => Some(&*alter.name),
        _ => None,
    };
    if let Some((name, ongoing)) =
        altered.and_then(|name| topology.replication_changes.get_key_value(name))
    {
        if delta
            .schema
            .keyspace(name)
            .is_none_or(|keyspace| keyspace.replication != ongoing.goal)
        {
            return Err(SchemaError::invalid(format!(
                "keyspace {name} is changing its replication to {:?}; wait until that is done, which `nodetool tasks` shows; if it waits for a dead node, replace or remove that",
                ongoing.goal.to_map()
            )).into());
        }
        deferred.request = Some(ongoing.request);
    }
    let may_move = state.feature_enabled(MIGRATION_FEATURE) && topology.present().nth(1).is_some();
    for diff in &mut delta.keyspaces {
        match diff {
            Diff::Dropped(keyspace) => {
                let error = Some("the keyspace was dropped");
                deferred.rows.add(close_replication_change(
                    topology,
                    &keyspace.name,
                    error,
                    write_time(state_id),
                ));
            }
            Diff::Updated { before, after }
                if before.replication != after.replication
                    && (deferred.request.is_some() || may_move && !before.tables.is_empty()) =>
            {
                if deferred.request.is_none() {
                    deferred.rows.add(replication_change_rows(
                        state,
                        &after.name,
                        &after.replication,
                        state_id,
                    )?);
                    deferred.request = Some(state_id);
                }
                *after = Arc::new(Keyspace {
                    replication: before.replication.clone(),
                    ..Keyspace::clone(after)
                });
                delta.schema = delta
                    .schema
                    .with_keyspace(Arc::clone(after), delta.schema.version());
            }
            Diff::Created(_) | Diff::Updated { .. } => {}
        }
    }
    Ok(deferred)
}
