//! Runs a view check as a task.

use node_coordinator::{CheckPosition, Coordinator, ViewCheck, ViewCheckError};
use node_env::task_manager::Progress;

use super::context::ViewCheckContext;
use super::tasks::CheckTask;
use crate::LOGGER;

/// Checks from a position to the end, or until the task is aborted. `on_checkpoint` is told of progress after each step.
pub(super) async fn run_check(
    node: &ViewCheckContext,
    coordinator: &Coordinator,
    task: &CheckTask,
    from: CheckPosition,
    mut on_checkpoint: impl AsyncFnMut(CheckPosition) -> Result<(), ViewCheckError>,
) -> Result<(), ViewCheckError> {
    let mut check = ViewCheck::new(coordinator, task.job.view, task.job.repairs, from);
    while check.checkpoint() != CheckPosition::End {
        let before = check.report();
        let Some(stepped) = task.until_ended(check.step()).await else {
            return Ok(());
        };
        node.view_checks.count(task, before, check.report());
        stepped?;
        task.set_progress(Progress::percent(check.position().percent()));
        on_checkpoint(check.checkpoint()).await?;
    }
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
    node.view_checks.end(task, Ok(()));
    Ok(())
}
