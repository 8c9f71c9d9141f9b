//! What clients can do with each table, and whether a node can be stopped. The names are JSON fields of REST.

use serde::{Deserialize, Serialize};

/// What a tablet can lack, the worst first. One that lacks something also lacks [`Lack::Replica`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lack {
    /// All requests fail.
    EveryReplica,
    /// Reads and writes at QUORUM fail. A strongly consistent tablet has no majority.
    Quorum,
    /// Those at LOCAL_QUORUM fail in one of several data centers.
    LocalQuorum,
    /// Writes at QUORUM fail, if only because replicas have full disks.
    WriteQuorum,
    /// Fewer replicas serve than the replication factor.
    Replica,
}

impl Lack {
    /// As in JSON, and in the labels of metrics.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::EveryReplica => "every_replica",
            Self::Quorum => "quorum",
            Self::LocalQuorum => "local_quorum",
            Self::WriteQuorum => "write_quorum",
            Self::Replica => "replica",
        }
    }
}

/// The tablets of one table that lack the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TabletsLacking {
    /// The keyspace of the table.
    pub keyspace: String,
    /// The name of the table.
    pub table: String,
    /// What they lack.
    pub lacks: Lack,
    /// Where, for [`Lack::LocalQuorum`].
    pub data_center: Option<String>,
    /// How many they are.
    pub tablets: u64,
    /// How many tablets the table has.
    pub of_tablets: u64,
    /// For how long this node has seen any.
    pub seconds: u64,
    /// The same as a time, in milliseconds since the epoch.
    pub since: i64,
}

/// A problem of the cluster's data. `/health` joins its text and its remedy with a semicolon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataProblem {
    /// A [`Lack`], `frozen`, `replication_factor`, `replication_change`, `restore_running`,
    /// `restore_stopped`, `view_rebuild`, `view_build_stopped`, `unique_index_violated`, `conversion_waiting`,
    /// `standby_inconsistent`, `standby_behind` or `standby_unknown`.
    pub kind: String,
    /// What tells it from others of its kind, such as a data center.
    pub subject: String,
    /// A sentence without a full stop.
    pub text: String,
    /// What to do.
    pub remedy: String,
}

/// What clients can do with the user tables, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Availability {
    /// The tablets of all user tables.
    pub tablets: u64,
    /// Those that lack something, the worst first.
    pub lacking: Vec<TabletsLacking>,
    /// How many entries that list has before its limit.
    pub total: usize,
    /// The same for the whole cluster, in sentences.
    pub problems: Vec<DataProblem>,
}

/// Asks whether nodes can be stopped together.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StopRequest {
    /// Addresses or host ids; none for the node that is asked.
    pub nodes: Vec<String>,
    /// Whether to accept the outages of quorums that have fewer than three members, which no wait avoids.
    pub allows_low_replication: bool,
    /// Whether other checks are to count the node as stopped, if the answer is yes.
    pub reserves: bool,
}

/// The answer to a [`StopRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StopVerdict {
    /// Whether they can.
    pub ok: bool,
    /// Their addresses.
    pub nodes: Vec<String>,
    /// Why not, each with its remedy.
    pub reasons: Vec<String>,
    /// Whether no wait can change that.
    pub is_final: bool,
    /// What the stop costs all the same, and what could not be checked.
    pub warnings: Vec<String>,
}

impl StopVerdict {
    /// All of it, for people.
    #[must_use]
    pub fn message(&self) -> String {
        let (not, nodes) = (if self.ok { "" } else { "not " }, self.nodes.join(", "));
        let reasons = self.reasons.iter().map(|reason| format!("\n{reason}"));
        let warnings = self.warnings.iter().map(|one| format!("\nwarning: {one}"));
        format!(
            "It is {not}ok to stop {nodes}{}",
            String::from_iter(reasons.chain(warnings))
        )
    }
}
