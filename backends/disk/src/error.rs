//! Why a call on the simulated disk fails.

use std::io;

const EIO: i32 = 5;

/// Why a call on the simulated disk fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiskError {
    /// The machine is down, or has crashed since the caller began.
    #[error("the simulated machine is down")]
    Down,
    /// A name of the path is missing.
    #[error("no such file or directory")]
    NotFound,
    /// The name is taken.
    #[error("the file exists")]
    Exists,
    /// The call needs a file.
    #[error("it is a directory")]
    IsDirectory,
    /// A rename stays within one directory.
    #[error("the new name is in another directory")]
    OtherDirectory,
    /// The disk has reached its capacity.
    #[error("no space left")]
    Full,
    /// Somebody else holds the lock.
    #[error("the file is locked")]
    Locked,
    /// The bytes cannot be read until they are written again.
    #[error("Input/output error (os error {EIO})")]
    Unreadable,
}

impl From<DiskError> for io::Error {
    fn from(error: DiskError) -> Self {
        let kind = match error {
            DiskError::Unreadable => return Self::from_raw_os_error(EIO),
            DiskError::Down => io::ErrorKind::Other,
            DiskError::NotFound => io::ErrorKind::NotFound,
            DiskError::Exists => io::ErrorKind::AlreadyExists,
            DiskError::IsDirectory => io::ErrorKind::IsADirectory,
            DiskError::OtherDirectory => io::ErrorKind::CrossesDevices,
            DiskError::Full => io::ErrorKind::StorageFull,
            DiskError::Locked => io::ErrorKind::WouldBlock,
        };
        Self::new(kind, error)
    }
}
