//! Archives again the hints and batchlog entries that a base backup needs, because its snapshots may lack their writes.

use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::WriteTime;
use node_cluster::HexId;
use node_env::Deadline;
use node_replica::UndeliveredScan;
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::handle::{Archive, Shared};

/// So many bytes are uploaded before more are read, so that they never fill the spool.
const ROUND_BYTES: usize = 4 << 20;

const UPLOAD_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns whether the location has the writes, or a gap in their place.
async fn upload(shared: &Shared, timeline: HexId, writes: Vec<(WriteTime, Mutation)>) -> bool {
    let (deadline, spool) = (Deadline::after(UPLOAD_TIMEOUT), &shared.spool);
    let (mut writes, mut now) = (Some(writes), i64::MAX);
    while !deadline.has_passed() {
        // The first backup of a timeline may come before its chain.
        if spool.current.timeline() == Some(timeline) {
            if let Some(writes) = writes.take() {
                *shared.undelivered.lock() = writes;
                now = shared.now();
                shared.progress.lock().wanted_until = Some(now);
            }
            // The chain is ahead of a clock that has gone back, even before it has taken these writes.
            let is_taken = shared.undelivered.lock().is_empty();
            if is_taken && spool.uploaded_until().is_some_and(|until| until > now) {
                return true;
            }
            shared.woken.notify_one();
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}

/// Adds the writes of a scan to a timeline, with the present time. Returns whether they were uploaded in time.
/// `pace` gets the bytes of each read, and returns the pause after it.
///
/// # Errors
/// Why the hints or the batchlog cannot be read.
///
/// # Cancel safety
/// Safe, and it can be repeated.
pub async fn archive_undelivered(
    archive: &Archive,
    timeline: HexId,
    scans: &mpsc::Sender<UndeliveredScan>,
    pace: impl Fn(u64) -> Duration,
) -> Result<bool, String> {
    let (scan, mut pages): (UndeliveredScan, _) = mpsc::channel(1);
    let stopping = || "the node is stopping".to_owned();
    scans.send(scan).await.map_err(|_| stopping())?;
    let (mut writes, mut bytes) = (Vec::new(), 0);
    while let Some(page) = pages.recv().await.ok_or_else(stopping)?? {
        for (truncation, mutation) in page.writes {
            bytes += size_of::<Mutation>() + mutation.encoded_len();
            writes.push((truncation, mutation));
        }
        if bytes >= ROUND_BYTES {
            bytes = 0;
            if !upload(&archive.0, timeline, std::mem::take(&mut writes)).await {
                return Ok(false);
            }
        }
        sleep(pace(page.read_bytes)).await;
    }
    Ok(writes.is_empty() || upload(&archive.0, timeline, writes).await)
}
