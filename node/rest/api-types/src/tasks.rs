//! Tasks in the JSON that the clients of `/task_manager` read.

use serde::{Deserialize, Serialize};

/// A part of a task, and the node that runs it.
#[derive(Serialize, Deserialize)]
pub struct ChildTask {
    /// The ID of the part.
    pub task_id: String,
    /// The address of the node.
    pub node: String,
}

/// A [`Task`](crate::Task), as tools read it.
#[derive(Serialize, Deserialize)]
pub struct TaskStatus {
    /// The ID of the task.
    pub id: String,
    /// The same ID, under the name that lists use.
    pub task_id: String,
    /// What the task does.
    #[serde(rename = "type")]
    pub task_type: String,
    /// Whether the task belongs to the `cluster` or to one `node`.
    pub kind: String,
    /// What the task covers: the `cluster`, a `node`, a `keyspace`, a `table` or a `tablet`.
    pub scope: String,
    /// The task is `running`, `done` or `failed`.
    pub state: String,
    /// Whether the task can be aborted.
    pub is_abortable: bool,
    /// The same as the start time.
    pub creation_time: String,
    /// When the task began, such as `2025-01-31T12:00:00Z`; empty if that is unknown.
    pub start_time: String,
    /// When the task ended; empty while it runs.
    pub end_time: String,
    /// Why the task has failed; empty otherwise.
    pub error: String,
    /// The task that this one is a part of, or the nil UUID.
    pub parent_id: String,
    /// It is always zero, and is sent because tools expect the field.
    pub sequence_number: u64,
    /// It is always zero, and is sent because tools expect the field.
    pub shard: u32,
    /// The keyspace that the task works on, if any.
    pub keyspace: String,
    /// The table that the task works on, if any.
    pub table: String,
    /// What else the task works on, such as a node.
    pub entity: String,
    /// The task in words, for the operator.
    pub description: String,
    /// What the progress is counted in; empty if it is not counted.
    pub progress_units: String,
    /// The units of the whole task.
    pub progress_total: u64,
    /// The units that are done.
    pub progress_completed: u64,
    /// Its parts on this node; lists omit them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub children_ids: Option<Vec<ChildTask>>,
}

impl TaskStatus {
    /// Whether the task has yet to end.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.state == "running"
    }
}
