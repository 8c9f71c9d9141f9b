//! The steps of `restore --missing-rows`, whose scans a node passes on to its shards. Field names are wire format.

use std::time::Duration;

use cql_schema::is_staging_name;
use cql_types::TableId;
use futures_util::future::try_join_all;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::Deadline;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

use crate::error::StepError;
use crate::format::Id;
use crate::partition_literal::partition_key;

/// A scan begins no further page after so long, so that its command sees progress.
const SCAN_TIME: Duration = Duration::from_secs(2);

/// What a node does for `restore --missing-rows`.
#[derive(Clone, Serialize, Deserialize)]
pub enum MissingRowsStep {
    /// Returns the keyspace and the name of each staging table.
    ListStaging,
    /// Returns a [`RowScan`] for each of these partitions of a table, whose keys are CQL literals.
    Partitions(Id, Vec<String>),
    /// Each node goes on with the scans that name it, and returns a [`ScanProgress`] for each.
    Scan(RowComparison, Vec<(Id, RowScan)>),
}

/// A table, and the staging table that has its saved rows.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct RowComparison {
    /// The staging table.
    pub staging: Id,
    /// The table that may lack rows.
    pub table: Id,
    /// The version of its definition when the command began.
    pub version: Id,
    /// The table's last truncation when the command began.
    pub truncation: i64,
    /// Whether it was truncated, or dropped and created again, since the saved state.
    #[serde(default)]
    pub was_emptied: bool,
    /// When the command began, in microseconds since the epoch.
    pub began: i64,
    /// Whether missing rows are written, or only counted.
    pub writes: bool,
}

/// What is left to compare of a range of tokens, or of one partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RowScan {
    /// The first token.
    pub first: i64,
    /// The last token.
    pub last: i64,
    /// The key of the one partition.
    pub key: Option<Vec<u8>>,
    /// The paging state.
    pub resume: Option<Vec<u8>>,
}

/// What a scan has found or done.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RowTally {
    /// The saved rows that were compared.
    pub saved: u64,
    /// The rows that are missing and that no constraint refuses, or that were written.
    pub rows: u64,
    /// The same for the static columns of partitions that were saved with rows.
    pub statics: u64,
    /// The partitions whose static columns are left alone, because they are null beside other rows.
    #[serde(default)]
    pub null_statics: u64,
    /// The missing rows whose TTL column has passed.
    pub expired: u64,
    /// The written rows whose write time is in the future.
    pub future: u64,
    /// For each row that was refused, its key and the reason.
    pub refused: Vec<String>,
}

impl RowTally {
    /// Adds that of another scan.
    pub fn add_tally(&mut self, other: Self) {
        self.saved += other.saved;
        self.rows += other.rows;
        self.statics += other.statics;
        self.null_statics += other.null_statics;
        self.expired += other.expired;
        self.future += other.future;
        self.refused.extend(other.refused);
    }
}

/// How far a scan has come in one step.
#[derive(Debug, Serialize, Deserialize)]
pub struct ScanProgress {
    /// It also counts what was written before an error.
    pub tally: RowTally,
    /// `None` if it has ended.
    pub rest: Option<RowScan>,
    /// Why it has stopped early.
    pub error: Option<StepError>,
}

/// Asks a shard to go on with a scan until a deadline.
pub type QueuedScan = (
    RowComparison,
    RowScan,
    Deadline,
    oneshot::Sender<ScanProgress>,
);

#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum MissingRowsResponse {
    Staging(Vec<(String, String)>),
    Partitions(Vec<RowScan>),
    Scanned(Vec<ScanProgress>),
}

impl MissingRowsStep {
    /// The most scans that one step gives to a node.
    pub const SCANS_MAX: usize = 16;

    pub(crate) async fn run(
        self,
        state: &ClusterState,
        shards: &[mpsc::Sender<QueuedScan>],
    ) -> Result<MissingRowsResponse, StepError> {
        if !state.feature_enabled(ClusterFeature::FINALIZED) {
            let why = ClusterFeature::FINALIZED.not_enabled();
            return Err(StepError::Permanent(format!("--missing-rows: {why}")));
        }
        Ok(match self {
            Self::ListStaging => {
                let tables = state.schema.tables();
                let staging = tables.filter(|table| is_staging_name(&table.name));
                let names = staging.map(|one| (one.keyspace.to_string(), one.name.to_string()));
                MissingRowsResponse::Staging(names.collect())
            }
            Self::Partitions(table, literals) => {
                MissingRowsResponse::Partitions(partition_scans(state, table, &literals)?)
            }
            Self::Scan(comparison, mut scans) => {
                let own = Id::from(state.local.host_id.0);
                scans.retain(|(host, _)| *host == own);
                if scans.len() > Self::SCANS_MAX {
                    let why = "the request has too many scans for one node";
                    return Err(StepError::Permanent(why.to_owned()));
                }
                let deadline = Deadline::after(SCAN_TIME);
                let both = scans.into_iter().zip(shards.iter().cycle());
                let scanning =
                    both.map(|((_, scan), shard)| scan_on(shard, comparison, scan, deadline));
                MissingRowsResponse::Scanned(try_join_all(scanning).await?)
            }
        })
    }
}

fn partition_scans(
    state: &ClusterState,
    table: Id,
    literals: &[String],
) -> Result<Vec<RowScan>, StepError> {
    let table = state.schema.table_by_id(TableId(table.uuid()));
    let table = table.ok_or_else(|| StepError::Permanent("the table was dropped".to_owned()))?;
    let mut scans = Vec::new();
    for literal in literals {
        let key = partition_key(&state.schema, table, literal).map_err(StepError::Permanent)?;
        let token = table.token(&key).0;
        scans.push(RowScan {
            first: token,
            last: token,
            key: Some(key.as_bytes().to_vec()),
            resume: None,
        });
    }
    Ok(scans)
}

async fn scan_on(
    shard: &mpsc::Sender<QueuedScan>,
    comparison: RowComparison,
    scan: RowScan,
    deadline: Deadline,
) -> Result<ScanProgress, StepError> {
    let (respond, response) = oneshot::channel();
    let _is_running = shard.send((comparison, scan, deadline, respond)).await;
    let stopping = |_| StepError::Transient("the node is stopping".to_owned());
    response.await.map_err(stopping)
}
