//! A file that holds disk space and nothing else. It is never synced: a start takes it as it finds it.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use node_env::files::Access;
use node_env::{File, FileError, FileErrorKind, Files, SyncPoint};

/// An empty file has nothing to sync.
const SYNC_RESERVE: SyncPoint = SyncPoint("reserve.file");

/// The space that a borrower has asked for stays free for so long: it may not have written yet.
const LOAN_TIME: Duration = Duration::from_secs(5);

/// The floor is this part of a reserve. Compactions never count on twice as much.
const FLOOR_SHARE: u64 = 32;
const FLOOR_BYTES_MAX: u64 = 1 << 20;

/// Whether a loan may take the last part of the reserve.
#[derive(Clone, Copy)]
pub(super) enum Floor {
    Kept,
    Lent,
}

pub(super) struct ReserveFile {
    pub(super) directory: PathBuf,
    path: PathBuf,
    held_bytes: u64,
    /// Its size while nothing is lent.
    pub(super) wanted_bytes: u64,
    /// On the monotonic clock.
    lent_until: Duration,
    /// The most free space that a borrower counts on until then.
    promised_bytes: u64,
    /// It could not grow although the file system shows free space, as under a quota.
    is_over_quota: bool,
    has_warned: bool,
    is_free_space_unknown: bool,
}

impl ReserveFile {
    pub(super) fn new(directory: &Path, name: &str) -> Self {
        Self {
            directory: directory.to_owned(),
            path: directory.join(name),
            held_bytes: 0,
            wanted_bytes: 0,
            lent_until: Duration::ZERO,
            promised_bytes: 0,
            is_over_quota: false,
            has_warned: false,
            is_free_space_unknown: false,
        }
    }

    /// Takes the file as it is: an earlier run has made it, and an operator may have deleted it.
    pub(super) fn find(&mut self, files: &dyn Files) {
        if let Ok(found) = files.entry(&self.path) {
            self.held_bytes = found.map_or(0, |file| file.len);
            self.wanted_bytes = self.wanted_bytes.max(self.held_bytes);
        }
        let error = files.available_space(&self.directory).err();
        let was_unknown = std::mem::replace(&mut self.is_free_space_unknown, error.is_some());
        if let Some(error) = error.filter(|_| !was_unknown) {
            tracing::warn!(%error, "failed to read the free disk space; the node cannot keep its reserve, and uses short commit log segments");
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

    /// The free space that a writer can count on: none if the file system does not tell.
    pub(super) fn known_free_bytes(&self, files: &dyn Files) -> u64 {
        self.free_bytes(files).unwrap_or(0)
    }

    /// Shrinks until so many bytes are free; whether they are.
    pub(super) fn lend(
        &mut self,
        files: &dyn Files,
        bytes: u64,
        floor: Floor,
        now: Duration,
    ) -> bool {
        let missing_bytes = bytes.saturating_sub(self.known_free_bytes(files));
        let floor_bytes = match floor {
            Floor::Kept => (self.wanted_bytes / FLOOR_SHARE).min(FLOOR_BYTES_MAX),
            Floor::Lent => 0,
        };
        let lendable_bytes = self.held_bytes.saturating_sub(floor_bytes);
        self.promised_bytes = self.promised_bytes(now).max(bytes);
        if missing_bytes > 0 {
            self.lent_until = now + LOAN_TIME;
            self.resize(files, self.held_bytes - missing_bytes.min(lendable_bytes));
        }
        missing_bytes <= lendable_bytes
    }

    /// The free space that its borrowers count on.
    pub(super) fn promised_bytes(&self, now: Duration) -> u64 {
        if now < self.lent_until {
            self.promised_bytes
        } else {
            0
        }
    }

    /// Approaches its wanted size, as far as that leaves `kept_bytes` free, and what borrowers count on.
    pub(super) fn refill(&mut self, files: &dyn Files, kept_bytes: u64, now: Duration) {
        // Under a quota, the file system does not tell how much would be left for the borrowers.
        self.is_over_quota &= now < self.lent_until;
        let kept_bytes = kept_bytes.max(self.promised_bytes(now));
        self.take_back(files, u64::MAX, kept_bytes);
    }

    /// Grows by at most `bytes` towards its wanted size, as far as that leaves `kept_bytes` free.
    pub(super) fn take_back(&mut self, files: &dyn Files, bytes: u64, kept_bytes: u64) {
        let spare_bytes = self.known_free_bytes(files).saturating_sub(kept_bytes);
        let most_bytes = self.held_bytes + bytes.min(spare_bytes);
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
            Err(error) if error.is_full() => {
                // If the space is gone, another writer was quicker.
                let growth_bytes = bytes.saturating_sub(self.held_bytes);
                self.is_over_quota |= self.known_free_bytes(files) >= growth_bytes;
            }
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

#[cfg(test)]
mod tests {
    use node_env::files::SimFiles;

    use super::*;

    #[test]
    fn unknown_free_space_counts_as_none() {
        let files = SimFiles::new();
        let mut reserve = ReserveFile::new(Path::new("/"), "reserve");
        reserve.wanted_bytes = 1_000;
        reserve.refill(&files, 0, Duration::ZERO);
        reserve.directory = "/missing".into();
        assert_eq!(reserve.known_free_bytes(&files), 0);
        assert!(reserve.lend(&files, 400, Floor::Kept, Duration::ZERO));
        assert_eq!(reserve.held_bytes(), 600);
    }

    /// A reserve of 1,000 bytes on a disk without free space.
    fn on_full_disk() -> (SimFiles, ReserveFile) {
        let files = SimFiles::new();
        let mut reserve = ReserveFile::new(Path::new("/"), "reserve");
        reserve.wanted_bytes = 1_000;
        reserve.refill(&files, 0, Duration::ZERO);
        files.set_quota(Some(files.used()));
        (files, reserve)
    }

    #[test]
    fn a_loan_keeps_only_its_own_space_out_of_the_reserve() {
        let (files, mut reserve) = on_full_disk();
        for bytes in [400, 100] {
            assert!(reserve.lend(&files, bytes, Floor::Kept, Duration::ZERO));
        }
        reserve.refill(&files, 0, Duration::ZERO);
        assert_eq!(reserve.held_bytes(), 600);
        files.set_quota(Some(files.used() + 400 + 300));
        reserve.refill(&files, 0, Duration::ZERO);
        assert_eq!(reserve.held_bytes(), 900);
        reserve.refill(&files, 0, LOAN_TIME);
        assert_eq!(reserve.held_bytes(), 1_000);
    }

    #[test]
    fn a_loan_under_a_quota_is_not_taken_back_early() {
        let (files, mut reserve) = on_full_disk();
        files.set_quota(None);
        reserve.is_over_quota = true;
        assert!(reserve.lend(&files, 400, Floor::Kept, Duration::ZERO));
        reserve.refill(&files, 0, Duration::ZERO);
        assert_eq!(reserve.held_bytes(), 600);
        reserve.refill(&files, 0, LOAN_TIME);
        assert_eq!(reserve.held_bytes(), 1_000);
    }

    #[test]
    fn space_that_another_writer_took_first_is_no_sign_of_a_quota() {
        let (files, mut reserve) = on_full_disk();
        files.set_quota(Some(files.used() + 100));
        reserve.resize(&files, 1_200);
        assert_eq!(reserve.held_bytes(), 1_000);
        assert_eq!(reserve.free_bytes(&files), Some(100));
    }
}
