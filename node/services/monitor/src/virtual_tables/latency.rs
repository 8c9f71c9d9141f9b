//! `system_views.*_latency`: the latencies of each user table.

use cql_types::TableId;
use node_api::reports::Selection;
use node_env::LatencyHistogram;
use node_storage::LocalOperations;

use super::view::{NodeView, Rows, RowsResult};
use crate::reports::tables::{requests, user_tables};

/// Reads, scans and writes.
fn local(view: &NodeView, table: TableId) -> [(u64, LatencyHistogram); 3] {
    view.node
        .storage
        .table_activity()
        .of(table)
        .map(|LocalOperations { count, latency }| (count, latency))
}

fn coordinator(view: &NodeView, table: TableId) -> [(u64, LatencyHistogram); 3] {
    let all = requests(&view.node.clients, table);
    [all.reads, all.scans, all.writes].map(|latency| (latency.count(), latency))
}

/// Each table has its own types of key and row.
macro_rules! latency_tables {
    ($($name:ident = $side:ident[$kind:literal],)+) => {$(
        pub(super) fn $name(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
            use system_tables::system_views::$name::{Key, Row, insert};
            let uptime = view.node.env.clock.monotonic().saturating_sub(view.node.started);
            for table in user_tables(&view.state, &Selection::default()) {
                let (count, latency) = &$side(view, table.id)[$kind];
                // Cassandra shows 0 without requests.
                let millis = |fraction| latency.quantile(fraction).unwrap_or(0.0) / 1e3;
                let key = Key {
                    keyspace_name: table.keyspace.to_string(),
                    table_name: table.name.to_string(),
                };
                let row = Row {
                    count: count.cast_signed(),
                    max_ms: millis(1.0),
                    p50th_ms: millis(0.5),
                    p99th_ms: millis(0.99),
                    per_second: *count as f64 / uptime.as_secs_f64().max(1.0),
                };
                rows.add(insert(&key, &row, view.now))?;
            }
            Ok(())
        }
    )+};
}

latency_tables! {
    coordinator_read_latency = coordinator[0],
    coordinator_scan_latency = coordinator[1],
    coordinator_write_latency = coordinator[2],
    local_read_latency = local[0],
    local_scan_latency = local[1],
    local_write_latency = local[2],
}
