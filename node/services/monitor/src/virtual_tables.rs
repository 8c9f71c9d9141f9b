//! Virtual tables: nothing of them is stored, and their rows are made when a client reads them.
//!
//! ```text
//! SELECT ─► coordinator ─► view of the node ─► offload thread: rows ─► a small cache ─► result
//! UPDATE ─► coordinator ─► `config`
//! ```
//!
//! A table is described in `system-tables/tables/virtual.tables`; here it is a function that adds its rows, and a line in
//! [`TABLES`].
//!
//! # Cost
//! Rows are made on a thread that no client waits for, for one read of the node at a time, and no longer than its client waits.
//! That takes some microseconds and a kilobyte for each row of the partitions that are read. The next page finds them there,
//! if they are not too many; with the last one they are gone.

mod annotations;
mod caches;
mod cdc_streams;
mod clients;
mod cluster;
mod cluster_status;
mod compactions;
mod config;
mod conversions;
mod disk_usage;
mod index_info;
mod large_data;
mod latency;
mod load;
mod page_cache;
mod protocol_servers;
mod raft_state;
mod runtime_info;
mod schema;
mod size_estimates;
mod snapshots;
mod system_properties;
mod token_ring;
mod unsupported_features;
mod versions;
mod view;
mod view_builds;

use std::sync::Arc;

use cql_mutation::{Mutation, ReadCommand, ReadResult};
use cql_types::TableId;
use node_coordinator::{
    ReadCause, ReadError, SystemWrite, VirtualRead, VirtualReadPermit, VirtualTables, WriteError,
};
use node_env::offload;
use node_env::spawn::OffloadError;
use system_tables::{
    ShardLocal, Table, Virtual, system, system_distributed, system_views, system_virtual_schema,
};
use tokio::sync::Semaphore;

use crate::context::MonitorContext;
use page_cache::{CachedRows, PageCache};
use view::{NodeView, Rows, RowsError, RowsResult};

/// Adds the rows that a table has at this moment.
type AddRows = fn(&NodeView, &mut Rows<'_>) -> RowsResult;

/// Every virtual table.
static TABLES: &[(&Table<Virtual>, AddRows)] = &[
    (&system::built_views::TABLE, view_builds::add_built),
    (&system::cdc_streams::TABLE, cdc_streams::add_streams),
    (&system::cdc_timestamps::TABLE, cdc_streams::add_timestamps),
    (&system::clients::TABLE, clients::add_rows),
    (&system::cluster_status::TABLE, cluster_status::add_rows),
    (&system::compaction_history::TABLE, compactions::add_history),
    (&system::config::TABLE, config::add_rows),
    (&system::index_info::TABLE, index_info::add_rows),
    (&system::load_per_node::TABLE, load::add_nodes),
    (&system::messina_cluster::TABLE, cluster::add_rows),
    (&system::protocol_servers::TABLE, protocol_servers::add_rows),
    (&system::raft_state::TABLE, raft_state::add_rows),
    (&system::runtime_info::TABLE, runtime_info::add_rows),
    (&system::size_estimates::TABLE, size_estimates::add_rows),
    (&system::snapshots::TABLE, snapshots::add_rows),
    (
        &system::table_estimates::TABLE,
        size_estimates::add_table_estimates,
    ),
    (&system::tablet_sizes::TABLE, load::add_tablets),
    (&system::token_ring::TABLE, token_ring::add_rows),
    (
        &system::unsupported_features::TABLE,
        unsupported_features::add_rows,
    ),
    (&system::versions::TABLE, versions::add_rows),
    (
        &system::view_build_status_v2::TABLE,
        view_builds::add_status,
    ),
    (&system::table_conversions::TABLE, conversions::add_rows),
    (
        &system::views_builds_in_progress::TABLE,
        view_builds::add_in_progress,
    ),
    (
        &system_distributed::cdc_generation_timestamps::TABLE,
        cdc_streams::add_generations,
    ),
    (
        &system_distributed::cdc_streams_descriptions_v2::TABLE,
        cdc_streams::add_descriptions,
    ),
    (
        &system_views::coordinator_read_latency::TABLE,
        latency::coordinator_read_latency,
    ),
    (
        &system_views::coordinator_scan_latency::TABLE,
        latency::coordinator_scan_latency,
    ),
    (
        &system_views::coordinator_write_latency::TABLE,
        latency::coordinator_write_latency,
    ),
    (
        &system_views::local_read_latency::TABLE,
        latency::local_read_latency,
    ),
    (
        &system_views::local_scan_latency::TABLE,
        latency::local_scan_latency,
    ),
    (
        &system_views::local_write_latency::TABLE,
        latency::local_write_latency,
    ),
    (&system_views::caches::TABLE, caches::add_rows),
    (&system_views::disk_usage::TABLE, disk_usage::add_rows),
    (
        &system_views::schema_comments::TABLE,
        annotations::add_comments,
    ),
    (
        &system_views::schema_security_labels::TABLE,
        annotations::add_security_labels,
    ),
    (&system_views::settings::TABLE, config::add_settings),
    (&system_views::sstable_tasks::TABLE, compactions::add_tasks),
    (
        &system_views::system_properties::TABLE,
        system_properties::add_rows,
    ),
    (&system_views::clients::TABLE, clients::add_view),
    (
        &system_virtual_schema::keyspaces::TABLE,
        schema::add_keyspaces,
    ),
    (&system_virtual_schema::tables::TABLE, schema::add_tables),
    (&system_virtual_schema::columns::TABLE, schema::add_columns),
];

/// Tables that are declared as stored, but read like virtual ones.
static GENERATED: &[(&Table<ShardLocal>, AddRows)] = &[
    (&system::large_cells::TABLE, large_data::add_cells),
    (&system::large_partitions::TABLE, large_data::add_partitions),
    (&system::large_rows::TABLE, large_data::add_rows),
];

fn rows_of(table: TableId) -> Option<AddRows> {
    find(TABLES, table).or_else(|| find(GENERATED, table))
}

fn find<H: system_tables::Home>(
    tables: &[(&Table<H>, AddRows)],
    table: TableId,
) -> Option<AddRows> {
    let found = tables.iter().find(|(known, _)| known.id() == table);
    found.map(|(_, add_rows)| *add_rows)
}

/// The virtual tables, as all shards read them.
#[derive(Clone)]
pub struct NodeVirtualTables {
    node: Arc<MonitorContext>,
    /// One read at a time makes rows: the threads that do it have other work, too.
    turns: Arc<Semaphore>,
    cache: Arc<PageCache>,
}

impl NodeVirtualTables {
    /// Starts with no cached rows.
    pub fn new(node: Arc<MonitorContext>) -> Self {
        Self {
            node,
            turns: Arc::new(Semaphore::new(1)),
            cache: Arc::default(),
        }
    }
}

/// Where the rows of a page come from.
enum Source {
    EarlierPage(CachedRows),
    Node(Box<NodeView>),
}

impl VirtualTables for NodeVirtualTables {
    fn has(&self, table: TableId) -> bool {
        rows_of(table).is_some()
    }

    fn permits(&self) -> Arc<Semaphore> {
        Arc::clone(&self.turns)
    }

    fn read(
        &self,
        turn: VirtualReadPermit,
        table: &Arc<cql_schema::Table>,
        command: ReadCommand,
    ) -> VirtualRead {
        let (node, table) = (Arc::clone(&self.node), Arc::clone(table));
        let cache = Arc::clone(&self.cache);
        Box::pin(async move {
            let Some(add_rows) = rows_of(table.id) else {
                unreachable!("{} is not a virtual table", table.name)
            };
            // Gone when nobody waits for the answer any more: then the work ends, too.
            let reader = Arc::new(());
            let waiting = Arc::downgrade(&reader);
            let spawn = Arc::clone(&node.env.spawn);
            let source = match cache.take(&command) {
                Some(cached) => Source::EarlierPage(cached),
                None => Source::Node(Box::new(NodeView::of(node).await)),
            };
            let offloaded = offload(
                &spawn,
                "generate virtual table rows",
                move || -> Result<ReadResult, RowsError> {
                    let _turn = turn;
                    let cached = match source {
                        Source::EarlierPage(cached) => cached,
                        Source::Node(view) => {
                            let mut rows = Rows::wanted_by(&table, &command, waiting);
                            add_rows(&view, &mut rows)?;
                            CachedRows::new(&command, rows.finish())
                        }
                    };
                    let result = cached.rows.read(&command, &table);
                    if result.more.is_some() {
                        cache.put(cached);
                    }
                    Ok(result)
                },
            );
            let result = offloaded.await;
            drop(reader);
            let why = match result {
                Ok(Ok(result)) => return Ok(result),
                Ok(Err(error)) => error.to_string(),
                Err(error @ OffloadError::Overloaded { .. }) => {
                    let why = error.to_string();
                    return Err(ReadError::Overloaded(ReadCause::VirtualTable(why.into())));
                }
                Err(error @ (OffloadError::Stopped | OffloadError::Panicked { .. })) => {
                    error.to_string()
                }
            };
            Err(ReadError::Failed(ReadCause::VirtualTable(why.into())))
        })
    }

    fn write(&self, mutations: &[Mutation]) -> Result<(), WriteError> {
        config::update(&self.node, mutations)
    }

    fn write_stored(&self, mutations: &[Mutation]) -> Option<SystemWrite> {
        (self.node.write_stored)(mutations)
    }
}

#[cfg(test)]
mod tests {
    use system_tables::{HomeKind, catalog};

    use super::*;

    #[test]
    fn every_virtual_table_has_rows() {
        let tables = catalog::tables().iter();
        let tables = tables.filter(|table| table.home() == HomeKind::Virtual);
        // The coordinator makes their rows.
        let others = [
            system::batchlog::TABLE.id(),
            system::messina_pending_writes::TABLE.id(),
        ];
        for table in tables.filter(|table| !others.contains(&table.id())) {
            assert!(
                rows_of(table.id()).is_some(),
                "{table:?} has no line in TABLES"
            );
        }
    }
}
