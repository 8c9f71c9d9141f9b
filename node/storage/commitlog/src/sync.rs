//! The sync thread of a commit log: writes pending frames, calls `fdatasync` and publishes the durable position.
//! In batch mode it syncs after every write (group commit), in periodic mode once per period and on request.

use std::sync::Arc;
use std::time::Duration;

use node_env::{FileError, Loop, LoopPoll, NodeClock, Phase};

use super::capture_queue::{CaptureQueue, CapturedFrames};
use super::cipher::FrameCipher;
use super::frame;
use super::state::{Run, Segment, SharedLog, SyncGroup};
use super::{LogPosition, SYNC_LOG_FRAMES, SyncMode};

/// Operators set the level of these lines by this name.
const LOGGER: &str = "node_storage::commitlog::sync";

/// In periodic mode frames gather this long before they are written.
const BATCH_WINDOW: Duration = Duration::from_millis(10);

/// Encrypted frames are written once there are so many bytes, which bounds their copy to this and one frame.
const ENCRYPTED_BYTES: usize = 512 << 10;

/// Only durable frames are archived, and they wait in memory until then. So a periodic log is synced at this age or size.
const CAPTURE_PERIOD: Duration = Duration::from_secs(1);
const CAPTURE_BYTES: usize = 1 << 20;

/// The body of the sync thread of one shard.
pub struct SyncLoop {
    log: Arc<SharedLog>,
    clock: Arc<NodeClock>,
    batch: SyncGroup,
    /// The encrypted copy of some frames of the batch.
    encrypted: Vec<u8>,
    /// Segments with frames that were written and not synced.
    dirty: Vec<Arc<Segment>>,
    /// The last sequence that was written.
    written: u64,
    /// Where the next frame goes, until it is noted there that the last one is durable.
    end: Option<(Arc<Segment>, u64)>,
    last_sync: Duration,
    has_failed: bool,
    capture: Option<Arc<CaptureQueue>>,
    /// For it, a copy of the frames that were written and not synced.
    captured: Vec<u8>,
}

impl SyncLoop {
    /// Makes the loop that writes and syncs `log`.
    pub fn new(log: Arc<SharedLog>, clock: Arc<NodeClock>) -> Self {
        let last_sync = clock.monotonic();
        Self {
            log,
            clock,
            batch: SyncGroup::default(),
            encrypted: Vec::new(),
            dirty: Vec::new(),
            written: 0,
            end: None,
            last_sync,
            has_failed: false,
            capture: None,
            captured: Vec::new(),
        }
    }

    /// Writes everything that is pending, moving it to other segments once if a write fails.
    fn write(&mut self) -> Result<(), FileError> {
        let mut from = 0;
        let mut retried = false;
        while let Err((failed, error)) = self.write_runs(from) {
            if retried {
                return Err(error);
            }
            if let Err(error) = self.log.allocate_spares() {
                tracing::warn!(target: LOGGER, log = %self.log.location.id, error = %error, "failed to allocate spare commit log segments");
            }
            if self.log.relocate(&mut self.batch, failed).is_err() {
                return Err(error);
            }
            tracing::warn!(target: LOGGER, log = %self.log.location.id, error = %error, "commit log write failed, retrying in the next segment");
            (from, retried) = (failed, true);
            // The batch now has later frames too.
            self.capture = self.log.capture();
        }
        assert_eq!(
            self.written + self.batch.frames,
            self.batch.last,
            "frames must be written in order and without a gap"
        );
        self.written = self.batch.last;
        if self.capture.is_some() {
            for run in &self.batch.runs {
                let frames = self.batch.bytes.get(run.start..run.end).unwrap_or_default();
                for chunk in frame::chunks(frames, &run.shared) {
                    self.captured.extend_from_slice(chunk);
                }
            }
        }
        let counters = &self.log.counters;
        counters.frames.add(self.batch.frames);
        counters
            .bytes
            .add(self.batch.runs.iter().map(Run::len).sum());
        if let Some(last) = self.batch.runs.pop() {
            let end = last.offset + last.len();
            self.end = Some((last.segment, end));
        }
        self.batch.clear();
        if self.encrypted.capacity() > 4 * ENCRYPTED_BYTES {
            self.encrypted = Vec::new();
        }
        Ok(())
    }

    /// Notes behind the last frame that it is durable. Later frames say so too, but there may be none, and then damage of
    /// the last one would look like a write that was cut short.
    fn write_end_marker(&mut self) {
        let Some((segment, offset)) = self.end.take() else {
            return;
        };
        let end = frame::end(segment.salt, self.log.durable().0);
        if offset + end.len() as u64 > segment.length {
            return;
        }
        // Nobody waits for it, and the next frame goes to the same place.
        if let Err(error) = segment.file.write_at(offset, &end) {
            tracing::debug!(target: LOGGER, log = %self.log.location.id, %error, "failed to write the end marker of the commit log");
        }
    }

    fn write_runs(&mut self, from: usize) -> Result<(), (usize, FileError)> {
        let durable = self.log.durable().0;
        assert!(
            durable <= self.written,
            "durable position {durable} is ahead of written position {}",
            self.written
        );
        for (index, run) in self.batch.runs.iter().enumerate().skip(from) {
            let Some(bytes) = self.batch.bytes.get_mut(run.start..run.end) else {
                unreachable!("a run of frames ends at byte {} of its batch", run.end)
            };
            let written = match &run.segment.key {
                None => write_plain(run, bytes, durable),
                Some(key) => {
                    let cipher = FrameCipher {
                        key,
                        log: self.log.id(),
                        salt: run.segment.salt,
                        durable,
                    };
                    write_encrypted(run, bytes, &cipher, &mut self.encrypted)
                }
            };
            written.map_err(|error| (index, error))?;
            tracing::trace!(target: LOGGER, segment = %run.segment, offset = run.offset, bytes = run.len(), "wrote frames; the segment is dirty");
            if self
                .dirty
                .last()
                .is_none_or(|last| last.number != run.segment.number)
            {
                self.dirty.push(Arc::clone(&run.segment));
            }
        }
        Ok(())
    }

    /// Syncs what was written and publishes it.
    fn sync(&mut self) -> Result<(), FileError> {
        for segment in &self.dirty {
            segment.file.sync_data(SYNC_LOG_FRAMES)?;
            tracing::trace!(target: LOGGER, %segment, position = self.written, "synced a segment");
            self.log.counters.syncs.add(1);
        }
        self.dirty.clear();
        self.last_sync = self.clock.monotonic();
        debug_assert!(
            self.written <= self.log.last().0,
            "a frame was written that was never accepted"
        );
        self.log.publish(self.written);
        Ok(())
    }

    /// Gives the capture the frames that were written, once they are durable.
    fn hand_over(&mut self) {
        if !self.dirty.is_empty() {
            return;
        }
        let frames = std::mem::take(&mut self.captured);
        let Some(capture) = &self.capture else {
            return;
        };
        if !frames.is_empty() && !capture.push(self.log.id(), CapturedFrames(frames), self.written)
        {
            self.log.release_captured(self.written);
        }
        self.log.handed_over();
    }

    fn work(&mut self, phase: Phase) -> Result<LoopPoll, FileError> {
        if phase == Phase::Stopping {
            self.log.end_deferral(LogPosition::MAX);
        }
        let mut next = std::mem::take(&mut self.batch);
        let (is_requested, capture) = self.log.take(&mut next);
        (self.batch, self.capture) = (next, capture);
        let wrote = !self.batch.bytes.is_empty();
        match (wrote, self.dirty.is_empty()) {
            (true, _) => self.write()?,
            (false, true) => self.write_end_marker(),
            (false, false) => {}
        }
        match (self.log.options.sync, phase) {
            (SyncMode::Periodic(every), Phase::Running) => {
                let capture = self.capture.as_ref();
                let every = capture.map_or(every, |_| every.min(CAPTURE_PERIOD));
                let is_requested = is_requested || self.captured.len() >= CAPTURE_BYTES;
                let since = self.clock.monotonic().saturating_sub(self.last_sync);
                if !self.dirty.is_empty() && (is_requested || since >= every) {
                    self.sync()?;
                }
                Ok(match (wrote, self.dirty.is_empty()) {
                    (true, _) => LoopPoll::IdleFor(BATCH_WINDOW),
                    (false, true) => LoopPoll::Idle,
                    (false, false) => {
                        LoopPoll::IdleFor(every.saturating_sub(since).max(BATCH_WINDOW))
                    }
                })
            }
            (SyncMode::Batch, _) | (SyncMode::Periodic(_), Phase::Stopping) => {
                if !self.dirty.is_empty() {
                    self.sync()?;
                }
                Ok(if wrote {
                    LoopPoll::Again
                } else {
                    LoopPoll::Idle
                })
            }
        }
    }
}

/// Seals the frames of a run in place, and writes them.
fn write_plain(run: &Run, frames: &mut [u8], durable: u64) -> Result<(), FileError> {
    let mut rest = &mut *frames;
    while let Some(size) = frame::seal(rest, &run.shared, run.segment.salt, durable) {
        (_, rest) = rest.split_at_mut(size);
    }
    let mut offset = run.offset;
    for chunk in frame::chunks(frames, &run.shared) {
        run.segment.file.write_at(offset, chunk)?;
        offset += chunk.len() as u64;
    }
    Ok(())
}

/// Encrypts and seals the frames of a run in `buffer`, and writes them.
fn write_encrypted(
    run: &Run,
    mut frames: &[u8],
    cipher: &FrameCipher<'_>,
    buffer: &mut Vec<u8>,
) -> Result<(), FileError> {
    let mut offset = run.offset;
    buffer.clear();
    while !frames.is_empty() {
        let Some(others) = cipher.seal_first(frames, &run.shared, buffer) else {
            unreachable!("a frame extends past its run")
        };
        frames = others;
        if frames.is_empty() || buffer.len() >= ENCRYPTED_BYTES {
            run.segment.file.write_at(offset, buffer.as_slice())?;
            offset += buffer.len() as u64;
            buffer.clear();
        }
    }
    Ok(())
}

impl Loop for SyncLoop {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if self.has_failed {
            return LoopPoll::Idle;
        }
        match self.work(phase) {
            Ok(poll) => {
                self.hand_over();
                poll
            }
            Err(cause) => {
                self.has_failed = true;
                self.log.fail(cause);
                LoopPoll::Idle
            }
        }
    }
}
