//! The file `UNSYNCED`: that a run acknowledges writes before it syncs them, and has not stopped cleanly.
//!
//! A replay cannot tell: a power loss may take every frame that was written since the last flush.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use node_env::{FileError, Files, SyncPoint};
use node_storage::{StorageOptions, SyncMode};

use crate::LOGGER;

const FILE: &str = "UNSYNCED";
const SYNC: SyncPoint = SyncPoint("unsynced.file");

/// Tells the next start whether this run may have lost writes.
#[derive(Clone)]
pub struct UnsyncedFile {
    files: Arc<dyn Files>,
    path: Arc<Path>,
    exists: bool,
    /// An earlier run has left it, and the checks for that are not durable yet.
    awaits_checks: Arc<AtomicBool>,
    /// A commit log of this run has ended without its last sync.
    is_kept: Arc<AtomicBool>,
}

impl UnsyncedFile {
    /// Creates it in periodic mode. Blocks.
    pub fn open(files: &Arc<dyn Files>, options: &StorageOptions) -> Result<Self, FileError> {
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
            awaits_checks: Arc::new(was_found.into()),
            is_kept: Arc::default(),
        })
    }

    /// Whether an earlier run has left the file, and the checks for that are not durable yet.
    pub fn awaits_checks(&self) -> bool {
        self.awaits_checks.load(Ordering::Acquire)
    }

    pub(crate) fn checks_are_recorded(&self) {
        self.awaits_checks.store(false, Ordering::Release);
    }

    /// Keeps the file for the next start, because a commit log has ended without its last sync.
    pub fn keep(&self) {
        self.is_kept.store(true, Ordering::Release);
    }

    /// Removes it once the commit logs of the shards are closed. If it stays or returns, views are checked needlessly. Blocks.
    pub fn remove(&self) {
        if self.exists
            && !self.awaits_checks()
            && !self.is_kept.load(Ordering::Acquire)
            && let Err(error) = self.files.remove(&self.path)
        {
            tracing::warn!(target: LOGGER, %error, "failed to remove the file {FILE}; the next start will check all views");
        }
    }
}
