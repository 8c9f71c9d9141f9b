//! Operations that change the cluster, and the tasks that show how far they are.

use cql_types::{HostId, Uuid};
use node_env::task_manager::{self, Progress, TaskState};
use serde::{Deserialize, Serialize};

/// What an operator asks of the cluster or of this node, and may wait hours for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// This node hands over its tablets and leaves.
    Decommission {
        /// Also if tablets then have fewer replicas than their factor.
        force: bool,
    },
    /// This node, whose decommission waits for writes that only it has, leaves without them.
    DecommissionWithLoss,
    /// The selected nodes are decommissioned, and the kept ones stay or may join again.
    Resize(NodeSelection),
    /// A dead node is removed, and its replicas are rebuilt.
    RemoveNode(Removal),
    /// The dead nodes with these host ids or addresses are given up, and must be removed or replaced afterwards.
    ExcludeNodes(Vec<String>),
    /// Waits until every tablet has the replicas that its keyspace asks for.
    Rebuild,
    /// Waits until the disk space of tablets that have moved away is free.
    Cleanup {
        /// On all nodes.
        is_global: bool,
    },
    /// This node stops serving clients, and flushes.
    Drain,
    /// Starts the balancer, or stops it and waits for the running transitions.
    SetBalancing(bool),
    /// Waits until no request or transition is pending, and the balancer has nothing to begin.
    Quiesce,
    /// Takes back the request of an abortable task.
    Abort(Uuid),
}

/// Nodes by their `node_name`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSelection {
    /// A name with one `*`. Without it, no node is selected.
    pub pattern: Option<String>,
    /// The names that are not selected although they match.
    pub keep: Vec<String>,
}

/// The removal of a dead node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removal {
    /// The host id of the dead node.
    pub host: HostId,
    /// The host ids or addresses of other dead nodes.
    pub ignore: Vec<String>,
    /// Whether the operator accepts that tablets then have fewer replicas than their factor.
    pub allows_fewer_replicas: bool,
    /// Whether the operator accepts that acknowledged writes are lost.
    pub accepts_data_loss: bool,
}

/// A change whose effects an operator wants to see first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DryRun {
    /// The removal of a dead node.
    RemoveNode(Removal),
    /// The decommission of the selected nodes.
    Resize(NodeSelection),
    /// The `ALTER KEYSPACE` statement with this text.
    AlterKeyspace(String),
}

/// The result of a dry run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stakes {
    /// The effects of the change, as sentences.
    pub effects: Vec<String>,
    /// The reason why the change would be refused without further flags.
    pub refusal: Option<String>,
}

/// A family of tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TaskModule {
    /// Topology requests.
    NodeOps,
    /// Tablet transitions.
    Tablets,
    /// The data that this node receives for them.
    Streaming,
    /// The view checks that this node runs.
    ViewCheck,
    /// The repairs that this node coordinates.
    Repair,
    /// The tables that are being restored.
    Restore,
    /// This node's parts in the builds of views and global indexes.
    ViewBuild,
    /// The builds of this node's attached indexes.
    IndexBuild,
    /// The major compactions, cleanups and verifications of this node.
    Compaction,
    /// The backup commands that use this node.
    Backup,
    /// The replays of this node's hints.
    Hints,
    /// This node's scans for expired rows.
    RowTtl,
}

impl TaskModule {
    /// All of them.
    pub const ALL: [Self; 12] = [
        Self::NodeOps,
        Self::Tablets,
        Self::Streaming,
        Self::ViewCheck,
        Self::Repair,
        Self::Restore,
        Self::ViewBuild,
        Self::IndexBuild,
        Self::Compaction,
        Self::Backup,
        Self::Hints,
        Self::RowTtl,
    ];

    /// The name that tools know.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NodeOps => "node_ops",
            Self::Tablets => "tablets",
            Self::Streaming => "streaming",
            Self::ViewCheck => "view_check",
            Self::Repair => "repair",
            Self::Restore => "restore",
            Self::ViewBuild => "view_build",
            Self::IndexBuild => "index_build",
            Self::Compaction => "compaction",
            Self::Backup => "backup",
            Self::Hints => "hints",
            Self::RowTtl => "row_ttl",
        }
    }
}

/// Work that is pending, or has ended lately.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Task {
    /// Unique over all modules.
    pub id: Uuid,
    /// The task that it is a part of.
    pub parent: Option<Uuid>,
    /// Such as `decommission` or `migration`.
    pub kind: String,
    /// Whether and how it has ended.
    pub state: TaskState,
    /// Whether [`Operation::Abort`] would take it back.
    pub is_abortable: bool,
    /// When it began, in milliseconds since the epoch.
    pub started: Option<i64>,
    /// When it ended.
    pub ended: Option<i64>,
    /// Whether its TTL has passed, or its module was drained since it ended. Only a caller that already waits still gets it.
    pub is_expired: bool,
    /// The keyspace that it concerns, or empty.
    pub keyspace: String,
    /// The table that it concerns, or empty.
    pub table: String,
    /// The host id of its node, or the last token of its tablet.
    pub entity: String,
    /// What it does and why, for the operator.
    pub description: String,
    /// How far it is, if that can be counted.
    pub progress: Option<Progress>,
}

impl Task {
    /// Returns what every task of a task manager shows. The caller adds what the job works on.
    #[must_use]
    pub fn of<J>(task: &task_manager::Task<J>, kind: &str) -> Self {
        let status = task.status();
        Self {
            id: task.id,
            kind: kind.to_owned(),
            is_abortable: task.is_abortable() && status.ended.is_none(),
            state: status.state,
            started: Some(task.started),
            ended: status.ended,
            progress: status.progress,
            ..Self::default()
        }
    }
}

/// The work that changes of the cluster have left to do, as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopologyStatus {
    /// Whether the balancer evens out the load.
    pub balancing_enabled: bool,
    /// Tablets that are changing their replicas.
    pub tablets_in_transition: u64,
    /// Tablets that lack the replicas that their keyspace asks for.
    pub tablets_missing_replicas: u64,
    /// Token ranges whose disk space this node has yet to free.
    pub ranges_to_clean: u64,
    /// What blocks that work.
    pub waiting: Vec<String>,
    /// A sentence for each table whose bytes or requests the balancer has found uneven.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uneven: Vec<String>,
}

/// How much a node has streamed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamTotals {
    /// Bytes received since its start.
    pub received_bytes: u64,
    /// Bytes sent since its start.
    pub sent_bytes: u64,
}

/// A token range that this node is receiving.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Stream {
    /// The keyspace of its table.
    pub keyspace: String,
    /// Its table.
    pub table: String,
    /// Its first token.
    pub first_token: String,
    /// Its last token.
    pub last_token: String,
    /// The address of the node that sends it.
    pub peer: String,
    /// Bytes received so far.
    pub bytes: u64,
    /// Seconds since it began.
    pub seconds: f64,
    /// How much of the range has arrived, from 0 to 1.
    pub fraction: f64,
}
