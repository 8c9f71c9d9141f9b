//! The repair times in `system.tablets`.

use cql_schema::{Table, TombstoneGcMode};
use cql_types::{TableId, Token, WriteTime};
use node_cluster::{ClusterFeature, ClusterState, RepairRecord, RepairTimes, Tablet};
use system_tables::system::tablets;
use system_tables::{Change, Group0, Timestamp};

use super::tablets::rows_for_each;

/// Advances the times of the tablets that a repair has covered, and the ballot floor of their table.
pub(crate) fn repair_rows(
    state: &ClusterState,
    record: &RepairRecord,
    at: WriteTime,
) -> Change<Group0> {
    let id = record.table;
    let found = state.schema.table_by_id(id).zip(state.tablets.get(id));
    let Some((table, map)) = found.filter(|(table, _)| {
        state.truncation(id) == record.truncation
            && (record.has_flushed_hints || !needs_flush(table))
    }) else {
        return Change::new();
    };
    let has_held_times = state.feature_enabled(ClusterFeature::FINALIZED);
    let mut rows = Vec::new();
    let ranges = record.ranges.iter();
    for (first, tablet) in ranges.flat_map(|(first, last)| map.overlapping_ranges(first, last)) {
        if record.ranges.first_gap(first, tablet.last_token).is_none() {
            let old = map.repair_times(first);
            let (repaired, compared) = (record.repair_time(old.repaired), record.times.repaired);
            let new = RepairTimes {
                repaired,
                held_repair: compared.filter(|_| has_held_times && compared > repaired),
                paxos_settled_before: record
                    .times
                    .paxos_settled_before
                    .max(old.paxos_settled_before),
            };
            rows.push(time_rows(id, tablet.last_token, old, new, at));
        }
    }
    let mut rows: Change<Group0> = rows.into_iter().collect();
    let age_s = RepairTimes::ballot_age_s(table);
    let floor = record
        .times
        .repaired
        .map(|time| time.before(age_s).0.saturating_mul(1_000_000));
    if let Some(floor) = floor.filter(|_| !rows.is_empty()) {
        rows.add(ballot_floor_rows(state, id, WriteTime(floor), at));
    }
    rows
}

/// Raises the ballot floor of a table, and never lowers it.
pub(crate) fn ballot_floor_rows(
    state: &ClusterState,
    table: TableId,
    floor: WriteTime,
    at: WriteTime,
) -> Change<Group0> {
    match state.tablets.get(table) {
        Some(map) if floor > map.ballot_floor() => {
            tablets::set_ballot_floor(&tablets::Key { table_id: table.0 }, floor.0, at)
        }
        Some(_) | None => Change::new(),
    }
}

fn needs_flush(table: &Table) -> bool {
    table.options.tombstone_gc.mode == TombstoneGcMode::Repair
}

/// A table that enters the mode `repair` forgets its repair times: hints and logged batches may
/// predate them. Returns the rows for at most `tablets_max` tablets, and whether more are left.
pub(crate) fn mode_change_rows(
    state: &ClusterState,
    (before, after): (&Table, &Table),
    tablets_max: usize,
    at: WriteTime,
) -> (Change<Group0>, bool) {
    let Some(map) = state
        .tablets
        .get(after.id)
        .filter(|_| needs_flush(after) && !needs_flush(before))
    else {
        return (Change::new(), false);
    };
    let is_repaired = |tablet: &&Tablet| map.repair_times(tablet.last_token).compared().is_some();
    let mut repaired = map.tablets().iter().filter(is_repaired);
    let rows = rows_for_each(repaired.by_ref().take(tablets_max), &|tablet| {
        let old = map.repair_times(tablet.last_token);
        time_rows(
            after.id,
            tablet.last_token,
            old,
            RepairTimes {
                repaired: None,
                held_repair: None,
                ..old
            },
            at,
        )
    });
    (rows, repaired.next().is_some())
}

/// The cells that change the times of a tablet.
pub(super) fn time_rows(
    table: TableId,
    last_token: Token,
    old: RepairTimes,
    new: RepairTimes,
    at: WriteTime,
) -> Change<Group0> {
    let (key, row) = (
        tablets::Key { table_id: table.0 },
        tablets::Clustering {
            last_token: last_token.0,
        },
    );
    let repaired = match new.repaired {
        same if same == old.repaired => Change::new(),
        Some(time) => {
            tablets::set_repair_time(&key, &row, Timestamp(time.0.saturating_mul(1_000)), at)
        }
        None => tablets::clear_repair_time(&key, &row, at),
    };
    let held = match new.held_repair {
        same if same == old.held_repair => Change::new(),
        Some(time) => {
            tablets::set_held_repair_time(&key, &row, Timestamp(time.0.saturating_mul(1_000)), at)
        }
        None => tablets::clear_held_repair_time(&key, &row, at),
    };
    repaired.and(held).and(match new.paxos_settled_before {
        same if same == old.paxos_settled_before => Change::new(),
        Some(ballot) => tablets::set_paxos_settled_before(&key, &row, ballot.0, at),
        None => tablets::clear_paxos_settled_before(&key, &row, at),
    })
}
