//! Has all data files verified for as long as the operator waits, and names the tables that their damage affects.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use node_api::AdminError;
use node_cluster::ClusterState;
use node_env::{Deadline, Published};
use node_repair::local_damage;
use node_storage::{Storage, VerifyError};

/// How long the response waits for the compaction that finds out which keys the damage has taken.
const ISOLATION_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_PERIOD: Duration = Duration::from_millis(50);

/// `read_bytes` counts what the engine has read.
pub(crate) async fn verify(
    states: &Published<ClusterState>,
    storage: &Storage,
    read_bytes: Arc<AtomicU64>,
) -> Result<(), AdminError> {
    let verified = storage.verifier().verify_all(read_bytes).await;
    let findings = verified.map_err(|error| {
        let why = error.to_string();
        match error {
            VerifyError::Running => AdminError::Rejected { why },
            VerifyError::Stopped => AdminError::Stopping,
            VerifyError::Engine(_) => AdminError::Failed { why },
        }
    })?;
    if findings.places == 0 {
        return Ok(());
    }
    let tables = affected_tables(states, storage).await;
    let tables = tables.map(|names| format!("; rows of {names} are affected"));
    let why = format!(
        "damaged places in the data files: {}{}; see docs/operations/troubleshooting.md\n{}",
        findings.places,
        tables.unwrap_or_default(),
        findings.lines.join("\n")
    );
    Err(AdminError::Failed { why })
}

async fn affected_tables(states: &Published<ClusterState>, storage: &Storage) -> Option<String> {
    let (repair, deadline) = (storage.for_repair(), Deadline::after(ISOLATION_TIMEOUT));
    // Asking starts that compaction.
    drop(repair.lost_ranges());
    while repair.is_locating_damage() && !deadline.has_passed() {
        tokio::time::sleep(POLL_PERIOD).await;
    }
    local_damage::lost_tables(states, storage)
}
