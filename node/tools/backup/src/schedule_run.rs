//! `messina backup now`: asks the nodes for a backup, and follows it to its end.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::escape_controls;
use node_env::Deadline;
use node_nodetool::remote::{
    BackupOutcome, BackupRun, BackupSchedule, BackupScheduleRequest, size,
};
use node_snapshot::{Id, Member, Step};
use tokio::time::sleep;

use crate::cluster::Cluster;
use crate::failure::Failure;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Each request for progress reaches all nodes, and is audited.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Follows the job that runs.
struct Follower<'f> {
    cluster: &'f Cluster<'f>,
    members: Vec<Member>,
    note: String,
    next_progress: Deadline,
    /// The uploaded and all ranges of each node.
    ranges: BTreeMap<Id, (u64, u64)>,
    /// Their sums, as the bar has them.
    shown: (usize, usize),
}

impl Follower<'_> {
    async fn show(&mut self, run: &BackupRun, is_own: bool) {
        let id = run.backup_id.as_deref().unwrap_or_default();
        let note = match run.phase.as_deref().filter(|_| is_own) {
            None => format!("waiting for the end of a {}", run.job),
            Some("snapshots") => format!("backup {id}: taking snapshots"),
            Some("upload") => format!("backup {id}: uploading"),
            Some(_) => format!("backup {id}: finishing"),
        };
        if note != self.note {
            self.cluster.progress.note(&note);
            self.note = note;
        }
        if is_own && run.phase.as_deref() == Some("upload") && self.next_progress.has_passed() {
            self.show_ranges().await;
            self.next_progress = Deadline::after(PROGRESS_INTERVAL);
        }
    }

    /// The outcome reports a node that fails, so here it only keeps its last progress.
    async fn show_ranges(&mut self) {
        let cluster = self.cluster;
        let asking = cluster.on_each_within::<Option<(u64, u64)>>(
            Duration::ZERO,
            &self.members,
            Step::UploadProgress,
        );
        let Ok(Ok(responses)) = Deadline::after(PROGRESS_INTERVAL).run(asking).await else {
            return;
        };
        for (member, response) in responses {
            if let Ok(Some(ranges)) = response {
                self.ranges.insert(member.host, ranges);
            }
        }
        let (mut done, mut total) = (0_u64, 0_u64);
        for (own_done, own_total) in self.ranges.values() {
            (done, total) = (
                done.saturating_add(*own_done),
                total.saturating_add(*own_total),
            );
        }
        let [done, total] = [done, total].map(|count| usize::try_from(count).unwrap_or(usize::MAX));
        if total != self.shown.1 || done < self.shown.0 {
            cluster.progress.begin("ranges", total);
            self.shown = (0, total);
        }
        cluster.progress.advance(done - self.shown.0, 0);
        self.shown.0 = done;
    }
}

/// When the backups began that may lack writes from before this command.
fn earlier_starts(schedule: &BackupSchedule) -> Vec<i64> {
    let running = schedule.running.iter().map(|run| run.started_at);
    let ended = schedule.last_backup.iter().map(|last| last.started_at);
    running.chain(ended).collect()
}

fn report(
    schedule: &BackupSchedule,
    outcome: &BackupOutcome,
    print: fn(&str),
) -> Result<String, Failure> {
    let good = schedule.last_good.as_ref();
    let Some(good) = good.filter(|_| outcome.error.is_none()) else {
        let id = outcome.backup_id.as_deref().unwrap_or_default();
        let why = escape_controls(outcome.error.as_deref().unwrap_or("no reason is known"));
        let next = if schedule.paused {
            "The schedule is paused, so the nodes do not try again."
        } else {
            "The nodes try again by themselves."
        };
        return Err(format!("backup {id} has failed: {why}\n{next}").into());
    };
    let saved = format!(
        "Saved backup {} in {}: {}.",
        good.id,
        schedule.location,
        size(good.bytes)
    );
    let Some(warning) = &good.warning else {
        return Ok(saved);
    };
    print(&saved);
    Err(Failure {
        text: format!("the backup has a warning: {}", escape_controls(warning)),
        exit_code: 2,
    })
}

/// The backup goes on if the command is stopped.
pub(crate) async fn run(cluster: &Cluster<'_>, print: fn(&str)) -> Result<String, Failure> {
    let mut follower = Follower {
        cluster,
        members: cluster.catch_up().await?,
        note: String::new(),
        next_progress: Deadline::after(Duration::ZERO),
        ranges: BTreeMap::new(),
        shown: (0, 0),
    };
    let Some(before) = cluster.schedule().await? else {
        let why = "the cluster has no backup schedule; set one with `messina backup set LOCATION`";
        return Err(why.to_owned().into());
    };
    cluster.change_schedule(&BackupScheduleRequest::Run).await?;
    let (earlier, mut idle) = (earlier_starts(&before), cluster.retry_deadline());
    loop {
        sleep(POLL_INTERVAL).await;
        let found = cluster.schedule().await;
        let found = found
            .map_err(|why| format!("{why}\nThe backup may go on; see `messina backup status`."))?;
        let Some(now) = found.filter(|now| now.location == before.location) else {
            let why =
                "the schedule was removed or has got another location, which has ended the backup";
            return Err(why.to_owned().into());
        };
        let last = now.last_backup.as_ref();
        if let Some(outcome) = last.filter(|last| !earlier.contains(&last.started_at)) {
            return report(&now, outcome, print);
        }
        if let Some(why) = &now.suspension {
            return Err(format!("the schedule was suspended: {}", escape_controls(why)).into());
        }
        if let Some(run) = &now.running {
            follower
                .show(
                    run,
                    run.job == "backup" && !earlier.contains(&run.started_at),
                )
                .await;
            idle = cluster.retry_deadline();
        } else if idle.has_passed() {
            let why =
                "no backup has begun; see `messina nodetool health` and `messina backup status`";
            return Err(why.to_owned().into());
        }
    }
}
