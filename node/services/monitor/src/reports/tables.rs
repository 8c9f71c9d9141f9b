//! Statistics of user tables on this node, as reports and as metrics.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use backend::CacheLookups;
use cql_schema::{KeyspaceKind, Table};
use cql_types::TableId;
use node_api::Series;
use node_api::reports::{LatencySummary, ROWS_MAX, Selection, TableList, TableOrder, TableReport};
use node_cluster::ClusterState;
use node_env::{ColdSort as _, metrics};
use node_query::Clients;
use node_query::stats::TableRequests;
use node_repair::{RepairStatus, full_repair_age_s};

use crate::context::MonitorContext;

/// How long a scrape, and a report, waits for current sizes.
const SCRAPE_TIMEOUT: Duration = Duration::from_millis(50);
const REPORT_TIMEOUT: Duration = Duration::from_millis(500);

/// More tables are not measured within a report's timeout, so it waits no longer than a scrape.
const TABLES_AWAITED_MAX: usize = 2_000;

/// By keyspace and name.
pub(crate) fn user_tables<'s>(
    state: &'s ClusterState,
    selection: &Selection,
) -> impl Iterator<Item = &'s Table> {
    let keyspaces = state
        .schema
        .keyspaces()
        .filter(|keyspace| keyspace.kind == KeyspaceKind::User);
    let tables = keyspaces.flat_map(|keyspace| keyspace.tables.values().map(|table| &**table));
    tables.filter(|table| selection.includes(&table.keyspace, &table.name))
}

/// The requests that all shards have coordinated for a table.
pub(crate) fn requests(clients: &Clients, table: TableId) -> TableRequests {
    let mut sum = TableRequests::default();
    for shard in clients.stats.iter() {
        shard.add_table(table, &mut sum);
    }
    sum
}

/// Estimates of a table on this node.
#[derive(Clone, Copy)]
struct Size {
    disk_bytes: u64,
    memtable_bytes: u64,
    /// Flushed or not.
    partitions: u64,
    /// The mean of the flushed ones.
    partition_bytes: u64,
}

impl Size {
    fn bytes(self) -> u64 {
        self.disk_bytes.saturating_add(self.memtable_bytes)
    }
}

#[derive(Default)]
pub(crate) struct TableStats {
    size: Option<Size>,
    /// A log has few requests, so its own series are the first to exceed `max_table_metrics`.
    cdc_log_size: Option<Size>,
    cache: Option<CacheLookups>,
    repair: Option<RepairStatus>,
    full_repair_age_s: Option<u64>,
    /// With the scans among the reads.
    requests: TableRequests,
}

/// Maps the tables within offset and limit; also returns how many are selected.
async fn select<T>(
    node: &MonitorContext,
    selection: &Selection,
    timeout: Duration,
    map: impl Fn(&ClusterState, &Table, TableStats) -> T,
) -> (usize, Vec<T>) {
    let state = node.published.load();
    // The memtables come first, so that rows which are flushed meanwhile are not missed.
    let unflushed = node
        .table_storage
        .unflushed(&node.requests, &state, timeout)
        .await;
    let sizes = node
        .table_storage
        .sizes(&node.env, &node.storage, &state, timeout)
        .await;
    let size_of = |table: TableId| {
        let (flushed, unflushed) = (sizes.get(&table)?, unflushed.get(&table));
        let new = unflushed.map_or(0, |size| size.new_partitions(&flushed.first_tokens));
        Some(Size {
            disk_bytes: flushed.disk_bytes,
            memtable_bytes: unflushed.map_or(0, |size| size.bytes),
            partitions: flushed.partitions.saturating_add(new),
            partition_bytes: flushed.partition_bytes,
        })
    };
    let cache = node.table_storage.cache_lookups(&node.storage, &state);
    let mut counts = BTreeMap::<TableId, u64>::new();
    if selection.sort == TableOrder::Requests {
        for (table, count) in node
            .clients
            .stats
            .iter()
            .flat_map(|shard| shard.requests_by_table())
        {
            *counts.entry(table).or_default() += count;
        }
    }
    let mut tables = Vec::from_iter(user_tables(&state, selection));
    if selection.sort != TableOrder::Name {
        tables.cold_sort_by_key(|table| {
            Reverse((counts.get(&table.id), size_of(table.id).map(Size::bytes)))
        });
    }
    let listed = tables
        .iter()
        .skip(selection.offset)
        .take(selection.limit.min(ROWS_MAX))
        .map(|table| {
            let mut requests = requests(&node.clients, table.id);
            requests.reads.merge(&requests.scans);
            let cache = cache
                .as_ref()
                .map(|all| all.get(&table.id).copied().unwrap_or_default());
            map(
                &state,
                table,
                TableStats {
                    size: size_of(table.id),
                    cdc_log_size: state.cdc_log(table.id).and_then(size_of),
                    repair: super::repairs::status(node, &state, table),
                    full_repair_age_s: full_repair_age_s(
                        table,
                        &state,
                        &node.storage,
                        node.env.clock.expiry_seconds(),
                    ),
                    cache,
                    requests,
                },
            )
        });
    (tables.len(), listed.collect())
}

pub(super) async fn report(node: &MonitorContext, selection: &Selection) -> TableList {
    let data_files = node.storage.engine().cached_stats().files;
    let row = |state: &ClusterState,
               table: &Table,
               TableStats {
                   size,
                   cache,
                   repair,
                   full_repair_age_s,
                   requests,
                   ..
               }| {
        let tablets = state
            .tablets
            .get(table.id)
            .into_iter()
            .flat_map(|map| map.tablets());
        let [local_reads, _, local_writes] =
            node.storage
                .table_activity()
                .of(table.id)
                .map(|local| LatencySummary {
                    count: local.count,
                    ..(&local.latency).into()
                });
        TableReport {
            keyspace: table.keyspace.to_string(),
            table: table.name.to_string(),
            disk_bytes: size.map(|size| size.disk_bytes),
            memtable_bytes: size.map(|size| size.memtable_bytes),
            partitions: size.map(|size| size.partitions),
            partition_bytes: size.map(|size| size.partition_bytes),
            data_files: Some(data_files),
            tablets: tablets
                .filter(|tablet| tablet.storage_on(state.local.host_id).is_some())
                .count(),
            is_strongly_consistent: table.is_strongly_consistent,
            repair_age_seconds: repair.as_ref().map(|repair| repair.age_s),
            full_repair_age_seconds: full_repair_age_s,
            repair_blocked_by: repair
                .iter()
                .flat_map(|repair| &repair.blocked_by)
                .filter_map(|host| state.topology.format_addresses([*host]))
                .collect(),
            cache_hits: cache.map(|cache| cache.hits),
            cache_misses: cache.map(|cache| cache.misses),
            reads: (&requests.reads).into(),
            writes: (&requests.writes).into(),
            errors: requests.errors,
            rows_read: requests.rows,
            tombstones_read: requests.tombstones,
            max_tombstones: requests.max_tombstones,
            local_reads,
            local_writes,
        }
    };
    let has_many = node.published.load().schema.tables().len() > TABLES_AWAITED_MAX;
    let timeout = if has_many {
        SCRAPE_TIMEOUT
    } else {
        REPORT_TIMEOUT
    };
    let (total, tables) = select(node, selection, timeout, row).await;
    TableList { total, tables }
}

pub(crate) async fn series(node: &MonitorContext) -> Vec<Series> {
    let limit = node.config.load().options.max_table_metrics as usize;
    if limit == 0 {
        return Vec::new();
    }
    let selection = Selection {
        sort: TableOrder::Requests,
        limit,
        ..Selection::default()
    };
    select(node, &selection, SCRAPE_TIMEOUT, |_, table, stats| {
        stats.series(&table.keyspace, &table.name)
    })
    .await
    .1
}

impl TableStats {
    pub(crate) fn series(&self, keyspace: &str, table: &str) -> Series {
        let Self {
            size,
            cdc_log_size,
            cache,
            repair,
            full_repair_age_s,
            requests,
        } = self;
        Series {
            labels: vec![
                ("keyspace", keyspace.to_owned()),
                ("table", table.to_owned()),
            ],
            metrics: metrics! {
                /// Latency of the reads and scans that this node coordinated.
                Histogram "messina_table_read_seconds" = &requests.reads,
                /// Latency of the writes that this node coordinated; a batch counts for its first table.
                Histogram "messina_table_write_seconds" = &requests.writes,
                /// Error responses to those requests, and to other statements that name the table.
                Counter "messina_table_errors_total" = requests.errors,
                /// Tombstones scanned by those reads.
                Counter "messina_table_tombstones_read_total" = requests.tombstones,
                /// Data blocks found in the block cache; not with `memory`.
                Counter "messina_table_cache_hits_total" = cache.map(|cache| cache.hits),
                /// Data blocks read from files; not with `memory`.
                Counter "messina_table_cache_misses_total" = cache.map(|cache| cache.misses),
                /// Estimated size of the flushed data and attached indexes on this node, in bytes.
                Gauge "messina_table_disk_bytes" = size.map(|size| size.disk_bytes),
                /// Memory that the table's unflushed rows take on this node, in bytes.
                Gauge "messina_table_memtable_bytes" = size.map(|size| size.memtable_bytes),
                /// Estimated size of the table's CDC log on this node, flushed or not, in bytes; absent without a log.
                Gauge "messina_table_cdc_log_bytes" = cdc_log_size.map(Size::bytes),
                /// Estimated number of partitions on this node, flushed or not.
                Gauge "messina_table_partitions" = size.map(|size| size.partitions),
                /// Time since all tablets were repaired, or since the table was created or truncated; absent with one replica.
                Gauge "messina_table_repair_age_seconds" = repair.as_ref().map(|repair| repair.age_s),
                /// Time since the oldest full repair on which the incremental repairs of this node's replicas build; absent before the first.
                Gauge "messina_table_full_repair_age_seconds" = *full_repair_age_s,
            },
        }
    }
}

/// Frees what is recorded of tables that were dropped.
pub(super) fn forget_dropped(node: &MonitorContext) {
    // The newest state each time, since a table may be created meanwhile.
    let exists = |table| node.published.load().schema.table_by_id(table).is_some();
    node.clients
        .stats
        .iter()
        .for_each(|shard| shard.retain(exists));
    node.storage.table_activity().retain(exists);
    node.table_storage
        .cache_lookups(&node.storage, &node.published.load());
}
