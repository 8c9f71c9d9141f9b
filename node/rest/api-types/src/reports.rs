//! Monitoring reports: what the console and `nodetool` ask of a node, and what it asks of the others.
//!
//! Requests and reports travel between nodes as JSON, so their names are wire format.

use node_env::LatencyHistogram;
use serde::{Deserialize, Serialize};

use crate::availability::StopRequest;

/// The most tables or clients in one report.
pub const ROWS_MAX: usize = 1_000;

/// The `error` of a node whose release lacks the report. A response has no code for it, and
/// `nodetool` talks to nodes of other releases, so these words are wire format.
pub const LACKS_REPORT: &str = "the node runs an older release, which lacks this report";

/// Whether an error says that a node runs an older release, so that asking again cannot help.
#[must_use]
pub fn is_older_release(error: &str) -> bool {
    error.contains("older release")
}

/// What a node reports on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Report {
    /// Health, and likely causes of trouble.
    #[default]
    Overview,
    /// An [`Availability`](crate::Availability).
    Availability,
    /// What a check of [`MonitorRequest::OkToStop`] must know of it.
    Standing,
    /// Throughput, latency and errors of the last hour. A peer that selects a node gets all figures that are kept of it.
    History,
    /// The samples that it keeps of all nodes or of one, merged by time.
    Timeline,
    /// What has happened in the cluster.
    Events,
    /// The keyspaces of users, with their replication.
    Keyspaces,
    /// Latency by kind of request.
    Requests,
    /// A [`TableList`].
    Tables,
    /// The CQL of a table.
    Schema,
    /// Its most requested partitions.
    HotKeys,
    /// Its contended partitions, and a [`ListedTransaction`](crate::ListedTransaction) for each that is blocked or has lost a part.
    Transactions,
    /// Its large partitions, rows and cells.
    LargeData,
    /// Its costliest statements.
    Statements,
    /// Its error responses, by kind and statement.
    Errors,
    /// Its part of a bug report, without keys, values or secrets.
    Diagnostics,
    /// Its latest slow requests.
    SlowQueries,
    /// Its client connections.
    Clients,
    /// Its tasks.
    Tasks,
    /// Its latest log warnings.
    Warnings,
    /// For how many seconds it has seen no progress of each tablet transition.
    Moves,
    /// A [`NodeChecklist`](crate::checklist::NodeChecklist).
    Checklist,
}

/// The order of a [`TableList`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TableOrder {
    /// Largest first.
    #[default]
    Size,
    /// Most requested first.
    Requests,
    /// By keyspace and name.
    Name,
}

/// Narrows a report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Selection {
    /// Only this keyspace.
    pub keyspace: Option<String>,
    /// Only this table of it.
    pub table: Option<String>,
    /// Only this node, by its host id or address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Only tables with this in `keyspace.table`, in any case.
    pub filter: String,
    /// The order of tables.
    pub sort: TableOrder,
    /// Without the first so many.
    pub offset: usize,
    /// At most so many.
    pub limit: usize,
    /// Only samples after this time, in milliseconds since the epoch.
    pub since: i64,
    /// Statements on system tables get a list of their own, and those without a table are listed too.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub separates_system: bool,
}

impl Selection {
    /// Whether it includes a table.
    #[must_use]
    pub fn includes(&self, keyspace: &str, table: &str) -> bool {
        self.keyspace
            .as_ref()
            .is_none_or(|wanted| wanted == keyspace)
            && self.table.as_ref().is_none_or(|wanted| wanted == table)
            && (self.filter.is_empty()
                || format!("{keyspace}.{table}")
                    .to_lowercase()
                    .contains(&self.filter.to_lowercase()))
    }
}

/// A request to count the requests of each partition for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopPartitions {
    /// For how long.
    pub duration: std::time::Duration,
    /// Partitions that a shard counts at a time.
    pub capacity: usize,
}

/// What an operator asks of a node's monitor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MonitorRequest {
    /// A report of this node.
    Local(Report),
    /// That of every node.
    Cluster(Report),
    /// A [`StopVerdict`](crate::StopVerdict).
    OkToStop(StopRequest),
    /// That of the node with this host id, for reports that are too large to be gathered at once.
    OfNode(String, Report),
    /// The topology and the schema for a bug report, without values.
    Diagnostics,
    /// Where the tablets are, and which move.
    Tablets,
    /// The most read and written partitions.
    TopPartitions(TopPartitions),
}

/// Latencies in microseconds; none without operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct LatencySummary {
    pub count: u64,
    pub mean: Option<f64>,
    pub min: Option<f64>,
    pub p50: Option<f64>,
    pub p75: Option<f64>,
    pub p95: Option<f64>,
    pub p98: Option<f64>,
    pub p99: Option<f64>,
    pub max: Option<f64>,
}

impl From<&LatencyHistogram> for LatencySummary {
    fn from(latencies: &LatencyHistogram) -> Self {
        let [min, p50, p75, p95, p98, p99, max] =
            [0.0, 0.5, 0.75, 0.95, 0.98, 0.99, 1.0].map(|fraction| latencies.quantile(fraction));
        Self {
            count: latencies.count(),
            mean: latencies.mean().map(f64::round),
            min,
            p50,
            p75,
            p95,
            p98,
            p99,
            max,
        }
    }
}

/// Some of the user tables.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TableList {
    /// How many are selected, before offset and limit.
    pub total: usize,
    /// Those within them.
    pub tables: Vec<TableReport>,
}

/// One table on one node. Sizes are estimates, unknown until first measured; counts are since the node started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TableReport {
    /// Its keyspace.
    pub keyspace: String,
    /// Its name.
    pub table: String,
    /// Its flushed data, with its attached indexes.
    pub disk_bytes: Option<u64>,
    /// The memory that its unflushed rows take.
    #[serde(default)]
    pub memtable_bytes: Option<u64>,
    /// Partitions, flushed or not.
    pub partitions: Option<u64>,
    /// The mean size of the first ones, before compression; of a large one only the beginning counts.
    pub partition_bytes: Option<u64>,
    /// The files of the node's engine, which all tables share.
    pub data_files: Option<u64>,
    /// Seconds since all its tablets were repaired, or it was empty; `None` with one replica.
    pub repair_age_seconds: Option<u64>,
    /// Seconds since the oldest full repair on which this node's replicas build; `None` before the first.
    #[serde(default)]
    pub full_repair_age_seconds: Option<u64>,
    /// The addresses of the nodes that keep it from being repaired.
    #[serde(default)]
    pub repair_blocked_by: Vec<String>,
    /// Tablet replicas.
    pub tablets: usize,
    /// Whether each of them is a member of a Raft group.
    #[serde(default)]
    pub is_strongly_consistent: bool,
    /// Data blocks that were in the block cache; unknown if the engine does not count them.
    pub cache_hits: Option<u64>,
    /// Those that were not.
    pub cache_misses: Option<u64>,
    /// Reads and scans that the node coordinated.
    pub reads: LatencySummary,
    /// Writes that it coordinated.
    pub writes: LatencySummary,
    /// Those of both that failed, and other failed statements that name the table.
    pub errors: u64,
    /// Live rows in those reads.
    pub rows_read: u64,
    /// Tombstones in those reads.
    pub tombstones_read: u64,
    /// The most in one.
    pub max_tombstones: u32,
    /// Partition reads of its replicas.
    pub local_reads: LatencySummary,
    /// Writes to its replicas.
    pub local_writes: LatencySummary,
}
