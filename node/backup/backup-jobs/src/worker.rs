//! Carries out the leader's orders on one node, one at a time.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use node_archive::{archive_undelivered, verify_writes};
use node_backup_format::{BackupId, Backups, Kept, Swept, Verified, sweep, verify, verify_earlier};
use node_cluster::backups::{BackupState, JobResult, Step as StateStep};
use node_env::Deadline;
use node_env::task_manager::ABORTED;
use node_repository::{Access, Error};
use node_snapshot::{Id, JobStep, StepError};
use tokio::sync::{mpsc, watch};
use tokio::time::sleep;

use crate::context::{Node, step_error};
use crate::leader::record;
use crate::order::{Claim, Order, Report, Status, Work, from_text, to_text};
use crate::progress::Progress;
use crate::{snapshots, upload};

const STEPS_AT_ONCE: usize = 8;

/// The response to an order waits so long for its result.
const POLL_TIME: Duration = Duration::from_secs(5);

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// An order that the node has accepted.
struct Assignment {
    claim: Claim,
    work: Work,
    state: BackupState,
    bytes: Cell<u64>,
    result: watch::Sender<Option<Result<Report, StepError>>>,
}

type Current = watch::Sender<Option<Rc<Assignment>>>;

/// Ends when the queue is closed.
pub(crate) async fn run(node: &Node, mut steps: mpsc::Receiver<JobStep>) {
    let (current, assignments) = watch::channel::<Option<Rc<Assignment>>>(None);
    let current = &current;
    let serve = move |(order, response): JobStep| async move {
        drop(response.send(respond(node, current, &order).await));
    };
    let serving = stream::poll_fn(|context| steps.poll_recv(context))
        .for_each_concurrent(STEPS_AT_ONCE, serve);
    tokio::select! {
        biased;
        () = serving => {}
        () = work_on(node, assignments) => {}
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

async fn respond(node: &Node, current: &Current, order: &str) -> Result<String, StepError> {
    let Order { claim, work } = from_text(order)?;
    let state = check_claim(node, claim).await?;
    // A new leader sends the same work, which then goes on.
    let known = current.borrow().clone();
    let known = known.filter(|one| one.claim.run == claim.run && one.work == work);
    let assignment = known.unwrap_or_else(|| {
        let new = Rc::new(Assignment {
            claim,
            work,
            state,
            bytes: Cell::new(0),
            result: watch::channel(None).0,
        });
        current.send_replace(Some(Rc::clone(&new)));
        new
    });
    let mut results = assignment.result.subscribe();
    let ending = async { results.wait_for(Option::is_some).await.is_ok() };
    let _has_ended = Deadline::after(POLL_TIME).run(ending).await;
    let result = assignment.result.borrow().clone();
    match result {
        None => Ok(to_text(&Status::Running(assignment.bytes.get()))),
        Some(Ok(report)) => Ok(to_text(&Status::Done(report))),
        Some(Err(error)) => {
            // The next order begins it again.
            current
                .send_if_modified(|one| one.take_if(|one| Rc::ptr_eq(one, &assignment)).is_some());
            Err(error)
        }
    }
}

async fn work_on(node: &Node, mut assignments: watch::Receiver<Option<Rc<Assignment>>>) {
    loop {
        let newest = assignments.borrow_and_update().clone();
        if let Some(assignment) = newest {
            let result = tokio::select! {
                biased;
                _ = assignments.changed() => continue,
                () = until_run_ends(node, assignment.claim) => Err(fenced()),
                result = Box::pin(run_task(node, &assignment)) => result,
            };
            assignment.result.send_replace(Some(result));
        }
        if assignments.changed().await.is_err() {
            return;
        }
    }
}

async fn until_run_ends(node: &Node, claim: Claim) {
    while (node.backup_state()).is_some_and(|state| claim.has_run_of(&state)) {
        sleep(CHECK_INTERVAL).await;
    }
}

async fn run_task(node: &Node, assignment: &Assignment) -> Result<Report, StepError> {
    let description = match assignment.work {
        Work::Undelivered(..) => "the hints and batchlog entries of a scheduled backup",
        Work::Snapshot(_) => "the snapshot of a scheduled backup",
        Work::Upload(_) => "the upload of a scheduled backup",
        Work::Verify(..) | Work::VerifyEarlier(..) | Work::VerifyArchive(..) => {
            "a part of the verification of a scheduled backup"
        }
        Work::Sweep(..) => "a part of the prune of scheduled backups",
    };
    let progress = Progress::begin(node, description, &assignment.bytes);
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
    let on_read = |result: Result<u64, Error>| match result {
        Ok(bytes) => {
            all.borrow_mut().bytes += bytes;
            progress.charge_download(bytes)
        }
        Err(error) => {
            all.borrow_mut().absorb(Verified::of_bad_object(error));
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
