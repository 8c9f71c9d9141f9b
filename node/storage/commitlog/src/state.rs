//! State shared by the shard, the sync thread and the segment allocator: the open segments and the pending frames.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use encryption::{FileKey, TAG_LEN};
use node_env::{File, FileError, Rng, SeededRng, Waker};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::frame::{self, Kind, SharedValue};
use super::segment::frames_start;
use super::{LogError, LogLocation, LogOptions, LogPosition, SyncMode};
use crate::capture_queue::{CaptureQueue, TIME_BYTES};
use crate::metrics::LogCounters;

/// Operators set the level of these lines by this name.
const LOGGER: &str = "node_storage::commitlog::state";

/// An open segment file.
#[derive(Debug)]
pub(crate) struct Segment {
    pub file: Arc<dyn File>,
    pub path: PathBuf,
    pub number: u64,
    pub salt: u64,
    pub length: u64,
    /// The key of this use of the file, if the log is encrypted.
    pub key: Option<FileKey>,
}

impl Segment {
    /// The offset of its first frame.
    fn start(&self) -> u64 {
        frames_start(self.key.is_some()) as u64
    }
}

impl std::fmt::Display for Segment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.path.file_name().unwrap_or_default().display())
    }
}

/// Consecutive frames of a batch that go into one segment; one with long values is a run of its own.
#[derive(Clone, Debug)]
pub(super) struct Run {
    pub(super) segment: Arc<Segment>,
    /// Where in the segment.
    pub(super) offset: u64,
    /// Which bytes of the batch.
    pub(super) start: usize,
    pub(super) end: usize,
    /// Long values, which are not among these bytes but shared with the memtable.
    pub(super) shared: Vec<SharedValue>,
}

impl Run {
    fn is_followed_by(&self, next: &Self) -> bool {
        self.segment.number == next.segment.number
            && self.shared.is_empty()
            && next.shared.is_empty()
    }

    /// Bytes in the segment.
    pub(super) fn len(&self) -> u64 {
        (self.end - self.start + frame::shared_bytes(&self.shared)) as u64
    }
}

/// Frames on their way to the disk.
#[derive(Debug, Default)]
pub(super) struct SyncGroup {
    pub(super) bytes: Vec<u8>,
    pub(super) runs: Vec<Run>,
    /// The last sequence in it.
    pub(super) last: u64,
    pub(super) frames: u64,
}

/// An empty batch keeps the memory of the one before unless that was larger than usual.
const KEPT_BYTES: usize = 4 << 20;

impl SyncGroup {
    pub(super) fn clear(&mut self) {
        self.bytes.clear();
        if self.bytes.capacity() > KEPT_BYTES {
            self.bytes = Vec::new();
        }
        self.runs.clear();
        self.frames = 0;
    }
}

/// The segment that takes frames, and where its next one goes.
#[derive(Debug)]
struct Open {
    segment: Arc<Segment>,
    offset: u64,
}

/// A segment that takes no more frames.
#[derive(Debug)]
struct Used {
    segment: Arc<Segment>,
    /// No frame in it has a larger sequence.
    last: u64,
}

#[derive(Debug)]
pub(super) struct State {
    pending: SyncGroup,
    next_sequence: u64,
    /// The first pending frame, if all pending frames are deferred. The sync thread then leaves them alone.
    deferred_from: Option<u64>,
    /// The offset of the first frame in each segment.
    frames_start: u64,
    /// `None` until the first frame asks for space: a log that nobody writes takes nothing of the disk.
    current: Option<Open>,
    pub(super) spares: VecDeque<Arc<Segment>>,
    used: VecDeque<Used>,
    /// Segments whose frames are all in the engine.
    pub(super) free: Vec<Arc<Segment>>,
    pub(super) next_number: u64,
    /// The largest frame that found no space since segments were made last; 0 for none.
    requested: usize,
    /// Not before the first segment is half full: in a log that is hardly used it lasts for long.
    pub(super) wants_spares: bool,
    /// Segments with a lower number are never recycled, because their old frames are to leave the disk.
    pub(super) stale_below: u64,
    /// Whether it waits for a segment that is not stale, to leave the others behind.
    is_renewing: bool,
    pub(super) rng: SeededRng,
    /// Set while the operating system refuses space.
    pub(super) allocation_error: Option<FileError>,
    /// Whether the sync thread will look at pending frames without being woken, as it does in periodic mode.
    is_batching: bool,
    /// Whether what was accepted so far must be synced now, in periodic mode too.
    is_sync_requested: bool,
    /// The position and the first needed segment of the last flush.
    flushed: (u64, u64),
    capturing: Option<Capturing>,
}

/// The state of a log whose frames are archived.
#[derive(Debug)]
struct Capturing {
    capture: Arc<CaptureQueue>,
    /// The archive needs the frames after this one.
    released: u64,
    /// The time of the first pending frame.
    pending_since: Option<i64>,
    /// That of the first frame which the sync thread has taken, and not handed over.
    taken_since: Option<i64>,
}

/// One log, shared between its shard, its thread and the one that makes segments.
#[derive(Debug)]
pub struct SharedLog {
    pub(super) location: LogLocation,
    pub(super) options: LogOptions,
    pub(super) counters: Arc<LogCounters>,
    state: Mutex<State>,
    durable: AtomicU64,
    /// It is set under the lock, so that no frame is accepted after it. Each response reads it without the lock.
    failure: OnceLock<FileError>,
    /// The durable position moved, or the log failed.
    pub(super) moved: Notify,
    /// There is other space than before.
    pub space_changed: Notify,
    /// A segment was opened: the log takes more of the disk.
    pub grew: Notify,
    /// Held while segments are made.
    pub(super) allocating: Mutex<()>,
    /// Wakes who makes segments: one is missing or free.
    allocator: Waker,
}

fn earlier(one: Option<i64>, other: Option<i64>) -> Option<i64> {
    one.into_iter().chain(other).min()
}

impl SharedLog {
    /// A log without segments; `allocator` makes them when frames want space.
    pub fn new(
        location: LogLocation,
        options: LogOptions,
        rng: SeededRng,
        counters: Arc<LogCounters>,
        allocator: Waker,
    ) -> Self {
        let frames_start = frames_start(location.keyring.is_some()) as u64;
        Self {
            location,
            options,
            counters,
            state: Mutex::new(State {
                pending: SyncGroup::default(),
                next_sequence: 1,
                deferred_from: None,
                frames_start,
                next_number: FIRST_NUMBER,
                requested: 0,
                wants_spares: false,
                stale_below: FIRST_NUMBER,
                is_renewing: false,
                current: None,
                spares: VecDeque::new(),
                used: VecDeque::new(),
                free: Vec::new(),
                rng,
                allocation_error: None,
                is_batching: false,
                is_sync_requested: false,
                flushed: (0, 0),
                capturing: None,
            }),
            durable: AtomicU64::new(0),
            failure: OnceLock::new(),
            moved: Notify::new(),
            space_changed: Notify::new(),
            grew: Notify::new(),
            allocating: Mutex::default(),
            allocator,
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// The id of this log.
    pub fn id(&self) -> super::LogId {
        self.location.id
    }

    /// Accepts a frame, or refuses it before anything has changed; `write` appends its body, which has at most `most` bytes
    /// with those that are shared. Neither these are copied here nor is their checksum made.
    ///
    /// The first value is its position, the second whether the sync thread must be woken for it.
    #[inline]
    pub fn append(
        &self,
        most: usize,
        shared: Vec<SharedValue>,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(LogPosition, bool), LogError> {
        self.append_frame(most, shared, false, write)
    }

    /// As [`SharedLog::append`]. With `may_defer`, a short frame gets no sync of its own in batch mode: it stays pending until
    /// a frame follows that is not deferred, or until [`SharedLog::end_deferral`].
    #[inline]
    pub fn append_frame(
        &self,
        most: usize,
        shared: Vec<SharedValue>,
        may_defer: bool,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(LogPosition, bool), LogError> {
        let state = &mut *self.lock();
        let size = self.check_size(most, state)?;
        if let Some(cause) = self.failure.get() {
            return Err(LogError::Stopped {
                cause: cause.clone(),
            });
        }
        if !state.current_fits(size) {
            let opened = state.next_segment(size);
            // Before the error is returned: a refusal needs a new segment even more than a success does.
            self.allocator.wake();
            opened?;
            self.grew.notify_one();
        }
        // Nothing fails from here on. Replay takes a gap in the sequences for damage.
        let sequence = state.next_sequence;
        state.next_sequence += 1;
        let deferred_from = state.deferred_from.take();
        let is_first_due = state.pending.bytes.is_empty() || deferred_from.is_some();
        let is_long = !shared.is_empty();
        // The archive cannot pass a frame that is pending.
        let may_defer = may_defer && state.capturing.is_none();
        let time = state.capturing.as_mut().map(|capturing| {
            let now = capturing.capture.now();
            capturing.pending_since.get_or_insert(now);
            now
        });
        state.push(sequence, shared, |shared, out| {
            let size = size - frame::shared_bytes(shared);
            out.reserve(size);
            let start = out.len();
            let is_encrypted = self.location.keyring.is_some();
            let kind = if is_encrypted {
                Kind::Encrypted
            } else {
                Kind::Mutations
            };
            frame::append(out, sequence, kind, shared, |out| {
                write(out);
                if let Some(time) = time {
                    out.extend_from_slice(&time.to_le_bytes());
                }
                if is_encrypted {
                    // The sync thread encrypts the body, and puts the tag here.
                    out.extend_from_slice(&[0; TAG_LEN]);
                }
            });
            assert!(
                out.len() - start <= size,
                "a frame exceeds its reserved size"
            );
        });
        // Pending frames hold memory until the sync thread takes them.
        let is_large = is_long || state.pending.bytes.len() > PENDING_BYTES;
        let must_wake = if state.is_batching {
            // It comes back by itself.
            is_large
        } else if may_defer && is_first_due && !is_large && self.options.sync == SyncMode::Batch {
            state.deferred_from = deferred_from.or(Some(sequence));
            false
        } else {
            // The first frame that is due has woken it for all that follow.
            is_first_due
        };
        Ok((LogPosition(sequence), must_wake))
    }

    /// Makes the deferred frames due if a position needs one of them; returns whether the sync thread must be woken for that.
    #[inline]
    pub fn end_deferral(&self, position: LogPosition) -> bool {
        let is_needed = |first: &mut u64| *first <= position.0;
        self.lock().deferred_from.take_if(is_needed).is_some()
    }

    /// Whether a body of this many bytes would be accepted now.
    #[inline]
    pub fn check_space(&self, body: usize) -> Result<(), LogError> {
        let state = &mut *self.lock();
        let size = self.check_size(body, state)?;
        if let Some(cause) = self.failure.get() {
            return Err(LogError::Stopped {
                cause: cause.clone(),
            });
        }
        if state.has_space(size) {
            return Ok(());
        }
        let allocation_error = state.request_space(size);
        self.allocator.wake();
        Err(allocation_error)
    }

    /// The largest body that a frame may have.
    #[inline]
    pub fn body_max(&self) -> usize {
        self.options.body_max()
    }

    #[inline]
    fn check_size(&self, body: usize, state: &State) -> Result<usize, LogError> {
        let max = self.options.body_max();
        if body <= max {
            let tag = if self.location.keyring.is_some() {
                TAG_LEN
            } else {
                0
            };
            let time = state.capturing.as_ref().map_or(0, |_| TIME_BYTES);
            Ok(frame::size(body + time + tag))
        } else {
            Err(LogError::TooLarge { bytes: body, max })
        }
    }

    /// The highest position up to which everything is on the disk.
    #[inline]
    pub fn durable(&self) -> LogPosition {
        LogPosition(self.durable.load(Ordering::Acquire))
    }

    /// The position of the last accepted frame.
    #[inline]
    pub fn last(&self) -> LogPosition {
        LogPosition(self.lock().next_sequence - 1)
    }

    /// The failure that ended the log, if one did.
    #[inline]
    pub fn failure(&self) -> Option<FileError> {
        self.failure.get().cloned()
    }

    /// Waits until the durable position moved or the log failed, since the last call.
    pub async fn moved(&self) {
        self.moved.notified().await;
    }

    /// The number of the first segment that is needed when everything up to `flushed` is in the engine.
    pub fn segment_after(&self, flushed: LogPosition) -> u64 {
        let state = self.lock();
        let used = state.used.iter().find(|used| used.last > flushed.0);
        let current = state.current.as_ref().map(|open| &open.segment);
        let first = used.map(|used| &used.segment).or(current);
        first.map_or(FIRST_NUMBER, |segment| segment.number)
    }

    /// Everything up to `flushed` is in the engine: segments that hold nothing else are free, but for those from
    /// `first_segment` on, which the engine takes for there.
    pub fn release(&self, flushed: LogPosition, first_segment: u64) {
        let state = &mut *self.lock();
        assert!(
            flushed.0 < state.next_sequence,
            "flushed position {} is ahead of the last accepted frame {}",
            flushed.0,
            state.next_sequence - 1
        );
        state.flushed = (flushed.0, first_segment);
        self.free_segments(state);
    }

    fn free_segments(&self, state: &mut State) {
        let (flushed, first_segment) = state.flushed;
        let capturing = state.capturing.as_ref();
        let unneeded = capturing.map_or(flushed, |capturing| capturing.released.min(flushed));
        while let Some(used) = state.used.front()
            && used.last <= unneeded
            && used.segment.number < first_segment
        {
            if let Some(used) = state.used.pop_front() {
                tracing::debug!(target: LOGGER, segment = %used.segment, position = used.last, "all frames are flushed; the segment is clean");
                state.free.push(used.segment);
            }
        }
        if !state.free.is_empty() {
            self.allocator.wake();
        }
    }

    /// Asks for a new file for [`Self::switch_segment`]. No file that the log has now is recycled afterwards.
    pub fn begin_renewal(&self) {
        let state = &mut *self.lock();
        (state.stale_below, state.is_renewing) = (state.next_number, true);
        self.allocator.wake();
    }

    /// Goes on in the new file, and returns whether that exists yet. The older files are removed once a later frame is flushed.
    pub fn switch_segment(&self) -> bool {
        let state = &mut *self.lock();
        let stale_below = state.stale_below;
        let is_new = |segment: &Arc<Segment>| segment.number >= stale_below;
        if !state
            .current
            .as_ref()
            .is_some_and(|open| is_new(&open.segment))
        {
            let Some(at) = state.spares.iter().position(is_new) else {
                return false;
            };
            state.open_spare(at);
        }
        state.is_renewing = false;
        self.allocator.wake();
        true
    }

    /// Begins or ends the capture of later frames, and returns the sequence before them.
    pub(crate) fn set_capture(&self, capture: Option<Arc<CaptureQueue>>) -> u64 {
        let state = &mut *self.lock();
        let last = state.next_sequence - 1;
        state.capturing = capture.map(|capture| Capturing {
            capture,
            released: last,
            pending_since: None,
            taken_since: None,
        });
        self.free_segments(state);
        last
    }

    /// Whether its frames are archived.
    pub fn is_captured(&self) -> bool {
        self.lock().capturing.is_some()
    }

    pub(crate) fn capture(&self) -> Option<Arc<CaptureQueue>> {
        self.lock().capture()
    }

    /// The time of the first frame that the capture has not got.
    pub(crate) fn uncaptured_since(&self) -> Option<i64> {
        let state = self.lock();
        let capturing = state.capturing.as_ref()?;
        earlier(capturing.taken_since, capturing.pending_since)
    }

    /// The last frame has writes of an earlier time, which the archive must not pass before it has that frame.
    pub fn backdate(&self, time: i64) {
        if let Some(capturing) = &mut self.lock().capturing
            && let Some(since) =
                (capturing.pending_since.as_mut()).or(capturing.taken_since.as_mut())
        {
            *since = time.min(*since);
        }
    }

    /// The capture has got all frames that the sync thread has taken.
    pub(crate) fn handed_over(&self) {
        if let Some(capturing) = &mut self.lock().capturing {
            capturing.taken_since = None;
        }
    }

    /// The archive needs no frame up to this one.
    pub(crate) fn release_captured(&self, sequence: u64) {
        let state = &mut *self.lock();
        if let Some(capturing) = &mut state.capturing {
            capturing.released = capturing.released.max(sequence);
            self.free_segments(state);
        }
    }

    /// Bytes of segments that hold frames.
    pub fn used_bytes(&self) -> u64 {
        let state = self.lock();
        state
            .used
            .iter()
            .map(|used| used.segment.length)
            .sum::<u64>()
            + state.current.as_ref().map_or(0, |open| open.offset)
    }

    /// As [`Self::used_bytes`], without the flushed segments that wait for the archive.
    pub fn unflushed_bytes(&self) -> u64 {
        let state = self.lock();
        let unflushed = state.used.iter().filter(|used| used.last > state.flushed.0);
        unflushed.map(|used| used.segment.length).sum::<u64>()
            + state.current.as_ref().map_or(0, |open| open.offset)
    }

    /// Whether a write found no space and there still is none.
    pub(super) fn is_full(&self) -> bool {
        let state = self.lock();
        state.requested > 0 && !state.has_space(state.requested)
    }

    /// Why writes are refused until the disk gives another segment, if they are.
    pub fn refusal(&self) -> Option<LogError> {
        let cause = self.lock().allocation_error.clone();
        (cause.is_some() && self.is_full()).then_some(LogError::NoSpace { cause })
    }

    /// Asks for a sync of all accepted frames; returns whether the sync thread must be woken for it.
    pub fn request_sync(&self) -> bool {
        !std::mem::replace(&mut self.lock().is_sync_requested, true)
    }

    /// Takes what is due; `into` is empty and lends its memory to the next batch. Returns whether a sync was requested,
    /// and who wants the frames.
    pub(super) fn take(&self, into: &mut SyncGroup) -> (bool, Option<Arc<CaptureQueue>>) {
        let state = &mut *self.lock();
        if let Some(capturing) = &mut state.capturing {
            capturing.taken_since = earlier(capturing.taken_since, capturing.pending_since.take());
        }
        if state.deferred_from.is_none() {
            std::mem::swap(&mut state.pending, into);
        }
        // After a round without frames the sync thread sleeps until it is woken, in either mode.
        state.is_batching =
            matches!(self.options.sync, SyncMode::Periodic(_)) && !into.bytes.is_empty();
        if !state.wants_spares && state.current.as_ref().is_some_and(Open::is_half_full) {
            state.wants_spares = true;
            self.allocator.wake();
        }
        (
            std::mem::take(&mut state.is_sync_requested),
            state.capture(),
        )
    }

    pub(super) fn publish(&self, durable: u64) {
        let before = self.durable.fetch_max(durable, Ordering::AcqRel);
        assert!(
            before <= durable,
            "durable position regressed from {before} to {durable}"
        );
        self.moved.notify_one();
    }

    /// Ends the log: nothing more is accepted, and what was not durable may be or not be there after a restart.
    pub fn fail(&self, cause: FileError) {
        tracing::error!(target: LOGGER, log = %self.location.id, error = %cause, "the commit log has failed: rejecting all writes");
        // The first failure is the cause; later ones follow from it.
        let state = self.lock();
        self.failure.get_or_init(|| cause);
        drop(state);
        self.moved.notify_one();
        self.space_changed.notify_waiters();
    }

    /// Gives the frames of `batch` from the failed run on, and all that are pending, another place, in segments that
    /// nothing was written to yet. The failed segment takes no more frames.
    pub(super) fn relocate(
        &self,
        batch: &mut SyncGroup,
        failed_run: usize,
    ) -> Result<(), LogError> {
        let state = &mut *self.lock();
        let mut older = std::mem::take(batch);
        let newer = std::mem::take(&mut state.pending);
        state.deferred_from = None;
        let moved = older.runs.split_off(failed_run);
        let Some(run) = moved.first() else {
            unreachable!("run {failed_run} of {} has failed", older.runs.len())
        };
        let (stays, moves) = older.bytes.split_at(run.start);
        let failed_segment = Arc::clone(&run.segment);
        let failed = failed_segment.number;
        let mut untouched: VecDeque<Arc<Segment>> = VecDeque::new();
        let runs = moved.iter().chain(&newer.runs);
        let planned = runs
            .map(|run| &run.segment)
            .chain(state.current.as_ref().map(|open| &open.segment))
            .chain(&state.spares);
        for segment in planned {
            // Several runs may name one segment, and replay needs the numbers to ascend.
            if segment.number > failed
                && untouched
                    .back()
                    .is_none_or(|last| last.number < segment.number)
            {
                untouched.push_back(Arc::clone(segment));
            }
        }
        let Some(first_moved) = frame::u64_at(moves, 16) else {
            unreachable!("a run has no frame")
        };
        // Segments behind the failed one were only planned for; no byte has reached them.
        state.used.retain(|used| used.segment.number < failed);
        state.used.push_back(Used {
            segment: failed_segment,
            last: first_moved - 1,
        });
        state.pending = SyncGroup {
            bytes: stays.to_vec(),
            runs: std::mem::take(&mut older.runs),
            last: older.last,
            frames: older.frames + newer.frames,
        };
        state.spares = untouched;
        let first = state
            .spares
            .pop_front()
            .ok_or(LogError::NoSpace { cause: None });
        let placed = first.and_then(|segment| {
            state.current = Some(Open::new(segment));
            state.push_all(&older.bytes, &moved)?;
            state.push_all(&newer.bytes, &newer.runs)
        });
        std::mem::swap(&mut state.pending, batch);
        self.allocator.wake();
        placed
    }
}

/// In periodic mode, and for deferred frames, the sync thread is woken early when this much waits.
const PENDING_BYTES: usize = 256 << 10;

fn fits(segment: &Segment, size: usize) -> bool {
    segment.start() + size as u64 <= segment.length
}

impl Open {
    fn new(segment: Arc<Segment>) -> Self {
        Self {
            offset: segment.start(),
            segment,
        }
    }

    fn fits(&self, size: usize) -> bool {
        self.offset + size as u64 <= self.segment.length
    }

    fn is_half_full(&self) -> bool {
        self.offset > self.segment.length / 2
    }
}

impl State {
    fn capture(&self) -> Option<Arc<CaptureQueue>> {
        self.capturing.as_ref().map(|one| Arc::clone(&one.capture))
    }

    fn current_fits(&self, size: usize) -> bool {
        self.current.as_ref().is_some_and(|open| open.fits(size))
    }

    fn has_space(&self, size: usize) -> bool {
        self.current_fits(size) || self.spares.iter().any(|spare| fits(spare, size))
    }

    /// Notes that a frame of this size finds no space; the refusal that the writer gets.
    fn request_space(&mut self, size: usize) -> LogError {
        self.requested = self.requested.max(size);
        LogError::NoSpace {
            cause: self.allocation_error.clone(),
        }
    }

    /// The length of the segment to be made next; `None` if there are enough.
    pub(super) fn missing(&mut self, options: &LogOptions) -> Option<u64> {
        if self.requested > 0 && !self.has_space(self.requested) {
            let is_first = self.current.is_none() && self.spares.is_empty();
            let short = options.first_segment_bytes;
            // Segments are filled with zeros first, so a short one answers the first write sooner.
            let short_is_enough = self.length_min() <= short;
            return Some(if is_first && short_is_enough {
                short
            } else {
                options.segment_bytes
            });
        }
        self.requested = 0;
        if self.is_renewing && self.next_number <= self.stale_below {
            return Some(if self.wants_spares {
                options.segment_bytes
            } else {
                options.first_segment_bytes
            });
        }
        let wants_spare = self.wants_spares && self.spares.len() < options.spares;
        wants_spare.then_some(options.segment_bytes)
    }

    /// The shortest segment that takes the largest frame that waits.
    pub(super) const fn length_min(&self) -> u64 {
        self.frames_start + self.requested as u64
    }

    /// Opens a segment; what was open takes no more frames. `last` is the sequence before its first frame.
    fn open(&mut self, segment: Arc<Segment>, last: u64) {
        let full = self.current.replace(Open::new(segment));
        self.used.extend(full.map(|full| Used {
            segment: full.segment,
            last,
        }));
    }

    /// Opens the first spare that takes a frame of this size; smaller ones before it become free.
    fn next_segment(&mut self, size: usize) -> Result<(), LogError> {
        let Some(at) = self.spares.iter().position(|spare| fits(spare, size)) else {
            return Err(self.request_space(size));
        };
        self.wants_spares |= self.current.is_some();
        self.open_spare(at);
        Ok(())
    }

    /// Opens the spare at a position, and skips those before it.
    fn open_spare(&mut self, at: usize) {
        let last = self.next_sequence - 1;
        let mut opened = self.spares.drain(..=at).collect::<Vec<_>>();
        if let Some(segment) = opened.pop() {
            self.open(segment, last);
        }
        // Skipped spares stay until they are released in order: replay takes a missing number for damage.
        self.used
            .extend(opened.into_iter().map(|segment| Used { segment, last }));
    }

    /// Appends one frame, written by `write`, at the place where the current segment goes on.
    fn push(
        &mut self,
        sequence: u64,
        shared: Vec<SharedValue>,
        write: impl FnOnce(&[SharedValue], &mut Vec<u8>),
    ) {
        let Some(current) = &mut self.current else {
            unreachable!("frame {sequence} was accepted without an open segment");
        };
        let start = self.pending.bytes.len();
        write(&shared, &mut self.pending.bytes);
        let new = Run {
            segment: Arc::clone(&current.segment),
            offset: current.offset,
            start,
            end: self.pending.bytes.len(),
            shared,
        };
        current.offset += new.len();
        debug_assert!(
            current.offset <= current.segment.length,
            "frame {sequence} overflows its segment"
        );
        match self.pending.runs.last_mut() {
            // A run is one system call.
            Some(run) if run.is_followed_by(&new) => run.end = new.end,
            Some(_) | None => self.pending.runs.push(new),
        }
        self.pending.last = sequence;
        self.pending.frames += 1;
    }

    /// Places frames that have their sequences already.
    fn push_all(&mut self, bytes: &[u8], runs: &[Run]) -> Result<(), LogError> {
        for run in runs {
            let shared = frame::shared_bytes(&run.shared);
            let mut frames = bytes.get(run.start..run.end).unwrap_or_default();
            while let (Some(length), Some(sequence)) =
                (frame::u32_at(frames, 0), frame::u64_at(frames, 16))
            {
                let size = frame::size(length as usize);
                let Some((one, rest)) = frames.split_at_checked(size - shared) else {
                    unreachable!("frame {sequence} extends past its run")
                };
                if !self.current_fits(size) {
                    let spare = self.spares.pop_front();
                    let Some(segment) = spare.filter(|spare| fits(spare, size)) else {
                        return Err(self.request_space(size));
                    };
                    self.open(segment, sequence - 1);
                }
                self.pending.frames -= 1; // counted before
                self.push(sequence, run.shared.clone(), |_, out| {
                    out.extend_from_slice(one)
                });
                frames = rest;
            }
        }
        Ok(())
    }

    /// A salt that no file of this log had; zero would look like unwritten bytes.
    pub(super) fn salt(&mut self) -> u64 {
        self.rng.next_u64() | 1
    }
}

/// The first number of a log's segments.
pub(super) const FIRST_NUMBER: u64 = 1;

/// The path of a segment of this log.
pub(super) fn path(location: &LogLocation, number: u64) -> PathBuf {
    location.directory.join(location.id.file_name(number))
}
