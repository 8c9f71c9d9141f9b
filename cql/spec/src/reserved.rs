//! Words that are names only in quotes.
//!
//! The server reserves [`RESERVED_WORDS`]. Tools that write CQL for other servers also quote the
//! words that those reserve in addition.

/// Words that a name may only be in quotes, in order.
pub const RESERVED_WORDS: [&str; 59] = [
    "add",
    "allow",
    "alter",
    "and",
    "apply",
    "asc",
    "authorize",
    "batch",
    "begin",
    "by",
    "columnfamily",
    "create",
    "delete",
    "desc",
    "describe",
    "drop",
    "entries",
    "execute",
    "false",
    "from",
    "full",
    "grant",
    "if",
    "in",
    "index",
    "infinity",
    "insert",
    "into",
    "is",
    "keyspace",
    "limit",
    "materialized",
    "modify",
    "nan",
    "norecursive",
    "not",
    "null",
    "of",
    "on",
    "or",
    "order",
    "primary",
    "rename",
    "revoke",
    "schema",
    "select",
    "set",
    "table",
    "to",
    "token",
    "true",
    "truncate",
    "unlogged",
    "update",
    "use",
    "using",
    "view",
    "where",
    "with",
];

/// The further words that some versions of Cassandra reserve.
pub const RESERVED_BY_CASSANDRA: [&str; 5] = ["default", "mbean", "mbeans", "replace", "unset"];

/// The words that ScyllaDB reserves beyond both other lists.
pub const RESERVED_BY_SCYLLADB: [&str; 3] = ["cast", "prune", "scylla_clustering_bound"];
