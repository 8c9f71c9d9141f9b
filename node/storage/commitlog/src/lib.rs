//! The commit log of one shard, or of the local store: append, sync and replay of opaque records.
//!
//! ```text
//!  shard: append(batch) ─► pending bytes ─┐          allocator thread: zero-filled, synced spares
//!                                         ▼                        │
//!  sync thread: seal (crc), write, fdatasync, publish durable ◄────┘
//!                                         │
//!  shard: wake_waiters ─► wakes everyone who waits for a position up to it, in one go
//! ```
//!
//! Batches form by themselves: what arrives while one sync is in flight is written and synced together by the next.
//! A frame that nobody waits for may be deferred, and then shares the sync of a later one.
//! An append costs a copy of the body, but for long values, which log and memtable share, and a short uncontended lock; the
//! crc is computed on the sync thread, which also encrypts if the node has a keyring.
//! Segments are made when they are needed: the first, a short one, for the first frame, others in reserve once that one is
//! half full.
//!
//! # Invariants
//! * A frame is accepted only if it fits into a segment whose space exists and was synced, so a full disk refuses it
//!   before anything has changed.
//! * Sequences count up by one; the durable position never passes a frame that is not on the disk.
//! * After a failed write the segment gets no further frame; what was not durable is written again into the next one.
//!   A second failure, or a failed sync, ends the log until the process starts again.
//! * A segment is used again only when all of its frames are in the engine, and the [`Capture`] has released them.
//! * Numbers of segments have no gap: a name is durable before its segment takes a frame, and a failure uses none up.
//!   So a replay knows when one is missing, also behind the last frame that is there.

mod allocator;
mod capture;
mod capture_queue;
mod cipher;
mod directory_id;
pub mod frame;
mod inventory;
mod metrics;
pub mod reader;
pub mod segment;
mod state;
mod sync;
mod waiters;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use node_env::{FileError, Keyring, SyncPoint};

pub use allocator::{LogDisk, SegmentAllocator};
pub use capture::Capture;
pub use capture_queue::{Captured, CapturedFrames, Positions, TIME_BYTES};
pub use directory_id::DirectoryId;
pub use inventory::count_plain_segments;
pub use metrics::LogCounters;
pub use segment::LogId;
pub use state::SharedLog;
pub use sync::SyncLoop;
pub use waiters::Waiters;

/// The longest body of a frame, however long segments are. The engine must take any cell in it as one value.
pub const BODY_BYTES_MAX: usize = 255 << 20;

/// The zeros of a new segment, so that no later write can run out of space.
pub const SYNC_LOG_SEGMENT: SyncPoint = SyncPoint("log.segment");
/// The name of a new segment; without it its frames are gone after a crash.
pub const SYNC_LOG_DIRECTORY: SyncPoint = SyncPoint("log.directory");
/// That segments of older logs are gone, before it is forgotten that everything in them is in the engine; without it
/// they may come back in a crash and be replayed once more.
pub const SYNC_LOG_REMOVALS: SyncPoint = SyncPoint("log.removals");
/// The end of older logs, before it is believed: a process that was killed may have left frames that no disk has yet. Without it
/// what is read of them, and promised to stay, is gone after a power cut.
pub const SYNC_LOG_REPLAY: SyncPoint = SyncPoint("log.replay");
/// The frames themselves.
pub const SYNC_LOG_FRAMES: SyncPoint = SyncPoint("log.frames");

/// A place in a log: the sequence of a frame; 0 is before the first.
///
/// A response that depends on a position leaves when that position is durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition(pub u64);

impl LogPosition {
    /// Depends on nothing in the log.
    pub const NONE: Self = Self(0);

    /// Behind every frame.
    pub const MAX: Self = Self(u64::MAX);
}

/// When responses leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncMode {
    /// When what they depend on was synced.
    Batch,
    /// At once; the log is synced this often.
    Periodic(Duration),
}

/// Sizes and mode of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogOptions {
    /// Length of a segment in bytes; a frame is at most half of it, not counting the tag of an encrypted one.
    pub segment_bytes: u64,
    /// Length of the first segment of a log, shorter so that its first write does not wait long. Larger frames get one of
    /// the full length.
    pub first_segment_bytes: u64,
    /// Segments kept ready beyond the one in use, once half of the first one is used.
    pub spares: usize,
    /// When responses leave.
    pub sync: SyncMode,
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            segment_bytes: 32 << 20,
            first_segment_bytes: 1 << 20,
            spares: 2,
            sync: SyncMode::Batch,
        }
    }
}

impl LogOptions {
    /// With segments of this length, of which the first one is shorter if they are long.
    #[must_use]
    pub fn with_segments(segment_bytes: u64) -> Self {
        let default = Self::default();
        Self {
            segment_bytes,
            first_segment_bytes: default.first_segment_bytes.min(segment_bytes),
            ..default
        }
    }

    /// The largest batch body that fits into a frame, and whose largest cell the engine takes as one value.
    /// It is the same with encryption, so that every node takes what another one has taken.
    #[must_use]
    #[inline]
    pub fn body_max(&self) -> usize {
        let max = segment::frame_max(self.segment_bytes).saturating_sub(frame::HEADER);
        max.min(BODY_BYTES_MAX)
    }
}

/// Why the log does not take a frame, or cannot say that one is durable.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// The batch is larger than half a segment; nothing was written.
    #[error(
        "a batch of {bytes} bytes is too large for the commit log, whose limit is {max}; split the batch"
    )]
    TooLarge {
        /// Bytes of the batch.
        bytes: usize,
        /// The most that is allowed.
        max: usize,
    },
    /// No prepared space is left; nothing was written. Writes go on by themselves when there is space again.
    #[error(fmt = no_space)]
    NoSpace {
        /// The operating system's words, when it refused to give more.
        cause: Option<FileError>,
    },
    /// The log failed before this frame; nothing was written. Restart the node once its disk is repaired.
    #[error("the commit log has stopped: {cause}; repair the disk and restart the node")]
    Stopped {
        /// The error that stopped the log.
        cause: FileError,
    },
    /// The log failed while the frame was on its way: it may have been applied, and may be there after a restart.
    #[error("the commit log stopped before it was durable: {cause}")]
    Unknown {
        /// The error that stopped the log.
        cause: FileError,
    },
}

fn no_space(cause: &Option<FileError>, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    match cause {
        None => f.write_str("the commit log is waiting for its next segment; try again"),
        Some(cause) if cause.is_full() => write!(
            f,
            "the commit log is full: {cause}; writes resume when there is space again"
        ),
        Some(cause) => write!(
            f,
            "failed to allocate a commit log segment: {cause}; writes resume when allocation succeeds"
        ),
    }
}

/// Where a log is stored.
#[derive(Clone, Debug)]
pub struct LogLocation {
    /// The file system that holds it.
    pub files: Arc<dyn node_env::Files>,
    /// The directory of its segments.
    pub directory: PathBuf,
    /// The directory that it belongs to.
    pub owner: DirectoryId,
    /// Which log it is.
    pub id: LogId,
    /// With a keyring, new segments are encrypted. Plain ones can be read either way.
    pub keyring: Option<Arc<Keyring>>,
}
