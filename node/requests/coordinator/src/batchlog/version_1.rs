//! Moves the entries of format 1 to the current format, once all nodes understand that.

use node_replica::batchlog_entry::{self, VERSION, VERSION_1};
use node_replica::truncation::{request_truncation, tables_of};
use system_tables::system::batchlog_v2;
use system_tables::types::BatchStage;

use super::entry::mutations_of;
use super::manager::BatchlogManager;
use super::replay::{ALL_PARTITIONS, entries_in, is_replicated};
use crate::system_tables::ReplayError;

/// Returns whether it is done. An entry keeps its time, and goes to the second stage, which no clean-up passes.
pub(super) async fn migrate(batchlog: &BatchlogManager) -> bool {
    if request_truncation(&batchlog.local.state(), []).is_none() {
        return false;
    }
    let moved = move_entries(batchlog).await;
    match &moved {
        Ok(0) => {}
        Ok(entries) => tracing::info!(entries, "migrated the batchlog to version 2"),
        Err(error) => {
            tracing::warn!(%error, "failed to migrate the batchlog to version 2; retrying in the next round")
        }
    }
    moved.is_ok()
}

async fn move_entries(batchlog: &BatchlogManager) -> Result<u64, ReplayError> {
    let mut pages = batchlog
        .tables
        .pages(&batchlog_v2::TABLE, entries_in(ALL_PARTITIONS));
    let mut moved = 0;
    while let Some(partitions) = pages.next(batchlog_v2::scan).await? {
        let partitions = partitions?.into_iter();
        for entries in partitions.filter(|entries| entries.key.version == VERSION_1) {
            for row in &entries.rows {
                // A batch of this node alone is replayed from where it is, by whoever holds back its tombstones.
                let batch = mutations_of(&batchlog.local, &entries.key, row).await;
                let Some((state, mutations)) =
                    batch.filter(|(state, mutations)| is_replicated(state, mutations))
                else {
                    continue;
                };
                let key = batchlog_v2::Key {
                    version: VERSION,
                    stage: BatchStage::FailedReplay,
                    ..entries.key
                };
                let truncation = state.last_truncation(tables_of(&mutations));
                let entry = batchlog_v2::Row {
                    data: batchlog_entry::encode(truncation, &mutations),
                    ..*row
                };
                // One after the other, since they may lie in two logs.
                batchlog
                    .tables
                    .write([batchlog_v2::insert(
                        &key,
                        &entry,
                        batchlog.clock.write_time(),
                    )])
                    .await?;
                batchlog.remove_entry(&entries.key, row).await?;
                moved += 1;
            }
        }
    }
    Ok(moved)
}
