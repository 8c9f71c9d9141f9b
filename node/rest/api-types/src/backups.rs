//! The schedule of backups, and what has become of it. Times are in milliseconds since 1970.

use serde::{Deserialize, Serialize};

/// An operator's change of the schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupScheduleRequest {
    /// Sets or replaces the schedule.
    Set(Box<BackupSettings>),
    /// Removes the schedule. The backups stay.
    Clear,
    /// Lets only requested backups begin.
    Pause,
    /// Ends a pause.
    Resume {
        /// Whether it also takes the location from another cluster, which ends a suspension.
        take_over: bool,
    },
    /// Asks for a backup now.
    Run,
}

/// A schedule as an operator gives it. A duration is a number of seconds, or such as `12h`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupSettings {
    /// An S3 URL, or a directory that all nodes share.
    pub location: String,
    /// The S3 server; by default Amazon S3.
    pub endpoint: Option<String>,
    /// Whether requests go to `BUCKET.HOST`.
    pub virtual_hosted: bool,
    /// The S3 region.
    pub region: Option<String>,
    /// The time between backups; by default a day.
    pub interval: Option<String>,
    /// For how many intervals backups are kept.
    pub keep: Option<u32>,
    /// For how long backups are kept.
    pub keep_for: Option<String>,
    /// The time between verifications; by default a week, and 0 means never.
    pub verify_interval: Option<String>,
    /// Whether writes are archived for a point-in-time restore.
    pub archive_writes: bool,
    /// Whether it takes the location from another cluster or an earlier schedule.
    pub take_over: bool,
    /// Whether it is set although nodes cannot use the location now.
    pub no_check: bool,
}

/// A schedule as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupSchedule {
    /// An S3 URL, or a directory that all nodes share.
    pub location: String,
    /// The S3 server.
    pub endpoint: Option<String>,
    /// Whether requests go to `BUCKET.HOST`.
    pub virtual_hosted: bool,
    /// The S3 region.
    pub region: Option<String>,
    /// The time between backups.
    pub interval_seconds: u32,
    /// For how many intervals backups are kept.
    pub keep: Option<u32>,
    /// For how long backups are kept.
    pub keep_for_seconds: Option<u32>,
    /// The time between verifications, if there are any.
    pub verify_interval_seconds: Option<u32>,
    /// The ID under which writes are archived, if they are.
    pub timeline: Option<String>,
    /// Since when some table needs a new base backup for a point-in-time restore.
    pub base_needed_since: Option<i64>,
    /// Whether only requested backups begin.
    pub paused: bool,
    /// Why the cluster leaves the location alone until an operator takes it over.
    pub suspension: Option<String>,
    /// Whether the last good backup is older than the interval allows.
    pub overdue: bool,
    /// When an operator asked for a backup that has not begun.
    pub requested_at: Option<i64>,
    /// The job that has begun and not ended.
    pub running: Option<BackupRun>,
    /// The last backup that succeeded.
    pub last_good: Option<SavedBackup>,
    /// How the last backup has ended.
    pub last_backup: Option<BackupOutcome>,
    /// How the last verification has ended.
    pub last_verification: Option<BackupOutcome>,
    /// How the last prune has ended.
    pub last_prune: Option<BackupOutcome>,
    /// The last restore check of which this node has heard. Release 0.5 reports none.
    #[serde(default)]
    pub last_check: Option<BackupCheck>,
}

/// What the Raft leader has found when it last planned a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupCheck {
    /// When it began.
    pub checked_at: i64,
    /// Whether the next one is overdue, so that this one says nothing of the present.
    pub overdue: bool,
    /// Why it could not run. It then says nothing of any time.
    pub error: Option<String>,
    /// The first time that any table can be restored to.
    pub earliest: Option<i64>,
    /// The last time that all tables can be restored to, apart from those that are too new to have any.
    pub latest: Option<i64>,
    /// The age of that time now.
    pub age_seconds: Option<u64>,
    /// Up to 100 tables that lag, those that lag most first.
    pub lagging: Vec<BackupLag>,
    /// How many tables lag, with those.
    pub lagging_count: usize,
    /// How many backups were deleted although the schedule keeps them.
    pub deleted_backups: usize,
    /// Up to 16 gaps, oldest first.
    #[serde(default)]
    pub gaps: Vec<BackupGap>,
}

/// Times after the oldest base backup to which some tables cannot be restored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupGap {
    /// The first time.
    pub from: i64,
    /// The last time.
    pub until: i64,
    /// Up to 8 of the tables, each as `KEYSPACE.TABLE`.
    pub tables: Vec<String>,
    /// How many tables have the gap, with those.
    pub table_count: usize,
    /// The cause, which may name the location.
    pub reason: String,
}

/// A table whose last restorable time is older than the schedule explains.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupLag {
    /// `KEYSPACE.TABLE`.
    pub table: String,
    /// The last restorable time of the table, if it has any.
    pub latest: Option<i64>,
    /// The cause.
    pub reason: Option<String>,
}

/// A job of the schedule that has begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRun {
    /// `backup`, `verification` or `prune`.
    pub job: String,
    /// The backup that it takes or verifies.
    pub backup_id: Option<String>,
    /// How far it is, if it is a backup.
    pub phase: Option<String>,
    /// When it began.
    pub started_at: i64,
}

/// A backup that has succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedBackup {
    /// Its ID in the location.
    pub id: String,
    /// When its snapshots were taken.
    pub snapshot_time: i64,
    /// Its size.
    pub bytes: u64,
    /// What it lacks.
    pub warning: Option<String>,
}

/// How a job of the schedule has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupOutcome {
    /// The backup that it took or verified.
    pub backup_id: Option<String>,
    /// When it began.
    pub started_at: i64,
    /// When it ended.
    pub ended_at: i64,
    /// Why it failed. Without failures, it is the damage that a verification has found in earlier backups.
    pub error: Option<String>,
    /// How many such jobs have failed in a row.
    pub failures: u32,
}
