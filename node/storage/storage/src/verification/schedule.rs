//! When each file is verified in the background. It is pure, and its times count from the epoch.
//!
//! A file is due seven eighths of the interval after it was written or verified, and the last eighth is for delays. Each file is read as
//! late as it can be if the node reads all of them, oldest first, at an even rate. So data that was loaded at once is spread over the
//! interval, and a file that compaction replaces soon is never read. The plan follows from the files' times alone, so a restart
//! changes nothing about it.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use backend::LiveFile;
use node_env::{ColdFromIter as _, ColdSort as _};

use super::record::Record;
use super::repaired::RepairedRanges;

/// The even rate reads all files in this part of the interval.
const PASS_SHARE: f64 = 0.75;

/// Files that are overdue, as after a long stop, are read at no more than so many times the even rate.
const CATCH_UP_FACTOR: u32 = 4;

/// The files are listed so many times in an interval, and at least once in this time.
const LISTINGS: u32 = 16;
const LISTING_GAP_MAX: Duration = Duration::from_secs(3_600);

/// The first listing stays out of the way of the node's start for at most this time.
const START_DELAY_MAX: Duration = Duration::from_secs(10);

/// A file that has failed is read again after at most this time, and then after twice as long each time.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(60);

/// The record keeps the times to within this part of the interval.
const PRECISION_SHARE: u32 = 64;

/// With a short interval, a hiccup of the node would otherwise count as a problem.
const LATENESS_TOLERATED: Duration = Duration::from_secs(10);

/// What the background verification cannot put right by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VerifyProblem {
    /// Files have failed again, although the engine had its chance to replace them.
    Damaged {
        /// Their number.
        files: usize,
    },
    /// It does not keep its interval.
    Overdue {
        /// The time for which the oldest data has not been verified.
        age: Duration,
        /// The interval.
        interval: Duration,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// List the files, and call [`Schedule::update`].
    List,
    /// Verify this file, and call [`Schedule::end`].
    Verify(u64),
}

/// How the verification of a file has ended.
#[derive(Clone, Copy, Debug)]
pub(super) enum Outcome {
    Intact {
        began: Duration,
    },
    /// `is_known` says that the engine was about to isolate some damage already.
    Failed {
        is_known: bool,
    },
    Cancelled,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Waiting,
    Planned,
    Running,
}

struct File {
    bytes: u64,
    /// When it was written or verified.
    verified: Duration,
    /// The same, or when a repair has read it since.
    intact: Duration,
    stage: Stage,
}

/// A file that has failed its last verification.
struct Failure {
    /// How often it has failed in a row while the engine had no damage to isolate.
    count: u32,
    retry: Duration,
}

pub(super) struct Schedule {
    interval: Option<Duration>,
    interval_changed: Duration,
    started: Duration,
    files: BTreeMap<u64, File>,
    failures: BTreeMap<u64, Failure>,
    repaired: RepairedRanges,
    /// The times of the files that the last listing did not have.
    unlisted: Record,
    listed: Option<Duration>,
    next_listing: Duration,
    /// The files that begin before the next listing, and when.
    plan: VecDeque<(Duration, u64)>,
    /// The sum over all files, as of the last listing.
    total_bytes: u64,
    /// The limit of the rate lets the next file begin then.
    next_file: Duration,
    is_unsaved: bool,
    next_save: Duration,
}

impl Schedule {
    pub(super) fn new(now: Duration) -> Self {
        Self {
            interval: None,
            interval_changed: now,
            started: now,
            files: BTreeMap::new(),
            failures: BTreeMap::new(),
            repaired: RepairedRanges::default(),
            unlisted: Record::uniform(now),
            listed: None,
            next_listing: now,
            plan: VecDeque::new(),
            total_bytes: 0,
            next_file: now,
            is_unsaved: false,
            next_save: now,
        }
    }

    pub(super) const fn interval(&self) -> Option<Duration> {
        self.interval
    }

    pub(super) fn set_interval(&mut self, interval: Option<Duration>, now: Duration) {
        (self.interval, self.interval_changed) = (interval, now);
        self.next_listing = now.max(self.started + self.listing_gap().min(START_DELAY_MAX));
        (self.next_file, self.next_save) = (now, now);
        self.failures.values_mut().for_each(|it| it.retry = now);
        self.clear_plan();
    }

    pub(super) const fn has_listed(&self) -> bool {
        self.listed.is_some()
    }

    /// Takes the times of an earlier run, before the first [`Self::update`]. Without any, the first interval begins `now`.
    pub(super) fn resume(&mut self, record: Option<Record>, now: Duration) {
        self.is_unsaved = record.is_none();
        self.unlisted = record.unwrap_or(Record::uniform(now));
    }

    /// As [`Self::resume`], if the times are lost. All files are then read within half an interval.
    pub(super) fn resume_without_record(&mut self, now: Duration) {
        self.resume(
            None,
            now.saturating_sub(self.interval.unwrap_or_default() / 2),
        );
    }

    pub(super) fn note_repaired(&mut self, start: Vec<u8>, keys: Range<Vec<u8>>, now: Duration) {
        if self.interval.is_some() {
            self.repaired.add(start, keys, now);
        }
    }

    /// Takes the files that the engine had at `now`, and plans the time until the next listing.
    pub(super) fn update(&mut self, live: &[LiveFile], now: Duration) {
        let interval = self.interval.unwrap_or_default();
        self.repaired.forget_before(now.saturating_sub(interval));
        let (mut before, is_first) = (std::mem::take(&mut self.files), self.listed.is_none());
        self.files = BTreeMap::cold_from_iter(live.iter().map(|live| {
            let mut file = before.remove(&live.number).unwrap_or_else(|| {
                // A clock that was ahead must not put a verification off.
                let stored = self.unlisted.time_of(live.number);
                self.is_unsaved |= !is_first || stored > now;
                File {
                    bytes: 0,
                    verified: stored.min(now),
                    intact: stored.min(now),
                    stage: Stage::Waiting,
                }
            });
            file.bytes = live.bytes;
            let keys = live.keys.as_ref();
            let read = keys.and_then(|keys| self.repaired.read_since(&keys.start, &keys.end));
            // A scan passes over filters and cached blocks, so repairs do not put a verification off for ever.
            let read = read.unwrap_or_default().min(file.verified + interval);
            self.is_unsaved |= read > file.intact;
            file.intact = file.intact.max(read);
            (live.number, file)
        }));
        self.failures
            .retain(|number, _| self.files.contains_key(number));
        self.total_bytes = live.iter().map(|file| file.bytes).sum();
        (self.unlisted, self.listed) = (Record::uniform(now), Some(now));
        self.next_listing = now + self.listing_gap();
        self.clear_plan();
        if self.interval.is_some() {
            self.make_plan(interval - interval / 8);
        }
    }

    fn clear_plan(&mut self) {
        self.plan.clear();
        let planned = self.files.values_mut();
        for file in planned.filter(|file| file.stage == Stage::Planned) {
            file.stage = Stage::Waiting;
        }
    }

    fn make_plan(&mut self, due_age: Duration) {
        let waiting = self.files.iter().filter(|(number, file)| {
            file.stage == Stage::Waiting && !self.failures.contains_key(number)
        });
        let mut waiting =
            Vec::from_iter(waiting.map(|(number, it)| (it.intact, *number, it.bytes)));
        waiting.cold_sort();
        let mut start = Duration::MAX;
        for (intact, number, bytes) in waiting.into_iter().rev() {
            start = (intact + due_age).min(start.saturating_sub(self.time_for(bytes)));
            if start < self.next_listing
                && let Some(file) = self.files.get_mut(&number)
            {
                file.stage = Stage::Planned;
                self.plan.push_front((start, number));
            }
        }
    }

    /// The time that so many bytes take at the even rate.
    fn time_for(&self, bytes: u64) -> Duration {
        let share = (bytes as f64 / self.total_bytes.max(1) as f64).min(1.0);
        self.interval
            .unwrap_or_default()
            .mul_f64(share * PASS_SHARE)
    }

    fn listing_gap(&self) -> Duration {
        // A listing notices that a damaged file is gone.
        let gap_max = if self.failures.is_empty() {
            LISTING_GAP_MAX
        } else {
            RETRY_DELAY_MAX
        };
        self.interval
            .map_or(gap_max, |it| gap_max.min(it / LISTINGS))
    }

    /// What is to be done now, or else when to ask again. While the engine `is_isolating` damage, a retry would only find it again.
    pub(super) fn next(
        &mut self,
        now: Duration,
        is_isolating: bool,
    ) -> Result<Step, Option<Duration>> {
        let save = self.is_unsaved.then_some(self.next_save);
        if self.interval.is_none() && self.failures.is_empty() {
            return Err(save);
        }
        if now >= self.next_listing {
            self.next_listing = now + self.listing_gap();
            return Ok(Step::List);
        }
        // Without an interval no file is read, but a listing still ends the failure of one that is gone.
        if self.interval.is_none() {
            return Err(save.into_iter().chain([self.next_listing]).min());
        }
        let stage = |number| self.files.get(&number).map(|file| file.stage);
        // A request may have verified a planned file.
        while let Some((_, number)) = self.plan.front()
            && stage(*number) != Some(Stage::Planned)
        {
            self.plan.pop_front();
        }
        let planned = self.plan.front();
        let planned = planned.map(|(start, number)| (self.next_file.max(*start), *number));
        let retries = self.failures.iter().map(|(number, it)| (it.retry, *number));
        let retries =
            retries.filter(|(_, number)| !is_isolating && stage(*number) == Some(Stage::Waiting));
        match retries.chain(planned).min() {
            Some((start, number)) if start <= now => {
                self.begin(number, now);
                Ok(Step::Verify(number))
            }
            next => {
                let times = [Some(self.next_listing), save, next.map(|(start, _)| start)];
                Err(times.into_iter().flatten().min())
            }
        }
    }

    fn begin(&mut self, number: u64, now: Duration) {
        let Some(file) = self.files.get_mut(&number) else {
            unreachable!("file {number} is due but not listed");
        };
        let bytes = file.bytes;
        if std::mem::replace(&mut file.stage, Stage::Running) == Stage::Planned {
            self.plan.pop_front();
            self.next_file = now + self.time_for(bytes) / CATCH_UP_FACTOR;
        }
    }

    /// Notes the end of any verification of a file, and returns its bytes.
    pub(super) fn end(&mut self, number: u64, outcome: Outcome, now: Duration) -> u64 {
        let Some(file) = self.files.get_mut(&number) else {
            return 0;
        };
        file.stage = Stage::Waiting;
        let interval = self.interval.unwrap_or_default();
        let first = RETRY_DELAY_MAX.min(interval / LISTINGS);
        match outcome {
            Outcome::Intact { began } => {
                (file.verified, file.intact) = (began, began);
                self.failures.remove(&number);
                self.is_unsaved = true;
            }
            Outcome::Failed { is_known } => {
                let before = self.failures.get(&number).map(|failure| failure.count);
                let count = before.map_or(1, |count| count + u32::from(!is_known));
                let delay = first.saturating_mul(2_u32.saturating_pow(count - 1));
                let retry = now + delay.min(interval / 4);
                self.failures.insert(number, Failure { count, retry });
                self.next_listing = self.next_listing.min(now + first);
            }
            // A closed engine ends each retry at once, so the next one has to wait too.
            Outcome::Cancelled => {
                if let Some(failure) = self.failures.get_mut(&number) {
                    failure.retry = now + first;
                }
            }
        }
        file.bytes
    }

    pub(super) fn has_planned_files(&self) -> bool {
        !self.plan.is_empty()
    }

    /// The bytes of the files that are planned or running, if there are any.
    pub(super) fn planned_bytes(&self) -> Option<u64> {
        let planned = self.files.values().filter(|it| it.stage != Stage::Waiting);
        planned
            .map(|file| file.bytes)
            .reduce(|sum, more| sum + more)
    }

    /// Whether the record is to be saved now. The gaps grow with the uptime, so that a node that crashes often keeps most of its
    /// progress, and one that runs for long seldom writes.
    pub(super) fn begin_save(&mut self, now: Duration) -> bool {
        let is_due = self.is_unsaved && now >= self.next_save;
        if is_due {
            let uptime = now.saturating_sub(self.started);
            self.next_save = now + uptime.max(START_DELAY_MAX).min(self.listing_gap());
        }
        is_due
    }

    pub(super) fn take_unsaved(&mut self) -> Option<Record> {
        let listed = self
            .listed
            .filter(|_| std::mem::take(&mut self.is_unsaved))?;
        let precision = self
            .interval
            .map_or(LISTING_GAP_MAX, |it| it / PRECISION_SHARE);
        let files = self
            .files
            .iter()
            .map(|(number, file)| (*number, file.intact));
        Some(Record::new(files, listed, precision))
    }

    /// Says that the record of [`Self::take_unsaved`] could not be saved.
    pub(super) const fn note_unsaved(&mut self) {
        self.is_unsaved = true;
    }

    pub(super) fn oldest_age(&self, now: Duration) -> Option<Duration> {
        self.interval?;
        let oldest = self.files.values().map(|file| file.intact).min()?;
        Some(now.saturating_sub(oldest))
    }

    pub(super) fn problem(&self, now: Duration) -> Option<VerifyProblem> {
        let files = self.failures.values().filter(|it| it.count > 1).count();
        if files > 0 {
            return Some(VerifyProblem::Damaged { files });
        }
        let interval = self.interval?;
        let others = self.files.iter();
        let others = others.filter(|(number, _)| !self.failures.contains_key(number));
        let age = now.saturating_sub(others.map(|(_, file)| file.intact).min()?);
        // After a long stop, or with a new interval, it first gets the time to catch up.
        let has_had_time = now >= self.interval_changed + interval / 2 + LATENESS_TOLERATED;
        let is_overdue = has_had_time && age > interval + LATENESS_TOLERATED;
        is_overdue.then_some(VerifyProblem::Overdue { age, interval })
    }
}
