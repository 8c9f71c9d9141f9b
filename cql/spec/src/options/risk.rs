//! The changes of options that cost data, or something that applications can depend on.
//!
//! `schema plan` marks them as destructive, and `schema breaking` reports them.

use super::{RATE_LIMIT_KEYS, defaults, tombstone_gc};

/// A harmful change of an option.
#[derive(Debug)]
pub struct Risk {
    /// The sub-option that changes, if the option is a map.
    pub key: Option<&'static str>,
    /// Which changes of the value do the harm.
    pub when: When,
    /// Whether data is lost.
    pub loses_data: bool,
    /// The harm, as a clause in which `{}` stands for the new value.
    pub effect: &'static str,
}

/// A direction in which a value changes. Words are compared in any case.
#[derive(Clone, Copy, Debug)]
pub enum When {
    /// The number falls. A sub-option that is not set has the given one.
    Falls(u32),
    /// A limit is set or lowered. With 0 or without a value, there is none.
    Tightens,
    /// The value was this word, and gets another or none.
    Leaves(&'static str),
    /// The value becomes one of these words, and was none of them or an earlier one.
    Becomes(&'static [&'static str]),
}

const fn breaks(when: When, effect: &'static str) -> Risk {
    Risk {
        key: None,
        when,
        loses_data: false,
        effect,
    }
}

const fn loses(when: When, effect: &'static str) -> Risk {
    Risk {
        loses_data: true,
        ..breaks(when, effect)
    }
}

impl Risk {
    const fn of(self, key: &'static str) -> Self {
        Self {
            key: Some(key),
            ..self
        }
    }
}

/// The option changes only speed, size or a description.
pub(super) const NONE: &[Risk] = &[];

pub(super) const ALLOW_AUTO_SNAPSHOT: &[Risk] = &[breaks(
    When::Leaves("true"),
    "DROP and TRUNCATE keep no snapshot, so only a backup can undo them",
)];

/// Only `enabled` counts unless the log is on before and after.
pub(super) const CDC: &[Risk] = &[
    breaks(
        When::Leaves("true"),
        "changes are no longer captured, and their readers lose their positions",
    )
    .of("enabled"),
    loses(
        When::Tightens,
        "captured changes expire after {} seconds, even if a reader has yet to read them",
    )
    .of("ttl"),
    breaks(
        When::Becomes(&["true", "false"]),
        "readers of the changes get less of the rows as they were before",
    )
    .of("preimage"),
    breaks(
        When::Leaves("true"),
        "readers of the changes no longer get the resulting rows",
    )
    .of("postimage"),
    breaks(
        When::Leaves("full"),
        "readers of the changes get only their keys",
    )
    .of("delta"),
];

pub(super) const COMPACTION: &[Risk] = &[
    breaks(
        When::Leaves("true"),
        "deleted data can return if tombstones are purged before a repair",
    )
    .of("only_purge_repaired_tombstones"),
    breaks(
        When::Becomes(&["true"]),
        "deleted data can return if expired files are dropped unchecked",
    )
    .of("unsafe_aggressive_sstable_expiration"),
];

pub(super) const CRC_CHECK_CHANCE: &[Risk] = &[breaks(
    When::Falls(1),
    "Cassandra verifies fewer checksums, and can return damaged data",
)];

pub(super) const DEFAULT_TTL: &[Risk] = &[loses(
    When::Tightens,
    "what is written from now on expires after {} seconds",
)];

pub(super) const GC_GRACE: &[Risk] = &[breaks(
    When::Falls(defaults::GC_GRACE_SECONDS),
    "deleted data can return unless repairs finish within the shorter gc_grace",
)];

pub(super) const INCREMENTAL_BACKUPS: &[Risk] = &[breaks(
    When::Leaves("true"),
    "Cassandra leaves new data out of its incremental backups",
)];

pub(super) const LARGE_DATA_GUARDRAILS: &[Risk] = &[breaks(
    When::Leaves("false"),
    "writes of large partitions, rows and cells can be refused",
)];

pub(super) const RATE_LIMIT: &[Risk] = &{
    let [reads, writes] = RATE_LIMIT_KEYS;
    [
        breaks(
            When::Tightens,
            "reads of a partition are rejected above {} a second",
        )
        .of(reads),
        breaks(
            When::Tightens,
            "writes to a partition are rejected above {} a second",
        )
        .of(writes),
    ]
};

pub(super) const READ_REPAIR: &[Risk] = &[breaks(
    When::Leaves("blocking"),
    "a read at QUORUM can return an older value than the read before it",
)];

pub(super) const SYNCHRONOUS_UPDATES: &[Risk] = &[breaks(
    When::Leaves("true"),
    "the view can lack a write that was acknowledged",
)];

/// The other modes wait for a repair, or never purge.
pub(super) const TOMBSTONE_GC: &[Risk] = &[
    breaks(
        When::Becomes(&["timeout", "immediate"]),
        "deleted data can return, because the mode '{}' purges tombstones without a repair",
    )
    .of(tombstone_gc::MODE),
    breaks(
        When::Falls(defaults::PROPAGATION_DELAY_IN_SECONDS),
        "deleted data can return if a write arrives more than {} seconds late",
    )
    .of(tombstone_gc::DELAY),
];

pub(super) const TRANSACTIONAL_MODE: &[Risk] = &[breaks(
    When::Leaves(defaults::TRANSACTIONAL_MODE),
    "writes with USING TIMESTAMP will fail, and the table cannot be converted back",
)];
