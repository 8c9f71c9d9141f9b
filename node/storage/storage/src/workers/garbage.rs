//! The work of the `statistics` thread for garbage that slows reads down, and for the deadlines of deleted data.

use std::sync::Arc;
use std::time::Duration;

use backend::Engine;
use node_env::{Env, Rng as _};

use crate::error::StorageError;
use crate::garbage::deadline::DeadlineCheck;
use crate::garbage::stretch::{PurgeLimits, Stretch, cells_of};
use crate::layout::key::parse_space_token;
use crate::layout::long_keys::Reader;
use crate::scheduling::compaction_threads::CompactionThreads;
use crate::statistics::erasure::ANY_TABLE;
use crate::statistics::shared::Statistics;

/// How often the places that reads have reported are looked at. That also takes at most one such part of the time.
const READS_EVERY: Duration = Duration::from_secs(1);
const READS_PAUSE_FACTOR: u32 = 10;

/// How often memtables are flushed for the sake of reads, at most. With more sorted runs than these, compactions are behind.
const FLUSH_EVERY: Duration = Duration::from_secs(10);
const SLOW_FLUSH_EVERY: Duration = Duration::from_secs(60);
const FLUSH_RUNS_MAX: u64 = 10;

/// The deadlines are checked so many times in the shortest period.
const CHECKS_PER_PERIOD: u32 = 16;

/// Times are on the monotonic clock.
pub(super) struct GarbageWorker {
    statistics: Arc<Statistics>,
    engine: Arc<dyn Engine>,
    compactor: CompactionThreads,
    next_reads: Duration,
    next_flush: Duration,
    last_check: Duration,
    last_renewal: Duration,
    /// It keeps the replicas of a table from running their major compactions at the same time.
    phase: u32,
    /// Since when a deadline has waited for its major compaction.
    past_deadline_since: Option<Duration>,
}

impl GarbageWorker {
    /// Call it before the first ingest.
    pub(super) fn new(
        env: &Env,
        statistics: &Arc<Statistics>,
        engine: &Arc<dyn Engine>,
        compactor: CompactionThreads,
    ) -> Self {
        let now = env.clock.monotonic();
        (statistics.deadlines).set_data_bytes(engine.cached_stats().disk_bytes);
        let erasure = &mut statistics.reclaimer.lock().erasure;
        if erasure.pending.contains_key(&ANY_TABLE) {
            // The interval of that dropped table is not known any more.
            statistics
                .deadlines
                .note_dropped(0, env.clock.expiry_seconds());
        }
        let stopped_at = erasure.stopped_at.take();
        if !erasure.pending.is_empty() && (stopped_at.is_none() || stopped_at != engine.sequence())
        {
            // After a crash, the deletions of the last ingests may not have been saved.
            for space in Vec::from_iter(erasure.pending.keys().copied()) {
                erasure.add_unknown(space, env.clock.purge_seconds());
            }
        }
        Self {
            statistics: Arc::clone(statistics),
            engine: Arc::clone(engine),
            compactor,
            next_reads: Duration::ZERO,
            next_flush: Duration::ZERO,
            last_check: now,
            last_renewal: now,
            phase: u32::try_from(env.rng("deadlines").next_u64() >> 32).unwrap_or(0),
            past_deadline_since: None,
        }
    }

    /// Does what is due, and returns the time at which there may be more.
    pub(super) fn poll(&mut self) -> Option<Duration> {
        let now = self.statistics.clock.monotonic();
        if now >= self.next_reads && !self.statistics.garbage_reads.is_empty() {
            self.follow_reads(now);
            let took = self.statistics.clock.monotonic().saturating_sub(now);
            self.next_reads = now + READS_EVERY.max(took * READS_PAUSE_FACTOR);
        }
        for (interval_s, used_s) in self.statistics.deadlines.take_lengthened() {
            tracing::warn!(
                interval_s,
                used_s,
                "some tables get a longer tombstone_compaction_interval than they ask for, because a node allows no less \
                 than a minute, or one to two days for each TB of its data files; raise the option, or add nodes if \
                 deleted data must leave the disk sooner"
            );
        }
        let next_check = self
            .statistics
            .deadlines
            .shortest_period_s()
            .map(|period_s| {
                let period = Duration::from_secs(period_s.into());
                if now >= self.last_check + period / CHECKS_PER_PERIOD {
                    self.check_deadlines(now, period);
                }
                self.last_check + period / CHECKS_PER_PERIOD
            });
        let next_reads = (!self.statistics.garbage_reads.is_empty()).then_some(self.next_reads);
        next_check.into_iter().chain(next_reads).min()
    }

    /// Tells the deadlines how large the node is now.
    pub(super) fn note_size(&self) {
        let bytes = self.engine.cached_stats().disk_bytes;
        self.statistics.deadlines.set_data_bytes(bytes);
    }

    /// Notes that no ingest will follow, so that the next start can trust what is saved.
    pub(super) fn stop(&self) {
        if !self.statistics.reclaimer.lock().erasure.pending.is_empty() {
            let sequence = self.engine.sequence();
            let reclaimer = &mut *self.statistics.reclaimer.lock();
            (reclaimer.erasure.stopped_at, reclaimer.is_unsaved) = (sequence, true);
        }
    }

    fn follow_reads(&mut self, now: Duration) {
        let reported = self.statistics.garbage_reads.take();
        let (reader, mut seen) = (Reader::new(&*self.engine), Vec::<Stretch>::new());
        let mut needs_flush = false;
        for key in reported.keys {
            if seen
                .iter()
                .filter_map(Stretch::worthwhile)
                .any(|keys| keys.contains(&key))
            {
                continue;
            }
            // Damage is for the reads to report.
            if let Ok(Some((stretch, is_pinned))) = self.examine(&reader, key) {
                needs_flush |= is_pinned && stretch.needs_flush();
                seen.push(stretch);
            }
        }
        let worthwhile = Vec::from_iter(seen.iter().filter_map(Stretch::worthwhile));
        for keys in &worthwhile {
            let passed = reported.passed / worthwhile.len() as u64;
            self.engine
                .suggest_compaction(&keys.start, &keys.end, passed);
            self.compactor.wake();
        }
        if needs_flush && now >= self.next_flush {
            let is_behind = self.engine.cached_stats().runs > FLUSH_RUNS_MAX;
            self.next_flush = now
                + if is_behind {
                    SLOW_FLUSH_EVERY
                } else {
                    FLUSH_EVERY
                };
            self.statistics.flush_wanted.notify_waiters();
        }
    }

    /// The stretch around a row, and whether memtables have rows of its space.
    fn examine(
        &self,
        reader: &Reader,
        key: Vec<u8>,
    ) -> Result<Option<(Stretch, bool)>, StorageError> {
        let Statistics {
            spaces,
            watermarks,
            clock,
            ..
        } = &*self.statistics;
        let (rules, space) = (
            spaces.rules(),
            parse_space_token(&key).map(|(space, _)| space),
        );
        let Some(space) = space.filter(|space| rules.gc_grace_s(*space).is_some()) else {
            return Ok(None);
        };
        let limits = PurgeLimits {
            policy: rules.policy(space, clock.purge_seconds(), watermarks.watermark(space)),
            watermark: watermarks.of_space(space),
        };
        let stretch = Stretch::around(reader, space, &cells_of(reader, key)?, &limits)?;
        Ok(Some((stretch, watermarks.is_pinned(space))))
    }

    fn check_deadlines(&mut self, now: Duration, period: Duration) {
        let statistics = &*self.statistics;
        self.last_check = now;
        statistics
            .deadlines
            .expire_dropped(statistics.clock.expiry_seconds());
        self.engine.compact_metadata();
        if now + period / CHECKS_PER_PERIOD > self.last_renewal + period {
            self.last_renewal = now;
            statistics.log_renewal_wanted.notify_waiters();
        }
        let check = DeadlineCheck {
            deadlines: &statistics.deadlines,
            rules: &statistics.spaces.rules(),
            now: statistics.clock.purge_seconds(),
        };
        let reclaimer = &mut *statistics.reclaimer.lock();
        if reclaimer.is_major_running() {
            return;
        }
        reclaimer.is_past_deadline = check.of_node(self.phase, &reclaimer.erasure);
        let since = self.past_deadline_since.unwrap_or(now);
        let has_waited = now >= since + period;
        if reclaimer.is_past_deadline && has_waited {
            tracing::warn!(
                "deleted data is past its tombstone_compaction_interval, because no major compaction could run; \
                 free disk space or reduce the writes, and run `messina nodetool compact`"
            );
        }
        self.past_deadline_since = (reclaimer.is_past_deadline && !has_waited).then_some(since);
    }
}
