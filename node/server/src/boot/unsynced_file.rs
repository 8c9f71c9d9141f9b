//! The file `UNSYNCED`: that a run acknowledges writes before it syncs them, and has not stopped cleanly.
//!
//! A replay cannot tell: a power loss may take every frame that was written since the last flush.

use std::path::Path;
use std::sync::Arc;

use node_env::{FileError, Files, SyncPoint};
use node_storage::{StorageOptions, SyncMode};

const FILE: &str = "UNSYNCED";
const SYNC: SyncPoint = SyncPoint("unsynced.file");

/// Tells the next start whether this run may have lost writes.
#[derive(Clone)]
pub struct UnsyncedFile {
    files: Arc<dyn Files>,
    path: Arc<Path>,
    exists: bool,
    /// An earlier run has left it.
    pub(super) was_found: bool,
}

impl UnsyncedFile {
    /// Creates it in periodic mode. Blocks.
    pub(super) fn open(
        files: &Arc<dyn Files>,
        options: &StorageOptions,
    ) -> Result<Self, FileError> {
        let path = options.directory.join(FILE);
        let (was_found, is_periodic) = (
            files.entry(&path)?.is_some(),
            options.log.sync != SyncMode::Batch,
        );
        if is_periodic {
            if !was_found {
                files.create(&path, 0, SYNC)?;
            }
            files.sync_dir(&options.directory, SYNC)?;
        }
        Ok(Self {
            files: Arc::clone(files),
            path: path.into(),
            exists: was_found || is_periodic,
            was_found,
        })
    }

    /// Removes it once the commit logs of the shards are closed. If it stays or returns, views are checked needlessly. Blocks.
    pub fn remove(&self) {
        if self.exists
            && let Err(error) = self.files.remove(&self.path)
        {
            tracing::warn!(%error, "failed to remove the file {FILE}; the next start will check all views");
        }
    }
}
