//! Which job is due, and whether the last good backup is too old.

use system_tables::Timestamp;
use system_tables::types::BackupJob;

use super::state::{BackupState, Outcome};

/// The wait after a first failure, in seconds. It doubles with each further one.
const RETRY_SECONDS: u64 = 60;

/// A failed backup is retried at least this often, in seconds.
const BACKUP_RETRY_SECONDS_MAX: u32 = 3_600;

/// The seconds between a backup and a base backup that follows, so that a restore of many tables
/// does not cause a backup for each.
const BASE_PAUSE_SECONDS: u64 = 60;

/// The clocks of two leaders may differ by so many milliseconds.
const SKEW_MILLIS: i64 = 60_000;

/// The seconds that a backup may be late, beyond a second interval.
const GRACE_SECONDS: u64 = 600;

/// What the owner is to do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Due {
    /// It waits.
    Nothing,
    /// It goes on with [`BackupState::run`].
    Continue,
    /// It begins this job.
    Begin(BackupJob),
}

/// The seconds since a time. One in the future counts as long ago: after the clock was set back,
/// each job runs once, and records a time by which the schedule goes on.
fn seconds_since(time: Timestamp, now: Timestamp) -> u64 {
    let millis = now.0.saturating_sub(time.0);
    if millis < -SKEW_MILLIS {
        u64::MAX
    } else {
        millis.max(0).unsigned_abs() / 1_000
    }
}

/// Whether a failed job has waited for long enough.
fn may_retry(last: &Outcome, seconds_max: u32, now: Timestamp) -> bool {
    let wait = RETRY_SECONDS << last.failures.saturating_sub(1).min(32);
    seconds_since(last.ended_at, now) >= wait.min(seconds_max.into())
}

impl BackupState {
    /// What is due at `now`. Missed backups are not made up for, so a clock that jumps ahead causes
    /// only one.
    #[must_use]
    pub fn due(&self, now: Timestamp) -> Due {
        if self.suspension.is_some() {
            return Due::Nothing;
        }
        if self.run.is_some() {
            return Due::Continue;
        }
        if self.requested_at.is_some() {
            return Due::Begin(BackupJob::Backup);
        }
        // The job that has waited longest goes first, so that none starves. The last wins a tie.
        let waited = |job: &BackupJob| {
            let last = self.outcomes.get(job);
            last.map_or(u64::MAX, |last| seconds_since(last.ended_at, now))
        };
        [BackupJob::Prune, BackupJob::Verification, BackupJob::Backup]
            .into_iter()
            .filter(|job| !self.is_paused && self.is_job_due(*job, now))
            .max_by_key(waited)
            .map_or(Due::Nothing, Due::Begin)
    }

    fn is_job_due(&self, job: BackupJob, now: Timestamp) -> bool {
        let (schedule, last) = (&self.schedule, self.outcomes.get(&job));
        let (interval, failed) = (
            schedule.interval_seconds,
            last.filter(|last| last.failures > 0),
        );
        match job {
            BackupJob::Backup => match failed {
                Some(last) => may_retry(last, interval.min(BACKUP_RETRY_SECONDS_MAX), now),
                None => last.is_none_or(|last| {
                    let needs_base = self.base_needed_since.is_some() || !self.imports.is_empty();
                    seconds_since(last.started_at, now) >= u64::from(self.backup_interval())
                        || (needs_base && seconds_since(last.ended_at, now) >= BASE_PAUSE_SECONDS)
                }),
            },
            BackupJob::Verification => {
                let interval = schedule.verify_seconds.filter(|_| self.last_good.is_some());
                interval.is_some_and(|interval| match failed {
                    Some(last) => may_retry(last, interval, now),
                    None => last.is_none_or(|last| {
                        seconds_since(last.ended_at, now) >= u64::from(interval)
                    }),
                })
            }
            // After a failed verification, the older backups may be the only good ones.
            BackupJob::Prune => {
                self.is_prune_pending
                    && schedule.has_retention()
                    && self.last_good.is_some()
                    && self.failures_of(BackupJob::Verification) == 0
                    && failed.is_none_or(|last| may_retry(last, interval, now))
            }
        }
    }

    /// A backup that lacks rows has failed for their tables, so it is repeated as often as one that keeps failing.
    fn backup_interval(&self) -> u32 {
        let (interval, good) = (self.schedule.interval_seconds, self.last_good.as_ref());
        if good.is_some_and(|good| good.incomplete_tables().is_some()) {
            interval.min(BACKUP_RETRY_SECONDS_MAX)
        } else {
            interval
        }
    }

    /// How many jobs of a kind have failed in a row.
    #[must_use]
    pub fn failures_of(&self, job: BackupJob) -> u32 {
        self.outcomes.get(&job).map_or(0, |last| last.failures)
    }

    /// The seconds since the snapshots of the last good backup, or since the location was set if
    /// it has none.
    #[must_use]
    pub fn backup_age_seconds(&self, now: Timestamp) -> u64 {
        let since = self
            .last_good
            .as_ref()
            .map_or(self.set_at, |good| good.snapshot_time);
        now.0.saturating_sub(since.0).max(0).unsigned_abs() / 1_000
    }

    /// Whether that age is more than the schedule explains: the wait for the next backup, and as
    /// long again for taking it.
    #[must_use]
    pub fn is_backup_overdue(&self, now: Timestamp) -> bool {
        self.backup_age_seconds(now) > 2 * u64::from(self.schedule.interval_seconds) + GRACE_SECONDS
    }
}
