//! Warnings for table options that are stored and shown, but change nothing.

use crate::options::compaction::TOMBSTONE_INTERVAL;
use crate::options::{OptionMap, TableOptions, TransactionalMode};

/// The warnings for the option `name`. With `is_supported`, the engine follows `compaction`, `compression` and
/// `bloom_filter_fp_chance`, so only some of their sub-options get one.
pub(super) fn warnings(name: &str, options: &TableOptions, is_supported: bool) -> Vec<String> {
    let of_sub_options = |map: &OptionMap, why: &dyn Fn(&str, &str) -> Option<String>| {
        let ignored = map
            .iter()
            .filter_map(|(key, value)| Some((key, why(key, value)?)));
        let text = |(key, why): (&String, String)| {
            let part = options.ignored_part(key);
            format!("the sub-option '{key}' is accepted but has no effect{part}: {why}")
        };
        ignored.map(text).collect()
    };
    match name {
        "compaction" if is_supported => of_sub_options(&options.compaction, &|key, value| {
            options.why_compaction_ignores(key, value)
        }),
        "compression" if is_supported => {
            of_sub_options(&options.compression, &TableOptions::why_compression_ignores)
        }
        "bloom_filter_fp_chance" if is_supported => Vec::new(),
        TransactionalMode::NAME if options.transactional_mode == TransactionalMode::MixedReads => {
            let text = "transactional_mode 'mixed_reads' acts as 'full': reads are linearizable at every consistency level, and need a majority of the replicas";
            vec![text.to_owned()]
        }
        _ => Vec::from_iter(warning(name, options)),
    }
}

/// The warning for the option `name`, unless it takes effect or has its default, which `DESCRIBE` prints.
fn warning(name: &str, options: &TableOptions) -> Option<String> {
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
    if name == "compaction" && options.compaction.contains_key(TOMBSTONE_INTERVAL) {
        let (key, _) = options.compaction.iter().find(|(key, value)| {
            key.as_str() != TOMBSTONE_INTERVAL && defaults.compaction.get(*key) != Some(*value)
        })?;
        return Some(format!(
            "the sub-option '{key}' is accepted but has no effect: all tables are compacted together"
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
        bloom_filter_fp_chance => "all tables share their data files",
        max_index_interval | min_index_interval => "the index of a data file lists each of its blocks",
        compaction => "all tables are compacted together, and expired data is reclaimed automatically",
        crc_check_chance => "checksums are always verified",
        memtable_flush_period_in_ms => "all tables share their memtables",
    };
    Some(format!(
        "the property '{name}' is accepted but has no effect: {why}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_a_capable_engine_only_the_sub_options_without_effect_warn() {
        let zstd = "org.apache.cassandra.io.compress.ZstdCompressor";
        let snappy = "org.apache.cassandra.io.compress.SnappyCompressor";
        let cases = [
            ("compaction", "min_threshold", "8", None),
            ("compaction", "enabled", "false", None),
            (
                "compaction",
                "min_threshold",
                "40",
                Some("no effect above 32: 32 sorted runs"),
            ),
            (
                "compaction",
                "scaling_parameters",
                "T40",
                Some("no effect above 32: 32 sorted runs"),
            ),
            ("compaction", "scaling_parameters", "T8, T8", None),
            (
                "compaction",
                "scaling_parameters",
                "T8, L4",
                Some("no effect beyond its first value: 8 sorted runs"),
            ),
            (
                "compaction",
                "tombstone_threshold",
                "0.1",
                Some("no such setting"),
            ),
            ("compression", "class", zstd, None),
            ("compression", "class", snappy, Some("with LZ4")),
            ("compression", "chunk_length_in_kb", "64", None),
            ("compression", "chunk_length_in_kb", "512", Some("256 KiB")),
            (
                "compression",
                "compression_level",
                "9.0",
                Some("level is 3"),
            ),
            (
                "compression",
                "min_compress_ratio",
                "1.1",
                Some("no such setting"),
            ),
        ];
        for (name, key, value, why) in cases {
            let mut options = TableOptions::default();
            let map = match name {
                "compaction" => &mut options.compaction,
                _ => &mut options.compression,
            };
            map.insert(key.to_owned(), value.to_owned());
            let found = warnings(name, &options, true);
            assert_eq!(found.len(), usize::from(why.is_some()), "{key}: {found:?}");
            let is_expected =
                |text: &String| text.contains(key) && why.is_some_and(|why| text.contains(why));
            assert!(found.iter().all(is_expected), "{found:?}");
        }
    }
}
