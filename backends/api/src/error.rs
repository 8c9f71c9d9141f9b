//! Engine errors, in the caller's terms.

use std::io;
use std::path::PathBuf;

use rustix::io::Errno;

/// The operation that [`Error::wrong_key`] names. A new variant would break the engines that match all.
const DECRYPT: &str = "decrypt stored data";

/// Why a call of the engine failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The operating system refused; when it is a full disk, [`Error::is_no_space`] holds.
    #[error("could not {doing}: {source}{}", self.io_hint())]
    Io {
        /// The operation that failed, such as "install an ingest".
        doing: &'static str,
        /// The operating system's error.
        source: io::Error,
    },
    /// Stored bytes are damaged: restore them from another replica or a backup.
    #[error("stored data is damaged: {what}; restore it from a replica or a backup")]
    Corrupt {
        /// Which file or key, and how it shows.
        what: String,
    },
    /// Stored values are gone with bytes that were damaged: a range that held them, or what is left of it. Newer values of
    /// its keys are read as ever.
    #[error("stored data is lost: {what}; restore it from a replica or a backup")]
    Lost {
        /// Which keys, and what has taken them.
        what: String,
        /// The first of these keys, and the one behind the last.
        keys: Box<(Vec<u8>, Vec<u8>)>,
    },
    /// A key was not above the one before it; the ingest has failed.
    #[error("keys of an ingest must be strictly ascending")]
    OutOfOrder,
    /// A key was empty or longer than [`MAX_KEY_BYTES`](crate::MAX_KEY_BYTES); the ingest has failed.
    #[error("a key has {bytes} bytes; 1 to {max} are allowed", max = crate::MAX_KEY_BYTES)]
    KeyLength {
        /// Its length in bytes.
        bytes: usize,
    },
    /// A value was longer than [`MAX_VALUE_BYTES`](crate::MAX_VALUE_BYTES); the ingest has failed.
    #[error("a value has {bytes} bytes; at most {max} are allowed", max = crate::MAX_VALUE_BYTES)]
    ValueLength {
        /// Its length in bytes.
        bytes: usize,
    },
    /// Another ingest lives; finish or drop it first.
    #[error("another ingest is in progress; finish or drop it first")]
    IngestInProgress,
    /// This ingest failed before; drop it and begin another.
    #[error("the ingest has already failed; drop it and start another")]
    IngestFailed,
    /// The database is open in this or another process.
    #[error("{} is in use by another process; stop that one first", .directory.display())]
    Locked {
        /// The directory that is locked.
        directory: PathBuf,
    },
    /// The directory holds a database of another kind or version.
    #[error("unsupported data format: {what}")]
    Format {
        /// What was found and what was expected.
        what: String,
    },
    /// The target directory of a checkpoint holds something.
    #[error("{} is not empty; choose a new directory", .directory.display())]
    NotEmpty {
        /// The target directory, which is not empty.
        directory: PathBuf,
    },
    /// The engine was closed.
    #[error("the engine is closed")]
    Closed,
    /// The engine has no [`Capability`](crate::Capability) for it (C32).
    #[error("this storage engine cannot {}", .missing.name())]
    Unsupported {
        /// The one that is missing.
        missing: crate::Capability,
    },
}

impl Error {
    /// Wraps an I/O error with what was being done.
    #[must_use]
    pub fn io(doing: &'static str, source: io::Error) -> Self {
        Self::Io { doing, source }
    }

    /// The error of a [nonblocking](crate::ReadOptions::nonblocking) read that needs the disk.
    #[must_use]
    pub fn would_block() -> Self {
        Self::io("read without waiting", io::ErrorKind::WouldBlock.into())
    }

    /// The error of an operand that the engine or its hooks cannot merge.
    #[must_use]
    pub fn no_merge_operator() -> Self {
        let why = "the engine has no merge operator; open it with the hooks that wrote it";
        let source = io::Error::new(io::ErrorKind::Unsupported, why);
        Self::io("merge an operand", source)
    }

    /// The error of an export or an import in an engine that has neither.
    #[must_use]
    pub fn no_file_format() -> Self {
        let why = "the engine neither exports nor imports files; copy the entries instead";
        let source = io::Error::new(io::ErrorKind::Unsupported, why);
        Self::io("move a range as files", source)
    }

    /// The error of an engine that neither lists nor imports pieces.
    #[must_use]
    pub fn no_pieces() -> Self {
        let why = "the engine does not support backups of its files; copy the entries instead";
        let source = io::Error::new(io::ErrorKind::Unsupported, why);
        Self::io("save or restore a range as files", source)
    }

    /// The error of a keyring for an engine that cannot encrypt.
    #[must_use]
    pub fn no_encryption() -> Self {
        let why = "the engine does not support encryption; use one that does, such as sstable";
        let source = io::Error::new(io::ErrorKind::Unsupported, why);
        Self::io("encrypt the data files", source)
    }

    /// The error of data whose key is missing or wrong. It says nothing about the stored bytes (C46).
    #[must_use]
    pub fn wrong_key(why: String) -> Self {
        Self::io(DECRYPT, io::Error::other(why))
    }

    /// Whether it is the error of a [missing or wrong key](Self::wrong_key).
    #[must_use]
    pub fn is_wrong_key(&self) -> bool {
        matches!(self, Self::Io { doing, .. } if *doing == DECRYPT)
    }

    /// Whether a blocking read would have waited for the disk instead.
    #[must_use]
    pub fn is_would_block(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::WouldBlock)
    }

    /// True when the disk or a quota is full: free space, and writes go on without a restart (C14).
    #[must_use]
    pub fn is_no_space(&self) -> bool {
        matches!(self, Self::Io { source, .. }
            if matches!(source.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
    }

    /// What the operator can do about an I/O error, as a suffix of the message.
    fn io_hint(&self) -> &'static str {
        let Self::Io { source, .. } = self else {
            return "";
        };
        if self.is_no_space() {
            "; free some space, and writes will resume automatically"
        } else if matches!(
            Errno::from_io_error(source),
            Some(Errno::MFILE | Errno::NFILE)
        ) {
            "; raise the limit of open files (ulimit -n, LimitNOFILE)"
        } else {
            ""
        }
    }
}
