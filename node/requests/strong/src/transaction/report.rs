//! What an operator is told of a transaction.

use std::fmt;
use std::sync::Arc;

use cql_schema::Table;
use cql_types::{TableId, Token};
use node_transactions::{Decision, TransactionId};

/// Why a transaction is reported, from the least to the most serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    Blocked,
    DroppedTable,
    LostReplicas,
}

/// A partition of a [`TransactionReport`]. It is displayed without its key.
#[derive(Clone, Debug)]
pub struct ReportedPartition {
    /// The ID of its table.
    pub table_id: TableId,
    /// Its table, unless that was already dropped.
    pub table: Option<Arc<Table>>,
    /// Its token.
    pub token: Token,
    /// The bytes of its key, if the shard has a write to it and they are not long.
    pub key: Vec<u8>,
    /// Whether the transaction has kept it locked on this shard for some seconds, and still does.
    pub is_blocked: bool,
}

impl fmt::Display for ReportedPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.table {
            Some(table) => write!(f, "{}.{}", table.keyspace, table.name)?,
            None => write!(f, "table {}", self.table_id.0)?,
        }
        write!(f, " token {}", self.token.0)
    }
}

/// What one shard knows of a transaction that is overdue, or that may have lost a part.
#[derive(Clone, Debug)]
pub struct TransactionReport {
    /// The ID of the transaction.
    pub id: TransactionId,
    /// When the shard has first seen it, in milliseconds since the epoch.
    pub since: i64,
    /// Whether the shard has no record of it any more.
    pub has_ended: bool,
    /// All its partitions.
    pub partitions: Vec<ReportedPartition>,
    pub(crate) cause: Cause,
    pub(crate) decision: Option<Decision>,
}

impl TransactionReport {
    /// `committed`, `aborted` or `unknown`.
    #[must_use]
    pub const fn outcome(&self) -> &'static str {
        match self.decision {
            Some(Decision::Commit(_)) => "committed",
            Some(Decision::Abort) => "aborted",
            None => "unknown",
        }
    }

    /// `blocked`, `dropped_table` or `lost_replicas`.
    #[must_use]
    pub const fn cause(&self) -> &'static str {
        match self.cause {
            Cause::Blocked => "blocked",
            Cause::DroppedTable => "dropped_table",
            Cause::LostReplicas => "lost_replicas",
        }
    }
}
