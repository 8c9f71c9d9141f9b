//! What a cluster knows of itself as a standby. The names are JSON fields of REST.

use serde::{Deserialize, Serialize};

/// The tables that followers keep up to date, as one node sees them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StandbyStatus {
    /// How many tables are being copied or followed.
    pub tables: usize,
    /// Whether all of them refuse other writers.
    pub read_only: bool,
    /// Whether each of them is a whole copy; `None` if that is unknown, or if all tables are stopped.
    pub consistent: Option<bool>,
    /// Up to when a consistent standby has all changes, in milliseconds since the epoch by the source's clock.
    pub whole_until: Option<i64>,
    /// The delay of the slowest table that is copied already; `None` if there is none, or if a position is unknown.
    pub delay_seconds: Option<f64>,
    /// The name of that table, with its keyspace.
    pub slowest_table: Option<String>,
    /// How many of the tables others have written to.
    pub written_tables: usize,
    /// How many are strongly consistent, and get parts of transactions.
    pub unordered_tables: usize,
    /// How many further tables are stopped, because others write to them.
    pub stopped_tables: usize,
    /// All of this in a few sentences, which name some of the tables.
    pub summary: String,
}
