//! The values of options and sub-options that are not set.

pub const ADDITIONAL_WRITE_POLICY: &str = "99p";
pub const ALLOW_AUTO_SNAPSHOT: bool = true;
pub const BLOOM_FILTER_FP_CHANCE: f64 = 0.01;
pub const CACHING: [(&str, &str); 2] = [("keys", "ALL"), ("rows_per_partition", "NONE")];
pub const COMPACTION_CLASS: &str = "SizeTieredCompactionStrategy";
pub const COMPRESSION_CLASS: &str = "LZ4Compressor";
pub const CRC_CHECK_CHANCE: f64 = 1.0;
pub const DEFAULT_TIME_TO_LIVE: u32 = 0;
pub const GC_GRACE_SECONDS: u32 = 864_000;
pub const INCREMENTAL_BACKUPS: bool = true;
pub const LARGE_DATA_GUARDRAILS_ENABLED: bool = false;
pub const MAX_INDEX_INTERVAL: u32 = 2048;
pub const MEMTABLE: &str = "default";
pub const MEMTABLE_FLUSH_PERIOD_IN_MS: u32 = 0;
pub const MIN_INDEX_INTERVAL: u32 = 128;
pub const READ_REPAIR: &str = "BLOCKING";
pub const SPECULATIVE_RETRY: &str = "99p";
pub const TRANSACTIONAL_MODE: &str = "off";

/// Replaces [`BLOOM_FILTER_FP_CHANCE`] with leveled compaction, as in Cassandra.
pub const LEVELED_BLOOM_FILTER_FP_CHANCE: f64 = 0.1;

pub const CHUNK_LENGTH_IN_KB: u32 = 16;
pub const MAX_THRESHOLD: u32 = 32;
pub const MIN_THRESHOLD: u32 = 4;
pub const PROPAGATION_DELAY_IN_SECONDS: u32 = 3_600;
