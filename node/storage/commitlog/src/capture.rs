//! Hands the durable frames of a node's logs to the archive of writes.
//!
//! While it is on, each frame ends with the time at which it was accepted, and a segment stays until the archive has stored its
//! frames. So a node that is killed finds the rest in its logs. Frames that the archive does not take in time are dropped, and their
//! segments released, so it never holds up a log.

use std::sync::{Arc, Weak};

use node_env::NodeClock;
use parking_lot::Mutex;

use crate::capture_queue::{CaptureQueue, Captured, Positions};
use crate::state::SharedLog;

#[derive(Debug, Default)]
struct Logs {
    all: Vec<Weak<SharedLog>>,
    is_on: bool,
}

/// The meeting point of a node's logs and its archive.
#[derive(Debug)]
pub struct Capture {
    logs: Mutex<Logs>,
    queue: Arc<CaptureQueue>,
}

impl Capture {
    /// One that is off. At most `bytes_max` wait for the archive, and one sync more.
    #[must_use]
    pub fn new(clock: Arc<NodeClock>, bytes_max: usize) -> Arc<Self> {
        Arc::new(Self {
            logs: Mutex::default(),
            queue: Arc::new(CaptureQueue::new(clock, bytes_max)),
        })
    }

    /// Adds a log that has no frame yet.
    pub fn attach(&self, log: &Arc<SharedLog>) {
        let mut logs = self.logs.lock();
        logs.all.push(Arc::downgrade(log));
        if logs.is_on {
            log.set_capture(Some(Arc::clone(&self.queue)));
        }
    }

    fn open_logs(&self) -> Vec<Arc<SharedLog>> {
        let logs = self.logs.lock();
        logs.all.iter().filter_map(Weak::upgrade).collect()
    }

    /// Switches it on or off, and forgets what waits. Returns the last frame of each log before that.
    pub fn switch(&self, is_on: bool) -> Positions {
        let mut logs = self.logs.lock();
        logs.is_on = is_on;
        drop(self.queue.take());
        let open = logs.all.iter().filter_map(Weak::upgrade);
        open.map(|log| {
            (
                log.id(),
                log.set_capture(is_on.then(|| Arc::clone(&self.queue))),
            )
        })
        .collect()
    }

    /// Waits until a part of the memory for frames is used.
    pub async fn filled(&self) {
        self.queue.filled.notified().await;
    }

    /// Takes what waits, and returns it with a time before which no frame is still to come.
    pub fn take(&self) -> (Captured, i64) {
        // A log dates a frame under its lock, so one that it accepts after this look is not earlier than `now`.
        let now = self.queue.now();
        let logs = self.open_logs();
        let on_their_way = logs.iter().filter_map(|log| log.uncaptured_since());
        let until = on_their_way.fold(now, i64::min);
        (self.queue.take(), until)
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
        DirectoryId, LogId, LogLocation, LogOptions, LogPosition, SYNC_LOG_DIRECTORY, SyncLoop,
        SyncMode,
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
                let accepted = capture.queue.now();
                append(&log);
                sync_loop.poll(Phase::Running);
                tokio::time::sleep(Duration::from_secs(2)).await;
                let (captured, until) = capture.take();
                assert_eq!((captured.frames.len(), until), (0, accepted));
                sync_loop.poll(Phase::Running);
                let (captured, until) = capture.take();
                let expected = [&BODY[..], &accepted.to_le_bytes()[..]].concat();
                assert!(captured.frames[0].bodies().eq([expected.as_slice()]));
                assert_eq!(until, capture.queue.now());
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
                assert_eq!(log.unflushed_bytes(), log.used_bytes());
                log.release(LogPosition(5), u64::MAX);
                assert!(log.unflushed_bytes() < 4_096);
                assert_eq!(log.used_bytes() < 4_096, is_dropped);
                let (captured, _) = capture.take();
                assert_eq!(captured.has_dropped, is_dropped);
                capture.release(&captured.positions);
                assert!(log.used_bytes() < 4_096);
            });
        }
    }
}
