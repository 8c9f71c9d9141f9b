//! What the status says of scheduled backups.

use std::time::Duration;

use node_cluster::backups::{BackupError, BackupJob, BackupState};
use node_env::{Metric, metrics};
use system_tables::Timestamp;

use crate::context::MonitorContext;
use crate::health::words;

pub(super) fn notices(node: &MonitorContext) -> Vec<String> {
    let now = Timestamp::from(node.env.clock.request_time());
    match BackupState::from_tables(&node.published.load().system_cache) {
        Ok(Some(backups)) => problems(&backups, now),
        Ok(None) => Vec::new(),
        Err(error) => vec![format!(
            "Scheduled backups have stopped: {}",
            BackupError::Table(Box::new(error))
        )],
    }
}

/// `/health` needs no login, so it has neither the location nor the errors, which may name it.
fn problems(backups: &BackupState, now: Timestamp) -> Vec<String> {
    const DETAILS: &str = "`messina backup status` has the details";
    let mut problems = Vec::new();
    if let Some(reason) = &backups.suspension {
        problems.push(format!(
            "Scheduled backups are suspended: {reason}; see docs/reference/backups.md#copies-of-a-cluster"
        ));
    }
    if backups.is_backup_overdue(now) {
        let age = words::duration(Duration::from_secs(backups.backup_age_seconds(now)));
        let remedy = if backups.is_paused {
            "the schedule is paused"
        } else {
            DETAILS
        };
        problems.push(format!(
            "Scheduled backups have saved nothing for {age}; {remedy}"
        ));
    }
    if let Some(good) = &backups.last_good
        && let Some(tables) = good.incomplete_tables()
    {
        problems.push(format!(
            "Scheduled backups: the last backup lacks rows of {tables}; {DETAILS}"
        ));
    }
    for job in [BackupJob::Backup, BackupJob::Verification, BackupJob::Prune] {
        if backups.failures_of(job) > 0 {
            problems.push(format!(
                "Scheduled backups: the last {} has failed; {DETAILS}",
                job.stored()
            ));
        }
    }
    let verified = backups.outcomes.get(&BackupJob::Verification);
    if verified.is_some_and(|last| last.failures == 0 && last.error.is_some()) {
        problems.push(format!(
            "Scheduled backups: an earlier backup or the archive is damaged; {DETAILS}"
        ));
    }
    problems
}

pub(super) fn metrics(node: &MonitorContext) -> Vec<Metric> {
    let now = Timestamp::from(node.env.clock.request_time());
    let stored = BackupState::from_tables(&node.published.load().system_cache);
    let backups = stored.as_ref().ok().and_then(Option::as_ref);
    let good = backups.and_then(|one| one.last_good.as_ref());
    let failures = |job: BackupJob| u64::from(backups.map_or(0, |one| one.failures_of(job)));
    metrics! {
        /// 1 if the cluster has a backup schedule; the other metrics of backups are 0 if it has none.
        Gauge "messina_backup_scheduled" = backups.is_some(),
        /// Time since the snapshots of the last good scheduled backup, or since its location was set if there is none.
        Gauge "messina_backup_age_seconds" = backups.map_or(0_u64, |one| one.backup_age_seconds(now)),
        /// When those snapshots were taken, in seconds since 1970; 0 if there is no good backup.
        Gauge "messina_backup_last_success_timestamp_seconds" = good.map_or(0_u64, |good| good.snapshot_time.0.unsigned_abs() / 1_000),
        /// Size of the last good scheduled backup, in bytes.
        Gauge "messina_backup_last_success_bytes" = good.map_or(0_u64, |good| good.bytes),
        /// 1 while the last good backup is older than two intervals and ten minutes.
        Gauge "messina_backup_overdue" = backups.is_some_and(|one| one.is_backup_overdue(now)),
        /// 1 while a backup, verification or prune of the schedule runs.
        Gauge "messina_backup_running" = backups.is_some_and(|one| one.run.is_some()),
        /// 1 while an operator has paused the schedule.
        Gauge "messina_backup_paused" = backups.is_some_and(|one| one.is_paused),
        /// 1 while the cluster leaves the location alone, because another cluster may use it.
        Gauge "messina_backup_suspended" = backups.is_some_and(|one| one.suspension.is_some()),
        /// Scheduled backups that have failed in a row.
        Gauge "messina_backup_failures" = failures(BackupJob::Backup),
        /// Scheduled verifications that have failed in a row.
        Gauge "messina_backup_verification_failures" = failures(BackupJob::Verification),
        /// Scheduled prunes that have failed in a row.
        Gauge "messina_backup_prune_failures" = failures(BackupJob::Prune),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use node_cluster::HexId;
    use node_cluster::backups::{
        GoodBackup, Location, Marker, Outcome, Schedule, missing_rows_warning,
    };

    use super::*;

    #[test]
    fn an_old_backup_and_a_failure_are_problems() {
        let mut backups = BackupState {
            schedule: Schedule {
                location: Location::default(),
                interval_seconds: 3_600,
                keep_count: None,
                keep_seconds: None,
                verify_seconds: None,
                archives_writes: false,
            },
            set_at: Timestamp(0),
            is_paused: true,
            suspension: None,
            addresses: BTreeSet::new(),
            marker: Marker {
                lineage: HexId(1),
                sequence: 0,
                id: HexId(1),
            },
            is_marker_written: true,
            is_taking_over: false,
            owner: None,
            requested_at: None,
            run: None,
            outcomes: BTreeMap::new(),
            last_good: None,
            is_prune_pending: false,
            timeline: None,
            base_needed_since: None,
            imports: BTreeMap::new(),
        };
        assert!(problems(&backups, Timestamp(7_200_000)).is_empty());
        let lacks = missing_rows_warning(&["k.a", "k.b"]).unwrap();
        backups.last_good = Some(GoodBackup {
            id: String::new(),
            snapshot_time: Timestamp(0),
            bytes: 0,
            warning: Some(format!("{lacks}; without node 10.0.0.1 (s3://private)")),
        });
        assert_eq!(
            problems(&backups, Timestamp(0)),
            [
                "Scheduled backups: the last backup lacks rows of k.a, k.b; `messina backup status` has the details"
            ]
        );
        backups.last_good = None;
        let failed = Outcome {
            backup_id: None,
            started_at: Timestamp(0),
            ended_at: Timestamp(0),
            error: Some("s3://private".to_owned()),
            failures: 1,
        };
        backups.outcomes.insert(BackupJob::Verification, failed);
        assert_eq!(
            problems(&backups, Timestamp(10_800_000)),
            [
                "Scheduled backups have saved nothing for 3 h; the schedule is paused",
                "Scheduled backups: the last verification has failed; `messina backup status` has the details",
            ]
        );
    }
}
