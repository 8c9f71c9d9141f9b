//! The repair times in `system.tablets`.

use cql_types::{TableId, Token, WriteTime};
use node_cluster::{ClusterState, RepairRecord, RepairTimes};
use system_tables::system::tablets;
use system_tables::{Change, Group0, Timestamp};

/// However short the propagation delay is, a transaction gets so many seconds before its ballot is rejected.
const BALLOT_AGE_MIN_S: u32 = 60;

/// Advances the times of the tablets that a repair has covered, and the ballot floor of their table.
pub(crate) fn repair_rows(
    state: &ClusterState,
    record: &RepairRecord,
    at: WriteTime,
) -> Change<Group0> {
    let (id, mut rows) = (record.table, Change::new());
    let found = state.schema.table_by_id(id).zip(state.tablets.get(id));
    let Some((table, map)) = found.filter(|_| state.truncation(id) == record.truncation) else {
        return rows;
    };
    for (first, tablet) in map.ranges() {
        if record.ranges.first_gap(first, tablet.last_token).is_none() {
            let old = map.repair_times(first);
            let new = RepairTimes {
                // A time from clocks that were ahead is corrected; an earlier one is always true.
                repaired: record.times.repaired,
                paxos_settled_before: record
                    .times
                    .paxos_settled_before
                    .max(old.paxos_settled_before),
            };
            rows.add(time_rows(id, tablet.last_token, old, new, at));
        }
    }
    let age_s = table
        .options
        .tombstone_gc
        .propagation_delay_s
        .max(BALLOT_AGE_MIN_S);
    let floor = record
        .times
        .repaired
        .map(|time| time.before(age_s).0.saturating_mul(1_000_000));
    if let Some(floor) = floor.filter(|floor| *floor > map.ballot_floor().0 && !rows.is_empty()) {
        rows.add(tablets::set_ballot_floor(
            &tablets::Key { table_id: id.0 },
            floor,
            at,
        ));
    }
    rows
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
    repaired.and(match new.paxos_settled_before {
        same if same == old.paxos_settled_before => Change::new(),
        Some(ballot) => tablets::set_paxos_settled_before(&key, &row, ballot.0, at),
        None => tablets::clear_paxos_settled_before(&key, &row, at),
    })
}
