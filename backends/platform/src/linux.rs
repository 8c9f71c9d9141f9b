//! The calls and files that only Linux has.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use rustix::fs::{
    Advice, FallocateFlags, OFlags, fadvise, fallocate, fcntl_get_seals, fcntl_setfl,
};
use rustix::io::{Errno, ReadWriteFlags, preadv2};

use crate::cgroup::cgroup_memory_limit;
use crate::unix::{ProcessStatus, physical_memory};

#[inline]
pub(crate) fn read_cached_at(file: &File, offset: u64, out: &mut [u8]) -> io::Result<()> {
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
        Err(Errno::OPNOTSUPP | Errno::NOSYS) if fcntl_get_seals(file).is_ok() => {
            file.read_exact_at(out, offset)
        }
        Ok(_) | Err(Errno::INTR | Errno::OPNOTSUPP | Errno::NOSYS) => {
            Err(io::ErrorKind::WouldBlock.into())
        }
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn set_direct(file: &File, is_direct: bool) {
    let mut flags = OFlags::empty();
    flags.set(OFlags::DIRECT, is_direct);
    // A file system without direct reads refuses the flag.
    let _ = fcntl_setfl(file, flags);
}

pub(crate) fn release_pages(file: &File, offset: u64, bytes: Option<NonZeroU64>) {
    // This is only advice, and a sync reports a failed write.
    let _ = fadvise(file, offset, bytes, Advice::DontNeed);
}

pub(crate) fn prefetch_pages(file: &File, offset: u64, bytes: NonZeroU64) {
    // This is only advice, and the read that follows reports a fault of the disk.
    let _ = fadvise(file, offset, Some(bytes), Advice::WillNeed);
}

pub(crate) fn preallocate(file: &File, offset: u64, bytes: u64) -> Result<(), Errno> {
    fallocate(file, FallocateFlags::empty(), offset, bytes)
}

/// Unlike POSIX, Linux keeps a nice value for each thread.
pub(crate) fn lower_thread_priority() -> io::Result<()> {
    rustix::process::setpriority_process(None, 10).map_err(io::Error::from)
}

pub(crate) fn read_text(path: &Path) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

pub(crate) fn usable_memory(read: &dyn Fn(&Path) -> Option<String>) -> Option<u64> {
    // The file comes first, because LXC puts the memory of a container there.
    let meminfo = read(Path::new("/proc/meminfo")).unwrap_or_default();
    let total = bytes(&meminfo, "MemTotal:").or_else(physical_memory);
    total.into_iter().chain(cgroup_memory_limit(read)).min()
}

pub(crate) fn process_status(read: &dyn Fn(&Path) -> Option<String>) -> ProcessStatus {
    let status = read(Path::new("/proc/self/status")).unwrap_or_default();
    ProcessStatus {
        resident_bytes: bytes(&status, "VmRSS:"),
        threads: field(&status, "Threads:"),
    }
}

/// A field that is given in KiB.
fn bytes(text: &str, name: &str) -> Option<u64> {
    field(text, name).map(|kib| kib.saturating_mul(1_024))
}

/// The number after a name at the beginning of a line.
fn field(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smaller_of_machine_and_group_counts() {
        let with_limit = |limit: &str| {
            usable_memory(&|path| match path.to_str()? {
                "/proc/meminfo" => Some("MemTotal:        4 kB\nMemFree:  1 kB\n".to_owned()),
                "/sys/fs/cgroup/memory.max" => Some(limit.to_owned()),
                _ => None,
            })
        };
        assert_eq!(with_limit("max"), Some(4_096));
        assert_eq!(with_limit("5000"), Some(4_096));
        assert_eq!(with_limit("512"), Some(512));
    }

    #[test]
    fn the_memory_is_known_without_any_file() {
        assert_eq!(usable_memory(&|_| None), Some(physical_memory().unwrap()));
    }

    #[test]
    fn the_status_has_the_resident_size_and_the_threads() {
        let text = "Name:\tmessina\nVmRSS:\t   61440 kB\nThreads:\t9\n";
        let status = process_status(&|_| Some(text.to_owned()));
        assert_eq!(status.resident_bytes, Some(62_914_560));
        assert_eq!(status.threads, Some(9));
        assert_eq!(process_status(&|_| None), ProcessStatus::default());
    }
}
