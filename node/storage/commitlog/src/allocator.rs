//! The segment allocator: threads that create, recycle and remove commit log segments.
//!
//! They are as urgent as the logs: when one is full, writes wait for them. Filling segments with zeros costs about as much as
//! writing them, so a node that scales with its shards has a thread for each.

use std::sync::{Arc, Weak};
use std::time::Duration;

use encryption::FileKey;
use node_env::{Env, FileError, FileErrorKind, Loop, LoopHandle, LoopPoll, Phase, Priority, Waker};
use parking_lot::{Mutex, MutexGuard};

use super::cipher::PURPOSE;
use super::segment::{LogId, SegmentHeader, encode_key_block};
use super::state::{Segment, SharedLog, path};
use super::{LogLocation, SYNC_LOG_DIRECTORY, SYNC_LOG_SEGMENT};

/// Operators set the level of these lines by this name.
const LOGGER: &str = "node_storage::commitlog::allocator";

/// The disk that holds the segments, as far as the allocator shares it with others.
pub trait LogDisk: Send + Sync {
    /// Whether the disk keeps a reserve. Without one, the allocator calls no other method.
    fn has_reserve(&self) -> bool;

    /// Whether the node rejects writes for lack of space.
    fn is_full(&self) -> bool;

    /// The free space that a new segment can count on. Blocks.
    fn log_free_bytes(&self) -> u64;

    /// Gives up part of the reserve, so that `bytes` are free. Blocks.
    fn make_room_for_log(&self, bytes: u64);
}

/// After the operating system refused a segment.
const RETRY: Duration = Duration::from_millis(500);

/// A segment has its full length only while so many of that length are free.
const FREE_SEGMENTS_MIN: u64 = 4;

/// One that is borrowed from the reserve is this part of a short one.
const BORROWED_SHARE: u64 = 4;

type Logs = Mutex<Vec<Weak<SharedLog>>>;

/// The state that the threads share.
struct Shared {
    /// The logs of each thread.
    logs: Vec<Logs>,
    /// `None` without a reserve.
    disk: Option<Arc<dyn LogDisk>>,
    /// While space is short, a thread holds it, so that no two count on the same free bytes.
    turn: Mutex<()>,
    /// The last state that was logged, and that of each thread.
    states: Mutex<(AllocationState, Vec<AllocationState>)>,
}

/// The threads that make segments, as those who start and end logs see them.
pub struct SegmentAllocator {
    shared: Arc<Shared>,
    threads: Vec<LoopHandle>,
}

impl SegmentAllocator {
    /// Starts so many threads that prepare and remove segments, and at least one.
    pub fn start(env: &Env, disk: &Arc<impl LogDisk + 'static>, threads: usize) -> Self {
        let threads = threads.max(1);
        let shared = Arc::new(Shared {
            logs: (0..threads).map(|_| Logs::default()).collect(),
            disk: disk
                .has_reserve()
                .then(|| Arc::clone(disk) as Arc<dyn LogDisk>),
            turn: Mutex::new(()),
            states: Mutex::new((
                AllocationState::Healthy,
                vec![AllocationState::Healthy; threads],
            )),
        });
        let start = |number| {
            let (name, shared) = (format!("log segments {number}"), Arc::clone(&shared));
            let body = Box::new(AllocatorLoop { shared, number });
            env.spawn.dedicated(&name, Priority::Foreground, body)
        };
        let threads = (0..threads).map(start).collect();
        Self { shared, threads }
    }

    /// Wakes the thread of a log, which wants a segment or gives one back.
    pub fn waker(&self, log: LogId) -> Waker {
        of_log(&self.threads, log).waker()
    }

    /// Looks after a log for as long as it is there.
    pub fn serve(&self, log: &Arc<SharedLog>) {
        let mut logs = of_log(&self.shared.logs, log.id()).lock();
        logs.retain(|log| log.strong_count() > 0);
        logs.push(Arc::downgrade(log));
    }

    /// The handles of its threads.
    pub fn threads(&self) -> &[LoopHandle] {
        &self.threads
    }
}

/// Picks what belongs to the thread of a log.
#[expect(clippy::indexing_slicing, reason = "there is at least one thread")]
fn of_log<T>(of_threads: &[T], log: LogId) -> &T {
    &of_threads[log.shard.index() % of_threads.len()]
}

/// Whether logs get the segments that they want.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum AllocationState {
    Healthy,
    /// New ones are refused; writes go on in those that are there.
    Failing,
    /// Writes are refused too.
    Exhausted,
}

struct AllocatorLoop {
    shared: Arc<Shared>,
    number: usize,
}

impl AllocatorLoop {
    /// Says once what has changed for the node, however often and on however many threads it is tried.
    fn log_transition(&self, own: AllocationState, error: Option<&FileError>) {
        let (logged, states) = &mut *self.shared.states.lock();
        if let Some(state) = states.get_mut(self.number) {
            *state = own;
        }
        let now = states.iter().copied().fold(own, Ord::max);
        let before = std::mem::replace(logged, now);
        let is_full = error.is_some_and(FileError::is_full);
        let error = error.map(tracing::field::display);
        match (before, now) {
            (AllocationState::Healthy | AllocationState::Failing, AllocationState::Exhausted)
                if !is_full =>
            {
                tracing::error!(
                    target: LOGGER,
                    error,
                    "failed to allocate a commit log segment: rejecting writes"
                );
            }
            (AllocationState::Healthy | AllocationState::Failing, AllocationState::Exhausted) => {
                tracing::error!(target: LOGGER, error, "the commit log is full: rejecting writes");
            }
            (AllocationState::Healthy, AllocationState::Failing) => tracing::warn!(
                target: LOGGER,
                error,
                "failed to allocate a commit log segment; writes continue in the preallocated ones"
            ),
            (AllocationState::Failing | AllocationState::Exhausted, AllocationState::Healthy) => {
                tracing::info!(target: LOGGER, "commit log segment allocation recovered: accepting writes");
            }
            // That writes go on is told when the disk gives segments again.
            (AllocationState::Exhausted, AllocationState::Failing) => {
                *logged = AllocationState::Exhausted
            }
            (AllocationState::Healthy, AllocationState::Healthy)
            | (AllocationState::Failing, AllocationState::Failing)
            | (AllocationState::Exhausted, AllocationState::Exhausted) => {}
        }
    }
}

impl Loop for AllocatorLoop {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if phase == Phase::Stopping {
            return LoopPoll::Done;
        }
        let Shared {
            logs, disk, turn, ..
        } = &*self.shared;
        let threads = logs.len() as u64;
        let logs = logs.get(self.number).map(|logs| logs.lock().clone());
        let logs = logs.iter().flatten().filter_map(Weak::upgrade);
        let mut status = AllocationState::Healthy;
        let mut allocation_error = None;
        for log in logs {
            let ample_bytes = log.options.segment_bytes * FREE_SEGMENTS_MIN * threads;
            let is_short = |disk: &dyn LogDisk| threads > 1 && disk.log_free_bytes() < ample_bytes;
            let own_turn = disk.as_deref().is_some_and(is_short).then(|| turn.lock());
            if let Err(error) = log.allocate(disk.as_deref()) {
                status = if status == AllocationState::Exhausted || log.is_full() {
                    AllocationState::Exhausted
                } else {
                    AllocationState::Failing
                };
                allocation_error.get_or_insert(error);
            }
            // The logs of the other threads must not wait for all of this one's.
            if let Some(own_turn) = own_turn {
                MutexGuard::unlock_fair(own_turn);
            }
        }
        self.log_transition(status, allocation_error.as_ref());
        match allocation_error {
            Some(_) => LoopPoll::IdleFor(RETRY),
            None => LoopPoll::Idle,
        }
    }
}

impl SharedLog {
    /// Makes the segments that are wanted, from free ones first, and removes free ones that are too many.
    ///
    /// # Errors
    /// [`FileErrorKind::Full`] when there is no space: call again when some came back; others: try again later.
    pub(super) fn allocate(&self, disk: Option<&dyn LogDisk>) -> Result<(), FileError> {
        // One at a time, so that numbers come in order.
        let _allocating = self.allocating.lock();
        loop {
            let (free, length, length_min, number, salt) = {
                let state = &mut *self.lock();
                let Some(length) = state.missing(&self.options) else {
                    break;
                };
                let fits = |segment: &Arc<Segment>| {
                    segment.length == length && segment.number >= state.stale_below
                };
                let free = state.free.iter().position(fits);
                let free = free.map(|at| state.free.swap_remove(at));
                let number = state.next_number;
                state.next_number += 1;
                (free, length, state.length_min(), number, state.salt())
            };
            let length = match disk {
                Some(disk) if free.is_none() => self.affordable(disk, length, length_min),
                Some(_) | None => length,
            };
            let made = match free {
                Some(free) => recycle(&self.location, &free, number, salt).inspect(|segment| {
                    tracing::debug!(target: LOGGER, %segment, from = %free, "recycled a segment");
                    self.counters.segments_recycled.add(1);
                }),
                None => create(&self.location, number, salt, length).inspect(|segment| {
                    tracing::debug!(target: LOGGER, %segment, bytes = length, "created a segment");
                    self.counters.segments_created.add(1);
                }),
            };
            let mut state = self.lock();
            state.allocation_error = made.as_ref().err().cloned();
            if made.is_err() {
                // The next one takes the place of what may be left of this one: a gap, or an empty file before others, is
                // a loss.
                state.next_number = number;
            }
            let made = made.map(|segment| state.spares.push_back(Arc::new(segment)));
            drop(state);
            self.space_changed.notify_waiters();
            made?;
        }
        // A full node needs their space more.
        let is_full = disk.is_some_and(LogDisk::is_full);
        // A short log is flushed at four segments, twice its spares. A file is created only when none is free, so keeping
        // them all does not raise the most that the log takes.
        self.remove_free(if is_full { 0 } else { 2 * self.options.spares })
    }

    /// Shortens a new segment when space is short, down to `length_min`, and borrows for it when there is none.
    fn affordable(&self, disk: &dyn LogDisk, length: u64, length_min: u64) -> u64 {
        let free_bytes = disk.log_free_bytes();
        let fits = |length: &u64| length.saturating_mul(FREE_SEGMENTS_MIN) <= free_bytes;
        let short = self.options.first_segment_bytes;
        let whole = (!disk.is_full()).then_some(length);
        let mut lengths = whole.into_iter().chain([short.max(length_min)]);
        lengths.find(fits).unwrap_or_else(|| {
            let length = (short / BORROWED_SHARE).max(length_min);
            // Twice, for what the file system takes besides.
            disk.make_room_for_log(length.saturating_mul(2));
            length
        })
    }

    /// Makes segments in reserve, on the thread of the log: a write has failed, and what it wrote needs another place.
    pub(super) fn allocate_spares(&self) -> Result<(), FileError> {
        self.lock().wants_spares = true;
        self.allocate(None)
    }

    /// Keeps so many free segments, to be used again, and removes the others.
    fn remove_free(&self, kept: usize) -> Result<(), FileError> {
        loop {
            let free = {
                let state = &mut *self.lock();
                let (free, stale_below) = (&mut state.free, state.stale_below);
                let odd = free.iter().position(|one| {
                    one.length != self.options.segment_bytes || one.number < stale_below
                });
                match odd.or(free.len().checked_sub(kept + 1)) {
                    Some(at) => free.swap_remove(at),
                    None => return Ok(()),
                }
            };
            match self.location.files.remove(&free.path) {
                Ok(()) => {
                    tracing::debug!(target: LOGGER, segment = %free, bytes = free.length, "removed a segment");
                    self.counters.segments_removed.add(1);
                }
                Err(error) if error.kind == FileErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
    }
}

/// A new file, zero-filled and synced, with its name synced too.
fn create(
    location: &LogLocation,
    number: u64,
    salt: u64,
    length: u64,
) -> Result<Segment, FileError> {
    let path = path(location, number);
    match location.files.remove(&path) {
        Ok(()) => {}
        Err(error) if error.kind == FileErrorKind::NotFound => {}
        Err(error) => return Err(error),
    }
    let file = location.files.create(&path, length, SYNC_LOG_SEGMENT)?;
    // The header becomes durable with the first frames: the sync that covers them covers it.
    let (header, key) = header(location, number, salt, length);
    file.write_at(0, &header)?;
    location
        .files
        .sync_dir(&location.directory, SYNC_LOG_DIRECTORY)?;
    Ok(Segment {
        file,
        path,
        number,
        salt,
        length,
        key,
    })
}

/// The same file under another number, salt and key; its old frames are in the engine.
///
/// The header is not synced here: it becomes durable with the first frames, and replay goes by the header. The name is,
/// so that numbers have no gap after a crash.
fn recycle(
    location: &LogLocation,
    free: &Segment,
    number: u64,
    salt: u64,
) -> Result<Segment, FileError> {
    let path = path(location, number);
    let (header, key) = header(location, number, salt, free.length);
    free.file.write_at(0, &header)?;
    location.files.rename(&free.path, &path)?;
    location
        .files
        .sync_dir(&location.directory, SYNC_LOG_DIRECTORY)?;
    Ok(Segment {
        file: Arc::clone(&free.file),
        path,
        number,
        salt,
        length: free.length,
        key,
    })
}

/// The bytes before the first frame, which share one sector, and a new key if the log is encrypted.
fn header(
    location: &LogLocation,
    number: u64,
    salt: u64,
    length: u64,
) -> (Vec<u8>, Option<FileKey>) {
    let keyring = location.keyring.as_deref();
    let key = keyring.map(|keyring| keyring.file_key(PURPOSE));
    let header = SegmentHeader {
        log: location.id.number(),
        number,
        salt,
        length,
        is_encrypted: key.is_some(),
    };
    let mut bytes = header.encode(location.owner).to_vec();
    if let Some(key) = &key {
        bytes.extend_from_slice(&encode_key_block(&key.header()));
    }
    (bytes, key)
}
