//! Storage errors, in the caller's terms.

use std::fmt;
use std::path::PathBuf;

use cql_mutation::DecodeError;
use cql_schema::Table;
use cql_types::Space;
use node_commitlog::LogError;
use node_commitlog::reader::ReplayError;
use node_env::FileError;
use node_env::spawn::OffloadError;

use crate::key::parse_space_token;

const LOSS_REMEDY: &str = "repair restores them if there are other replicas; otherwise write them again from a backup, then \
                           follow docs/operations/troubleshooting.md#corrupt-data-block";

/// Why a write was not accepted, or is in doubt.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// The log did not take it; see there whether anything was written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The space is not one for data.
    #[error("{space} is reserved for storage metadata and cannot hold rows")]
    NotForData {
        /// The space that the write named.
        space: Space,
    },
    /// Too much is not flushed yet and the wait for it took too long; nothing was written. Try again later.
    #[error(
        "{unflushed_bytes} bytes are waiting for a flush, and the limit is {limit_bytes}; try again later"
    )]
    Overloaded {
        /// Bytes that wait for a flush.
        unflushed_bytes: u64,
        /// The most that may wait.
        limit_bytes: u64,
    },
    /// The disk is full; nothing was written. Writes go on by themselves when there is space again.
    #[error(fmt = disk_full)]
    DiskFull {
        /// The directory on that disk.
        directory: PathBuf,
        /// Whether writes that only delete are still accepted.
        accepts_deletes: bool,
    },
}

#[expect(clippy::ptr_arg, reason = "`thiserror` passes the fields by reference")]
fn disk_full(
    directory: &PathBuf,
    accepts_deletes: &bool,
    f: &mut fmt::Formatter<'_>,
) -> fmt::Result {
    let deletes = if *accepts_deletes { "DELETE, " } else { "" };
    write!(
        f,
        "the disk of {} is full; writes resume when there is space again; {deletes}DROP, TRUNCATE and \
         `nodetool clearsnapshot` still work",
        directory.display()
    )
}

impl WriteError {
    /// Whether the write may have been applied all the same.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        match self {
            Self::Log(LogError::Unknown { .. }) => true,
            Self::Log(
                LogError::TooLarge { .. } | LogError::NoSpace { .. } | LogError::Stopped { .. },
            )
            | Self::NotForData { .. }
            | Self::Overloaded { .. }
            | Self::DiskFull { .. } => false,
        }
    }
}

/// Why stored data could not be opened, read or merged.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The storage engine failed.
    #[error(fmt = engine_error)]
    Engine(#[from] backend::Error),
    /// A file outside of the engine.
    #[error("{0}")]
    File(#[from] FileError),
    /// An old commit log.
    #[error("{0}")]
    Replay(#[from] ReplayError),
    /// Stored bytes are not what they should be.
    #[error(fmt = corrupt_value)]
    Corrupt {
        /// The item that was being read.
        what: &'static str,
        /// The decoder's words, if it has any.
        why: Option<DecodeError>,
    },
    /// A read of a known table has met keys that were lost with a damaged block.
    #[error("stored data is lost: {what}; {remedy}", remedy = LOSS_REMEDY)]
    Lost {
        /// The table, and its tokens if they are known.
        what: String,
    },
    /// A start cannot tell which writes of a commit log are in the engine.
    #[error(
        "a damaged block held the position up to which commit log {log} is flushed; replace this node. If its data has no \
         other replica, start once with --start-without-commitlog {log} instead: that replays all of the log, which loses no \
         write, but can bring back rows that were deleted and purged since"
    )]
    PositionLost {
        /// The log, as its files begin.
        log: String,
    },
    /// The directory holds other things, and no data of ours.
    #[error("{} has no FORMAT file, but contains {}; choose an empty directory, or restore the file if this is a \
         Messina data directory", .directory.display(), .found.display())]
    Foreign {
        /// Which directory.
        directory: PathBuf,
        /// The first of them.
        found: PathBuf,
    },
    /// The directory lies in the data of a node.
    #[error("{} is inside the data directory of a node (found {}); choose a directory outside of it", .directory.display(), .format.display())]
    Inside {
        /// Which directory.
        directory: PathBuf,
        /// The format file that says so.
        format: PathBuf,
    },
    /// The data is of another version.
    #[error("{} says {found}, which this version cannot read; choose another directory or another version. If \
         the file is damaged, copy the FORMAT of the node's other directory over it, or replace this node", .file.display())]
    Format {
        /// The format file of the directory.
        file: PathBuf,
        /// The format that the file names.
        found: String,
    },
    /// There is data, and the directory of its commit logs is not the one that was made with it.
    #[error("the commit logs of this data are not in {}, and acknowledged writes may exist only in them; \
         mount or set the commit log directory that this data was written with", .directory.display())]
    LogsMissing {
        /// Where the logs should be.
        directory: PathBuf,
    },
    /// The commit logs are those of another data directory.
    #[error("the commit log in {} belongs to another data directory than {}; mount or set the two directories that \
         were written together", .logs.display(), .directory.display())]
    OtherLog {
        /// The data directory.
        directory: PathBuf,
        /// The log directory.
        logs: PathBuf,
    },
    /// The data was written with another engine, which this one would not find.
    #[error("the data in {} was written with the engine {found}, and the engine {wanted} cannot read it; set the \
         option backend to {found}, choose an empty directory, or, if both engines persist data, run \
         `messina convert --to {wanted} -- OPTIONS` with the options of the node", .directory.display())]
    OtherEngine {
        /// The data directory.
        directory: PathBuf,
        /// The engine that wrote it.
        found: String,
        /// The engine that was to open it.
        wanted: &'static str,
    },
    /// The engine is empty, and the commit logs say that it was not.
    #[error("the files of the storage engine are missing in {}, but the commit logs show that it held data; restore them", .directory.display())]
    EngineMissing {
        /// Where its files should be.
        directory: PathBuf,
    },
    /// A conversion is unfinished, and the folder that is to outlast it is gone.
    #[error("{} is missing after an unfinished conversion, so the folders beside it may have the only data, and \
         nothing was deleted; put it back, or replace the node", .directory.display())]
    ConversionEngineMissing {
        /// Where the engine's files should be.
        directory: PathBuf,
    },
    /// A read asks for a token of which the shard has no space.
    #[error("token {token} does not belong to this shard; refresh the topology and retry")]
    TokenNotOwned {
        /// The token.
        token: cql_types::Token,
    },
    /// The columns that a read wants of one row have more bytes than the page allows a row. Ask again when there is space.
    #[error("the selected columns of a row exceed the size limit of the page")]
    RowOutgrowsPage,
    /// Work could not be handed to another thread.
    #[error("{0}")]
    Offload(#[from] OffloadError),
    /// A compaction that was asked for has failed; nothing has changed.
    #[error("the compaction failed: {why}")]
    Compaction {
        /// The engine's words.
        why: String,
    },
    /// Flushes keep failing. They are retried, and the rows are safe in the commit log.
    #[error("flushes to {} keep failing: {why}", .directory.display())]
    Flush {
        /// The data directory.
        directory: PathBuf,
        /// The error of the last attempt.
        why: String,
    },
    /// Rows of a stream, a repair or a restore were refused; nothing was written.
    #[error(transparent)]
    Refused(WriteError),
    /// Something did not end in time. Nothing is lost: the next start replays what was not flushed.
    #[error(
        "timed out waiting for {what}; nothing is lost, the next start replays what is not flushed"
    )]
    Timeout {
        /// The work that took too long.
        what: String,
    },
    /// The flush worker has ended; the node is going down.
    #[error("the storage is shutting down")]
    Stopped,
    /// All numbers of spaces were used.
    #[error("all 4 billion space numbers are used; move the data to a new node")]
    NoMoreSpaces,
}

impl StorageError {
    /// Stored bytes of `what` are damaged.
    pub const fn corrupt(what: &'static str) -> Self {
        Self::Corrupt { what, why: None }
    }

    /// A decoder has rejected the stored bytes of `what`.
    pub const fn undecodable(what: &'static str, why: DecodeError) -> Self {
        Self::Corrupt {
            what,
            why: Some(why),
        }
    }

    /// Names the table whose read has met damage.
    #[cold]
    pub fn in_table(mut self, table: &Table) -> Self {
        if let Self::Engine(backend::Error::Corrupt { what }) = &mut self {
            *what = format!("table {}.{}: {what}", table.keyspace, table.name);
        }
        if let Self::Engine(backend::Error::Lost { keys, .. }) = &self {
            // The bounds of a loss that spans several spaces may be tokens of other tables.
            let tokens = parse_space_token(&keys.0)
                .zip(parse_space_token(&keys.1))
                .filter(|(start, end)| start.0 == end.0)
                .map(|((_, first), (_, last))| format!(" with tokens from {first} to {last}"))
                .unwrap_or_default();
            let what = format!(
                "table {}.{}: a damaged block held rows of its partitions{tokens}",
                table.keyspace, table.name
            );
            return Self::Lost { what };
        }
        self
    }

    /// Whether stored bytes are damaged: another read would find the same damage.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Self::Corrupt { .. } | Self::Engine(backend::Error::Corrupt { .. })
        )
    }

    /// Also if a damaged block may have had what was read.
    pub fn is_damage_or_loss(&self) -> bool {
        self.is_damage()
            || matches!(
                self,
                Self::Lost { .. } | Self::Engine(backend::Error::Lost { .. })
            )
    }

    /// Whether a nonblocking read needs the disk.
    #[inline]
    pub fn is_would_block(&self) -> bool {
        matches!(self, Self::Engine(error) if error.is_would_block())
    }

    /// Whether freeing space would fix it.
    #[must_use]
    pub fn is_no_space(&self) -> bool {
        match self {
            Self::Engine(error) => error.is_no_space(),
            Self::File(error) => error.is_full(),
            Self::Refused(error) => matches!(error, WriteError::DiskFull { .. }),
            Self::Replay(_)
            | Self::Corrupt { .. }
            | Self::Lost { .. }
            | Self::PositionLost { .. }
            | Self::Foreign { .. }
            | Self::Inside { .. }
            | Self::Format { .. }
            | Self::LogsMissing { .. }
            | Self::OtherLog { .. }
            | Self::OtherEngine { .. }
            | Self::EngineMissing { .. }
            | Self::ConversionEngineMissing { .. }
            | Self::TokenNotOwned { .. }
            | Self::RowOutgrowsPage
            | Self::Offload(_)
            | Self::Compaction { .. }
            | Self::Flush { .. }
            | Self::Timeout { .. }
            | Self::Stopped
            | Self::NoMoreSpaces => false,
        }
    }
}

/// Names lost keys by their tokens, which an operator can look up.
fn engine_error(error: &backend::Error, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    if let backend::Error::Lost { keys, .. } = error
        && let Some(((_, first), (_, last))) =
            parse_space_token(&keys.0).zip(parse_space_token(&keys.1))
    {
        return write!(
            f,
            "stored data is lost: a damaged block held rows of partitions with tokens from {first} to {last}; {LOSS_REMEDY}"
        );
    }
    write!(f, "{error}")
}

fn corrupt_value(what: &str, why: &Option<DecodeError>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(f, "{what} in the engine is damaged")?;
    if let Some(why) = why {
        write!(f, ": {why}")?;
    }
    f.write_str("; restore it from a replica or a backup")
}
