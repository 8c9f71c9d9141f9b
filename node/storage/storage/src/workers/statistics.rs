//! The `statistics` thread: measures large data, asks for compactions of expired data, limits filter memory, and saves.

use std::mem::take;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use backend::{Engine, Stats};
use cql_types::WriteTime;
use node_env::{Env, Loop, LoopHandle, LoopPoll, Phase, Priority};

use super::garbage::GarbageWorker;
use crate::flush::FlushContext;
use crate::garbage::expiry::estimate::{GarbageEstimate, NodeGarbage};
use crate::garbage::expiry::headroom::{FlushRate, freed_bytes};
use crate::layout::long_keys::Reader;
use crate::metrics::last_error::LastError;
use crate::metrics::stats::NodeCounters;
use crate::scheduling::compaction_threads::CompactionThreads;
use crate::scheduling::cpu_priority::CpuPriority;
use crate::statistics::estimate;
use crate::statistics::file::Saved;
use crate::statistics::histogram::ExpiryHistogram;
use crate::statistics::large_data::measurement::Measurement;
use crate::statistics::large_data::record::LARGE_DATA_LOGGER;
use crate::statistics::reclaimer::is_expiring_steadily;
use crate::statistics::shared::Statistics;

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::statistics::worker";

/// How often it wakes while anything depends on time alone, and saves at most.
const TICK: Duration = Duration::from_secs(2);

/// With thousands of tables, looking for expired data takes at most one such part of the time.
const CHECK_PAUSE_FACTOR: u32 = 50;

/// How often memtables are flushed for the sake of purging, at most.
const FLUSH_EVERY: Duration = Duration::from_secs(60);

/// Old rows are purged when flushed ones are merged with them. So while data expires steadily, memtables are flushed so many
/// times in a TTL, with at least this interval.
const FLUSHES_PER_TTL: u32 = 16;
const STEADY_FLUSH_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// With more sorted runs, compactions are paused or behind, and those flushes would only add to them.
const STEADY_FLUSH_RUNS_MAX: u64 = 10;

/// For so long after a major compaction, reads may hold the files that it replaced. Only the next call deletes those.
const READS_END: Duration = Duration::from_secs(60);

/// How often compaction looks at SSTables whose garbage has not changed: a small share of it becomes due by waiting.
const GARBAGE_WAKE_EVERY: Duration = Duration::from_secs(30);

/// Steps of measuring what the last flush has found, when the node stops. The rest is left to compactions.
const STOPPING_STEPS: usize = 2_048;

/// Times are on the monotonic clock.
pub(crate) struct StatisticsWorker {
    env: Env,
    directory: PathBuf,
    statistics: Arc<Statistics>,
    engine: Arc<dyn Engine>,
    counters: Arc<NodeCounters>,
    cpu_priority: Arc<CpuPriority>,
    compactor: CompactionThreads,
    measurement: Option<Measurement>,
    next_tick: Duration,
    next_flush: Duration,
    /// It has asked for a flush, and the garbage that it was meant to free is still there.
    has_flushed_in_vain: bool,
    last_steady_flush: Duration,
    next_expiry_check: Duration,
    wakes_compactor_until: Duration,
    garbage: NodeGarbage,
    garbage_worker: GarbageWorker,
    next_garbage_check: Duration,
    next_garbage_wake: Duration,
    reclaimed_filter_bytes: u64,
    has_reserve: bool,
    lacks_space: bool,
    flush_rate: FlushRate,
    measure_error: LastError,
    save_error: LastError,
}

impl StatisticsWorker {
    pub(crate) fn start(env: &Env, directory: &Path, context: &FlushContext) -> LoopHandle {
        let body = Self {
            env: env.clone(),
            directory: directory.to_owned(),
            statistics: Arc::clone(&context.catalogs.statistics),
            engine: Arc::clone(&context.engine),
            counters: Arc::clone(&context.counters),
            cpu_priority: Arc::clone(&context.cpu_priority),
            compactor: context.compactor.clone(),
            measurement: None,
            next_tick: Duration::ZERO,
            next_flush: Duration::ZERO,
            has_flushed_in_vain: false,
            last_steady_flush: Duration::ZERO,
            next_expiry_check: Duration::ZERO,
            wakes_compactor_until: Duration::ZERO,
            garbage: NodeGarbage::default(),
            garbage_worker: GarbageWorker::new(
                env,
                &context.catalogs.statistics,
                &context.engine,
                context.compactor.clone(),
            ),
            next_garbage_check: Duration::ZERO,
            next_garbage_wake: Duration::ZERO,
            reclaimed_filter_bytes: 0,
            has_reserve: context.disk.has_reserve(),
            lacks_space: false,
            flush_rate: FlushRate::default(),
            measure_error: LastError::default(),
            save_error: LastError::default(),
        };
        let thread = env
            .spawn
            .dedicated("statistics", Priority::Background, Box::new(body));
        context
            .catalogs
            .statistics
            .worker
            .get_or_init(|| thread.waker());
        thread
    }

    /// One step; whether there was anything to measure.
    fn measure(&mut self) -> bool {
        let Statistics {
            large_data, spaces, ..
        } = &*self.statistics;
        let measurement = self.measurement.take().or_else(|| {
            large_data.lock().begin_measurement(
                || Reader::for_flush(&*self.engine),
                &spaces.rules(),
                &self.env.clock,
            )
        });
        let Some(mut measurement) = measurement else {
            return false;
        };
        match measurement.advance() {
            Ok(None) => self.measurement = Some(measurement),
            Ok(measured) => {
                self.counters.large_data_scans.add(1);
                large_data.lock().end_measurement(measured, &self.counters);
            }
            Err(error) => {
                if self.measure_error.record(&error) {
                    tracing::warn!(target: LARGE_DATA_LOGGER, %error, "failed to measure a partition");
                }
                large_data.lock().end_measurement(None, &self.counters);
            }
        }
        self.cpu_priority.yield_unless_behind();
        true
    }

    /// Has ordinary compactions keep up with a steady load of expiring rows; whether they do.
    fn follow_steady_expiry(
        &mut self,
        stored: &ExpiryHistogram,
        stats: &Stats,
        now: Duration,
    ) -> bool {
        let disk_bytes = stats.disk_bytes;
        let soon = stored.expiring_soon(self.env.clock.expiry_seconds());
        let soon_bytes = freed_bytes(stored, &soon, disk_bytes, |space| {
            estimate::disk_bytes(&*self.engine, space)
        });
        let is_steady = is_expiring_steadily(soon_bytes, disk_bytes);
        let is_incremental = self.engine.minimize_space_amplification(is_steady);
        let interval = (soon.mean_ttl() / FLUSHES_PER_TTL).max(STEADY_FLUSH_INTERVAL_MIN);
        let is_due = now.saturating_sub(self.last_steady_flush) >= interval;
        if is_incremental && is_due && stats.runs <= STEADY_FLUSH_RUNS_MAX {
            self.last_steady_flush = now;
            self.statistics.flush_wanted.notify_waiters();
            self.compactor.wake();
        }
        is_incremental
    }

    fn check_expiry(&mut self, now: Duration) {
        let stats = self.engine.stats();
        let disk_bytes = stats.disk_bytes;
        // Those that were requested stop during a major compaction.
        let requested = self.statistics.requested_flushes.load(Ordering::Relaxed);
        self.flush_rate
            .observe(stats.ingests.saturating_sub(requested), now);
        let available = self.env.files.available_space(&self.directory);
        // Without the lock, which flushes take: it may wait for the disk.
        let stored = self.statistics.reclaimer.lock().stored.clone();
        let is_incremental = self.follow_steady_expiry(&stored, &stats, now);
        let statistics = &*self.statistics;
        let freed_under = |watermark: &dyn Fn(_) -> _| {
            let purgeable = statistics.purgeable_of(&stored, watermark);
            freed_bytes(&stored, &purgeable, disk_bytes, |space| {
                estimate::disk_bytes(&*self.engine, space)
            })
        };
        let freed = freed_under(&|space| statistics.expected_watermark(space));
        let freed_after_flush = freed_under(&|_| WriteTime::MAX);
        self.next_expiry_check =
            now + self.env.clock.monotonic().saturating_sub(now) * CHECK_PAUSE_FACTOR;
        let mut reclaimer = statistics.reclaimer.lock();
        reclaimer.is_incremental = is_incremental;
        if reclaimer.stored != stored {
            // A compaction may just have purged it.
            return;
        }
        if !reclaimer.is_major_running() && self.flush_rate.outruns_major(&stats) {
            reclaimer.is_due = false;
        } else if !reclaimer.is_major_running() {
            let output = reclaimer.output_if_due(freed, disk_bytes, now);
            let after_flush = reclaimer.output_if_due(freed_after_flush, disk_bytes, now);
            let has_steady_old_writes = &statistics.has_steady_old_writes;
            if after_flush.is_none() {
                self.has_flushed_in_vain = false;
                has_steady_old_writes.store(false, Ordering::Relaxed);
            } else if output.is_none() && now >= self.next_flush {
                has_steady_old_writes.store(self.has_flushed_in_vain, Ordering::Relaxed);
                (self.next_flush, self.has_flushed_in_vain) = (now + FLUSH_EVERY, true);
                statistics.flush_wanted.notify_waiters();
            }
            // A compaction that fills the disk makes the node reject writes.
            let needed_bytes = output.map_or(0, |bytes| bytes + bytes / 2);
            let goes_file_by_file =
                self.has_reserve && self.engine.rewrite_backlog_bytes().is_some();
            let lacks_space =
                !goes_file_by_file && available.is_ok_and(|bytes| bytes < needed_bytes);
            if lacks_space && !self.lacks_space {
                tracing::warn!(
                    target: LOGGER,
                    needed_bytes,
                    "not enough free disk space to compact expired data"
                );
            }
            self.lacks_space = lacks_space;
            reclaimer.is_due = output.is_some() && !lacks_space;
        }
        if reclaimer.is_due {
            self.wakes_compactor_until = now + READS_END;
        }
        if now < self.wakes_compactor_until {
            self.compactor.wake();
        }
    }

    /// The engine asks the properties by itself, but only when somebody wakes compaction.
    fn check_garbage(&mut self, now: Duration) {
        let statistics = &*self.statistics;
        statistics.has_new_sstables.swap(false, Ordering::AcqRel);
        let garbage = GarbageEstimate::new(statistics).of_node(&Reader::new(&*self.engine));
        self.next_garbage_check =
            now + self.env.clock.monotonic().saturating_sub(now) * CHECK_PAUSE_FACTOR;
        if garbage.needs_flush && now >= self.next_flush {
            self.next_flush = now + FLUSH_EVERY;
            statistics.flush_wanted.notify_waiters();
        }
        if garbage.exists && (garbage != self.garbage || now >= self.next_garbage_wake) {
            self.next_garbage_wake = now + GARBAGE_WAKE_EVERY;
            self.compactor.wake();
        }
        self.garbage = garbage;
    }

    fn awaits_garbage(&self) -> bool {
        self.garbage.exists || self.statistics.has_new_sstables.load(Ordering::Acquire)
    }

    fn awaits_expiry(&self, now: Duration) -> bool {
        let reclaimer = self.statistics.reclaimer.lock();
        reclaimer.may_become_due() || reclaimer.is_unsaved || now < self.wakes_compactor_until
    }

    fn check_filters(&mut self) {
        let limit = self.statistics.filter_limit_bytes.lock().take();
        if let Some(bytes) = limit {
            self.engine.limit_filter_memory(bytes);
        }
        let total = self.engine.filter_memory().reclaimed_bytes;
        let bytes =
            total.saturating_sub(std::mem::replace(&mut self.reclaimed_filter_bytes, total));
        if bytes > 0 {
            tracing::info!(
                target: LOGGER,
                "Reclaimed {bytes} bytes of memory from components of SSTables. Total memory reclaimed so far is {total} bytes"
            );
        }
    }

    fn save_changes(&mut self) {
        let Statistics {
            large_data,
            reclaimer,
            ..
        } = &*self.statistics;
        let has_new_records = take(&mut large_data.lock().is_unsaved);
        if !take(&mut reclaimer.lock().is_unsaved) && !has_new_records {
            return;
        }
        let expiry = reclaimer.lock().stored.clone();
        let records = large_data
            .lock()
            .records()
            .map(|(partition, record)| (partition, record.clone()))
            .collect();
        let erasure = reclaimer.lock().erasure.clone();
        let saved = Saved {
            expiry,
            erasure,
            records,
        };
        if let Err(error) = saved.save(&self.env, &self.directory) {
            reclaimer.lock().is_unsaved = true;
            if self.save_error.record(&error) {
                tracing::warn!(target: LOGGER, %error, "failed to save statistics, will retry");
            }
        } else {
            self.save_error.clear();
        }
    }
}

impl Loop for StatisticsWorker {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if phase == Phase::Stopping {
            let _is_cut_short = (0..STOPPING_STEPS).all(|_| self.measure());
            self.measurement = None;
            self.garbage_worker.stop();
            self.save_changes();
            return LoopPoll::Done;
        }
        // Before the work, which then covers all that they wait for.
        let mut waiters = take(&mut *self.statistics.waiters.lock());
        self.check_filters();
        let is_busy = self.measure();
        let next_garbage_work = self.garbage_worker.poll();
        let now = self.env.clock.monotonic();
        if now >= self.next_tick {
            self.next_tick = now + TICK;
            self.garbage_worker.note_size();
            if now >= self.next_expiry_check && self.awaits_expiry(now) {
                self.check_expiry(now);
            }
            if now >= self.next_garbage_check && self.awaits_garbage() {
                self.check_garbage(now);
            }
            self.save_changes();
        }
        if is_busy {
            self.statistics.waiters.lock().append(&mut waiters);
            return LoopPoll::Again;
        }
        if !waiters.is_empty() {
            self.save_changes();
        }
        drop(waiters);
        let awaits_expiry = self.awaits_expiry(now) || self.awaits_garbage();
        let large_data = self.statistics.large_data.lock();
        let needs_tick = awaits_expiry || large_data.is_unsaved || large_data.has_refreshes();
        let next = next_garbage_work
            .into_iter()
            .chain(needs_tick.then_some(self.next_tick))
            .min();
        next.map_or(LoopPoll::Idle, |time| {
            LoopPoll::IdleFor(time.saturating_sub(now))
        })
    }
}
