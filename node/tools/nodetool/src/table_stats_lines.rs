//! The lines of `tablestats`: Cassandra's, in its order, and then ours. Scripts find each line, also if Messina has no value for it.

use node_api_types::reports::TableReport;

/// What the node knows of a table.
pub(crate) struct TableFacts {
    pub(crate) report: TableReport,
    /// What only snapshots hold.
    pub(crate) snapshot_bytes: u64,
}

type Value = fn(&TableFacts) -> Option<f64>;

#[derive(Clone, Copy)]
pub(crate) struct Statistic {
    pub(crate) label: &'static str,
    /// In JSON, and for `--sort`.
    pub(crate) key: &'static str,
    /// `None` if it is not measured for each table.
    pub(crate) value: Option<Value>,
}

const fn measured(label: &'static str, key: &'static str, value: Value) -> Statistic {
    Statistic {
        label,
        key,
        value: Some(value),
    }
}

const fn unmeasured(label: &'static str, key: &'static str) -> Statistic {
    Statistic {
        label,
        key,
        value: None,
    }
}

fn ratio(sum: u64, count: u64) -> Option<f64> {
    (count > 0).then(|| (sum as f64 * 1e5 / count as f64).round() / 1e5)
}

pub(crate) const STATISTICS: [Statistic; 40] = [
    measured("SSTable count", "sstable_count", |table| {
        Some(table.report.data_files? as f64)
    }),
    unmeasured("Old SSTable count", "old_sstable_count"),
    unmeasured("Max SSTable size", "max_sstable_size"),
    measured("Space used (live)", "space_used_live", |table| {
        Some(table.report.disk_bytes? as f64)
    }),
    measured("Space used (total)", "space_used_total", |table| {
        Some(table.report.disk_bytes? as f64)
    }),
    measured(
        "Space used by snapshots (total)",
        "space_used_by_snapshots_total",
        |table| Some(table.snapshot_bytes as f64),
    ),
    unmeasured("Off heap memory used (total)", "off_heap_memory_used_total"),
    unmeasured("SSTable Compression Ratio", "sstable_compression_ratio"),
    measured(
        "Number of partitions (estimate)",
        "number_of_partitions_estimate",
        |table| Some(table.report.partitions? as f64),
    ),
    unmeasured("Memtable cell count", "memtable_cell_count"),
    measured("Memtable data size", "memtable_data_size", |table| {
        Some(table.report.memtable_bytes? as f64)
    }),
    unmeasured(
        "Memtable off heap memory used",
        "memtable_off_heap_memory_used",
    ),
    unmeasured("Memtable switch count", "memtable_switch_count"),
    unmeasured("Speculative retries", "speculative_retries"),
    measured("Local read count", "local_read_count", |table| {
        Some(table.report.local_reads.count as f64)
    }),
    measured("Local read latency", "local_read_latency_ms", |table| {
        Some(table.report.local_reads.mean? / 1e3)
    }),
    measured("Local write count", "local_write_count", |table| {
        Some(table.report.local_writes.count as f64)
    }),
    measured("Local write latency", "local_write_latency_ms", |table| {
        Some(table.report.local_writes.mean? / 1e3)
    }),
    measured(
        "Local read/write ratio",
        "local_read_write_ratio",
        |table| {
            Some(
                ratio(
                    table.report.local_reads.count,
                    table.report.local_writes.count,
                )
                .unwrap_or(0.0),
            )
        },
    ),
    unmeasured("Pending flushes", "pending_flushes"),
    unmeasured("Percent repaired", "percent_repaired"),
    unmeasured("Bytes repaired", "bytes_repaired"),
    unmeasured("Bytes unrepaired", "bytes_unrepaired"),
    unmeasured("Bytes pending repair", "bytes_pending_repair"),
    unmeasured(
        "Bloom filter false positives",
        "bloom_filter_false_positives",
    ),
    unmeasured("Bloom filter false ratio", "bloom_filter_false_ratio"),
    unmeasured("Bloom filter space used", "bloom_filter_space_used"),
    unmeasured(
        "Bloom filter off heap memory used",
        "bloom_filter_off_heap_memory_used",
    ),
    unmeasured(
        "Index summary off heap memory used",
        "index_summary_off_heap_memory_used",
    ),
    unmeasured(
        "Compression metadata off heap memory used",
        "compression_metadata_off_heap_memory_used",
    ),
    unmeasured(
        "Compacted partition minimum bytes",
        "compacted_partition_minimum_bytes",
    ),
    unmeasured(
        "Compacted partition maximum bytes",
        "compacted_partition_maximum_bytes",
    ),
    measured(
        "Compacted partition mean bytes",
        "compacted_partition_mean_bytes",
        |table| Some(table.report.partition_bytes? as f64),
    ),
    measured(
        "Average live cells per slice (last five minutes)",
        "average_live_cells_per_slice_last_five_minutes",
        |table| ratio(table.report.rows_read, table.report.reads.count),
    ),
    unmeasured(
        "Maximum live cells per slice (last five minutes)",
        "maximum_live_cells_per_slice_last_five_minutes",
    ),
    measured(
        "Average tombstones per slice (last five minutes)",
        "average_tombstones_per_slice_last_five_minutes",
        |table| ratio(table.report.tombstones_read, table.report.reads.count),
    ),
    measured(
        "Maximum tombstones per slice (last five minutes)",
        "maximum_tombstones_per_slice_last_five_minutes",
        |table| Some(table.report.max_tombstones.into()),
    ),
    unmeasured("Droppable tombstone ratio", "droppable_tombstone_ratio"),
    measured("Block cache hit ratio", "block_cache_hit_ratio", |table| {
        ratio(
            table.report.cache_hits?,
            table.report.cache_hits? + table.report.cache_misses?,
        )
    }),
    measured("Tablet replicas", "tablet_replicas", |table| {
        Some(table.report.tablets as f64)
    }),
];
