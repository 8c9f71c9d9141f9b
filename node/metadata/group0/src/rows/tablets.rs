//! The rows of `system.tablets`.

use cql_schema::Table;
use cql_types::{TableId, Token, Uuid, WriteTime};
use node_cluster::{
    ClusterFeature, ClusterState, Measure, Tablet, TabletMap, TabletReplica, load_profiles,
};
use node_topology::{TABLET_BYTES, balance_shards, moves_between_shards, spread_over_shards};
use system_tables::types::TabletReplica as ReplicaRow;
use system_tables::{Change, Group0, system};

use crate::command::COMMAND_MAX;

/// The most bytes that a table takes in a frame beside its tablets, as Raft entry and as rows.
const TABLE_BYTES: usize = 1_024;

/// A node that starts splits each table for its shards only in a cluster of so many nodes.
const BALANCED_NODES_MAX: usize = 8;

/// A number of tablets or of a shard, as tables keep it.
pub(crate) fn int(number: impl TryInto<i32> + Copy + std::fmt::Display) -> i32 {
    match number.try_into() {
        Ok(number) => number,
        Err(_) => unreachable!("shard or tablet count {number} does not fit in an int"),
    }
}

pub(super) fn keys(
    table: TableId,
    last_token: Token,
) -> (system::tablets::Key, system::tablets::Clustering) {
    (
        system::tablets::Key { table_id: table.0 },
        system::tablets::Clustering {
            last_token: last_token.0,
        },
    )
}

/// The id of the transition that a command begins for a tablet.
pub(crate) fn transition_id(state_id: Uuid, table: TableId, last_token: Token) -> Uuid {
    let (time, unique) = state_id.as_u64_pair();
    let (high, low) = table.0.as_u64_pair();
    // Tablets of one table differ in their tokens; the products keep tables apart.
    let mixed = high.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ low.wrapping_mul(0xc2b2_ae3d_27d4_eb4f);
    Uuid::from_u64_pair(time, unique ^ mixed ^ last_token.unsigned())
}

/// The rows of a table's tablets.
pub(crate) fn tablet_rows(table: &Table, map: &TabletMap, at: WriteTime) -> Change<Group0> {
    let key = system::tablets::Key {
        table_id: table.id.0,
    };
    let count = int(map.tablets().len());
    let mut rows = system::tablets::set_keyspace_name(&key, &table.keyspace, at);
    rows.add(system::tablets::set_table_name(&key, &table.name, at));
    rows.add(system::tablets::set_tablet_count(&key, count, at));
    rows.and(rows_of_tablets(&key, map.tablets(), at))
}

pub(super) fn rows_of_tablets<'t>(
    key: &system::tablets::Key,
    tablets: impl IntoIterator<Item = &'t Tablet>,
    at: WriteTime,
) -> Change<Group0> {
    rows_for_each(tablets, &|tablet| replica_rows(key, tablet, at))
}

/// Adds the rows of all tablets at once: adding thousands one by one would take quadratic time.
pub(crate) fn rows_for_each<'t>(
    tablets: impl IntoIterator<Item = &'t Tablet>,
    rows_of: &dyn Fn(&Tablet) -> Change<Group0>,
) -> Change<Group0> {
    tablets.into_iter().map(rows_of).collect()
}

/// The row that says where a tablet is.
fn replica_rows(key: &system::tablets::Key, tablet: &Tablet, at: WriteTime) -> Change<Group0> {
    let clustering = system::tablets::Clustering {
        last_token: tablet.last_token.0,
    };
    system::tablets::set_replicas(key, &clustering, &stored(&tablet.replicas), at)
}

pub(super) fn stored(replicas: &[TabletReplica]) -> Vec<ReplicaRow> {
    let rows = replicas.iter().map(|replica| ReplicaRow {
        host_id: replica.host.0,
        shard: int(replica.shard.0),
    });
    rows.collect()
}

/// The rows that balance tablets over the current shards, for as many tables as fit into a command; none if each shard
/// has its part of every table.
pub(crate) fn balanced_tablet_rows(
    state: &ClusterState,
    frame_max: usize,
    at: WriteTime,
) -> Change<Group0> {
    let (host, shards) = (state.local.host_id, state.local.shards);
    let profiles = load_profiles(&state.system_cache);
    // The balancer has placed the tablets of a busy table by their load, not by their count.
    let is_busy = |id: TableId| {
        !state.topology.is_balancing_disabled && profiles.contains_key(&(id, Measure::Requests))
    };
    if state.feature_enabled(ClusterFeature::TabletMigration)
        && state.topology.present().nth(BALANCED_NODES_MAX).is_some()
    {
        let moved = spread_over_shards(
            &state.topology,
            &state.tablets,
            (host, shards),
            |id, map| !is_busy(id) && moves_between_shards(state, map),
        );
        return spread_rows(&moved, (frame_max / 2).min(COMMAND_MAX), at);
    }
    let mut bytes_left = frame_max.min(2 * COMMAND_MAX);
    let mut rows = Change::new();
    for (id, map) in state.tablets.iter().filter(|(id, _)| !is_busy(*id)) {
        // The tablets of system tables are balanced at every start, and are not replicated.
        let (Some(table), Some(balanced)) = (
            state.schema.table_by_id(id),
            balance_shards(&state.topology, map, host, shards)
                .filter(|_| moves_between_shards(state, map)),
        ) else {
            continue;
        };
        let bytes = TABLE_BYTES + balanced.tablets().len() * TABLET_BYTES;
        if bytes > bytes_left && !rows.is_empty() {
            break;
        }
        bytes_left = bytes_left.saturating_sub(bytes);
        rows.add(tablet_rows(table, &balanced, at));
    }
    rows
}

/// The rows of as many of these tablets as fit into so many bytes.
fn spread_rows(moved: &[(TableId, Tablet)], bytes_max: usize, at: WriteTime) -> Change<Group0> {
    let (mut rows, mut bytes, mut previous) = (Vec::new(), 0, None);
    for (table, tablet) in moved {
        if previous.replace(*table) != Some(*table) {
            bytes += TABLE_BYTES;
        }
        bytes += tablet.replicas.len() * TABLET_BYTES;
        if bytes > bytes_max {
            break;
        }
        let key = system::tablets::Key { table_id: table.0 };
        rows.push(replica_rows(&key, tablet, at));
    }
    rows.into_iter().collect()
}

/// The rows of the tablets that a move changes.
pub(crate) fn moved_tablet_rows(
    table: TableId,
    changed: &[Tablet],
    at: WriteTime,
) -> Change<Group0> {
    let key = system::tablets::Key { table_id: table.0 };
    rows_of_tablets(&key, changed, at)
}
