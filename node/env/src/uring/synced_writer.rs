//! A write and its `fdatasync` in one system call.

use std::io;

use rustix::io::Errno;

#[cfg(target_os = "linux")]
use super::ring::SyncRing;
#[cfg(not(target_os = "linux"))]
use super::unsupported::SyncRing;
use crate::files::{File, FileError, FileOperation};

/// The outcome of [`SyncedWriter::write`].
#[derive(Debug)]
pub enum SyncedWrite {
    /// All bytes are written and durable.
    Durable,
    /// Some of the bytes may be written, and no sync has failed. Write and sync them through the
    /// [`File`], which also gives the error, if there is one.
    Incomplete,
    /// The sync has failed, as [`File::sync_data`] does. Another one might not repeat the error.
    SyncFailed(FileError),
}

/// The ring of a thread that may wait for the disk.
pub struct SyncedWriter(SyncRing);

impl SyncedWriter {
    /// Makes a ring.
    ///
    /// # Errors
    /// The system has no `io_uring` or forbids it, as containers often do.
    pub fn new() -> io::Result<Self> {
        SyncRing::new().map(Self)
    }

    /// Writes `bytes` at `offset`, then syncs the file, and waits for both.
    #[must_use]
    pub fn write(&mut self, file: &dyn File, offset: u64, bytes: &[u8]) -> SyncedWrite {
        let descriptor = file.descriptor();
        let results = descriptor.and_then(|one| self.0.write_and_sync(one, offset, bytes));
        let Some((written, Some(synced))) = results else {
            return SyncedWrite::Incomplete;
        };
        // A failed or short write cancels the sync.
        let is_skipped = [Errno::CANCELED, Errno::INTR]
            .iter()
            .any(|errno| errno.raw_os_error() == -synced);
        if synced < 0 && !is_skipped {
            let error = io::Error::from_raw_os_error(-synced);
            SyncedWrite::SyncFailed(FileError::os(FileOperation::Sync, file.path(), &error))
        } else if synced == 0 && usize::try_from(written) == Ok(bytes.len()) {
            SyncedWrite::Durable
        } else {
            SyncedWrite::Incomplete
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::os::fd::AsRawFd as _;
    use std::path::Path;

    use rustix::fs::{MemfdFlags, memfd_create};

    use super::*;
    use crate::files::{Access, Files as _, RealFiles, SyncPoint, read_all};

    #[test]
    fn it_tells_a_failed_write_from_a_failed_sync() {
        let mut writer = match SyncedWriter::new() {
            Ok(writer) => writer,
            Err(error) => return eprintln!("skipped, since there is no io_uring: {error}"),
        };
        let memory = memfd_create("test", MemfdFlags::CLOEXEC).unwrap();
        let path = format!("/proc/self/fd/{}", memory.as_raw_fd());
        let open = |path: &str, access| RealFiles.open(Path::new(path), access).unwrap();
        let written = writer.write(&*open(&path, Access::Read), 0, b"lost");
        assert!(matches!(written, SyncedWrite::Incomplete), "{written:?}");
        let file = open(&path, Access::ReadWrite);
        let written = writer.write(&*file, 1, b"kept");
        assert!(matches!(written, SyncedWrite::Durable), "{written:?}");
        assert_eq!(read_all(&*file, 100).unwrap(), b"\0kept");
        // It takes writes, and cannot be synced.
        let null = open("/dev/null", Access::ReadWrite);
        let SyncedWrite::SyncFailed(error) = writer.write(&*null, 0, b"lost") else {
            panic!("the failed sync was not reported");
        };
        let expected = null.sync_data(SyncPoint("test")).unwrap_err();
        assert_eq!(error.to_string(), expected.to_string());
    }
}
