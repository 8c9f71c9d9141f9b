//! A file that holds disk space and nothing else. It is never synced: a start takes it as it finds it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use node_env::files::Access;
use node_env::{File, FileError, FileErrorKind, Files, SyncPoint};

/// An empty file has nothing to sync.
const SYNC_RESERVE: SyncPoint = SyncPoint("reserve.file");

/// What was lent is not taken back sooner: its borrower may not have written yet.
const LOAN_TIME: Duration = Duration::from_secs(5);

pub(super) struct ReserveFile {
    pub(super) directory: PathBuf,
    path: PathBuf,
    held_bytes: u64,
    /// Its size while nothing is lent.
    pub(super) wanted_bytes: u64,
    /// On the monotonic clock.
    lent_until: Duration,
    /// It could not grow although the file system shows free space, as under a quota.
    is_over_quota: bool,
    has_warned: bool,
}

impl ReserveFile {
    pub(super) fn new(directory: &Path, name: &str) -> Self {
        Self {
            directory: directory.to_owned(),
            path: directory.join(name),
            held_bytes: 0,
            wanted_bytes: 0,
            lent_until: Duration::ZERO,
            is_over_quota: false,
            has_warned: false,
        }
    }

    /// Takes the file as it is: an earlier run has made it, and an operator may have deleted it.
    pub(super) fn find(&mut self, files: &dyn Files) {
        if let Ok(found) = files.entry(&self.path) {
            self.held_bytes = found.map_or(0, |file| file.len);
            self.wanted_bytes = self.wanted_bytes.max(self.held_bytes);
        }
    }

    pub(super) const fn held_bytes(&self) -> u64 {
        self.held_bytes
    }

    /// The free space beside it; `None` if the file system does not tell.
    pub(super) fn free_bytes(&self, files: &dyn Files) -> Option<u64> {
        if self.is_over_quota {
            return Some(0);
        }
        files.available_space(&self.directory).ok()
    }

    /// Shrinks until so many bytes are free; whether they are.
    pub(super) fn lend(&mut self, files: &dyn Files, bytes: u64, now: Duration) -> bool {
        let free_bytes = self.free_bytes(files).unwrap_or(u64::MAX);
        let missing_bytes = bytes.saturating_sub(free_bytes);
        let is_enough = missing_bytes <= self.held_bytes;
        if missing_bytes > 0 {
            self.lent_until = now + LOAN_TIME;
            self.resize(files, self.held_bytes.saturating_sub(missing_bytes));
        }
        is_enough
    }

    /// Approaches its wanted size, as far as that leaves `kept_bytes` free.
    pub(super) fn refill(&mut self, files: &dyn Files, kept_bytes: u64, now: Duration) {
        if now < self.lent_until {
            return;
        }
        self.is_over_quota = false;
        let free_bytes = self.free_bytes(files).unwrap_or(0);
        let most_bytes = self.held_bytes + free_bytes.saturating_sub(kept_bytes);
        self.resize(files, self.wanted_bytes.min(most_bytes));
    }

    fn resize(&mut self, files: &dyn Files, bytes: u64) {
        if bytes == self.held_bytes {
            return;
        }
        let resized = self.open(files).and_then(|file| {
            if bytes < self.held_bytes {
                return file.set_len(bytes);
            }
            // A failed allocation may keep a part.
            file.allocate(bytes)
                .inspect_err(|_| drop(file.set_len(self.held_bytes)))
        });
        match resized {
            Ok(()) => self.held_bytes = bytes,
            Err(error) if error.is_full() => self.is_over_quota = true,
            // The space that it lacks is then kept free instead.
            Err(error) if !std::mem::replace(&mut self.has_warned, true) => {
                tracing::warn!(%error, "failed to resize the disk reserve; other programs can take its space");
            }
            Err(_) => {}
        }
    }

    fn open(&self, files: &dyn Files) -> Result<Arc<dyn File>, FileError> {
        match files.open(&self.path, Access::ReadWrite) {
            Err(error) if error.kind == FileErrorKind::NotFound => {
                files.create(&self.path, 0, SYNC_RESERVE)
            }
            opened => opened,
        }
    }
}
