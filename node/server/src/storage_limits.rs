//! Passes the live options of storage on to it.

use std::time::Duration;

use node_config::{Config, Options};
use node_storage::{LargeThresholds, Storage};

pub(crate) fn apply(storage: &Storage, config: &Config) {
    let options = &config.options;
    let count = |value: u32| if value == 0 { u64::MAX } else { value.into() };
    let bytes = |megabytes| count(megabytes).saturating_mul(1 << 20);
    storage.set_large_thresholds(LargeThresholds {
        partition_bytes: bytes(options.compaction_large_partition_warning_threshold_mb),
        rows: count(options.compaction_rows_count_warning_threshold),
        row_bytes: bytes(options.compaction_large_row_warning_threshold_mb),
        cell_bytes: bytes(options.compaction_large_cell_warning_threshold_mb),
        elements: count(options.compaction_collection_elements_count_warning_threshold),
    });
    let interval = Duration::from_secs(options.verify_interval_in_seconds.into());
    storage.verifier().set_interval(interval);
    let share = options.components_memory_reclaim_threshold;
    let is_supported = storage.set_filter_memory_limit(share.of(config.memory().0));
    if !is_supported && share != Options::default().components_memory_reclaim_threshold {
        tracing::warn!(
            engine = options.backend,
            "components_memory_reclaim_threshold has no effect: this storage engine cannot limit filter memory"
        );
    }
}
