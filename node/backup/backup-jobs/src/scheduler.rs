//! Begins, continues and ends the jobs of the schedule on the Raft leader, as `node_cluster::backups` describes.

use std::time::Duration;

use cql_types::Uuid;
use node_backup_format::BackupId;
use node_cluster::backups::{BackupChange, BackupJob, BackupState, Due, JobResult, Run, Step};
use node_env::Deadline;
use node_repository::Access;
use tokio::time::sleep;

use crate::context::Node;
use crate::leader::{Leader, Stop, change, record};
use crate::marker::open_own;
use crate::order::Claim;
use crate::{backup, maintenance, retention};

const INTERVAL: Duration = Duration::from_secs(1);

/// Between jobs, a marker that could not be written is tried again so often.
const MARKER_RETRY: Duration = Duration::from_secs(30);

struct Scheduler<'s> {
    node: &'s Node,
    token: Option<Uuid>,
    marker_retry: Deadline,
}

/// Never ends.
pub(crate) async fn run(node: &Node) {
    let mut scheduler = Scheduler {
        node,
        token: None,
        marker_retry: Deadline::after(Duration::ZERO),
    };
    loop {
        sleep(INTERVAL).await;
        // A new token also fences what this node has sent under the last one.
        if !node.leads_group0() || scheduler.take_turn().await.is_err() {
            scheduler.token = None;
        }
    }
}

impl Scheduler<'_> {
    async fn take_turn(&mut self) -> Result<(), Stop> {
        let node = self.node;
        let Some(state) = node.backup_state().filter(|one| one.suspension.is_none()) else {
            return Ok(());
        };
        let Some(owner) = self.token.filter(|token| state.owner == Some(*token)) else {
            self.token = change(node, BackupChange::Claim).await?;
            return Ok(());
        };
        if !state.has_current_addresses(&node.service.states.load()) {
            return record(node, owner, Step::RecordAddresses).await;
        }
        match (state.due(node.env.clock.request_time().into()), &state.run) {
            (Due::Begin(job), _) => {
                let id = match job {
                    BackupJob::Backup => Some(new_id(node, &state).await.to_string()),
                    BackupJob::Verification => state.last_good.as_ref().map(|good| good.id.clone()),
                    BackupJob::Prune => None,
                };
                record(node, owner, Step::Begin(job, id)).await
            }
            (Due::Continue, Some(run)) => finish(node, owner, &state, run).await,
            (Due::Nothing | Due::Continue, _) => {
                // The archive needs the marker too. The next job reports a location that fails.
                if !state.may_write() && self.marker_retry.has_passed() {
                    match open_own(node, owner, &state).await {
                        Ok(_) => {}
                        Err(Stop::Failed(_)) => self.marker_retry = Deadline::after(MARKER_RETRY),
                        Err(Stop::Fenced) => return Err(Stop::Fenced),
                    }
                }
                Ok(())
            }
        }
    }
}

/// The time, unless an earlier backup has that or a later one as its ID.
async fn new_id(node: &Node, state: &BackupState) -> BackupId {
    let last = state.outcomes.get(&BackupJob::Backup);
    let texts = [
        last.and_then(|last| last.backup_id.as_deref()),
        state.last_good.as_ref().map(|good| good.id.as_str()),
    ];
    let mut newest = texts
        .into_iter()
        .flatten()
        .filter_map(BackupId::parse)
        .max();
    // The location may have backups that this schedule does not know. If it cannot be listed, the job finds that out.
    if (state.last_good.is_none() || state.failures_of(BackupJob::Backup) > 0)
        && let Ok(backups) = node.open_location(state, Access::Read).await
        && let Ok(ids) = backups.ids().await
    {
        newest = newest.max(ids.last().copied());
    }
    let now = node.env.clock.request_time().millis();
    BackupId::at(newest.map_or(now, |newest| now.max(newest.millis() + 1)))
}

async fn finish(node: &Node, owner: Uuid, state: &BackupState, run: &Run) -> Result<(), Stop> {
    let claim = Claim {
        owner: owner.into(),
        run: run.id.into(),
    };
    let ended = tokio::select! {
        biased;
        () = until_lost(node, claim) => Err(Stop::Fenced),
        ended = Box::pin(run_job(node, claim, state, run)) => ended,
    };
    let result = match ended {
        Ok(result) => result,
        Err(Stop::Failed(error)) => {
            let job = run.job.stored();
            tracing::warn!(%job, %error, "a job of the backup schedule has failed");
            JobResult::Failed(error)
        }
        Err(Stop::Fenced) => return Err(Stop::Fenced),
    };
    record(node, owner, Step::End(run.id, result)).await
}

async fn until_lost(node: &Node, claim: Claim) {
    while node.leads_group0() && (node.backup_state()).is_some_and(|state| claim.holds_in(&state)) {
        sleep(INTERVAL).await;
    }
}

async fn run_job(
    node: &Node,
    claim: Claim,
    state: &BackupState,
    run: &Run,
) -> Result<JobResult, Stop> {
    // Each job gives the location a new first key. Creating a location loads the keys anyway.
    if !state.may_create() {
        node.refresh_keys().await;
    }
    let leader = Leader {
        node,
        claim,
        backups: open_own(node, claim.owner.uuid(), state).await?,
    };
    let id = run.backup_id.as_deref().and_then(BackupId::parse);
    let id = id.ok_or_else(|| Stop::Failed("the job names no backup".to_owned()));
    match run.job {
        BackupJob::Backup => {
            let good = backup::run(&leader, id?, state, run).await?;
            retention::record_kept(node, &leader.backups, state).await;
            Ok(JobResult::Saved(good))
        }
        BackupJob::Verification => maintenance::verify(&leader, state, id?).await,
        BackupJob::Prune => {
            let pruning = maintenance::prune(&leader, state);
            pruning.await.map(|()| JobResult::Done)
        }
    }
}
