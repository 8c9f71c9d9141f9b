//! Options of a table.

mod caching;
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
mod with;

pub use map::OptionMap;
pub(crate) use property::Reader;
pub use rate_limit::RateLimit;
pub use speculative::speculation_delay;
pub use tablets::TabletOptions;
pub use tombstone_gc::{TombstoneGc, TombstoneGcMode};
pub(crate) use with::AlteredOptions;

/// The options of `CREATE TABLE ... WITH`.
#[derive(Debug, Clone, PartialEq)]
pub struct TableOptions {
    /// Free text.
    pub comment: String,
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
}

/// Longest TTL: 20 years in seconds, of tables and of statements.
pub const MAX_TTL_SECONDS: u32 = 20 * 365 * 24 * 60 * 60;

impl Default for TableOptions {
    fn default() -> Self {
        Self {
            comment: String::new(),
            default_time_to_live: 0,
            gc_grace_seconds: 864_000,
            tombstone_gc: TombstoneGc::default(),
            bloom_filter_fp_chance: 0.01,
            caching: map([("keys", "ALL"), ("rows_per_partition", "NONE")]),
            compaction: map([
                (
                    "class",
                    "org.apache.cassandra.db.compaction.SizeTieredCompactionStrategy",
                ),
                ("max_threshold", "32"),
                ("min_threshold", "4"),
            ]),
            compression: map([
                ("chunk_length_in_kb", "16"),
                ("class", "org.apache.cassandra.io.compress.LZ4Compressor"),
            ]),
            crc_check_chance: 1.0,
            speculative_retry: "99p".to_owned(),
            additional_write_policy: "99p".to_owned(),
            read_repair: "BLOCKING".to_owned(),
            allow_auto_snapshot: true,
            incremental_backups: true,
            memtable_flush_period_in_ms: 0,
            min_index_interval: 128,
            max_index_interval: 2048,
            rate_limit: RateLimit::default(),
            large_data_guardrails_enabled: false,
            tablets: TabletOptions::default(),
        }
    }
}

fn map<const N: usize>(pairs: [(&str, &str); N]) -> OptionMap {
    pairs
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect()
}
