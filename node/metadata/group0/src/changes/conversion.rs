//! The commands of a conversion to a strongly consistent table; see `docs/internals/conversion.md`. Pure.

use std::sync::Arc;

use cql_schema::{Delta, Proposer, Table, cancel_conversion, finish_conversion};
use cql_types::{TableId, Uuid, WriteTime};
use node_cluster::{ClusterState, Conversion, ConversionStage, Merged};
use node_env::injected_bug;
use system_tables::system::tablets;
use system_tables::{Change, Group0};

use crate::error::Group0Error;
use crate::request::ConversionStep;
use crate::rows::operations::{fenced_version, next_version};
use crate::rows::raft_groups::merged_rows;
use crate::rows::tablets::rows_for_each;
use crate::state_id::write_time;

/// The rows of a step, and its change of the schema if it has one.
pub(super) fn conversion_rows(
    (table, step): (TableId, &ConversionStep),
    state: &ClusterState,
    state_id: Uuid,
    proposer: &mut dyn Proposer,
) -> Result<(Change<Group0>, Option<Delta>), Group0Error> {
    let nothing = Ok((Change::new(), None));
    let Some((table, map)) = state
        .schema
        .table_by_id(table)
        .zip(state.tablets.get(table))
    else {
        return nothing;
    };
    let (stored, at) = (map.conversion(), write_time(state_id));
    let in_stage = |stage, attempt, reason| Conversion {
        stage,
        attempt,
        tablets_done: stored.map_or(0, |stored| stored.tablets_done),
        reason,
        last_time: None,
    };
    let rows = |conversion: Conversion| record_rows(table.id, Some(&conversion), at);
    let stage_of = |attempt: i64| {
        let own = stored.filter(|stored| stored.attempt == Some(attempt));
        own.map(|stored| stored.stage)
    };
    match step {
        ConversionStep::Forget
            if !table.is_converting() && stored.is_some_and(|one| !one.has_ended()) =>
        {
            Ok((record_rows(table.id, None, at), None))
        }
        ConversionStep::Forget => nothing,
        _ if !table.is_converting() => nothing,
        ConversionStep::Repair {
            tablets_done,
            reason,
        } => {
            let next = Conversion {
                tablets_done: *tablets_done,
                ..in_stage(ConversionStage::Repairing, None, reason.clone())
            };
            if stored == Some(&next) {
                return nothing;
            }
            Ok((rows(next), None))
        }
        ConversionStep::Hold(attempt, stage) => {
            // Each node finishes the writes of older versions, and the fence then shuts out what is still in the network.
            let version = match (stage, stage_of(*attempt)) {
                (ConversionStage::Draining, None) => next_version(&state.topology, at),
                (ConversionStage::Frozen, Some(ConversionStage::Draining)) => {
                    fenced_version(&state.topology, at)
                }
                (ConversionStage::ViewsFrozen, Some(ConversionStage::Frozen)) => Change::new(),
                _ => return nothing,
            };
            Ok((
                rows(in_stage(*stage, Some(*attempt), None)).and(version),
                None,
            ))
        }
        ConversionStep::Finish {
            attempt,
            since,
            last_time,
        } => {
            let last_stage = match state.converted_with(table).count() {
                1 => ConversionStage::Frozen,
                _ => ConversionStage::ViewsFrozen,
            };
            if stage_of(*attempt) != Some(last_stage) || has_changed(table, since, state) {
                return nothing;
            }
            let mut rows = rows(Conversion {
                last_time: Some(*last_time),
                ..in_stage(ConversionStage::Done, None, None)
            });
            for one in state.converted_with(table) {
                rows.add(founding_rows(one.id, *last_time, state, state_id));
            }
            Ok((
                rows,
                Some(finish_conversion(&state.schema, table.id, proposer)?),
            ))
        }
        ConversionStep::Fail(reason) => {
            let failed = in_stage(ConversionStage::Failed, None, Some(reason.clone()));
            let cancelled = cancel_conversion(&state.schema, table, proposer)?;
            Ok((rows(failed), Some(cancelled)))
        }
    }
}

/// Whether the replicas that an attempt has compared may not be those of the table any more, or may have got other rows.
fn has_changed(table: &Arc<Table>, before: &ClusterState, now: &ClusterState) -> bool {
    let is_same = |table: &Arc<Table>| {
        let maps = before.tablets.get(table.id).zip(now.tablets.get(table.id));
        let is_in_place = maps.is_some_and(|(old, new)| {
            !new.has_transitions() && new.changes_since(old).all(|one| one.before == one.after)
        });
        (is_in_place || injected_bug!(now.local.bugs, ConvertChangedTablets))
            && before.schema.table_by_id(table.id) == Some(table)
            && before.truncation(table.id) == now.truncation(table.id)
            && now.restore_by_id(table.id).is_none()
    };
    // A node that has joined since has not said that it holds its writes.
    let nodes = |state: &ClusterState| {
        let present = state.topology.present();
        Vec::from_iter(present.map(|(host, node)| (host, node.state, node.is_excluded)))
    };
    !now.converted_with(table).all(is_same) || nodes(before) != nodes(now)
}

fn founding_rows(
    table: TableId,
    last_time: WriteTime,
    state: &ClusterState,
    state_id: Uuid,
) -> Change<Group0> {
    let Some(map) = state.tablets.get(table) else {
        unreachable!("table {table} has no tablets")
    };
    let founding = Merged {
        first_member: 1,
        last_time,
    };
    rows_for_each(map.tablets(), &|tablet| {
        let first = map.first_token(tablet.last_token);
        merged_rows(table, (first, tablet), founding, state_id)
    })
}

fn record_rows(table: TableId, conversion: Option<&Conversion>, at: WriteTime) -> Change<Group0> {
    let key = tablets::Key { table_id: table.0 };
    let mut rows = match conversion {
        Some(one) => tablets::set_conversion_stage(&key, one.stage, at).and(
            tablets::set_conversion_tablets_done(&key, one.tablets_done.cast_signed(), at),
        ),
        None => tablets::clear_conversion_stage(&key, at)
            .and(tablets::clear_conversion_tablets_done(&key, at)),
    };
    rows.add(match conversion.and_then(|one| one.attempt) {
        Some(attempt) => tablets::set_conversion_attempt(&key, attempt, at),
        None => tablets::clear_conversion_attempt(&key, at),
    });
    if let Some(time) = conversion.and_then(|one| one.last_time) {
        rows.add(tablets::set_conversion_time(&key, time.0, at));
    }
    rows.and(match conversion.and_then(|one| one.reason.as_deref()) {
        Some(reason) => tablets::set_conversion_reason(&key, reason, at),
        None => tablets::clear_conversion_reason(&key, at),
    })
}
