//! Reads of a file that do not wait for the disk, for an engine's
//! snapshots with `ReadOptions::nonblocking`.

use std::fs::File;
use std::io;

/// Fills `out` from the operating system's page cache.
///
/// # Errors
/// [`io::ErrorKind::WouldBlock`] if a part is not cached or lies beyond the end of the file, or if
/// the file system cannot tell what is cached. A blocking read then finds out which it is.
#[cfg(target_os = "linux")]
pub fn read_at(file: &File, offset: u64, out: &mut [u8]) -> io::Result<()> {
    use std::os::unix::fs::FileExt as _;

    use rustix::io::{Errno, ReadWriteFlags, preadv2};

    let length = out.len();
    let read = preadv2(
        file,
        &mut [io::IoSliceMut::new(out)],
        offset,
        ReadWriteFlags::NOWAIT,
    );
    match read {
        Ok(read) if read == length => Ok(()),
        // Only files in memory, as on tmpfs, have seals. `fstatfs` could wait for a file server.
        Err(Errno::OPNOTSUPP | Errno::NOSYS) if rustix::fs::fcntl_get_seals(file).is_ok() => {
            file.read_exact_at(out, offset)
        }
        Ok(_) | Err(Errno::INTR | Errno::OPNOTSUPP | Errno::NOSYS) => {
            Err(io::ErrorKind::WouldBlock.into())
        }
        Err(error) => Err(error.into()),
    }
}

/// Would fill `out` from the page cache, but this operating system cannot tell what is cached.
///
/// # Errors
/// Always [`io::ErrorKind::WouldBlock`].
#[cfg(not(target_os = "linux"))]
pub fn read_at(_file: &File, _offset: u64, _out: &mut [u8]) -> io::Result<()> {
    Err(io::ErrorKind::WouldBlock.into())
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
    fn a_file_system_that_cannot_tell_what_is_cached_is_not_waited_for() {
        let file = File::open("/proc/self/status").unwrap();
        let error = read_at(&file, 0, &mut [0; 4]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
    }
}
