//! Carries out the leader's orders on one node, one at a time.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use node_archive::{archive_undelivered, verify_writes};
use node_backup_format::{BackupId, Backups, Kept, Swept, Verified, sweep, verify, verify_earlier};
use node_cluster::backups::{BackupState, JobResult, Step as StateStep};
use node_env::task_manager::ABORTED;
use node_repository::{Access, Error};
use node_snapshot::{Id, JobStep, StepError};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::context::{Node, step_error};
use crate::leader::record;
use crate::order::{Claim, Order, Report, Status, Work, from_text, to_text};
use crate::progress::Progress;
use crate::task_table::{Running, TaskTable, WAIT_MAX};
use crate::{snapshots, upload};

const STEPS_AT_ONCE: usize = 8;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// An order that the node has accepted.
struct Assignment {
    claim: Claim,
    work: Work,
    state: BackupState,
}

type Outcome = Result<Report, StepError>;
type Assigned = Running<Assignment, Outcome>;

/// By the ID of the job.
type Assignments = TaskTable<Id, Assignment, Outcome>;

/// Ends when the queue is closed.
pub(crate) async fn run(node: &Node, mut steps: mpsc::Receiver<JobStep>) {
    // The work outlasts any election, and ends with its job.
    let (tasks, queued) = Assignments::new(Duration::MAX);
    let tasks = &tasks;
    let serve = move |(order, response): JobStep| async move {
        drop(response.send(respond(node, tasks, &order).await));
    };
    let serving = stream::poll_fn(|context| steps.poll_recv(context))
        .for_each_concurrent(STEPS_AT_ONCE, serve);
    tokio::select! {
        biased;
        () = serving => {}
        () = tasks.run_queued(queued, 1, move |assigned| work_on(node, assigned)) => {}
    }
}

fn fenced() -> StepError {
    StepError::Transient("the job has ended, or another leader runs it".to_owned())
}

/// The state in which the sender of an order may use the location.
async fn check_claim(node: &Node, claim: Claim) -> Result<BackupState, StepError> {
    let valid = || {
        let state = node.backup_state();
        state.filter(|state| claim.holds_in(state) && state.may_write())
    };
    if let Some(state) = valid() {
        return Ok(state);
    }
    node.service.barrier().await?;
    valid().ok_or_else(fenced)
}

async fn respond(node: &Node, tasks: &Assignments, order: &str) -> Result<String, StepError> {
    let Order { claim, work } = from_text(order)?;
    let state = check_claim(node, claim).await?;
    // A new leader sends the same work, which then goes on.
    tasks.stop_unless(|run, known| *run == claim.run && known.work.work == work);
    let assigned = tasks.renew_or_begin(claim.run, || Assignment { claim, work, state });
    let assigned = assigned
        .ok_or_else(|| StepError::Transient("the node is busy with earlier orders".to_owned()))?;
    tasks
        .wait_for_any(std::slice::from_ref(&assigned), WAIT_MAX)
        .await;
    match assigned.result_so_far() {
        None => Ok(to_text(&Status::Running(assigned.bytes.get()))),
        Some(Ok(report)) => Ok(to_text(&Status::Done(report))),
        Some(Err(error)) => {
            // The next order begins it again.
            tasks.stop_unless(|_, known| !Rc::ptr_eq(known, &assigned));
            Err(error)
        }
    }
}

async fn work_on(node: &Node, assigned: Rc<Assigned>) -> Outcome {
    tokio::select! {
        biased;
        () = until_run_ends(node, assigned.work.claim) => Err(fenced()),
        result = Box::pin(run_task(node, &assigned)) => result,
    }
}

async fn until_run_ends(node: &Node, claim: Claim) {
    while (node.backup_state()).is_some_and(|state| claim.has_run_of(&state)) {
        sleep(CHECK_INTERVAL).await;
    }
}

async fn run_task(node: &Node, assigned: &Assigned) -> Outcome {
    let assignment = &assigned.work;
    let description = match assignment.work {
        Work::Undelivered(..) => "the hints and batchlog entries of a scheduled backup",
        Work::Snapshot(_) => "the snapshot of a scheduled backup",
        Work::Upload(_) => "the upload of a scheduled backup",
        Work::Verify(..) | Work::VerifyEarlier(..) | Work::VerifyArchive(..) => {
            "a part of the verification of a scheduled backup"
        }
        Work::Sweep(..) => "a part of the prune of scheduled backups",
    };
    let progress = Progress::begin(node, description, &assigned.bytes);
    let working = Box::pin(carry_out(node, assignment, &progress));
    let Some(result) = progress.unless_aborted(working).await else {
        return Err(fail_job(node, assignment.claim).await);
    };
    progress.end_task(result.as_ref().map(drop).map_err(ToString::to_string));
    result
}

/// Ends the whole job after an abort, in the name of its leader. The leader would only go on without this node.
async fn fail_job(node: &Node, claim: Claim) -> StepError {
    while let Some(state) = node.backup_state().filter(|state| claim.has_run_of(state)) {
        if let Some(owner) = state.owner {
            let end = StateStep::End(claim.run.uuid(), JobResult::Failed(ABORTED.to_owned()));
            let _is_recorded = record(node, owner, end).await;
        }
        sleep(CHECK_INTERVAL).await;
    }
    fenced()
}

async fn carry_out(
    node: &Node,
    assignment: &Assignment,
    progress: &Progress<'_>,
) -> Result<Report, StepError> {
    let open = || async {
        let opened = node.open_location(&assignment.state, Access::Write).await;
        opened.map_err(step_error)
    };
    match &assignment.work {
        Work::Undelivered(timeline, _) => save_undelivered(node, *timeline, progress).await,
        Work::Snapshot(tag) => snapshots::take(node, tag).await,
        Work::Upload(order) => upload::run(node, &open().await?, order, progress).await,
        Work::Verify(id, hosts) => {
            let found = verify_hosts(node, &open().await?, *id, hosts, progress).await;
            found.map(Report::Verify).map_err(step_error)
        }
        Work::VerifyEarlier(end, hosts) => {
            let (backups, pace) = (open().await?, |bytes: u64| progress.charge_download(bytes));
            let found = verify_earlier(&backups, *end, hosts, &pace).await;
            let found = found.map_err(step_error)?;
            node.service.counters.verified_bytes.add(found.bytes);
            Ok(Report::Verify(found))
        }
        Work::VerifyArchive(timelines, hosts) => {
            let found = verify_archive(&open().await?, timelines, hosts, progress).await;
            let found = found.map_err(step_error)?;
            node.service.counters.verified_bytes.add(found.bytes);
            Ok(Report::Verify(found))
        }
        Work::Sweep(kept, hosts) => {
            let swept = sweep_hosts(node, &open().await?, kept, hosts, progress).await;
            swept.map(Report::Sweep).map_err(step_error)
        }
    }
}

async fn save_undelivered(
    node: &Node,
    timeline: Id,
    progress: &Progress<'_>,
) -> Result<Report, StepError> {
    let pace = |bytes: u64| {
        progress.count_bytes(bytes);
        progress.budget.charge(Duration::from_nanos(bytes))
    };
    match archive_undelivered(&node.archive, timeline, &node.scans, pace).await {
        Ok(true) => Ok(Report::Undelivered),
        Ok(false) => Err(StepError::Permanent("its archive is behind".to_owned())),
        Err(why) => Err(StepError::Transient(why)),
    }
}

async fn verify_hosts(
    node: &Node,
    backups: &Backups,
    id: BackupId,
    hosts: &[Id],
    progress: &Progress<'_>,
) -> Result<Verified, Error> {
    let (root, mut all) = (backups.root(id).await?, Verified::default());
    let pace = |bytes: u64| progress.charge_download(bytes);
    for (done, saved) in hosts.iter().filter_map(|host| root.node(*host)).enumerate() {
        progress.show("nodes", done, hosts.len());
        let found = verify(backups, id, saved, true, &pace).await?;
        node.service.counters.verified_bytes.add(found.bytes);
        all.absorb(found);
    }
    progress.show("nodes", hosts.len(), hosts.len());
    Ok(all)
}

async fn verify_archive(
    backups: &Backups,
    timelines: &[Id],
    hosts: &[Id],
    progress: &Progress<'_>,
) -> Result<Verified, Error> {
    let all = RefCell::new(Verified::default());
    let on_read = |result: Result<u64, (Error, i64)>| match result {
        Ok(bytes) => {
            all.borrow_mut().bytes += bytes;
            progress.charge_download(bytes)
        }
        Err((error, time)) => {
            all.borrow_mut()
                .absorb(Verified::of_bad_writes(error, time));
            Duration::ZERO
        }
    };
    for (done, host) in hosts.iter().enumerate() {
        progress.show("nodes", done, hosts.len());
        for timeline in timelines {
            verify_writes(&backups.repository, *timeline, *host, &on_read).await?;
        }
    }
    Ok(all.into_inner())
}

async fn sweep_hosts(
    node: &Node,
    backups: &Backups,
    kept: &Kept,
    hosts: &[Id],
    progress: &Progress<'_>,
) -> Result<Swept, Error> {
    let (pace, mut all) = (
        |bytes: u64| progress.charge_download(bytes),
        Swept::default(),
    );
    for (done, host) in hosts.iter().enumerate() {
        progress.show("nodes", done, hosts.len());
        let swept = sweep(backups, *host, kept, &pace).await?;
        node.service.counters.pruned_bytes.add(swept.bytes);
        (all.objects, all.bytes) = (all.objects + swept.objects, all.bytes + swept.bytes);
    }
    progress.show("nodes", hosts.len(), hosts.len());
    Ok(all)
}
