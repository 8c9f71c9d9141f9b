//! Renamed metrics. Each is exported under both names, so that existing dashboards and alerts keep working.

use node_env::Metric;

/// The name that a metric is declared with, which released versions exported, and its current name.
const RENAMED: &[(&str, &str)] = &[
    (
        "messina_requests_answered_total",
        "messina_requests_completed_total",
    ),
    (
        "messina_requests_given_up_total",
        "messina_requests_dropped_total",
    ),
    (
        "messina_writes_refused_total",
        "messina_writes_rejected_total",
    ),
    ("messina_reads_at_once_total", "messina_reads_inline_total"),
    (
        "messina_log_segments_made_total",
        "messina_log_segments_allocated_total",
    ),
    ("messina_clock_outvoted", "messina_clock_out_of_sync"),
    (
        "messina_local_store_writes_total",
        "messina_system_tables_writes_total",
    ),
    (
        "messina_local_store_log_syncs_total",
        "messina_system_tables_log_syncs_total",
    ),
    (
        "messina_local_store_log_bytes",
        "messina_system_tables_log_bytes",
    ),
    (
        "messina_local_store_writable",
        "messina_system_tables_writable",
    ),
    ("messina_merger_jobs_total", "messina_flush_jobs_total"),
    ("messina_merger_rows_total", "messina_flush_rows_total"),
    (
        "messina_merger_rows_with_older_total",
        "messina_flush_rows_merged_total",
    ),
    (
        "messina_merger_rows_dropped_total",
        "messina_flush_rows_dropped_total",
    ),
    (
        "messina_merger_rows_shadowed_total",
        "messina_flush_rows_shadowed_total",
    ),
    (
        "messina_merger_tombstones_purged_total",
        "messina_flush_tombstones_purged_total",
    ),
    (
        "messina_merger_cleanup_rows_total",
        "messina_flush_cleanup_rows_total",
    ),
    (
        "messina_merger_damaged_total",
        "messina_flush_corrupt_values_total",
    ),
    (
        "messina_merger_written_bytes_total",
        "messina_flush_written_bytes_total",
    ),
    (
        "messina_merger_skipped_dead_total",
        "messina_flush_partitions_skipped_total",
    ),
    (
        "messina_replay_skipped_dead_total",
        "messina_replay_mutations_skipped_total",
    ),
    (
        "messina_read_bad_answers_total",
        "messina_read_bad_responses_total",
    ),
    (
        "messina_rpc_notices_dropped_total",
        "messina_rpc_messages_dropped_total",
    ),
];

/// The name to document and display for a metric that is declared as `declared`.
pub(crate) fn current_name(declared: &'static str) -> &'static str {
    let renamed = RENAMED.iter().find(|(former, _)| *former == declared);
    renamed.map_or(declared, |(_, current)| current)
}

/// The metrics, each renamed one under its current name and then under its former one.
pub(crate) fn with_aliases(metrics: &[Metric]) -> Vec<Metric> {
    let mut all = Vec::with_capacity(metrics.len());
    for metric in metrics {
        let name = current_name(metric.name);
        if name != metric.name {
            all.push(Metric {
                name,
                ..metric.clone()
            });
        }
        all.push(metric.clone());
    }
    all
}
