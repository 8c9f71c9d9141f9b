//! The partitions that are large or on their way there, and which one to measure next.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{Seconds, Space, Token};
use node_env::{NodeClock, Rng as _, SeededRng};

use super::detector::{Detector, Reason, Writer};
use super::measurement::{Measured, Measurement};
use super::record::{LargeRecord, LargeThresholds, Size, THRESHOLD_WEIGHT};
use crate::layout::key::SpaceToken;
use crate::layout::long_keys::Reader;
use crate::metrics::stats::NodeCounters;
use crate::space::SpaceRange;
use crate::spaces::rules::SpaceRules;

/// Records of a node; those of the smallest partitions give way.
const RECORDS_MAX: usize = 1_000;

/// Partitions whose growth is followed, so that they need no scan until they cross a threshold.
const TRACKED_MAX: usize = 4_096;

/// A partition that has changed little is measured again at this average rate, over the whole node.
const REFRESH_BYTES_PER_MS: u64 = 4 << 10;

/// What may be scanned in vain between two pauses.
const WASTED_BYTES_MAX: u64 = 16 << 20;

#[derive(Default)]
struct Tracked {
    measured: Measured,
    /// Since the last measurement began.
    growth: Size,
    is_stale: bool,
}

impl Tracked {
    fn needs_refresh(&self, now: Seconds) -> bool {
        self.is_stale || self.measured.changes_at.is_some_and(|second| second <= now)
    }
}

pub(crate) struct Tracker {
    /// Nothing is detected or measured before they are known.
    thresholds: Option<LargeThresholds>,
    tables: BTreeMap<Space, Arc<Table>>,
    tracked: BTreeMap<SpaceToken, Tracked>,
    /// To be measured as soon as possible.
    queue: BTreeSet<SpaceToken>,
    measuring: Option<SpaceToken>,
    /// Both the queue and the refreshes go round, so that no partition starves.
    last_queued: SpaceToken,
    last_refreshed: SpaceToken,
    /// On the monotonic clock.
    next_refresh: Duration,
    /// Scanned of partitions that were too small to keep. The queue then pauses as refreshes do.
    wasted_bytes: u64,
    next_queued: Duration,
    rng: SeededRng,
    /// The records differ from the saved ones.
    pub(crate) is_unsaved: bool,
}

impl Tracker {
    pub(crate) fn new(saved: Vec<(SpaceToken, LargeRecord)>, rng: SeededRng) -> Self {
        let mut tracked = BTreeMap::<_, Tracked>::new();
        for (partition, record) in saved.into_iter().take(RECORDS_MAX) {
            let Tracked {
                measured, is_stale, ..
            } = tracked.entry(partition).or_default();
            measured.size.bytes = measured.size.bytes.max(record.bytes.cast_signed());
            measured.size.rows = measured.size.rows.max(record.rows.cast_signed());
            measured.records.push(record);
            // The node may have crashed before it saved a change.
            *is_stale = true;
        }
        let start = SpaceToken::new(Space::STORE, Token::MIN);
        Self {
            thresholds: None,
            tables: BTreeMap::new(),
            tracked,
            queue: BTreeSet::new(),
            measuring: None,
            last_queued: start,
            last_refreshed: start,
            next_refresh: Duration::ZERO,
            wasted_bytes: 0,
            next_queued: Duration::ZERO,
            rng,
            is_unsaved: false,
        }
    }

    pub(crate) const fn thresholds(&self) -> Option<LargeThresholds> {
        self.thresholds
    }

    pub(crate) fn set_thresholds(&mut self, thresholds: LargeThresholds) {
        if self
            .thresholds
            .replace(thresholds)
            .is_some_and(|old| old != thresholds)
        {
            self.queue.extend(self.tracked.keys());
        }
    }

    pub(crate) fn define_table(&mut self, space: Space, table: &Arc<Table>) {
        let old = self.tables.insert(space, Arc::clone(table));
        if old.is_some_and(|old| !Arc::ptr_eq(&old, table)) {
            // A column may be gone, or the grace shorter.
            for (_, tracked) in self
                .tracked
                .range_mut(SpaceToken::new(space, Token::MIN)..SpaceToken::after(space))
            {
                tracked.is_stale |= !tracked.measured.records.is_empty();
            }
        }
    }

    pub(crate) fn forget_range(&mut self, range: SpaceRange) {
        let is_dead = |partition: &SpaceToken| range.contains(partition.space(), partition.token());
        let before = self.tracked.len();
        self.tracked.retain(|partition, _| !is_dead(partition));
        self.is_unsaved |= self.tracked.len() < before;
        self.measuring.take_if(|partition| is_dead(partition));
        if range == SpaceRange::whole(range.space) {
            self.tables.remove(&range.space);
        }
    }

    /// An expired SSTable goes unread, so no compaction reports the partitions that lose their dead rows.
    pub(crate) fn note_expired(&mut self, partitions: RangeInclusive<SpaceToken>) {
        for (_, tracked) in self.tracked.range_mut(partitions) {
            let records = &tracked.measured.records;
            tracked.is_stale |= records.iter().any(|record| record.dead_rows > 0);
        }
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = (SpaceToken, &LargeRecord)> {
        self.tracked.iter().flat_map(|(partition, tracked)| {
            tracked
                .measured
                .records
                .iter()
                .map(|record| (*partition, record))
        })
    }

    pub(crate) fn detector(&mut self, writer: Writer) -> Option<Detector> {
        // One that is about to be measured may be tracked by the time that the writer ends.
        let tracked = self
            .tracked
            .keys()
            .chain(&self.queue)
            .chain(&self.measuring);
        Some(Detector::new(
            writer,
            self.thresholds?,
            tracked.copied().collect(),
            SeededRng::new(self.rng.next_u64()),
        ))
    }

    pub(crate) fn add_candidates(&mut self, detector: Detector, has_operands: bool) {
        let Some(thresholds) = self.thresholds else {
            return;
        };
        for candidate in detector.into_candidates() {
            // The partitions of a CDC log are large by design, and nobody reads one whole.
            let table = self.tables.get(&candidate.partition.space());
            if table.is_some_and(|table| table.is_cdc_log()) {
                continue;
            }
            let is_urgent = match self.tracked.get_mut(&candidate.partition) {
                None => candidate.reason.fits(self.queue.len()),
                Some(tracked) => {
                    tracked.growth = tracked.growth.plus(candidate.growth);
                    tracked.is_stale |=
                        candidate.reason == Reason::Row || !tracked.measured.records.is_empty();
                    let (size, growth) = (tracked.measured.size, tracked.growth);
                    // An operand counts as a new row, though it may delete one of any size.
                    let has_changed_much = growth.bytes.saturating_abs() > size.bytes / 4
                        || has_operands && growth.rows > size.rows / 4;
                    thresholds.exceeded_by(size) != thresholds.exceeded_by(size.plus(growth))
                        || tracked.is_stale && has_changed_much
                }
            };
            if is_urgent {
                self.queue.insert(candidate.partition);
            }
        }
    }

    /// Queues all that would be refreshed in time.
    pub(crate) fn refresh_all(&mut self, now: Seconds) {
        let stale = self
            .tracked
            .iter()
            .filter(|(_, tracked)| tracked.needs_refresh(now));
        self.queue.extend(stale.map(|(partition, _)| *partition));
    }

    /// Whether some partition will be due without another write.
    pub(crate) fn has_refreshes(&self) -> bool {
        !self.queue.is_empty()
            || self
                .tracked
                .values()
                .any(|tracked| tracked.needs_refresh(Seconds(i64::MAX)))
    }

    fn next_partition(&mut self, clock: &NodeClock) -> Option<SpaceToken> {
        if self.wasted_bytes > WASTED_BYTES_MAX {
            let pause_ms = std::mem::take(&mut self.wasted_bytes) / REFRESH_BYTES_PER_MS;
            self.next_queued = clock.monotonic() + Duration::from_millis(pause_ms);
        }
        let after = |last| (Bound::Excluded(last), Bound::Unbounded);
        if let Some(next) = self
            .queue
            .range(after(self.last_queued))
            .next()
            .or(self.queue.first())
            && clock.monotonic() >= self.next_queued
        {
            self.last_queued = *next;
            return self.queue.take(&self.last_queued);
        }
        if clock.monotonic() < self.next_refresh {
            return None;
        }
        let now = clock.expiry_seconds();
        let mut round = self
            .tracked
            .range(after(self.last_refreshed))
            .chain(&self.tracked);
        let (next, tracked) = round.find(|(_, tracked)| tracked.needs_refresh(now))?;
        let pause_ms = tracked.measured.size.bytes.unsigned_abs() / REFRESH_BYTES_PER_MS;
        (self.last_refreshed, self.next_refresh) =
            (*next, clock.monotonic() + Duration::from_millis(pause_ms));
        Some(*next)
    }

    /// The next measurement that is due. The snapshot is taken here, so that it has every change that was reported.
    pub(crate) fn begin_measurement(
        &mut self,
        snapshot: impl FnOnce() -> Reader,
        rules: &SpaceRules,
        clock: &NodeClock,
    ) -> Option<Measurement> {
        let thresholds = self.thresholds?;
        loop {
            let partition = self.next_partition(clock)?;
            let table = self.tables.get(&partition.space());
            let Some(table) =
                table.filter(|_| !rules.is_dead(partition.space(), partition.token()))
            else {
                self.is_unsaved |= self.tracked.remove(&partition).is_some();
                continue;
            };
            if let Some(tracked) = self.tracked.get_mut(&partition) {
                (
                    tracked.growth,
                    tracked.is_stale,
                    tracked.measured.changes_at,
                ) = (Size::default(), false, None);
            }
            self.measuring = Some(partition);
            return Some(Measurement::new(
                snapshot(),
                partition,
                Arc::clone(table),
                thresholds,
                rules,
                clock.expiry_seconds(),
            ));
        }
    }

    /// Without an outcome, the records stay as they are until the partition changes again.
    pub(crate) fn end_measurement(&mut self, measured: Option<Measured>, counters: &NodeCounters) {
        let (Some(partition), Some(mut measured), Some(thresholds)) =
            (self.measuring.take(), measured, self.thresholds)
        else {
            return;
        };
        let before = self.tracked.remove(&partition).unwrap_or_default();
        let (has_changed, scanned_bytes) = (
            measured.records != before.measured.records,
            measured.size.bytes.unsigned_abs(),
        );
        self.is_unsaved |= has_changed && !before.measured.records.is_empty();
        let is_stale = before.is_stale || before.growth != Size::default();
        if measured.records.is_empty() {
            measured.changes_at = None;
            if !is_stale && thresholds.weight(measured.size) < THRESHOLD_WEIGHT / 16 {
                return;
            }
        }
        self.tracked.insert(
            partition,
            Tracked {
                measured,
                is_stale,
                growth: before.growth,
            },
        );
        while self.records().count() > RECORDS_MAX {
            self.evict_smallest(thresholds, |records| !records.is_empty());
        }
        if self.tracked.len() > TRACKED_MAX {
            self.evict_smallest(thresholds, <[_]>::is_empty);
        }
        // One that is not kept looks new to every later flush and compaction.
        let Some(kept) = self.tracked.get(&partition) else {
            self.wasted_bytes += scanned_bytes;
            return;
        };
        self.is_unsaved |= has_changed;
        for record in &kept.measured.records {
            record.report(&before.measured.records, counters);
        }
    }

    fn evict_smallest(&mut self, thresholds: LargeThresholds, among: fn(&[LargeRecord]) -> bool) {
        let candidates = self
            .tracked
            .iter()
            .filter(|(_, tracked)| among(&tracked.measured.records));
        let smallest = candidates.min_by_key(|(_, tracked)| {
            (
                thresholds.weight(tracked.measured.size),
                tracked.measured.size.bytes,
            )
        });
        if let Some((&partition, _)) = smallest {
            self.tracked.remove(&partition);
        }
    }
}
