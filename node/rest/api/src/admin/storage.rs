//! The maintenance of this node's data files and attached indexes.

use std::fmt;

use futures_util::future::BoxFuture;
use node_api_types::{CompactionRecord, CompactionStatus, EncryptionStatus};
use serde::Serialize;

use super::error::AdminError;

/// The area that [`AdminApi::storage`](crate::AdminApi::storage) returns.
pub trait StorageApi {
    /// Brings everything that the memtables hold of the target at this moment into the engine.
    ///
    /// The work continues if the future is dropped.
    ///
    /// # Errors
    /// An unknown table, a node that starts, or a flush that failed.
    fn flush(&self, target: Target) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Flushes the target, then merges its data until every key is stored once.
    ///
    /// The work continues if the future is dropped.
    ///
    /// # Errors
    /// An unknown table, a node that starts, or a compaction that failed.
    fn compact(&self, target: Target) -> BoxFuture<'static, Result<(), AdminError>>;

    /// The running compactions, and totals.
    fn compaction_status(&self) -> CompactionStatus;

    /// The latest compactions, newest first.
    fn compaction_history(&self) -> Vec<CompactionRecord>;

    /// Builds attached indexes again from this node's rows, and waits until they are built.
    ///
    /// The work continues if the future is dropped.
    ///
    /// # Errors
    /// An unknown table; [`AdminError::Rejected`] for an unknown or a global index.
    fn rebuild_indexes(&self, wanted: IndexRebuild) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Compares searches of a vector index with a scan of its table.
    ///
    /// # Errors
    /// [`AdminError::Rejected`] if there is no such vector index; [`AdminError::Failed`] if a read fails.
    fn index_recall(
        &self,
        request: RecallRequest,
    ) -> BoxFuture<'static, Result<IndexRecall, AdminError>>;

    /// Resumes or pauses automatic compactions.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: the engine cannot pause them.
    fn set_auto_compaction(&self, is_enabled: bool) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Reads all data files. The verification ends if the future is dropped.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: another one is running. [`AdminError::Failed`] names the damage.
    fn verify(&self) -> BoxFuture<'static, Result<(), AdminError>>;

    /// The status of encryption at rest, from a new scan of the directories.
    ///
    /// # Errors
    /// [`AdminError::Failed`]: a directory cannot be read.
    fn encryption_status(&self) -> BoxFuture<'static, Result<EncryptionStatus, AdminError>>;

    /// Loads the master keys again, and rotates to the first one if it is new.
    ///
    /// The work may continue if the future is dropped.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: the node does not encrypt, or the keys are unfit. [`AdminError::Failed`]: a write has failed.
    fn rotate_master_key(&self) -> BoxFuture<'static, Result<(), AdminError>>;
}

/// The target of a flush or compaction. The names exist, or existed a moment ago.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// Everything on the node.
    Node,
    /// All tables of a keyspace.
    Keyspace(String),
    /// Some tables of a keyspace; never none.
    Tables {
        /// The keyspace that they belong to.
        keyspace: String,
        /// The names of the tables.
        tables: Vec<String>,
    },
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node => f.write_str("the node"),
            Self::Keyspace(keyspace) => write!(f, "keyspace {keyspace}"),
            Self::Tables { keyspace, tables } => write!(f, "{keyspace}.({})", tables.join(", ")),
        }
    }
}

/// Indexes of one table that are to be built again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IndexRebuild {
    /// The keyspace of the table.
    pub keyspace: String,
    /// The indexed table.
    pub table: String,
    /// The names of the indexes.
    pub indexes: Vec<String>,
}

/// A vector index whose recall is to be measured.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecallRequest {
    /// The keyspace of the index.
    pub keyspace: String,
    /// The name of the index.
    pub index: String,
    /// How many stored vectors to search for.
    pub samples: u16,
}

/// The recall of a vector index.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct IndexRecall {
    /// The vectors that were searched for.
    pub samples: usize,
    /// The share of their ten nearest rows that was found; `None` if the table has fewer than two vectors.
    pub recall: Option<f64>,
}
