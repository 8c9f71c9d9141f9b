//! The bounded queue of durable frames between a node's logs and its archive.

use std::collections::BTreeMap;
use std::sync::Arc;

use encryption::TAG_LEN;
use node_env::NodeClock;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::frame::{self, Kind};
use crate::segment::LogId;

/// The length of the time at the end of a body: microseconds since 1970, little-endian.
pub const TIME_BYTES: usize = 8;

/// The archive is woken when so much waits.
const WAKE_BYTES: usize = 4 << 20;

/// For each log, the sequence of a frame.
pub type Positions = BTreeMap<LogId, u64>;

/// Frames of one log that became durable together, not encrypted.
#[derive(Debug)]
pub struct CapturedFrames(pub(crate) Vec<u8>);

impl CapturedFrames {
    /// The memory that they take.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.capacity()
    }

    /// The body of each frame.
    pub fn bodies(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.0.as_slice();
        std::iter::from_fn(move || {
            let length = frame::u32_at(rest, 0)? as usize;
            let (one, others) = rest.split_at_checked(frame::size(length))?;
            rest = others;
            let has_tag = frame::kind_of(one) == Some(Kind::Encrypted);
            let tag = if has_tag { TAG_LEN } else { 0 };
            one.get(frame::HEADER..frame::HEADER + length - tag)
        })
    }
}

/// What has become durable since the archive last asked.
#[derive(Debug, Default)]
pub struct Captured {
    /// The frames.
    pub frames: Vec<CapturedFrames>,
    /// The last frame of each log that had any, including those that were dropped.
    pub positions: Positions,
    /// Whether frames were dropped.
    pub has_dropped: bool,
    bytes: usize,
}

/// The logs date their frames by it, and add them once they are durable.
#[derive(Debug)]
pub(crate) struct CaptureQueue {
    clock: Arc<NodeClock>,
    bytes_max: usize,
    waiting: Mutex<Captured>,
    pub(crate) filled: Notify,
}

impl CaptureQueue {
    pub(crate) fn new(clock: Arc<NodeClock>, bytes_max: usize) -> Self {
        Self {
            clock,
            bytes_max,
            waiting: Mutex::default(),
            filled: Notify::new(),
        }
    }

    #[inline]
    pub(crate) fn now(&self) -> i64 {
        self.clock.newest_time().0
    }

    /// Returns whether there was room.
    pub(crate) fn push(&self, log: LogId, frames: CapturedFrames, last: u64) -> bool {
        let waiting = &mut *self.waiting.lock();
        waiting.positions.insert(log, last);
        let has_room = waiting.bytes < self.bytes_max;
        if has_room {
            waiting.bytes += frames.bytes();
            waiting.frames.push(frames);
        } else {
            waiting.has_dropped = true;
        }
        if waiting.bytes >= WAKE_BYTES.min(self.bytes_max / 4) {
            self.filled.notify_one();
        }
        has_room
    }

    pub(crate) fn take(&self) -> Captured {
        std::mem::take(&mut *self.waiting.lock())
    }
}
