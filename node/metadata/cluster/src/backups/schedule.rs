//! What an operator sets: its bounds, and which backups it keeps.

use std::ops::RangeInclusive;

use node_env::ColdSort as _;
use system_tables::Timestamp;

const DAY: u32 = 86_400;
const INTERVALS: RangeInclusive<u32> = 60..=365 * DAY;
const KEEP_SECONDS_MAX: u32 = 3_650 * DAY;
const KEEP_COUNTS: RangeInclusive<u32> = 1..=10_000;
const TEXT_BYTES_MAX: usize = 1_024;

/// A backup that is late by more than so many milliseconds may follow a jump of the clock.
const LATE_MILLIS: i64 = 60_000;

/// Where the nodes write. Each has its own credentials.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Location {
    /// `s3://BUCKET/PREFIX`, or the absolute path of a directory that all nodes share.
    pub url: String,
    /// The S3 server; `None` means Amazon S3.
    pub endpoint: Option<String>,
    /// Whether requests go to `BUCKET.HOST`.
    pub is_virtual_hosted: bool,
    /// The S3 region; `None` leaves it to each node's environment.
    pub region: Option<String>,
}

/// The settings of scheduled backups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Schedule {
    /// Where the backups go.
    pub location: Location,
    /// The time from the start of one backup to that of the next.
    pub interval_seconds: u32,
    /// For how many intervals backups are kept.
    pub keep_count: Option<u32>,
    /// For how long backups are kept. With both limits, a backup stays while either keeps it.
    pub keep_seconds: Option<u32>,
    /// The time from the end of one verification to the next; `None` means never.
    pub verify_seconds: Option<u32>,
    /// Whether the nodes archive their writes for a point-in-time restore.
    pub archives_writes: bool,
}

/// Why a schedule is refused. No message repeats a URL, which may hold a secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSchedule {
    /// The location is of no known kind.
    #[error(
        "the location must be s3://BUCKET/PREFIX, or the absolute path of a directory that all nodes share"
    )]
    Location,
    /// The endpoint is no URL of a server.
    #[error("the endpoint must be http://HOST or https://HOST, with an optional port")]
    Endpoint,
    /// The region has other characters than regions have.
    #[error("the region may have only letters, digits, `-` and `_`")]
    Region,
    /// This URL has a user, a query or a fragment.
    #[error(
        "the {0} must not contain credentials or a query, because it is stored in a system table; give each node its own credentials"
    )]
    Credentials(&'static str),
    /// This text cannot be a URL or name.
    #[error("the {0} has a control character, or more than 1024 bytes")]
    Text(&'static str),
    /// Settings of S3 come with a directory.
    #[error("an endpoint, a region and virtual-hosted requests apply only to an s3:// location")]
    NotS3,
    /// This interval is out of bounds.
    #[error("the {0} is {1} s, and must be between 60 s and 365 days")]
    Interval(&'static str, u32),
    /// The count is out of bounds.
    #[error("the number of backups to keep is {0}, and must be between 1 and 10000")]
    KeepCount(u32),
    /// The age is out of bounds.
    #[error("the time to keep backups is {0} s, and must be between the interval and 3650 days")]
    KeepSeconds(u32),
}

impl Location {
    /// Whether both name the same files, however they are reached.
    pub(super) fn is_same_place(&self, other: &Self) -> bool {
        let place = |one: &Self| {
            [Some(&one.url), one.endpoint.as_ref()]
                .map(|url| url.map(|url| url.trim_end_matches('/').to_owned()))
        };
        place(self) == place(other)
    }

    fn validate_urls(&self) -> Result<(), InvalidSchedule> {
        for (name, text) in [
            ("location", Some(&self.url)),
            ("endpoint", self.endpoint.as_ref()),
            ("region", self.region.as_ref()),
        ] {
            if text
                .is_some_and(|text| text.len() > TEXT_BYTES_MAX || text.contains(char::is_control))
            {
                return Err(InvalidSchedule::Text(name));
            }
        }
        if self.url.starts_with('/') {
            let is_s3 = self.endpoint.is_some() || self.region.is_some() || self.is_virtual_hosted;
            return if is_s3 {
                Err(InvalidSchedule::NotS3)
            } else {
                Ok(())
            };
        }
        // A secret key may contain a slash, so the whole URL is searched.
        for (name, url) in [
            ("location", Some(&self.url)),
            ("endpoint", self.endpoint.as_ref()),
        ] {
            if url.is_some_and(|url| url.contains(['@', '?', '#'])) {
                return Err(InvalidSchedule::Credentials(name));
            }
        }
        if !authority(&self.url, "s3://").is_some_and(|bucket| is_name(bucket, "-_.")) {
            return Err(InvalidSchedule::Location);
        }
        if let Some(url) = &self.endpoint {
            let host = authority(url, "https://").or_else(|| authority(url, "http://"));
            if !host.is_some_and(|host| is_name(host, "-_.:[]")) {
                return Err(InvalidSchedule::Endpoint);
            }
        }
        if self
            .region
            .as_ref()
            .is_some_and(|region| !is_name(region, "-_"))
        {
            return Err(InvalidSchedule::Region);
        }
        Ok(())
    }
}

fn authority<'u>(url: &'u str, scheme: &str) -> Option<&'u str> {
    url.strip_prefix(scheme)?.split('/').next()
}

fn is_name(text: &str, others: &str) -> bool {
    !text.is_empty()
        && text
            .chars()
            .all(|one| one.is_ascii_alphanumeric() || others.contains(one))
}

impl Schedule {
    /// Checks all settings.
    ///
    /// # Errors
    /// The first setting that is out of bounds.
    pub fn validate_settings(&self) -> Result<(), InvalidSchedule> {
        self.location.validate_urls()?;
        for (name, seconds) in [
            ("interval", Some(self.interval_seconds)),
            ("verification interval", self.verify_seconds),
        ] {
            if let Some(seconds) = seconds.filter(|seconds| !INTERVALS.contains(seconds)) {
                return Err(InvalidSchedule::Interval(name, seconds));
            }
        }
        if let Some(count) = self.keep_count.filter(|count| !KEEP_COUNTS.contains(count)) {
            return Err(InvalidSchedule::KeepCount(count));
        }
        let ages = self.interval_seconds..=KEEP_SECONDS_MAX;
        match self.keep_seconds.filter(|seconds| !ages.contains(seconds)) {
            Some(seconds) => Err(InvalidSchedule::KeepSeconds(seconds)),
            None => Ok(()),
        }
    }

    /// Whether any backup is ever deleted.
    #[must_use]
    pub const fn has_retention(&self) -> bool {
        self.keep_count.is_some() || self.keep_seconds.is_some()
    }

    /// The time before which a prune deletes backups, given the snapshot times of all backups and
    /// that of the last good one; `None` if it deletes none.
    ///
    /// A count stands for so many intervals, so an extra backup pushes out none. No clock is asked:
    /// the time between two backups counts as at most one interval, so a long outage expires them
    /// only one by one. Backups that are dated after the last good one neither count nor go.
    #[must_use]
    pub fn oldest_kept(&self, times: &[Timestamp], last_good: Timestamp) -> Option<Timestamp> {
        let mut times = Vec::from_iter(times.iter().copied().filter(|time| *time <= last_good));
        times.cold_sort();
        let interval = i64::from(self.interval_seconds) * 1_000;
        let by_count = (self.keep_count).map(|count| i64::from(count).saturating_mul(interval));
        let by_age = self.keep_seconds.map(|seconds| i64::from(seconds) * 1_000);
        let (mut left, mut later, mut has_jumped) = (by_count.max(by_age)?, last_good, false);
        for time in times.into_iter().rev() {
            let between = later.0.saturating_sub(time.0);
            // A clock that has jumped ahead makes a backup due although no time has passed.
            if between > interval + LATE_MILLIS && !has_jumped {
                has_jumped = true;
            } else {
                left -= between.min(interval);
            }
            if left <= 0 {
                return Some(time);
            }
            later = time;
        }
        None
    }
}
