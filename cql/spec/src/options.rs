//! The options of tables and views: their names, types, defaults, sub-options and risks.
//!
//! `cql-schema` checks statements against these tables, and the schema compiler checks files.

pub mod cdc;
pub mod compaction;
pub mod compression;
pub mod defaults;
mod risk;
mod rule;

pub use risk::{Risk, When};
pub use rule::{Rule, SubOption};

/// The type of an option's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionKind {
    /// A time with its unit, kept in seconds.
    Seconds,
    /// A time with its unit, kept in milliseconds.
    Milliseconds,
    /// A number.
    Number,
    /// `true` or `false`.
    Boolean,
    /// `true`, `false` or a map.
    BooleanOrMap,
    /// A text.
    Text,
    /// `all`, `keys`, `rows`, `none` or a map.
    Caching,
    /// A map from text to text.
    Map,
}

/// The value of an option that is not set.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum DefaultValue {
    /// A whole number, or a time in the unit of its option.
    Whole(u32),
    /// A probability.
    Chance(f64),
    /// `true` or `false`.
    Boolean(bool),
    /// A text.
    Text(&'static str),
    /// A map with only this `class`.
    Class(&'static str),
    /// A map with these entries.
    Map(&'static [(&'static str, &'static str)]),
}

/// An option.
#[derive(Debug)]
pub struct OptionSpec {
    /// The name of the option in schema files.
    pub name: &'static str,
    /// The name of the option in CQL.
    pub cql: &'static str,
    /// The type of the option's value.
    pub kind: OptionKind,
    /// The value of a table that does not set it.
    pub default: DefaultValue,
    /// Its changes that do harm.
    pub risks: &'static [Risk],
}

const fn spec(
    name: &'static str,
    kind: OptionKind,
    default: DefaultValue,
    risks: &'static [Risk],
) -> OptionSpec {
    OptionSpec {
        name,
        cql: name,
        kind,
        default,
        risks,
    }
}

impl OptionSpec {
    const fn in_cql(self, cql: &'static str) -> Self {
        Self { cql, ..self }
    }
}

/// All options that schema files have, sorted by name.
pub static OPTIONS: [OptionSpec; 24] = [
    spec(
        "additional_write_policy",
        OptionKind::Text,
        DefaultValue::Text(defaults::ADDITIONAL_WRITE_POLICY),
        risk::NONE,
    ),
    spec(
        "allow_auto_snapshot",
        OptionKind::Boolean,
        DefaultValue::Boolean(defaults::ALLOW_AUTO_SNAPSHOT),
        risk::ALLOW_AUTO_SNAPSHOT,
    ),
    spec(
        "bloom_filter_fp_chance",
        OptionKind::Number,
        DefaultValue::Chance(defaults::BLOOM_FILTER_FP_CHANCE),
        risk::NONE,
    ),
    spec(
        "caching",
        OptionKind::Caching,
        DefaultValue::Map(&defaults::CACHING),
        risk::NONE,
    ),
    spec(
        "cdc",
        OptionKind::BooleanOrMap,
        DefaultValue::Boolean(false),
        risk::CDC,
    ),
    spec(
        "comment",
        OptionKind::Text,
        DefaultValue::Text(""),
        risk::NONE,
    ),
    spec(
        "compaction",
        OptionKind::Map,
        DefaultValue::Class(defaults::COMPACTION_CLASS),
        risk::COMPACTION,
    ),
    spec(
        "compression",
        OptionKind::Map,
        DefaultValue::Class(defaults::COMPRESSION_CLASS),
        risk::NONE,
    ),
    spec(
        "crc_check_chance",
        OptionKind::Number,
        DefaultValue::Chance(defaults::CRC_CHECK_CHANCE),
        risk::CRC_CHECK_CHANCE,
    ),
    spec(
        "default_ttl",
        OptionKind::Seconds,
        DefaultValue::Whole(defaults::DEFAULT_TIME_TO_LIVE),
        risk::DEFAULT_TTL,
    )
    .in_cql("default_time_to_live"),
    spec(
        "gc_grace",
        OptionKind::Seconds,
        DefaultValue::Whole(defaults::GC_GRACE_SECONDS),
        risk::GC_GRACE,
    )
    .in_cql("gc_grace_seconds"),
    spec(
        "incremental_backups",
        OptionKind::Boolean,
        DefaultValue::Boolean(defaults::INCREMENTAL_BACKUPS),
        risk::INCREMENTAL_BACKUPS,
    ),
    spec(
        "large_data_guardrails_enabled",
        OptionKind::Boolean,
        DefaultValue::Boolean(defaults::LARGE_DATA_GUARDRAILS_ENABLED),
        risk::LARGE_DATA_GUARDRAILS,
    ),
    spec(
        "max_index_interval",
        OptionKind::Number,
        DefaultValue::Whole(defaults::MAX_INDEX_INTERVAL),
        risk::NONE,
    ),
    spec(
        "memtable",
        OptionKind::Text,
        DefaultValue::Text(defaults::MEMTABLE),
        risk::NONE,
    ),
    spec(
        "memtable_flush_period",
        OptionKind::Milliseconds,
        DefaultValue::Whole(defaults::MEMTABLE_FLUSH_PERIOD_IN_MS),
        risk::NONE,
    )
    .in_cql("memtable_flush_period_in_ms"),
    spec(
        "min_index_interval",
        OptionKind::Number,
        DefaultValue::Whole(defaults::MIN_INDEX_INTERVAL),
        risk::NONE,
    ),
    spec(
        "per_partition_rate_limit",
        OptionKind::Map,
        DefaultValue::Map(&[]),
        risk::RATE_LIMIT,
    ),
    spec(
        "read_repair",
        OptionKind::Text,
        DefaultValue::Text(defaults::READ_REPAIR),
        risk::READ_REPAIR,
    ),
    spec(
        "speculative_retry",
        OptionKind::Text,
        DefaultValue::Text(defaults::SPECULATIVE_RETRY),
        risk::NONE,
    ),
    spec(
        "synchronous_updates",
        OptionKind::Boolean,
        DefaultValue::Boolean(true),
        risk::SYNCHRONOUS_UPDATES,
    ),
    spec(
        "tablets",
        OptionKind::Map,
        DefaultValue::Map(&[]),
        risk::NONE,
    ),
    spec(
        "tombstone_gc",
        OptionKind::Map,
        DefaultValue::Map(&[]),
        risk::TOMBSTONE_GC,
    ),
    spec(
        "transactional_mode",
        OptionKind::Text,
        DefaultValue::Text(defaults::TRANSACTIONAL_MODE),
        risk::TRANSACTIONAL_MODE,
    ),
];

/// The further properties that a statement may name: the id, and those that other servers print.
pub const CQL_ONLY: [&str; 10] = [
    "auto_repair",
    "dclocal_read_repair_chance",
    "extensions",
    "fast_path",
    "id",
    "in_memory",
    "paxos_grace_seconds",
    "read_repair_chance",
    "transactional_migration_from",
    "transactions",
];

/// Longest TTL: 20 years in seconds, of tables and of statements.
pub const MAX_TTL_SECONDS: u32 = 20 * 365 * 24 * 60 * 60;

/// The values of `read_repair`.
pub const READ_REPAIR_MODES: [&str; 2] = ["BLOCKING", "NONE"];

/// The values of `transactional_mode`.
pub const TRANSACTIONAL_MODES: [&str; 3] = ["off", "mixed_reads", "full"];

/// The keys of `per_partition_rate_limit`, for reads and for writes.
pub const RATE_LIMIT_KEYS: [&str; 2] = ["max_reads_per_second", "max_writes_per_second"];

/// The keys of `tablets`.
pub mod tablets {
    /// The least number of tablets.
    pub const COUNT: &str = "min_tablet_count";
    /// The least number of tablet replicas for each shard.
    pub const PER_SHARD: &str = "min_per_shard_tablet_count";
    /// The size that the table will have.
    pub const EXPECTED_SIZE: &str = "expected_data_size_in_gb";
}

/// The keys and modes of `tombstone_gc`.
pub mod tombstone_gc {
    /// The key of the mode.
    pub const MODE: &str = "mode";
    /// The key of the propagation delay.
    pub const DELAY: &str = "propagation_delay_in_seconds";
    /// The names of the modes. Their order is part of the stored form.
    pub const MODE_NAMES: [&str; 4] = ["timeout", "repair", "immediate", "disabled"];
}
