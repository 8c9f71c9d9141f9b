//! This node's part in the commands that list, take and clear snapshots.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use node_env::{Deadline, offload};

use crate::catalog::SavedRange;
use crate::error::StepError;
use crate::manifest::{Content, check_tag};
use crate::service::{BackupService, respond};
use crate::snapshot_step::SnapshotStep;
use crate::usage::{TableUsage, usage};

/// A listing waits no longer for a flush, so that it also works on a full disk.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

impl BackupService {
    /// All tables of all snapshots. Rows of dropped and truncated tables that are still in memtables are flushed first: they will
    /// take that space, and a size of 0 would say that there is nothing to restore.
    ///
    /// # Errors
    /// The node is too busy to measure them.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn list_snapshots(&self) -> Result<Vec<TableUsage>, StepError> {
        let all = self.snapshots.all();
        let kept = all.iter().filter(|one| one.content == Content::Kept);
        let ranges = kept.flat_map(|one| one.catalog.ranges());
        let ranges: Arc<[_]> = ranges.map(SavedRange::stored).collect();
        if !ranges.is_empty() {
            let shards = self.shards.iter();
            let flushes = shards.map(|shard| shard.flush_ranges(Arc::clone(&ranges)));
            // Storage reports a flush that fails.
            let _is_flushed = Deadline::after(FLUSH_TIMEOUT).run(join_all(flushes)).await;
        }
        let snapshots = Arc::clone(&self.snapshots);
        let measure = move || usage(&snapshots);
        Ok(offload(&self.snapshots.env.spawn, "measure snapshots", measure).await?)
    }

    pub(crate) async fn take_snapshot_step(&self, step: SnapshotStep) -> Result<Bytes, StepError> {
        Ok(match step {
            SnapshotStep::Prepare(tag) => {
                check_tag(&tag)?;
                // A cluster without a majority can still be saved.
                let _is_current = self.barrier().await;
                respond(self.snapshots.get(&tag).is_some())
            }
            SnapshotStep::Take(take) => self.take(take, false).await.map(|_| respond(()))?,
            SnapshotStep::List => respond(self.list_snapshots().await?),
            SnapshotStep::Clear(tag, names) => {
                match &tag {
                    Some(tag) => self.cuts.remove(tag),
                    None if names.0.is_empty() => self.cuts.clear(),
                    None => {}
                }
                respond(self.snapshots.clear(tag, names).await?)
            }
        })
    }
}
