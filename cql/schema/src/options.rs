//! Options of a table.

mod caching;
mod cdc;
mod compaction;
mod compression;
mod ignored;
mod map;
mod property;
mod rate_limit;
mod rule;
mod speculative;
mod tablets;

mod tombstone_gc;
mod transactional_mode;
mod with;

use std::sync::Arc;

use cql_spec::options::{self as spec, defaults};

pub use cdc::{from_extension, to_extension};
pub use cql_spec::options::MAX_TTL_SECONDS;
pub use cql_spec::options::cdc::{CdcOptions, Preimage};
pub use map::OptionMap;
pub(crate) use property::Reader;
pub use rate_limit::RateLimit;
pub use speculative::SpeculativeRetry;
pub use tablets::TabletOptions;
pub use tombstone_gc::{TombstoneGc, TombstoneGcMode};
pub use transactional_mode::TransactionalMode;
pub(crate) use with::{AlteredOptions, fast_path_warning};

/// The options of `CREATE TABLE ... WITH`.
#[derive(Debug, Clone, PartialEq)]
pub struct TableOptions {
    /// Free text.
    pub comment: String,
    /// The text of `SECURITY LABEL ON TABLE`; no property sets it.
    pub security_label: Option<Arc<str>>,
    /// Seconds after which written cells expire if the statement names no TTL; 0 is never.
    pub default_time_to_live: u32,
    /// Seconds for which tombstones are kept at least.
    pub gc_grace_seconds: u32,
    /// What else they wait for.
    pub tombstone_gc: TombstoneGc,
    /// Wanted share of false positives of the engine's filters, 0 to 1.
    pub bloom_filter_fp_chance: f64,
    /// `keys` and `rows_per_partition`.
    pub caching: OptionMap,
    /// `class` (full name) and its options.
    pub compaction: OptionMap,
    /// `class` (full name) and its options, or only `enabled: false`.
    pub compression: OptionMap,
    /// Share of reads which check checksums, 0 to 1.
    pub crc_check_chance: f64,
    /// When a coordinator asks one more replica: `99p`, `50ms`, `ALWAYS`, `NEVER`...
    pub speculative_retry: String,
    /// When it writes to one more replica, in the same forms; kept and shown.
    pub additional_write_policy: String,
    /// `BLOCKING` or `NONE`; kept and shown.
    pub read_repair: String,
    /// Kept and shown.
    pub allow_auto_snapshot: bool,
    /// Kept and shown.
    pub incremental_backups: bool,
    /// Milliseconds after which a memtable is flushed; 0 is never.
    pub memtable_flush_period_in_ms: u32,
    /// Kept and shown.
    pub min_index_interval: u32,
    /// Kept and shown.
    pub max_index_interval: u32,
    /// How many requests one partition may get.
    pub rate_limit: RateLimit,
    /// Whether the guardrails for large writes hold for it.
    pub large_data_guardrails_enabled: bool,
    /// How many tablets it has at least.
    pub tablets: TabletOptions,
    /// Whether it is strongly consistent whatever its keyspace is. It is never switched off.
    pub transactional_mode: TransactionalMode,
    /// The mode to which the table is being converted, or `Off`; no property sets it.
    pub pending_mode: TransactionalMode,
    /// Change data capture.
    pub cdc: CdcOptions,
}

impl Default for TableOptions {
    fn default() -> Self {
        Self {
            comment: String::new(),
            security_label: None,
            default_time_to_live: defaults::DEFAULT_TIME_TO_LIVE,
            gc_grace_seconds: defaults::GC_GRACE_SECONDS,
            tombstone_gc: TombstoneGc::default(),
            bloom_filter_fp_chance: defaults::BLOOM_FILTER_FP_CHANCE,
            caching: map(defaults::CACHING),
            compaction: map([
                (
                    "class",
                    &[spec::compaction::PACKAGE, defaults::COMPACTION_CLASS].concat(),
                ),
                ("max_threshold", &defaults::MAX_THRESHOLD.to_string()),
                ("min_threshold", &defaults::MIN_THRESHOLD.to_string()),
            ]),
            compression: map([
                (
                    "chunk_length_in_kb",
                    &defaults::CHUNK_LENGTH_IN_KB.to_string(),
                ),
                (
                    "class",
                    &[spec::compression::PACKAGE, defaults::COMPRESSION_CLASS].concat(),
                ),
            ]),
            crc_check_chance: defaults::CRC_CHECK_CHANCE,
            speculative_retry: defaults::SPECULATIVE_RETRY.to_owned(),
            additional_write_policy: defaults::ADDITIONAL_WRITE_POLICY.to_owned(),
            read_repair: defaults::READ_REPAIR.to_owned(),
            allow_auto_snapshot: defaults::ALLOW_AUTO_SNAPSHOT,
            incremental_backups: defaults::INCREMENTAL_BACKUPS,
            memtable_flush_period_in_ms: defaults::MEMTABLE_FLUSH_PERIOD_IN_MS,
            min_index_interval: defaults::MIN_INDEX_INTERVAL,
            max_index_interval: defaults::MAX_INDEX_INTERVAL,
            rate_limit: RateLimit::default(),
            large_data_guardrails_enabled: defaults::LARGE_DATA_GUARDRAILS_ENABLED,
            tablets: TabletOptions::default(),
            transactional_mode: TransactionalMode::Off,
            pending_mode: TransactionalMode::Off,
            cdc: CdcOptions::default(),
        }
    }
}

fn map<const N: usize>(pairs: [(&str, &str); N]) -> OptionMap {
    pairs
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}
