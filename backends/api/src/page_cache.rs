//! Reads of only the page cache, for an engine's snapshots with `ReadOptions::nonblocking`, and
//! reads past it, for its verification.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use platform::Platform;

/// Direct reads begin and end at multiples of this, in the file and in memory.
const ALIGNMENT: usize = 4 << 10;

/// A file whose reads come from the disk, and neither use nor fill the page cache. On a file
/// system that cannot do that, they are ordinary reads.
#[derive(Debug)]
pub struct DirectFile(File);

impl DirectFile {
    /// Opens a file for reading.
    ///
    /// # Errors
    /// Those of [`File::open`].
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        Platform::current().set_direct(&file, true);
        Ok(Self(file))
    }

    /// The length of the file in bytes.
    ///
    /// # Errors
    /// Those of [`File::metadata`].
    pub fn size(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    /// Fills `out`.
    ///
    /// # Errors
    /// [`io::ErrorKind::UnexpectedEof`] beyond the end of the file, or the error of the disk.
    pub fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let start = offset - offset % ALIGNMENT as u64;
        let skipped = usize::try_from(offset - start).map_err(io::Error::other)?;
        let wanted = skipped..skipped + out.len();
        let length = wanted.end.next_multiple_of(ALIGNMENT);
        let mut buffer = vec![0; length + ALIGNMENT];
        let address = buffer.as_ptr().addr();
        let padding = address.next_multiple_of(ALIGNMENT) - address;
        let aligned = buffer.split_at_mut(padding).1.split_at_mut(length).0;
        let read = match self.0.read_at(aligned, start) {
            Ok(read) => read,
            Err(error) => match error.kind() {
                io::ErrorKind::InvalidInput | io::ErrorKind::Interrupted => 0,
                _ => return Err(error),
            },
        };
        if let Some(bytes) = aligned.split_at(read).0.get(wanted) {
            out.copy_from_slice(bytes);
            return Ok(());
        }
        // The file may be too short, or its file system may need another alignment.
        Platform::current().set_direct(&self.0, false);
        self.0.read_exact_at(out, offset)
    }
}

/// Fills `out` from the operating system's page cache.
///
/// # Errors
/// [`io::ErrorKind::WouldBlock`] if a part is not cached or lies beyond the end of the file, or if
/// the system cannot tell what is cached. A blocking read then finds out which it is.
pub fn read_at(file: &File, offset: u64, out: &mut [u8]) -> io::Result<()> {
    Platform::current().read_cached_at(file, offset, out)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Write as _;

    use rustix::fs::{MemfdFlags, memfd_create};

    use super::*;

    #[test]
    fn a_file_in_memory_is_read() {
        let mut file = File::from(memfd_create("test", MemfdFlags::CLOEXEC).unwrap());
        file.write_all(b"abcd").unwrap();
        let mut bytes = [0; 3];
        read_at(&file, 1, &mut bytes).unwrap();
        assert_eq!(&bytes, b"bcd");
    }

    #[test]
    fn a_file_stays_direct_for_reads_of_any_range() {
        let content = Vec::from_iter((0..=250_u8).cycle().take(3 * ALIGNMENT + 17));
        let mut stored = tempfile::NamedTempFile::new().unwrap();
        stored.write_all(&content).unwrap();
        let direct = DirectFile::open(stored.path()).unwrap();
        let is_direct = || {
            let flags = rustix::fs::fcntl_getfl(&direct.0).unwrap();
            flags.contains(rustix::fs::OFlags::DIRECT)
        };
        let was_direct = is_direct();
        for range in [0..0, 0..1, 4095..4097, 5..content.len(), 4096..8192] {
            let mut bytes = vec![0; range.len()];
            direct.read_at(range.start as u64, &mut bytes).unwrap();
            assert_eq!(bytes, content[range]);
        }
        assert_eq!(is_direct(), was_direct);
        let beyond = direct.read_at(content.len() as u64 - 1, &mut [0; 2]);
        assert_eq!(beyond.unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
    }

    #[test]
    fn a_file_system_that_cannot_tell_what_is_cached_is_not_waited_for() {
        let file = File::open("/proc/self/status").unwrap();
        let error = read_at(&file, 0, &mut [0; 4]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
    }
}
