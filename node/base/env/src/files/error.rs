//! File errors: which call, which path, what to do.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use rustix::io::Errno;

/// The call that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileOperation {
    /// `create`
    Create,
    /// `open`
    Open,
    /// `write_at`
    Write,
    /// `read_at`, `len`
    Read,
    /// `sync_data`, `sync_dir`
    Sync,
    /// `set_len`
    Resize,
    /// `rename`
    Rename,
    /// `remove`, `remove_dir_all`
    Remove,
    /// `list`, `entry`
    List,
    /// `create_dir_all`
    CreateDirectory,
    /// `available_space`
    FreeSpace,
    /// `lock`
    Lock,
}

impl fmt::Display for FileOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Create => "create",
            Self::Open => "open",
            Self::Write => "write to",
            Self::Read => "read from",
            Self::Sync => "sync",
            Self::Resize => "resize",
            Self::Rename => "rename",
            Self::Remove => "remove",
            Self::List => "list",
            Self::CreateDirectory => "create the directory",
            Self::FreeSpace => "get the free space of",
            Self::Lock => "lock",
        })
    }
}

/// The kinds of failure that a caller can decide on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileErrorKind {
    /// No such file or directory.
    NotFound,
    /// The name is taken.
    Exists,
    /// No space left, or over quota: free some, then go on.
    Full,
    /// The process or the machine is out of file descriptors.
    TooManyOpen,
    /// Not allowed: wrong owner or mode.
    Denied,
    /// Somebody else holds the lock.
    Locked,
    /// More bytes than the caller was prepared for.
    TooLarge,
    /// The call cannot do that, here or at all.
    Unsupported,
    /// The simulated machine is down: every call fails until it is started again.
    Down,
    /// The device failed, or anything else.
    Device,
}

impl FileErrorKind {
    /// What the operator can do about it, as a suffix of the message.
    fn hint(self) -> &'static str {
        match self {
            Self::Full => "; free some space on this file system",
            Self::TooManyOpen => "; raise the limit of open files (ulimit -n, LimitNOFILE)",
            Self::Denied => "; check its owner and mode",
            Self::Locked => "; another process uses this directory",
            Self::NotFound
            | Self::Exists
            | Self::TooLarge
            | Self::Unsupported
            | Self::Down
            | Self::Device => "",
        }
    }
}

/// A failed call on [`super::Files`] or [`super::File`]; cheap to clone, so that all waiters can be told.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot {operation} {}: {text}{}", .path.display(), .kind.hint())]
pub struct FileError {
    /// The file operation that failed.
    pub operation: FileOperation,
    /// On which path.
    pub path: PathBuf,
    /// The kind, for decisions.
    pub kind: FileErrorKind,
    /// The operating system's words.
    pub text: String,
}

impl FileError {
    /// An error in the operating system's words.
    pub(crate) fn os(operation: FileOperation, path: &Path, error: &io::Error) -> Self {
        let kind = match error.kind() {
            io::ErrorKind::NotFound => FileErrorKind::NotFound,
            io::ErrorKind::AlreadyExists => FileErrorKind::Exists,
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => FileErrorKind::Full,
            io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => {
                FileErrorKind::Denied
            }
            io::ErrorKind::Unsupported | io::ErrorKind::CrossesDevices => {
                FileErrorKind::Unsupported
            }
            _ if matches!(
                Errno::from_io_error(error),
                Some(Errno::MFILE | Errno::NFILE)
            ) =>
            {
                FileErrorKind::TooManyOpen
            }
            _ => FileErrorKind::Device,
        };
        Self {
            operation,
            path: path.to_path_buf(),
            kind,
            text: error.to_string(),
        }
    }

    /// An error in our own words.
    pub(crate) fn plain(
        operation: FileOperation,
        path: &Path,
        kind: FileErrorKind,
        text: impl Into<String>,
    ) -> Self {
        Self {
            operation,
            path: path.to_path_buf(),
            kind,
            text: text.into(),
        }
    }

    /// Whether freeing space would fix it.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.kind == FileErrorKind::Full
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_descriptors_is_no_lack_of_space() {
        let error = FileError::os(
            FileOperation::Create,
            Path::new("a.log"),
            &Errno::MFILE.into(),
        );
        assert!(!error.is_full());
        assert!(
            error.to_string().contains("raise the limit of open files"),
            "{error}"
        );
    }
}
