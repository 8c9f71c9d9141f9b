//! The tables whose repair is overdue, however few requests they get.

use cql_schema::Table;
use node_api::Series;
use node_cluster::ClusterState;
use node_env::metrics;
use node_repair::RepairStatus;

use crate::context::MonitorContext;
use crate::names::names;

/// One node that is down holds back all tables, so their number is bounded.
const SERIES_MAX: usize = 100;

/// How long ago a table was repaired; `None` if it has one replica.
pub(super) fn status(
    node: &MonitorContext,
    state: &ClusterState,
    table: &Table,
) -> Option<RepairStatus> {
    let interval_s = node.config.load().options.auto_repair_interval_in_seconds;
    RepairStatus::of(
        table,
        state,
        &node.liveness.down.load(),
        &node.repairs,
        interval_s,
        node.env.clock.expiry_seconds(),
    )
}

pub(super) fn overdue<'s>(
    node: &MonitorContext,
    state: &'s ClusterState,
) -> impl Iterator<Item = (&'s Table, RepairStatus)> {
    let tables = state
        .schema
        .tables()
        .take_while(|_| state.topology.nodes.len() > 1);
    // A CDC log is repaired with its base table.
    tables
        .filter(|table| !table.is_cdc_log())
        .filter_map(|table| {
            Some((
                &**table,
                status(node, state, table).filter(|status| status.is_overdue)?,
            ))
        })
}

pub(super) fn series(node: &MonitorContext) -> Vec<Series> {
    let state = node.published.load();
    let tables = overdue(node, &state).take(SERIES_MAX);
    tables
        .map(|(table, status)| {
            overdue_series(
                &table.keyspace,
                &table.name,
                &names(&state, status.blocked_by),
                status.age_s,
            )
        })
        .collect()
}

pub(super) fn overdue_series(keyspace: &str, table: &str, blocked_by: &str, age_s: u64) -> Series {
    Series {
        labels: vec![
            ("keyspace", keyspace.to_owned()),
            ("table", table.to_owned()),
            ("blocked_by", blocked_by.to_owned()),
        ],
        metrics: metrics! {
            /// Time since the last repair of a table, once that is twice its interval; for at most 100 tables.
            Gauge "messina_repair_overdue_age_seconds" = age_s,
        },
    }
}
