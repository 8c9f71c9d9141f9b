//! The snapshots of scheduled backups on one node. Each node clears its own, so none stays on a node that was down.

use std::time::Duration;

use node_backup_format::BackupId;
use node_cluster::backups::BackupJob;
use node_snapshot::{Names, StepError, Take};
use tokio::time::sleep;

use crate::context::Node;
use crate::order::Report;

/// It begins as the tags of commands do, so a node with a key exports no such snapshot in the clear.
pub(crate) const PREFIX: &str = "backup-scheduled-";

/// For so long a backup can run.
const TTL_SECONDS: u32 = 7 * 24 * 3_600;

const CLEARING_INTERVAL: Duration = Duration::from_secs(2);

/// The tags ascend with the time of the leader's claim, and then with its attempts.
pub(crate) fn tag_of(backup: BackupId, claimed_at: i64, attempt: u32) -> String {
    format!("{PREFIX}{backup}-{claimed_at:016x}-{attempt:02}")
}

async fn clear(node: &Node, tag: String) -> Result<(), StepError> {
    let cleared = node.service.snapshots.clear(Some(tag), Names::default());
    cleared.await.map(drop)
}

/// Takes a snapshot in place of those of earlier attempts.
pub(crate) async fn take(node: &Node, tag: &str) -> Result<Report, StepError> {
    let (service, clock) = (&node.service, &node.env.clock);
    let began_at = clock.request_time().0;
    for earlier in service.snapshots.tags_with_prefix(PREFIX) {
        if earlier.as_str() < tag {
            clear(node, earlier).await?;
        }
    }
    service.barrier().await?;
    let take = Take {
        tag: tag.to_owned(),
        names: Names::default(),
        ttl: TTL_SECONDS,
        skip_flush: false,
    };
    // The node may have taken it before a restart. The leader finds the tables that it lacks.
    let manifest = Box::pin(service.take_unchanged(take)).await?;
    let ended_at = clock.request_time().max(clock.newest_time()).0;
    Ok(Report::Snapshot(
        began_at.min(manifest.created_at),
        ended_at,
    ))
}

fn is_in_use(node: &Node, tag: &str) -> bool {
    let run = node.backup_state().and_then(|state| state.run);
    let backup = run.filter(|run| run.job == BackupJob::Backup);
    let id = backup.and_then(|run| run.backup_id);
    id.is_some_and(|id| tag.starts_with(&format!("{PREFIX}{id}-")))
}

/// Clears the snapshots of the backups that have ended. Never ends.
pub(crate) async fn clear_unused(node: &Node) {
    loop {
        sleep(CLEARING_INTERVAL).await;
        for tag in node.service.snapshots.tags_with_prefix(PREFIX) {
            // After a power loss, the node may have a snapshot of a job that it has yet to apply again.
            if is_in_use(node, &tag) || node.service.barrier().await.is_err() {
                continue;
            }
            if !is_in_use(node, &tag)
                && let Err(error) = clear(node, tag).await
            {
                tracing::warn!(%error, "failed to clear the snapshot of a backup; retrying");
                sleep(30 * CLEARING_INTERVAL).await;
            }
        }
    }
}
