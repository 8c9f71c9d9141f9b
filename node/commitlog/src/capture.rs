//! Hands the durable frames of a node's logs to the archive of writes.
//!
//! While it is on, each frame ends with the time at which it was accepted, and a segment stays until the archive has stored its
//! frames. So a node that is killed finds the rest in its logs. Frames that the archive does not take in time are dropped, and their
//! segments released, so it never holds up a log.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use encryption::TAG_LEN;
use node_env::NodeClock;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::frame::{self, Kind};
use crate::segment::LogId;
use crate::state::SharedLog;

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

#[derive(Debug, Default)]
struct Logs {
    all: Vec<Weak<SharedLog>>,
    is_on: bool,
}

/// The meeting point of a node's logs and its archive.
#[derive(Debug)]
pub struct Capture {
    clock: Arc<NodeClock>,
    bytes_max: usize,
    logs: Mutex<Logs>,
    waiting: Mutex<Captured>,
    filled: Notify,
}

impl Capture {
    /// One that is off. At most `bytes_max` wait for the archive, and one sync more.
    #[must_use]
    pub fn new(clock: Arc<NodeClock>, bytes_max: usize) -> Arc<Self> {
        Arc::new(Self {
            clock,
            bytes_max,
            logs: Mutex::default(),
            waiting: Mutex::default(),
            filled: Notify::new(),
        })
    }

    #[inline]
    pub(crate) fn now(&self) -> i64 {
        self.clock.newest_time().0
    }

    /// Adds a log that has no frame yet.
    pub fn attach(self: &Arc<Self>, log: &Arc<SharedLog>) {
        let mut logs = self.logs.lock();
        logs.all.push(Arc::downgrade(log));
        if logs.is_on {
            log.set_capture(Some(Arc::clone(self)));
        }
    }

    fn open_logs(&self) -> Vec<Arc<SharedLog>> {
        let logs = self.logs.lock();
        logs.all.iter().filter_map(Weak::upgrade).collect()
    }

    /// Switches it on or off, and forgets what waits. Returns the last frame of each log before that.
    pub fn switch(self: &Arc<Self>, is_on: bool) -> Positions {
        let mut logs = self.logs.lock();
        logs.is_on = is_on;
        *self.waiting.lock() = Captured::default();
        let open = logs.all.iter().filter_map(Weak::upgrade);
        open.map(|log| (log.id(), log.set_capture(is_on.then(|| Arc::clone(self)))))
            .collect()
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

    /// Waits until a part of the memory for frames is used.
    pub async fn filled(&self) {
        self.filled.notified().await;
    }

    /// Takes what waits, and returns it with a time before which no frame is still to come.
    pub fn take(&self) -> (Captured, i64) {
        // A log dates a frame under its lock, so one that it accepts after this look is not earlier than `now`.
        let now = self.now();
        let logs = self.open_logs();
        let on_their_way = logs.iter().filter_map(|log| log.uncaptured_since());
        let until = on_their_way.fold(now, i64::min);
        (std::mem::take(&mut *self.waiting.lock()), until)
    }

    /// The archive needs no frame up to these positions any more.
    pub fn release(&self, positions: &Positions) {
        for log in self.open_logs() {
            if let Some(position) = positions.get(&log.id()) {
                log.release_captured(*position);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use node_env::simulation::run;
    use node_env::spawn::SimSpawnOptions;
    use node_env::{Env, Keyring, Loop, LoopPoll, Phase, Priority, SimMachine};

    use super::*;
    use crate::{
        DirectoryId, LogLocation, LogOptions, LogPosition, SYNC_LOG_DIRECTORY, SyncLoop, SyncMode,
    };

    const BODY: [u8; 1_501] = [7; 1_501];

    struct Idle;

    impl Loop for Idle {
        fn poll(&mut self, _: Phase) -> LoopPoll {
            LoopPoll::Done
        }
    }

    /// A captured log with two frames to a segment, whose threads the test drives.
    fn open(env: &Env, capture: &Arc<Capture>, sync: SyncMode) -> (Arc<SharedLog>, SyncLoop) {
        let location = LogLocation {
            files: Arc::clone(&env.files),
            directory: "/log".into(),
            owner: DirectoryId::from_bytes([1; 16]),
            id: LogId::from_number(1 << 32),
            keyring: env.keyring.clone(),
        };
        let made = env
            .files
            .create_dir_all(&location.directory, SYNC_LOG_DIRECTORY);
        made.unwrap();
        let options = LogOptions {
            sync,
            ..LogOptions::with_segments(4_096)
        };
        let idle = env
            .spawn
            .dedicated("idle", Priority::Foreground, Box::new(Idle));
        let log = SharedLog::new(
            location,
            options,
            env.rng("log"),
            Arc::default(),
            idle.waker(),
        );
        let log = Arc::new(log);
        capture.attach(&log);
        capture.switch(true);
        let sync_loop = SyncLoop::new(Arc::clone(&log), Arc::clone(&env.clock));
        (log, sync_loop)
    }

    fn append(log: &SharedLog) {
        if log.check_space(BODY.len()).is_err() {
            log.allocate(None).unwrap();
        }
        let write = |out: &mut Vec<u8>| out.extend_from_slice(&BODY);
        log.append(BODY.len(), Vec::new(), write).unwrap();
    }

    #[test]
    fn a_frame_comes_with_its_time_once_it_is_durable() {
        for keyring in [None, Some(Arc::new(Keyring::seeded(1)))] {
            run(async {
                let mut env = SimMachine::new(1, SimSpawnOptions::default()).boot();
                env.keyring = keyring;
                let capture = Capture::new(Arc::clone(&env.clock), 1 << 20);
                let sync = SyncMode::Periodic(Duration::from_secs(10));
                let (log, mut sync_loop) = open(&env, &capture, sync);
                let accepted = capture.now();
                append(&log);
                sync_loop.poll(Phase::Running);
                tokio::time::sleep(Duration::from_secs(2)).await;
                let (captured, until) = capture.take();
                assert_eq!((captured.frames.len(), until), (0, accepted));
                sync_loop.poll(Phase::Running);
                let (captured, until) = capture.take();
                let expected = [&BODY[..], &accepted.to_le_bytes()[..]].concat();
                assert!(captured.frames[0].bodies().eq([expected.as_slice()]));
                assert_eq!(until, capture.now());
            });
        }
    }

    #[test]
    fn a_flushed_segment_stays_until_its_frames_are_archived_or_dropped() {
        for (bytes_max, is_dropped) in [(1 << 20, false), (1, true)] {
            run(async {
                let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
                let capture = Capture::new(Arc::clone(&env.clock), bytes_max);
                let (log, mut sync_loop) = open(&env, &capture, SyncMode::Batch);
                for _ in 0..5 {
                    append(&log);
                    sync_loop.poll(Phase::Running);
                }
                log.release(LogPosition(5), u64::MAX);
                assert_eq!(log.used_bytes() < 4_096, is_dropped);
                let (captured, _) = capture.take();
                assert_eq!(captured.has_dropped, is_dropped);
                capture.release(&captured.positions);
                assert!(log.used_bytes() < 4_096);
            });
        }
    }
}
