//! The statistics, as writers, readers and the worker share them.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use backend::{CompactionGoal, Factory, Feature, Progress};
use cql_mutation::PurgePolicy;
use cql_schema::TableOptions;
use cql_types::{Space, WriteTime};
use node_env::{Env, NodeClock, Waker};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use super::erasure::{ANY_TABLE, Erasure};
use super::file::Saved;
use super::garbage_reads::GarbageReads;
use super::histogram::ExpiryHistogram;
use super::large_data::tracker::Tracker;
use super::large_rows::LargeRowNotes;
use super::reclaimer::Reclaimer;
use super::unpurged::UnpurgedSpaces;
use crate::options::StorageOptions;
use crate::space::SpaceRange;
use crate::spaces::deadlines::Deadlines;
use crate::spaces::rules::PurgeRules;
use crate::spaces::watermark::PurgeWatermarks;

/// How long an operator's flush waits for measurements.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Statistics {
    pub(crate) large_data: Mutex<Tracker>,
    pub(crate) reclaimer: Mutex<Reclaimer>,
    /// A limit that the engine has not been told yet.
    pub(crate) filter_limit_bytes: Mutex<Option<u64>>,
    /// Who waits until the worker is idle.
    pub(crate) waiters: Mutex<Vec<oneshot::Sender<()>>>,
    /// Unflushed writes keep expired rows from being purged.
    pub(crate) flush_wanted: Notify,
    /// Memtables that were sealed for that.
    pub(crate) requested_flushes: AtomicU64,
    /// A period of the shortest deadline has passed.
    pub(crate) log_renewal_wanted: Notify,
    pub(crate) deadlines: Deadlines,
    pub(crate) garbage_reads: GarbageReads,
    pub(crate) large_rows: LargeRowNotes,
    pub(crate) worker: OnceLock<Waker>,
    pub(crate) spaces: Arc<PurgeRules>,
    pub(crate) watermarks: Arc<PurgeWatermarks>,
    /// A flush has not freed the purge watermark, so writes with old timestamps keep coming.
    pub(crate) has_steady_old_writes: AtomicBool,
    pub(crate) clock: Arc<NodeClock>,
    /// The engine takes operands, and its table properties stand in for the histogram of the reclaimer.
    pub(crate) supports_merge: bool,
    /// The worker has not looked at the properties since the start, or since an ingest.
    pub(crate) has_new_sstables: AtomicBool,
    pub(crate) unpurged: UnpurgedSpaces,
    engine_discards: bool,
    engine_limits_filters: bool,
}

impl Statistics {
    /// Reads what the last run has saved. Blocks.
    pub(crate) fn open(
        env: &Env,
        options: &StorageOptions,
        factory: &dyn Factory,
        spaces: &Arc<PurgeRules>,
        watermarks: &Arc<PurgeWatermarks>,
    ) -> Arc<Self> {
        let supports_merge = Feature::Merge.is_supported_by(factory);
        let mut saved = if Feature::Persistent.is_supported_by(factory) {
            Saved::load(env, &options.directory)
        } else {
            Saved::default()
        };
        if supports_merge {
            // It may have been counted before a conversion.
            (saved.expiry, saved.erasure) = (ExpiryHistogram::default(), Erasure::default());
        }
        let statistics = Self {
            large_data: Mutex::new(Tracker::new(saved.records, env.rng("large data"))),
            reclaimer: Mutex::new(Reclaimer::new(
                saved.expiry,
                saved.erasure,
                env.clock.monotonic(),
            )),
            filter_limit_bytes: Mutex::default(),
            waiters: Mutex::default(),
            flush_wanted: Notify::new(),
            requested_flushes: AtomicU64::new(0),
            log_renewal_wanted: Notify::new(),
            deadlines: Deadlines::new(supports_merge),
            garbage_reads: GarbageReads::default(),
            large_rows: LargeRowNotes::default(),
            worker: OnceLock::new(),
            spaces: Arc::clone(spaces),
            watermarks: Arc::clone(watermarks),
            has_steady_old_writes: AtomicBool::new(false),
            clock: Arc::clone(&env.clock),
            supports_merge,
            has_new_sstables: AtomicBool::new(supports_merge),
            unpurged: UnpurgedSpaces::default(),
            engine_discards: Feature::Discards.is_supported_by(factory),
            engine_limits_filters: Feature::FilterMemory.is_supported_by(factory),
        };
        for range in spaces.rules().dead_ranges() {
            statistics.forget_range(range);
        }
        Arc::new(statistics)
    }

    pub(crate) fn wake_worker(&self) {
        if let Some(worker) = self.worker.get() {
            worker.wake();
        }
    }

    /// Takes the deadline of a space from its table.
    pub(crate) fn define_deadline(&self, space: Space, table: &TableOptions) {
        let is_tracked = self.deadlines.define(space, table) && !self.supports_merge;
        let reclaimer = &mut *self.reclaimer.lock();
        if !is_tracked {
            reclaimer.is_unsaved |= reclaimer.erasure.pending.remove(&space).is_some();
        } else if !reclaimer.erasure.pending.contains_key(&space) {
            reclaimer
                .erasure
                .add_unknown(space, self.clock.purge_seconds());
            reclaimer.is_unsaved = true;
        }
    }

    /// Notes that a read has passed so much garbage, up to the row with this key.
    pub(crate) fn note_garbage_read(&self, key: &[u8], passed: u64) {
        if self.garbage_reads.add(key, passed) {
            self.wake_worker();
        }
    }

    pub(crate) fn range_died(&self, range: SpaceRange) {
        if !self.engine_discards && self.deadlines.period_s(range.space).is_some() {
            let reclaimer = &mut *self.reclaimer.lock();
            reclaimer
                .erasure
                .add_unknown(ANY_TABLE, self.clock.purge_seconds());
            reclaimer.is_unsaved = true;
        }
        self.forget_range(range);
    }

    fn forget_range(&self, range: SpaceRange) {
        self.large_data.lock().forget_range(range);
        if range == SpaceRange::whole(range.space) {
            self.unpurged.forget(range.space);
            self.large_rows.forget(range.space);
            self.deadlines
                .forget(range.space, self.clock.expiry_seconds());
            let reclaimer = &mut *self.reclaimer.lock();
            reclaimer.is_unsaved |= reclaimer.erasure.pending.remove(&range.space).is_some();
            reclaimer.is_unsaved |= reclaimer.stored.forget_space(range.space);
            reclaimer.has_dropped |= !self.engine_discards;
        }
        self.wake_worker();
    }

    /// Whether the engine can. The worker tells it, since that may wait for the disk.
    pub(crate) fn request_filter_limit(&self, bytes: u64) -> bool {
        *self.filter_limit_bytes.lock() = Some(bytes);
        self.wake_worker();
        self.engine_limits_filters
    }

    pub(crate) async fn refresh(&self) {
        self.large_data
            .lock()
            .refresh_all(self.clock.expiry_seconds());
        let (sender, idle) = oneshot::channel();
        {
            let mut waiters = self.waiters.lock();
            waiters.retain(|waiter| !waiter.is_closed());
            waiters.push(sender);
        }
        self.wake_worker();
        // The worker goes on either way.
        let _ = tokio::time::timeout(REFRESH_TIMEOUT, idle).await;
    }

    /// The purge watermark for estimates. An old write may hold back the very partition that has the garbage, so it counts for
    /// its whole space until a flush has shown that waiting does not help.
    pub(crate) fn expected_watermark(&self, space: Space) -> WriteTime {
        if self.has_steady_old_writes.load(Ordering::Relaxed) {
            self.watermarks.typical(&(space..=space))
        } else {
            self.watermarks.watermark(space)
        }
    }

    /// What the compaction filter would remove now, under such purge watermarks.
    pub(crate) fn purgeable_of(
        &self,
        stored: &ExpiryHistogram,
        watermark: impl Fn(Space) -> WriteTime,
    ) -> ExpiryHistogram {
        let rules = self.spaces.rules();
        stored.purgeable(|space| match rules.gc_grace_s(space) {
            Some(_) => rules.policy(space, self.clock.purge_seconds(), watermark(space)),
            None => PurgePolicy::NOTHING,
        })
    }

    /// The goal of the next automatic compaction.
    pub(crate) fn compaction_goal(&self) -> CompactionGoal {
        if self.reclaimer.lock().is_due {
            CompactionGoal::Everything
        } else {
            CompactionGoal::Due
        }
    }

    pub(crate) fn before_compaction(&self, goal: CompactionGoal) {
        if goal == CompactionGoal::Everything {
            let mut reclaimer = self.reclaimer.lock();
            let purgeable =
                self.purgeable_of(&reclaimer.stored, |space| self.expected_watermark(space));
            reclaimer.begin_major(purgeable, self.clock.monotonic());
            reclaimer.erasure.begin_major(self.clock.purge_seconds());
        }
    }

    /// As [`Statistics::after_compaction`], for a major one that has taken many steps.
    pub(crate) fn after_major_compaction(&self, has_succeeded: bool) {
        self.reclaimer
            .lock()
            .end_compaction(has_succeeded, self.clock.monotonic());
        self.wake_worker();
    }

    pub(crate) fn after_compaction(&self, outcome: &Result<Progress, backend::Error>) {
        self.reclaimer
            .lock()
            .end_compaction(outcome.is_ok(), self.clock.monotonic());
        if let Ok(Progress::Worked { .. }) = outcome {
            self.wake_worker();
        }
    }
}
