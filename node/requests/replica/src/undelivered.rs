//! The writes that a node keeps for replicas which may lack them, on their way from its coordinator to its archive.

use cql_mutation::Mutation;
use cql_types::WriteTime;
use tokio::sync::mpsc;

/// What one read of the batchlog or of the hints has found.
#[derive(Debug, Default)]
pub struct UndeliveredPage {
    /// Each mutation has the last truncation of its table. A batch is never divided between pages.
    pub writes: Vec<(WriteTime, Mutation)>,
    /// The bytes that were read, including those of the hints that it leaves out.
    pub read_bytes: u64,
}

/// Asks for the pages of a scan, and then `None` or the cause of its failure. Dropping the receiver ends the scan.
pub type UndeliveredScan = mpsc::Sender<Result<Option<UndeliveredPage>, String>>;
