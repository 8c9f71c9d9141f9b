//! The transactions that an operator should know of.

use serde::{Deserialize, Serialize};

/// A transaction that is overdue or may have lost a part, as one shard has seen it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedTransaction {
    /// The ID that the log and traces have too.
    pub id: String,
    /// When it was first seen, in milliseconds since the epoch.
    pub since: i64,
    /// `committed`, `aborted` or `unknown`.
    pub outcome: String,
    /// `blocked`, `dropped_table` or `lost_replicas`.
    pub cause: String,
    /// Whether its records are gone.
    pub has_ended: bool,
    /// All its partitions, in the same order on every node.
    pub partitions: Vec<ListedPartition>,
}

/// A partition of a [`ListedTransaction`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedPartition {
    /// The keyspace, or an empty string if the table was already dropped.
    pub keyspace: String,
    /// The name of the table, or else its ID.
    pub table: String,
    /// The token as text, because JavaScript would round a number.
    pub token: String,
    /// The partition key, if the shard has a write to it.
    pub key: Option<String>,
    /// Whether the transaction still keeps it locked.
    pub is_blocked: bool,
}
