//! Coordinates a view check as a task: has each node run rounds until its share is checked.

use std::error::Error;
use std::time::Duration;

use cql_types::HostId;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_coordinator::{
    CheckPosition, CheckRange, Coordinator, ViewCheckError, request_view_check, require_nodes_up,
};
use node_env::task_manager::Progress;
use node_env::{Deadline, injected_bug};

use super::context::ViewCheckContext;
use super::message::{RoundRequest, RoundResponse};
use super::round::RoundFailure;
use super::shares::Shares;
use super::tasks::CheckTask;
use crate::LOGGER;

/// A round on another node may wait for its turn, and must finish the partitions that it has begun.
const ROUND_TIMEOUT: Duration = Duration::from_secs(600);

/// Checks from a position to the end, or until the task is aborted. `on_checkpoint` is told of progress after each round.
pub(super) async fn run_check(
    node: &ViewCheckContext,
    coordinator: &Coordinator,
    task: &CheckTask,
    from: CheckPosition,
    on_checkpoint: impl AsyncFnMut(CheckPosition) -> Result<(), ViewCheckError>,
) -> Result<(), ViewCheckError> {
    let checking = check_shares(node, coordinator, task, from, on_checkpoint);
    let Some(checked) = task.until_ended(checking).await else {
        return Ok(());
    };
    checked?;
    let report = *task.job.report.lock();
    let (keyspace, view, unrepaired) = (
        &task.job.keyspace,
        &task.job.name,
        report.differences() - report.repaired,
    );
    if unrepaired == 0 {
        tracing::info!(target: LOGGER, %keyspace, %view, rows = report.base_rows, repaired = report.repaired, skipped = report.skipped, "the view agrees with its base table");
    } else {
        tracing::warn!(target: LOGGER, %keyspace, %view, unrepaired, repaired = report.repaired, "the view differs from its base table; see docs/operations/views.md");
    }
    // What a mere comparison finds in an eventually consistent view may be waiting in hints.
    let state = node.published.load();
    let table = state.schema.table_by_id(task.job.view);
    if unrepaired == 0 || task.job.repairs || table.is_some_and(|one| one.is_strongly_consistent) {
        let mut all = node.view_checks.unrepaired.lock();
        all.insert(task.job.view, unrepaired);
    }
    node.view_checks.end(task, Ok(()));
    Ok(())
}

async fn check_shares(
    node: &ViewCheckContext,
    coordinator: &Coordinator,
    task: &CheckTask,
    from: CheckPosition,
    mut on_checkpoint: impl AsyncFnMut(CheckPosition) -> Result<(), ViewCheckError>,
) -> Result<(), ViewCheckError> {
    let mut shares = Shares::new(&node.published.load(), task.job.view, from)?;
    // Each of them is a replica, so the check would fail, but only after rounds on the others,
    // during which its task would not say what it waits for.
    require_nodes_up(coordinator, shares.hosts())?;
    let bugs = node.published.load().local.bugs;
    let mut rounds = FuturesUnordered::new();
    for host in shares.hosts() {
        let ranges = shares.next_round(host);
        rounds.push(run_round(node, coordinator, task, host, ranges));
    }
    task.set_progress(Progress::percent(shares.percent()));
    while let Some((host, outcome)) = rounds.next().await {
        let RoundResponse { report, rest } = outcome.map_err(|failure| {
            node.view_checks.count(task, failure.report);
            failure.error
        })?;
        node.view_checks.count(task, report);
        shares.end_round(host, rest);
        task.set_progress(Progress::percent(shares.percent()));
        let ranges = shares.next_round(host);
        if !ranges.is_empty() {
            rounds.push(run_round(node, coordinator, task, host, ranges));
        }
        let checkpoint = if injected_bug!(bugs, ResumeCheckOfFastestNode) {
            shares.position_of(host)
        } else {
            shares.checkpoint()
        };
        on_checkpoint(checkpoint).await?;
    }
    Ok(())
}

/// A round that another node fails to run is run here. If the cause was a replica, it fails here too.
async fn run_round(
    node: &ViewCheckContext,
    coordinator: &Coordinator,
    task: &CheckTask,
    host: HostId,
    ranges: Vec<CheckRange>,
) -> (HostId, Result<RoundResponse, RoundFailure>) {
    let request = RoundRequest {
        view: task.job.view,
        repairs: task.job.repairs,
        rewrites_base: task.job.repairs && task.is_requested(),
        ranges,
    };
    let is_local = host == coordinator.state().local.host_id;
    if !is_local {
        match request_round(coordinator, host, &request).await {
            Ok(response) => return (host, Ok(response)),
            Err(error) => {
                tracing::debug!(target: LOGGER, %host, %error, "a node did not check its part of a view; checking it here");
            }
        }
    }
    (host, node.view_checks.rounds.run(request).await)
}

async fn request_round(
    coordinator: &Coordinator,
    host: HostId,
    request: &RoundRequest,
) -> Result<RoundResponse, Box<dyn Error>> {
    let (request, deadline) = (request.encode(), Deadline::after(ROUND_TIMEOUT));
    let response = request_view_check(coordinator, host, &request, deadline).await?;
    Ok(RoundResponse::decode(&response)?)
}
