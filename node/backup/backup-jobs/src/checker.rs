//! Runs the restore checks on the Raft leader, tells all nodes their results, and asks for a backup that would heal the span.

use std::time::Duration;

use futures_util::future::join_all;
use node_cluster::backups::{BackupChange, BackupJob, BackupState, RestoreCheck, RestoreGap};
use node_env::{Deadline, Stopwatch};
use node_snapshot::{Id, Step, call_node};
use tokio::time::sleep;

use crate::check::{self, LAG_MILLIS, Unchecked, Waiting, can_be_saved};
use crate::context::Node;
use crate::leader::change;
use crate::restorable_gaps::keep_found_times;
use crate::retention::forget_kept;

const INTERVAL: Duration = Duration::from_secs(1);

/// The requests of a check grow with the nodes and the archive, so the pause after it is a multiple of the time that it took.
const PAUSE_FACTOR: u32 = 50;
const PAUSE_MIN: Duration = Duration::from_secs(30);
const PAUSE_MAX: Duration = Duration::from_secs(3_600);

/// The same after a job, and while something is wrong.
const SHORT_PAUSE_FACTOR: u32 = 5;

/// The archive has passed the end of a backup, or the start of a node, after this time.
const ARCHIVE_DELAY: Duration = Duration::from_secs(20);

const TIMEOUT: Duration = Duration::from_secs(1_800);

/// A result expires when the next one is so late, beyond twice the time that it took itself.
const GRACE: Duration = Duration::from_secs(300);

/// The result is sent again so often, for the nodes that have started since.
const SEND_INTERVAL: Duration = Duration::from_secs(15);
const SEND_SECONDS: u32 = 5;

/// The least time between two backups that checks ask for. It doubles with each that does not help, up to the schedule's interval.
const HEAL_PAUSE: Duration = Duration::from_secs(600);

struct Checker {
    /// The schedule at the last turn.
    seen: Option<BackupState>,
    next: Deadline,
    /// No job brings the next check forward to before this.
    soonest: Deadline,
    waiting: Waiting,
    /// The gaps of the last check that had any time, even if a later one has failed.
    gaps: Vec<RestoreGap>,
    heal_pause: Duration,
    next_heal: Deadline,
}

/// Never ends.
pub(crate) async fn run(node: &Node) {
    tokio::select! {
        biased;
        () = Box::pin(run_checks(node)) => {}
        () = Box::pin(send_results(node)) => {}
    }
}

async fn run_checks(node: &Node) {
    loop {
        sleep(INTERVAL).await;
        if !node.leads_group0() {
            continue;
        }
        // After all nodes were down, the archive ends at their stop until they upload again, and every table would lag.
        let has_archive = (node.backup_state())
            .is_some_and(|state| state.timeline.is_some() && state.last_good.is_some());
        let now = Deadline::after(Duration::ZERO);
        let first = if has_archive {
            Deadline::after(ARCHIVE_DELAY)
        } else {
            now
        };
        let mut checker = Checker {
            seen: None,
            next: first,
            soonest: first,
            waiting: Waiting::new(),
            gaps: Vec::new(),
            heal_pause: HEAL_PAUSE,
            next_heal: now,
        };
        while node.leads_group0() {
            checker.take_turn(node).await;
            sleep(INTERVAL).await;
        }
    }
}

async fn send_results(node: &Node) {
    let (results, mut sent) = (&node.service.restore_check, 0);
    let mut again = Deadline::after(SEND_INTERVAL);
    loop {
        sleep(INTERVAL).await;
        let version = results.version();
        if !node.leads_group0() || (version == sent && !again.has_passed()) {
            continue;
        }
        (sent, again) = (version, Deadline::after(SEND_INTERVAL));
        if let Some(check) = &*results.load() {
            let mut others = node.live_nodes();
            others.retain(|host| *host != node.own_host());
            join_all(others.into_iter().map(|host| send(node, host, check))).await;
        }
    }
}

/// A node that misses it gets it the next time, and until then knows that its own is old.
async fn send(node: &Node, host: Id, check: &RestoreCheck) {
    let step = Step::Checked(Box::new(check.clone()));
    let call = call_node::<u64>(&node.service, &node.peers, host, step, SEND_SECONDS);
    let _is_sent = Deadline::after(Duration::from_secs(SEND_SECONDS.into()))
        .run(call)
        .await;
}

/// Whether a check of one state also holds for the other.
fn is_same(one: &BackupState, other: &BackupState) -> bool {
    one.marker.lineage == other.marker.lineage
        && one.schedule == other.schedule
        && one.outcomes == other.outcomes
}

/// Whether no backup is on its way, and the archive has had the time to follow the last one.
fn is_quiet(state: &BackupState, now: i64) -> bool {
    let last = state.outcomes.get(&BackupJob::Backup);
    !state.is_paused
        && state.requested_at.is_none()
        && state.base_needed_since.is_none()
        && state.imports.is_empty()
        && (state.run.as_ref()).is_none_or(|run| run.job != BackupJob::Backup)
        && last.is_some_and(|last| {
            last.failures == 0 && now.abs_diff(last.ended_at.0) > LAG_MILLIS.unsigned_abs()
        })
}

impl Checker {
    async fn take_turn(&mut self, node: &Node) {
        let state = node.backup_state();
        if let Some(old) = std::mem::replace(&mut self.seen, state.clone()) {
            self.note_change(node, &old, state.as_ref()).await;
        }
        if let Some(state) = state.filter(|state| state.suspension.is_none())
            && self.next.has_passed()
        {
            Box::pin(self.check_now(node, &state)).await;
        }
    }

    async fn note_change(&mut self, node: &Node, old: &BackupState, new: Option<&BackupState>) {
        if new.is_some_and(|new| is_same(old, new)) {
            return;
        }
        let follows_backup = new.is_some_and(|new| new.last_good != old.last_good);
        let mut soon = self.soonest;
        if follows_backup && old.timeline.is_some() {
            soon = soon.or_later(Deadline::after(ARCHIVE_DELAY));
        }
        self.next = self.next.or_earlier(soon);
        if new.is_none_or(|new| new.marker.lineage != old.marker.lineage) {
            self.waiting.clear();
            self.gaps.clear();
            node.service.restore_check.publish(None);
            if old.may_write() {
                // A record that stays only makes a prune ask once too often.
                let forgetting = Box::pin(forget_kept(node, old));
                let _is_forgotten = Deadline::after(PAUSE_MIN).run(forgetting).await;
            }
        }
    }

    async fn check_now(&mut self, node: &Node, state: &BackupState) {
        let (now, watch) = (node.env.clock.request_time().millis(), Stopwatch::start());
        let checking = Box::pin(check::run(node, state, now, &mut self.waiting));
        let checked = Deadline::after(TIMEOUT).run(checking).await;
        let checked =
            checked.unwrap_or_else(|_| Err(Unchecked::new("the location is too slow to list")));
        let (mut found, needs_backup) = match checked {
            Ok(found) => {
                let cluster = node.service.states.load();
                let can_heal = (found.lagging.iter()).any(|one| can_be_saved(node, &cluster, one));
                (found, can_heal)
            }
            Err(Unchecked { why, needs_backup }) => {
                let mut failed = RestoreCheck::empty(state.marker.lineage, now);
                failed.error = Some(why);
                (failed, needs_backup)
            }
        };
        let (took, is_well) = (
            watch.elapsed(),
            found.error.is_none() && found.lagging.is_empty(),
        );
        let is_waiting = state.timeline.is_some() && !self.waiting.is_empty();
        let short_pause = (took * SHORT_PAUSE_FACTOR).min(PAUSE_MAX);
        let pause = if is_well && !is_waiting {
            took * PAUSE_FACTOR
        } else {
            short_pause
        };
        let pause = pause.clamp(PAUSE_MIN, PAUSE_MAX);
        (self.next, self.soonest) = (Deadline::after(pause), Deadline::after(short_pause));
        let lasts = i64::try_from((took * 3 + pause + GRACE).as_millis());
        found.expires_at = now.saturating_add(lasts.unwrap_or(i64::MAX));
        // The last check may be that of another leader.
        let last = node.service.restore_check.load();
        let last = Option::as_ref(&last).filter(|last| last.lineage == found.lineage);
        if let Some(last) = last.filter(|last| last.earliest.is_some()) {
            self.gaps.clone_from(&last.gaps);
        }
        keep_found_times(&mut found.gaps, &self.gaps);
        node.service.restore_check.publish(Some(found));
        if !self.next_heal.has_passed() {
            return;
        }
        if is_well {
            self.heal_pause = HEAL_PAUSE;
        } else if needs_backup {
            self.heal(node, state, now).await;
        }
    }

    /// `checked` is the state of which the check at `now` has found that it needs a backup.
    async fn heal(&mut self, node: &Node, checked: &BackupState, now: i64) {
        let state = node.backup_state();
        if !state.is_some_and(|state| state.last_good == checked.last_good && is_quiet(&state, now))
        {
            return;
        }
        let interval = Duration::from_secs(checked.schedule.interval_seconds.into());
        self.next_heal = Deadline::after(self.heal_pause);
        self.heal_pause = (self.heal_pause * 2).min(interval.max(HEAL_PAUSE));
        let request = if checked.timeline.is_some() {
            BackupChange::NeedBase
        } else {
            BackupChange::Request
        };
        if change(node, request).await.is_ok() {
            tracing::info!("asked for a backup, because a restore would lack recent writes");
        }
    }
}
