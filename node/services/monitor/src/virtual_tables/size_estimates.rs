//! `system.size_estimates` and `table_estimates`: about how much data there is in the tablets that this node holds.
//!
//! As in Cassandra, one node of each data center lists a range, so the estimates of its nodes add up.

use std::collections::BTreeSet;

use cql_schema::KeyspaceKind;
use cql_types::{HostId, TableId, Token};
use node_cluster::ClusterState;
use system_tables::system::size_estimates::{Key, Row, TABLE, insert};
use system_tables::system::table_estimates;

use super::view::{NodeView, Rows, RowsResult};
use crate::estimates::{estimate, held_tablets, read_budget, samples, tokens};

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    each_estimate(view, rows, |rows, key, row, _| {
        rows.add(insert(key, &row, view.now))
    })
}

pub(super) fn add_table_estimates(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    each_estimate(view, rows, |rows, key, row, (table, last)| {
        let key = table_estimates::Key {
            keyspace_name: key.keyspace_name.clone(),
        };
        let primary = is_in_primary_data_center(&view.state, table, last).then_some("primary");
        primary
            .into_iter()
            .chain(["local_primary"])
            .try_for_each(|range_type| {
                let row = table_estimates::Row {
                    table_name: row.table_name.clone(),
                    range_type: range_type.to_owned(),
                    range_start: row.range_start.clone(),
                    range_end: row.range_end.clone(),
                    mean_partition_size: row.mean_partition_size,
                    partitions_count: row.partitions_count,
                };
                rows.add(table_estimates::insert(&key, &row, view.now))
            })
    })
}

/// Whether the first replica of a tablet is in this node's data center.
fn is_in_primary_data_center(state: &ClusterState, table: TableId, last: Token) -> bool {
    let tablet = state.tablets.get(table).and_then(|map| map.tablet(last));
    let replicas = tablet.into_iter().flat_map(|one| one.replica_sets().read);
    let mut nodes = replicas.filter_map(|replica| state.topology.nodes.get(&replica.host));
    nodes
        .find(|node| !node.is_excluded)
        .is_none_or(|node| node.data_center == state.local.data_center)
}

/// Calls `add` for each tablet that this node lists. Both tables have the same partition key.
fn each_estimate(
    view: &NodeView,
    rows: &mut Rows<'_>,
    add: impl Fn(&mut Rows<'_>, &Key, Row, (TableId, Token)) -> RowsResult,
) -> RowsResult {
    let (state, storage) = (&view.state, &view.node.storage);
    let keyspaces = || {
        let all = state.schema.keyspaces();
        all.filter(|keyspace| keyspace.kind == KeyspaceKind::User)
    };
    let tables: usize = keyspaces().map(|keyspace| keyspace.tables.size()).sum();
    let table_max = read_budget(tables);
    for keyspace in keyspaces() {
        let key = Key {
            keyspace_name: keyspace.name.to_string(),
        };
        // Nobody looks at the data of other keyspaces.
        if !rows.want(&TABLE.key(&key)?) {
            continue;
        }
        for table in keyspace.tables.values().filter(|table| !table.is_index()) {
            let samples = samples(state, storage, table.id, table_max)?;
            let held = held_tablets(state, table.id).into_iter();
            for (start, last) in held.filter(|(_, last)| is_primary(state, table.id, *last)) {
                let estimate = estimate(&samples, &tokens((start, last)));
                let row = Row {
                    table_name: table.name.to_string(),
                    range_start: start.0.to_string(),
                    range_end: last.0.to_string(),
                    mean_partition_size: estimate.partition_bytes.cast_signed(),
                    // An estimate may be beyond what the column holds.
                    partitions_count: i64::try_from(estimate.partitions).unwrap_or(i64::MAX),
                };
                add(rows, &key, row, (table.id, last))?;
            }
        }
    }
    Ok(())
}

/// Whether this node lists a tablet. The replicas in a data center take turns, so that each has tablets to list.
fn is_primary(state: &ClusterState, table: TableId, last: Token) -> bool {
    let Some((map, tablet)) = state
        .tablets
        .get(table)
        .and_then(|map| Some((map, map.tablet(last)?)))
    else {
        return false;
    };
    let is_here = |host: &HostId| {
        let node = state.topology.nodes.get(host);
        *host == state.local.host_id
            || node.is_some_and(|node| {
                !node.is_excluded && node.data_center == state.local.data_center
            })
    };
    let hosts = tablet
        .replica_sets()
        .read
        .iter()
        .map(|replica| replica.host);
    let hosts = BTreeSet::from_iter(hosts.filter(is_here));
    hosts.iter().nth(map.index(last) % hosts.len().max(1)) == Some(&state.local.host_id)
}
