//! The tables of large partitions, rows and cells. They are not declared virtual, which would change the types of their accessors.

use cql_types::Seconds;
use system_tables::Timestamp;
use system_tables::system::{large_cells, large_partitions, large_rows};

use super::view::{NodeView, Rows, RowsResult};
use crate::large_data::{LargeKind, LargeRecord, records};

fn records_of(view: &NodeView, kinds: &[LargeKind]) -> Vec<LargeRecord> {
    let mut records = records(
        &view.node.storage,
        &view.node.snapshots,
        &view.node.published,
    );
    records.retain(|record| kinds.contains(&record.kind));
    records
}

const fn timestamp(second: Seconds) -> Timestamp {
    Timestamp(second.0.saturating_mul(1_000))
}

pub(super) fn add_partitions(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for record in records_of(view, &[LargeKind::Partition]) {
        let key = large_partitions::Key {
            keyspace_name: record.keyspace,
            table_name: record.table,
        };
        let row = large_partitions::Row {
            sstable_name: record.location,
            partition_key: record.partition_key,
            partition_size: record.bytes.cast_signed(),
            rows: Some(record.rows.cast_signed()),
            dead_rows: Some(record.dead_rows.cast_signed()),
            range_tombstones: Some(record.range_tombstones.cast_signed()),
            compaction_time: timestamp(record.measured_at),
        };
        rows.add(large_partitions::insert(&key, &row, view.now))?;
    }
    Ok(())
}

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for record in records_of(view, &[LargeKind::Row]) {
        let key = large_rows::Key {
            keyspace_name: record.keyspace,
            table_name: record.table,
        };
        let row = large_rows::Row {
            sstable_name: record.location,
            partition_key: record.partition_key,
            clustering_key: record.clustering_key,
            row_size: record.bytes.cast_signed(),
            compaction_time: timestamp(record.measured_at),
        };
        rows.add(large_rows::insert(&key, &row, view.now))?;
    }
    Ok(())
}

pub(super) fn add_cells(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for record in records_of(view, &[LargeKind::Cell, LargeKind::Collection]) {
        let key = large_cells::Key {
            keyspace_name: record.keyspace,
            table_name: record.table,
        };
        let row = large_cells::Row {
            sstable_name: record.location,
            partition_key: record.partition_key,
            clustering_key: record.clustering_key,
            column_name: record.column,
            cell_size: record.bytes.cast_signed(),
            collection_elements: Some(record.elements.cast_signed()),
            compaction_time: timestamp(record.measured_at),
        };
        rows.add(large_cells::insert(&key, &row, view.now))?;
    }
    Ok(())
}
