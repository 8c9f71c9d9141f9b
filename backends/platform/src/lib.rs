//! The calls that differ between operating systems. No other shipped crate makes them, which `tests/tidy` checks.
//!
//! [`Platform`] has those for which Linux offers more than other Unix systems. The functions beside it work alike on all.

mod cgroup;
#[cfg(target_os = "linux")]
mod linux;
mod sockets;
#[cfg(test)]
mod tests;
mod unix;

use std::fs::File;
use std::io;
use std::num::NonZeroU64;
#[cfg(target_os = "linux")]
use std::sync::LazyLock;

use rustix::io::Errno;

pub use cgroup::cgroup_memory_limit;
pub use sockets::owns_connection;
pub use unix::{ProcessStatus, host_name, process_cpu_time};

/// The value `1` makes a process on Linux use [`Platform::Portable`]. The name does not begin with `MESSINA_`, because a node would
/// take it for an option.
pub const FORCE_PORTABLE_VARIABLE: &str = "FORCE_PORTABLE_PLATFORM";

/// Which calls to use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Platform {
    /// All that Linux offers.
    #[cfg(target_os = "linux")]
    Linux,
    /// Only what other Unix systems have too.
    Portable,
}

#[cfg_attr(
    not(target_os = "linux"),
    expect(unused_variables, reason = "most fallbacks need no arguments")
)]
impl Platform {
    /// The platform of this process, which never changes.
    #[inline]
    #[must_use]
    pub fn current() -> Self {
        #[cfg(target_os = "linux")]
        {
            static IS_FORCED: LazyLock<bool> = LazyLock::new(|| {
                std::env::var_os(FORCE_PORTABLE_VARIABLE).is_some_and(|value| value == "1")
            });
            if !*IS_FORCED {
                return Self::Linux;
            }
        }
        Self::Portable
    }

    /// Fills `out` from the page cache.
    ///
    /// # Errors
    /// [`io::ErrorKind::WouldBlock`] if a part is not cached or lies beyond the end of the file, or if the system cannot tell.
    #[inline]
    pub fn read_cached_at(self, file: &File, offset: u64, out: &mut [u8]) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => linux::read_cached_at(file, offset, out),
            Self::Portable => Err(io::ErrorKind::WouldBlock.into()),
        }
    }

    /// Makes the reads of a file bypass the page cache, or use it again. Where that is not possible, they remain ordinary reads.
    pub fn set_direct(self, file: &File, is_direct: bool) {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => linux::set_direct(file, is_direct),
            Self::Portable => {}
        }
    }

    /// Advises the system to drop the clean pages of a range from the page cache, and to start writing the dirty ones, which stay
    /// cached. It does not wait. Without `bytes`, the range ends where the file does.
    pub fn release_pages(self, file: &File, offset: u64, bytes: Option<NonZeroU64>) {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => linux::release_pages(file, offset, bytes),
            Self::Portable => {}
        }
    }

    /// Advises the system to read a range into the page cache. It does not wait for the data.
    pub fn prefetch_pages(self, file: &File, offset: u64, bytes: NonZeroU64) {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => linux::prefetch_pages(file, offset, bytes),
            Self::Portable => {}
        }
    }

    /// Reserves disk space for a range without writing it, and extends the file to the end of that range.
    ///
    /// # Errors
    /// `EOPNOTSUPP` if the system or the file system cannot, or the error of the disk.
    pub fn preallocate(self, file: &File, offset: u64, bytes: u64) -> Result<(), Errno> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => linux::preallocate(file, offset, bytes),
            // Some systems lack the call, and on macOS rustix's can shorten the file.
            Self::Portable => Err(Errno::OPNOTSUPP),
        }
    }

    /// Makes the calling thread yield to the others.
    ///
    /// # Errors
    /// If the system refuses, or has no priority for a single thread.
    pub fn lower_thread_priority(self) -> io::Result<()> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => linux::lower_thread_priority(),
            // The same call would lower the whole process.
            Self::Portable => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// The bytes of memory that this process may use: the machine's, or on Linux the limit of its cgroup if that is lower.
    #[must_use]
    pub fn usable_memory(self) -> Option<u64> {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => linux::usable_memory(&linux::read_text),
            Self::Portable => unix::physical_memory(),
        }
    }

    /// The resident size and the threads of this process.
    #[must_use]
    pub fn process_status(self) -> ProcessStatus {
        match self {
            #[cfg(target_os = "linux")]
            Self::Linux => linux::process_status(&linux::read_text),
            // `getrusage` has only the peak of the resident size, which would keep the caches small for good.
            Self::Portable => ProcessStatus::default(),
        }
    }
}
