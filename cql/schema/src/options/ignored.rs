//! Warnings for table options that are stored and shown, but change nothing.

use crate::options::TableOptions;

/// The warning for the option `name`, unless it takes effect or has its default, which `DESCRIBE` prints.
pub(super) fn warning(name: &str, options: &TableOptions) -> Option<String> {
    if name == "caching" && options.limits_cached_rows() {
        let text = "the number in 'rows_per_partition' is accepted but has no effect: the rows that are read most stay cached";
        return Some(text.to_owned());
    }
    let defaults = TableOptions::default();
    if name == "compression" && options.zstd_level().is_some() {
        let (key, _) = options.compression.iter().find(|(key, value)| {
            !["class", "compression_level"].contains(&key.as_str())
                && defaults.compression.get(*key) != Some(*value)
        })?;
        return Some(format!(
            "the sub-option '{key}' is accepted but has no effect: rows are compressed one by one"
        ));
    }
    macro_rules! reason {
        ($($($option:ident)|+ => $why:literal,)*) => {
            match name {
                $($(stringify!($option) if options.$option != defaults.$option => $why,)+)*
                _ => return None,
            }
        };
    }
    let why = reason! {
        additional_write_policy => "writes go to all replicas",
        incremental_backups => "every backup is incremental",
        compression => "data files have LZ4, and only ZstdCompressor adds to that",
        bloom_filter_fp_chance | max_index_interval | min_index_interval => "all tables share their data files",
        compaction => "all tables are compacted together, and expired data is reclaimed automatically",
        crc_check_chance => "checksums are always verified",
        memtable_flush_period_in_ms => "all tables share their memtables",
    };
    Some(format!(
        "the property '{name}' is accepted but has no effect: {why}"
    ))
}
