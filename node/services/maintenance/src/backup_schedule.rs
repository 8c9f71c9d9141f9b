//! Shows and changes the schedule of backups.

use cql_types::WriteTime;
use node_api::{
    AdminError, BackupCheck, BackupGap, BackupLag, BackupOutcome, BackupRun, BackupSchedule,
    BackupScheduleRequest, BackupSettings, SavedBackup,
};
use node_cluster::ClusterState;
use node_cluster::backups::{
    BackupChange, BackupError, BackupJob, BackupState, Location, RestoreCheck, Schedule,
};
use node_config::Ttl;
use node_group0::Group0Handle;
use node_membership::from_group0_error;
use node_snapshot::QueuedStep;
use tokio::sync::mpsc;

use crate::local_snapshots::SnapshotContext;
use crate::location_check::{check_has_tables, check_on_all_nodes};

const DEFAULT_INTERVAL_SECONDS: u32 = 86_400;
const DEFAULT_VERIFY_SECONDS: u32 = 7 * 86_400;

pub(crate) fn show(
    state: &ClusterState,
    check: Option<&RestoreCheck>,
    now: WriteTime,
) -> Result<Option<BackupSchedule>, AdminError> {
    match BackupState::from_tables(&state.system_cache) {
        Ok(backups) => Ok(backups.map(|backups| response(&backups, check, now))),
        Err(error) => Err(AdminError::Failed {
            why: BackupError::Table(Box::new(error)).to_string(),
        }),
    }
}

fn check_response(check: &RestoreCheck, now: i64) -> BackupCheck {
    let lagging = check.lagging.iter().map(|one| BackupLag {
        table: format!("{}.{}", one.keyspace, one.table),
        latest: one.latest,
        reason: one.reason.clone(),
    });
    let gaps = check.gaps.iter().map(|one| BackupGap {
        from: one.from,
        until: one.until,
        tables: one.tables.clone(),
        table_count: one.table_count,
        reason: one.reason.clone(),
    });
    BackupCheck {
        checked_at: check.checked_at,
        overdue: check.has_expired(now),
        error: check.error.clone(),
        earliest: check.earliest,
        latest: check.latest,
        age_seconds: (check.latest)
            .map(|latest| now.saturating_sub(latest).max(0).unsigned_abs() / 1_000),
        lagging: lagging.collect(),
        lagging_count: check.lagging_count,
        deleted_backups: check.deleted_backups,
        gaps: gaps.collect(),
    }
}

fn response(backups: &BackupState, check: Option<&RestoreCheck>, now: WriteTime) -> BackupSchedule {
    let (schedule, location) = (&backups.schedule, &backups.schedule.location);
    let outcome = |job: BackupJob| {
        backups.outcomes.get(&job).map(|last| BackupOutcome {
            backup_id: last.backup_id.clone(),
            started_at: last.started_at.0,
            ended_at: last.ended_at.0,
            error: last.error.clone(),
            failures: last.failures,
        })
    };
    let check = check.filter(|check| check.lineage == backups.marker.lineage);
    let needs = backups.imports.values().chain(&backups.base_needed_since);
    BackupSchedule {
        location: location.url.clone(),
        endpoint: location.endpoint.clone(),
        virtual_hosted: location.is_virtual_hosted,
        region: location.region.clone(),
        interval_seconds: schedule.interval_seconds,
        keep: schedule.keep_count,
        keep_for_seconds: schedule.keep_seconds,
        verify_interval_seconds: schedule.verify_seconds,
        timeline: backups.timeline.map(|id| id.to_string()),
        base_needed_since: needs.map(|since| since.0.div_euclid(1_000)).min(),
        paused: backups.is_paused,
        suspension: backups.suspension.clone(),
        overdue: backups.is_backup_overdue(now.into()),
        requested_at: backups.requested_at.map(|time| time.0),
        running: backups.run.as_ref().map(|run| BackupRun {
            job: run.job.stored().to_owned(),
            backup_id: run.backup_id.clone(),
            phase: run.phase.map(|phase| phase.stored().to_owned()),
            started_at: run.started_at.0,
        }),
        last_good: backups.last_good.as_ref().map(|good| SavedBackup {
            id: good.id.clone(),
            snapshot_time: good.snapshot_time.0,
            bytes: good.bytes,
            warning: good.warning.clone(),
        }),
        last_backup: outcome(BackupJob::Backup),
        last_verification: outcome(BackupJob::Verification),
        last_prune: outcome(BackupJob::Prune),
        last_check: check.map(|check| check_response(check, now.millis())),
    }
}

pub(crate) async fn change(
    node: SnapshotContext,
    steps: mpsc::Sender<QueuedStep>,
    group0: Group0Handle,
    request: BackupScheduleRequest,
) -> Result<(), AdminError> {
    let change = match request {
        BackupScheduleRequest::Set(settings) => {
            let takes_over = settings.take_over;
            let schedule = checked_schedule(&node, &steps, *settings).await?;
            if takes_over {
                commit(&node, &group0, BackupChange::Set(schedule)).await?;
                BackupChange::Resume { takes_over }
            } else {
                BackupChange::Set(schedule)
            }
        }
        BackupScheduleRequest::Clear => BackupChange::Clear,
        BackupScheduleRequest::Pause => BackupChange::Pause,
        BackupScheduleRequest::Resume { take_over } => {
            if take_over {
                check_has_tables(&node)?;
            }
            BackupChange::Resume {
                takes_over: take_over,
            }
        }
        BackupScheduleRequest::Run => BackupChange::Request,
    };
    commit(&node, &group0, change).await
}

async fn commit(
    node: &SnapshotContext,
    group0: &Group0Handle,
    change: BackupChange,
) -> Result<(), AdminError> {
    let now = node.env.clock.request_time();
    let changed = group0.change_backups(change, now).await;
    changed.map(drop).map_err(from_group0_error)
}

/// The settings are checked first, so that a mistake in them creates no location.
async fn checked_schedule(
    node: &SnapshotContext,
    steps: &mpsc::Sender<QueuedStep>,
    settings: BackupSettings,
) -> Result<Schedule, AdminError> {
    let (no_check, takes_over) = (settings.no_check, settings.take_over);
    let location = node_repository::Location {
        url: settings.location.clone(),
        endpoint: settings.endpoint.clone(),
        is_virtual_hosted: settings.virtual_hosted,
        region: settings.region.clone(),
    };
    if let Err(error) = location.check() {
        return Err(AdminError::Rejected { why: error.message });
    }
    let schedule = schedule(settings)?;
    if let Err(error) = schedule.validate_settings() {
        let why = error.to_string();
        return Err(AdminError::Rejected { why });
    }
    if !no_check {
        check_on_all_nodes(node, steps, location, takes_over).await?;
    }
    Ok(schedule)
}

fn schedule(settings: BackupSettings) -> Result<Schedule, AdminError> {
    let interval = seconds("interval", settings.interval.as_deref())?;
    let verify = seconds("verify_interval", settings.verify_interval.as_deref())?;
    Ok(Schedule {
        interval_seconds: interval.unwrap_or(DEFAULT_INTERVAL_SECONDS),
        keep_count: settings.keep,
        keep_seconds: seconds("keep_for", settings.keep_for.as_deref())?,
        verify_seconds: match verify {
            None => Some(DEFAULT_VERIFY_SECONDS),
            Some(0) => None,
            Some(seconds) => Some(seconds),
        },
        archives_writes: settings.archive_writes,
        location: Location {
            url: settings.location,
            endpoint: settings.endpoint,
            is_virtual_hosted: settings.virtual_hosted,
            region: settings.region,
        },
    })
}

fn seconds(name: &str, text: Option<&str>) -> Result<Option<u32>, AdminError> {
    match text.map(str::parse::<Ttl>) {
        None => Ok(None),
        Some(Ok(Ttl(seconds))) => Ok(Some(seconds)),
        Some(Err(why)) => Err(AdminError::Rejected {
            why: format!("invalid {name}: {why}"),
        }),
    }
}
