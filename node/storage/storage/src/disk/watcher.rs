//! The `disk space` thread: looks at the free space, refills the reserves, and sets what the node accepts.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use backend::{Engine, Health};
use node_env::{Env, Loop, LoopHandle, LoopPoll, Phase, Priority};

use super::sizes::{Sizes, resized};
use super::{DiskSpace, DiskState, DiskStatus};
use crate::scheduling::compaction_threads::CompactionThreads;

const TICK: Duration = Duration::from_secs(1);

/// Deletes free no space before they are flushed, and fill no memtable.
const TIGHT_FLUSH_EVERY: Duration = Duration::from_secs(10);

/// What the watcher asks of the rest of storage.
pub(crate) struct Actions {
    /// Seals all memtables.
    pub(crate) flush: Box<dyn Fn() + Send>,
    /// Writes something small to the engine, which ends an error that it remembers.
    pub(crate) probe: Box<dyn Fn() + Send>,
    pub(crate) compactor: CompactionThreads,
}

struct Watcher {
    disk: Arc<DiskSpace>,
    engine: Arc<dyn Engine>,
    actions: Actions,
    /// At the last look; writers can change the state between two.
    state: DiskState,
    /// On the monotonic clock.
    next_tick: Duration,
    next_flush: Duration,
    /// What the reserve of the logs held when memtables were last flushed for their sake.
    log_held_bytes: u64,
}

/// `None` without a reserve.
pub(crate) fn start(
    env: &Env,
    disk: &Arc<DiskSpace>,
    engine: &Arc<dyn Engine>,
    actions: Actions,
) -> Option<LoopHandle> {
    if !disk.has_reserve() {
        return None;
    }
    let body = Watcher {
        disk: Arc::clone(disk),
        engine: Arc::clone(engine),
        actions,
        state: DiskState::Ok,
        next_tick: Duration::ZERO,
        next_flush: Duration::ZERO,
        log_held_bytes: 0,
    };
    let thread = env
        .spawn
        .dedicated("disk space", Priority::Foreground, Box::new(body));
    disk.watcher.get_or_init(|| thread.waker());
    Some(thread)
}

impl Watcher {
    fn look_at_data(&self, now: Duration) -> Option<(Sizes, DiskStatus)> {
        let (disk, mut reserve) = (&self.disk, self.disk.data.lock());
        reserve.find(&*disk.files);
        let sizes = disk.sizes(&reserve)?;
        let peak_bytes = disk.unflushed_peak_bytes.load(Relaxed);
        let needed_bytes = disk.reserve.of_data(sizes.data, peak_bytes);
        reserve.wanted_bytes = resized(sizes.wanted, needed_bytes, sizes.capacity());
        disk.refill(&mut reserve, now);
        let sizes = disk.sizes(&reserve)?;
        let status = DiskStatus {
            state: sizes.state(self.state),
            writable_bytes: sizes.writable(),
            reserved_bytes: sizes.held,
            directory: reserve.directory.clone(),
            free_bytes: sizes.free,
        };
        Some((sizes, status))
    }

    /// Logs reuse their segments, so their disk is full only when they have had to borrow.
    fn look_at_log(&self, now: Duration) -> Option<DiskStatus> {
        // Both directories may be on one disk.
        let promised_bytes = self.disk.data.lock().promised_bytes(now);
        let (disk, mut reserve) = (&self.disk, self.disk.log.lock());
        reserve.find(&*disk.files);
        let capacity = reserve.free_bytes(&*disk.files)? + reserve.held_bytes();
        let needed_bytes = disk.reserve.of_log(disk.shards);
        reserve.wanted_bytes = resized(reserve.wanted_bytes, needed_bytes, capacity);
        reserve.refill(&*disk.files, promised_bytes.max(needed_bytes / 8), now);
        let (free_bytes, held_bytes) = (reserve.free_bytes(&*disk.files)?, reserve.held_bytes());
        let state = if free_bytes + held_bytes < reserve.wanted_bytes / 2 {
            DiskState::Exhausted
        } else if free_bytes + held_bytes < reserve.wanted_bytes {
            DiskState::Full
        } else if free_bytes < disk.reserve.low_min() {
            DiskState::Low
        } else {
            DiskState::Ok
        };
        Some(DiskStatus {
            state,
            writable_bytes: free_bytes,
            reserved_bytes: held_bytes,
            directory: reserve.directory.clone(),
            free_bytes,
        })
    }

    /// Returns the sizes of the data directory.
    fn look(&mut self, now: Duration) -> Option<Sizes> {
        let log = self.look_at_log(now).unwrap_or_default();
        let (sizes, data) = self.look_at_data(now)?;
        let reserved_bytes = data.reserved_bytes + log.reserved_bytes;
        if log.state >= DiskState::Full && log.reserved_bytes != self.log_held_bytes {
            // That frees segments.
            self.log_held_bytes = log.reserved_bytes;
            (self.actions.flush)();
        }
        let status = DiskStatus {
            reserved_bytes,
            ..if log.state > data.state { log } else { data }
        };
        let (disk, state) = (&self.disk, status.state);
        log_change(self.state, &status);
        *disk.status.lock() = status;
        disk.room_bytes.store(sizes.room(), Relaxed);
        disk.margin_bytes.store(sizes.kept_free(), Relaxed);
        disk.state.store(state as u8, Relaxed);
        let before = std::mem::replace(&mut self.state, state);
        if before < DiskState::Full && state >= DiskState::Full {
            disk.engine_ran_out();
            // Rows mostly take less on disk than in memory, and no later write may come to seal them.
            (self.actions.flush)();
        }
        if before != state {
            self.actions.compactor.wake();
        }
        Some(sizes)
    }

    /// What is done at most once in a tick.
    fn act(&mut self, sizes: &Sizes, now: Duration) {
        let is_full = self.state >= DiskState::Full;
        let room_bytes = if is_full {
            sizes.wanted / 4
        } else {
            sizes.writable()
        };
        if sizes.unflushed > room_bytes / 2 || self.disk.is_tight() && now >= self.next_flush {
            self.next_flush = now + TIGHT_FLUSH_EVERY;
            (self.actions.flush)();
        }
        if !is_full
            && self.disk.has_run_out.swap(false, Relaxed)
            && matches!(self.engine.health(), Health::ReadOnly { .. })
        {
            (self.actions.probe)();
        }
    }
}

fn log_change(before: DiskState, now: &DiskStatus) {
    let (directory, free_bytes) = (now.directory.display(), now.free_bytes);
    match now.state {
        same if same == before => {}
        DiskState::Ok | DiskState::Low if before >= DiskState::Full => {
            tracing::info!(%directory, free_bytes, "the disk has space again: accepting writes");
        }
        DiskState::Ok => tracing::info!(%directory, free_bytes, "the disk has enough space again"),
        DiskState::Low => tracing::warn!(%directory, free_bytes, "the disk is almost full"),
        DiskState::Full => {
            tracing::error!(%directory, free_bytes, "the disk is full: rejecting writes that add data");
        }
        DiskState::Exhausted => {
            tracing::error!(%directory, free_bytes, "the disk is full and half of its reserve is used: rejecting deletes too");
        }
    }
}

impl Loop for Watcher {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if phase == Phase::Stopping {
            return LoopPoll::Done;
        }
        let now = self.disk.clock.monotonic();
        let is_tick = now >= self.next_tick;
        if is_tick {
            self.next_tick = now + TICK;
            let data_bytes = self.engine.stats().disk_bytes;
            self.disk.data_bytes.store(data_bytes, Relaxed);
        }
        if let Some(sizes) = self.look(now).filter(|_| is_tick) {
            self.act(&sizes, now);
        }
        LoopPoll::IdleFor(self.next_tick.saturating_sub(now))
    }
}
