//! Repairs as the tasks that an operator lists.

use node_api::{Progress, Task, TaskState};
use node_cluster::ClusterState;
use node_env::Published;
use node_repair::{RepairProgress, RepairTask, Repairs};

pub(super) fn list(states: &Published<ClusterState>, repairs: &Repairs) -> Vec<Task> {
    let state = states.load();
    repairs
        .tasks
        .list()
        .iter()
        .map(|repair| task(&state, repair))
        .collect()
}

fn task(state: &ClusterState, repair: &RepairTask) -> Task {
    let RepairProgress {
        tablets,
        tablets_done,
        tablets_incremental,
        rows_written,
        network_bytes,
    } = repair.job.progress();
    let first = repair
        .job
        .scope
        .tables
        .iter()
        .find_map(|table| state.schema.table_by_id(*table));
    let kind = if repair.is_requested() {
        "repair"
    } else {
        "auto_repair"
    };
    let shown = Task::of(repair, kind);
    let total = tablets.max(tablets_done);
    Task {
        keyspace: first
            .map(|table| table.keyspace.to_string())
            .unwrap_or_default(),
        table: first
            .filter(|_| repair.job.scope.tables.len() == 1)
            .map(|table| table.name.to_string())
            .unwrap_or_default(),
        entity: repair
            .number
            .map(|number| number.to_string())
            .unwrap_or_default(),
        description: match repair.status().waiting {
            Some(why) => format!("waiting: {why}"),
            None if total == 0 && shown.state == TaskState::Done => {
                "no tablet with several replicas was selected".to_owned()
            }
            None => format!(
                "{tablets_done} of {total} tablets compared, {tablets_incremental} of them incrementally, {rows_written} rows written, {network_bytes} bytes exchanged"
            ),
        },
        progress: Some(Progress {
            units: "tablets",
            completed: tablets_done,
            total,
        }),
        ..shown
    }
}
