//! Backups as the tasks that an operator lists.

use node_api::{Task, TaskState};
use node_snapshot::BackupTasks;

pub(super) fn list(backups: &BackupTasks) -> Vec<Task> {
    let tasks = backups.list().into_iter().map(|backup| {
        let shown = Task::of(&backup, "backup");
        let description = match (&shown.state, shown.progress) {
            (TaskState::Running, None) => "a backup is preparing its snapshots",
            (TaskState::Running, Some(_)) => "a backup is saving its snapshots",
            (TaskState::Done | TaskState::Failed(_), _) => "a run of `messina backup`",
        };
        Task {
            description: description.to_owned(),
            ..shown
        }
    });
    let scheduled = backups.scheduled.list().into_iter().map(|part| Task {
        description: part.job.to_owned(),
        ..Task::of(&part, "scheduled")
    });
    tasks.chain(scheduled).collect()
}
