//! The step that finds out whether nodes can use a location, before it gets a schedule. Field names are wire format.

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use crate::error::StepError;

/// Takes the step with the credentials and keys of a node. It returns whether another cluster or schedule has used the location.
pub type LocationChecker =
    Box<dyn Fn(LocationCheck) -> BoxFuture<'static, Result<bool, StepError>> + Send + Sync>;

/// A node's part in the check of a location.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LocationCheck {
    /// An S3 URL, or a directory that all nodes share.
    pub url: String,
    /// The S3 server.
    pub endpoint: Option<String>,
    /// Whether requests go to `BUCKET.HOST`.
    pub is_virtual_hosted: bool,
    /// The S3 region.
    pub region: Option<String>,
    /// The number that names the test files of this check.
    pub unique: u64,
    /// What the node does.
    pub phase: CheckPhase,
}

/// The phases of a check, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CheckPhase {
    /// One node creates the location, and writes a file.
    Begin,
    /// Each node reads that file, and writes, lists and deletes one of its own.
    Access,
    /// The first node deletes its file.
    End,
}
