//! The words of the language, with what an editor says about each.

use crate::model::{Home, Native};

/// Words and their documentation.
pub(super) type Words = &'static [(&'static str, &'static str)];

pub(super) const ITEMS: Words = &[
    ("table", "A table: `table shop.orders { ... }`."),
    (
        "view",
        "A materialized view: `view shop.by_stage of orders { ... }`.",
    ),
    (
        "keyspace",
        "A keyspace and its replication: `keyspace shop { replication = ... }`.",
    ),
    (
        "type",
        "A user-defined type: `type shop.address { street text? }`.",
    ),
    (
        "enum",
        "Named values, stored as text or as numbers: `enum Stage : text { open, paid }`.",
    ),
    (
        "tuple",
        "A tuple with named fields: `tuple Point { x int, y int }`.",
    ),
    (
        "function",
        "A function: `function shop.twice(n int) returns int { body = $$return 2 * n;$$ }`.",
    ),
    (
        "aggregate",
        "An aggregate: `aggregate shop.total(int) stype int { sfunc = plus, initcond = 0 }`.",
    ),
    (
        "statement",
        "A named CQL statement: `statement shop.user(id) $$ SELECT * FROM users WHERE id = :id $$`.",
    ),
    (
        "retired",
        "Reserves the name of a removed table: `retired table shop.orders`.",
    ),
];

pub(super) const KEYSPACE: Words = &[
    (
        "replication",
        "The number of replicas in each datacenter, or a map with a `class`.",
    ),
    (
        "durable_writes",
        "Whether writes go to the commit log; `true` by default.",
    ),
    ("tablets", "`{ initial = 8 }`, or `{ enabled = false }`."),
    (
        "consistency",
        "`eventual`, the default, or `global` for strongly consistent tables.",
    ),
    (
        "leader_data_center",
        "The data center that should have the Raft leaders of a strongly consistent keyspace.",
    ),
];

pub(super) const REPLICATION: Words = &[
    ("local", "Each node has its own data; for system keyspaces."),
    (
        "everywhere",
        "Each node has all data; for system keyspaces.",
    ),
];

pub(super) const TABLE: Words = &[
    (
        "column",
        "A column with a value in each row: `column name text`. A `?` after the type allows null.",
    ),
    (
        "partition",
        "A column of the partition key, which decides where a row is stored.",
    ),
    (
        "clustering",
        "A column of the clustering key, which orders the rows of a partition.",
    ),
    ("static", "A column with one value in each partition."),
    ("retired", "A removed column; its name stays taken."),
    (
        "index",
        "A secondary index: `index by_name on name using sai`.",
    ),
    (
        "options",
        "CQL's table options: `options { default_ttl = 30d }`.",
    ),
    (
        "home",
        "Where a system table is stored. Tables of applications leave it out.",
    ),
    ("id", "The table's UUID, if it must be a certain one."),
    (
        "space",
        "The number under which a node stores a system table.",
    ),
    ("partitioner", "The class that turns keys into tokens."),
];

pub(super) const ENUM: Words = &[(
    "retired",
    "A removed value; what was stored for it stays taken.",
)];

pub(super) const FUNCTION: Words = &[
    ("body", "The source text, between `$$` and `$$`."),
    (
        "called_on_null_input",
        "Whether the body runs if an argument is null; `false` by default.",
    ),
    ("language", "The language of the body; `java` by default."),
];

pub(super) const AGGREGATE: Words = &[
    ("sfunc", "The function that folds a row into the state."),
    (
        "finalfunc",
        "The function that turns the state into the result.",
    ),
    ("reducefunc", "The function that merges two states."),
    ("initcond", "The first state; null by default."),
];

const COMMENT: (&str, &str) = ("comment", "CQL's `COMMENT ON`: `@comment(\"text\")`.");
const LABEL: (&str, &str) = (
    "security_label",
    "CQL's `SECURITY LABEL ON`: `@security_label(\"pii\")`.",
);

pub(super) const ANNOTATIONS: Words = &[COMMENT, LABEL];

const SINCE: (&str, &str) = ("since", "The version that added it: `@since(2)`.");

const RENAMED_FROM: (&str, &str) = (
    "renamed_from",
    "`@renamed_from(old_name)`: `apply` renames what a cluster has under that name, and keeps its data.",
);

pub(super) const TABLE_ATTRIBUTES: Words = &[
    SINCE,
    RENAMED_FROM,
    LABEL,
    (
        "writable",
        "Superusers may write to this system table; a virtual one takes only `UPDATE`.",
    ),
    (
        "companion",
        "A row in the companion space of each table, which no schema lists.",
    ),
];

pub(super) const STATEMENT_ATTRIBUTES: Words = &[
    (
        "scans",
        "Neither a partition key nor an index narrows the statement.",
    ),
    ("filters", "The statement needs `ALLOW FILTERING`."),
    (
        "idempotent",
        "A driver may send the statement again after an unknown outcome.",
    ),
];

pub(super) const PARAMETER_ATTRIBUTES: Words = &[(
    "unset",
    "The parameter may be left unset, which keeps the stored value.",
)];

pub(super) const COLUMN_ATTRIBUTES: Words = &[
    SINCE,
    RENAMED_FROM,
    COMMENT,
    LABEL,
    (
        "check",
        "CQL's constraints: `@check(\"age >= 0 AND NOT NULL\")`.",
    ),
    ("ttl", "The row expires at the time in this column."),
    (
        "mask",
        "`@mask(name, arguments)`: shows the result of a declared function to roles without `UNMASK`.",
    ),
    (
        "extension",
        "Left out of the generated `Row` and `Static`; the module `extended` has it.",
    ),
    (
        "on_disk",
        "Left out of the in-memory cache of a `local` table.",
    ),
    (
        "mask_default",
        "Shows a fixed value of the type to roles without `UNMASK`.",
    ),
    ("mask_hash", "Shows a hash to roles without `UNMASK`."),
    (
        "mask_inner",
        "`@mask_inner(1, null)`: hides all but the first and last characters.",
    ),
    ("mask_null", "Shows null to roles without `UNMASK`."),
    (
        "mask_outer",
        "`@mask_outer(1, 1)`: hides the first and last characters.",
    ),
    (
        "mask_replace",
        "`@mask_replace(value)`: shows that value to roles without `UNMASK`.",
    ),
];

pub(super) const VIEW: Words = &[
    (
        "column",
        "A column of the base table, or `*` for all of them.",
    ),
    (
        "partition",
        "A column of the base table in the view's partition key.",
    ),
    (
        "clustering",
        "A column of the base table in the view's clustering key.",
    ),
    ("where", "CQL conditions that rows must meet, in a string."),
    (
        "options",
        "CQL's table options: `options { gc_grace = 1d }`.",
    ),
];

pub(super) const OF: Words = &[(
    "of",
    "Names the base table, which is in the view's keyspace.",
)];

pub(super) const ON: Words = &[("on", "Names the indexed column.")];

pub(super) const INDEX_PARTS: Words = &[
    ("keys", "`keys(column)`: the keys of a map."),
    (
        "values",
        "`values(column)`: the elements of a list or set, or the values of a map.",
    ),
    (
        "entries",
        "`entries(column)`: the keys of a map with their values.",
    ),
    ("full", "`full(column)`: a frozen collection as a whole."),
];

pub(super) const USING: (&str, &str) = ("using", "Names the class of the index.");

pub(super) const INDEX_TAIL: Words = &[
    USING,
    ("local", "The index serves queries within one partition."),
    ("unique", "Only one row may have each value."),
];

pub(super) const INDEX_CLASSES: Words = &[
    ("sai", "A storage-attached index, also for vectors."),
    ("sasi", "A SASI index, for `LIKE`."),
    ("vector_index", "An index for `ANN OF`."),
];

pub(super) const ORDER: Words = &[
    ("asc", "Smallest first; the default."),
    ("desc", "Largest first."),
];

pub(super) const CONSTRUCTORS: Words = &[
    (
        "list",
        "`list<T>`: values in the order in which they were added.",
    ),
    ("set", "`set<T>`: distinct values, sorted."),
    ("map", "`map<K, V>`: values under sorted keys."),
    (
        "frozen",
        "`frozen<T>`: a collection or user-defined type that is stored and replaced as one value.",
    ),
    ("tuple", "`tuple<A, B>`: a fixed sequence of values."),
    (
        "vector",
        "`vector<float, 3>`: a fixed number of values of one type.",
    ),
];

/// The usual keys of the map that a setting, or the class of an index, takes.
pub(super) fn map_keys(owner: &str, is_keyspace: bool) -> &'static [&'static str] {
    match owner {
        "replication" => &["class", "replication_factor"],
        "compaction" => &["class"],
        "compression" => &["class", "chunk_length_in_kb", "enabled"],
        "caching" => &["keys", "rows_per_partition"],
        "per_partition_rate_limit" => &["max_reads_per_second", "max_writes_per_second"],
        "tablets" if is_keyspace => &["initial", "enabled"],
        "tablets" => &[
            "min_tablet_count",
            "min_per_shard_tablet_count",
            "expected_data_size_in_gb",
        ],
        "tombstone_gc" => &["mode", "propagation_delay_in_seconds"],
        "sai" => &[
            "case_sensitive",
            "normalize",
            "ascii",
            "similarity_function",
        ],
        "sasi" => &["mode", "analyzer_class", "case_sensitive"],
        "vector_index" => &["similarity_function"],
        _ => &[],
    }
}

/// The usual values of a key of such a map.
pub(super) fn map_values(owner: &str, key: &str) -> &'static [&'static str] {
    match (owner, key) {
        ("replication", "class") => &["NetworkTopologyStrategy", "SimpleStrategy"],
        ("compaction", "class") => &[
            "SizeTieredCompactionStrategy",
            "LeveledCompactionStrategy",
            "TimeWindowCompactionStrategy",
        ],
        ("compression", "class") => &["LZ4Compressor", "ZstdCompressor"],
        ("tombstone_gc", "mode") => &["timeout", "repair", "immediate", "disabled"],
        ("sasi", "mode") => &["PREFIX", "CONTAINS", "SPARSE"],
        (_, "similarity_function") => &["cosine", "dot_product", "euclidean"],
        (_, "enabled" | "case_sensitive" | "normalize" | "ascii") => &["true", "false"],
        _ => &[],
    }
}

pub(super) fn home(home: Home) -> &'static str {
    match home {
        Home::Local => "On each node, with rows of its own.",
        Home::ShardLocal => "On each shard of each node.",
        Home::Group0 => "On each node, replicated by Raft.",
        Home::Distributed => "In a replicated keyspace, as the tables of applications are.",
        Home::Virtual => "Nowhere: its rows are generated on each read.",
    }
}

pub(super) fn native(native: Native) -> &'static str {
    match native {
        Native::Ascii => "An ASCII string.",
        Native::BigInt => "A signed integer of 64 bits.",
        Native::Blob => "Any bytes.",
        Native::Boolean => "`true` or `false`.",
        Native::Counter => {
            "A signed integer of 64 bits that is only added to. All other values of its table must be counters too."
        }
        Native::Date => "A day, without a time.",
        Native::Decimal => "A decimal number of any precision.",
        Native::Double => "A floating-point number of 64 bits.",
        Native::Duration => {
            "Months, days and nanoseconds. It has no order, so it cannot be in a key."
        }
        Native::Float => "A floating-point number of 32 bits.",
        Native::Inet => "An IPv4 or IPv6 address.",
        Native::Int => "A signed integer of 32 bits.",
        Native::SmallInt => "A signed integer of 16 bits.",
        Native::Text => "A UTF-8 string.",
        Native::Time => "A time of day, in nanoseconds.",
        Native::Timestamp => "A point in time, in milliseconds.",
        Native::TimeUuid => "A UUID of version 1, ordered by its time.",
        Native::TinyInt => "A signed integer of 8 bits.",
        Native::Uuid => "A UUID of any version.",
        Native::Varint => "An integer of any size.",
    }
}
