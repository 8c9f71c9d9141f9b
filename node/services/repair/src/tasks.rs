//! The repairs that this node coordinates, as all its threads see them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use cql_schema::Table;
use cql_types::{HostId, Seconds, ShardId, TableId, Token};
use node_cluster::{ClusterState, TokenRanges};
use node_env::task_manager::{Abortable, QueueFull, Task, TaskLimits};
use node_env::{Env, Rng as _, SeededRng, TaskManager};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot};

use crate::claims::Claims;
use crate::error::RepairError;
use crate::incomplete::IncompleteRanges;
use crate::message::Tokens;
use crate::newest_writes::NewestWrites;
use crate::only_copies::{Holder, OnlyCopyReports};

const LIMITS: TaskLimits = TaskLimits {
    queued_max: 64,
    ended_max: 1_024,
};

node_env::counters! {
    /// What repair has done on this node.
    pub struct RepairCounters {
        /// Tablets, or parts of tablets, whose repair this node has coordinated.
        tablets: node_env::Counter = "messina_repair_tablets_total",
        /// Those of them of which only the changes since the last repair were compared; the others got a full repair.
        incremental_tablets: node_env::Counter = "messina_repair_incremental_tablets_total",
        /// Repairs of a table that this node has coordinated, and that have failed.
        failures: node_env::Counter = "messina_repair_failures_total",
        /// Bytes that this node has sent and received as the coordinator or the relay of repairs.
        network_bytes: node_env::Counter = "messina_repair_network_bytes_total",
        /// Those of them that went to or came from another data center, before compression.
        inter_dc_bytes: node_env::Counter = "messina_repair_inter_dc_bytes_total",
        /// Bytes of this node's rows that repairs have read.
        read_bytes: node_env::Counter = "messina_repair_read_bytes_total",
        /// Those of them that incremental repairs have read.
        incremental_read_bytes: node_env::Counter = "messina_repair_incremental_read_bytes_total",
        /// Rows, cells of large rows and tombstones that repairs have written to this node.
        rows_written: node_env::Counter = "messina_repair_rows_written_total",
        /// Token ranges that were lost to damage and restored from other replicas.
        restored_ranges: node_env::Counter = "messina_repair_restored_ranges_total",
    }
}

/// Which tablets a node repairs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TabletChoice {
    /// Those of the whole cluster.
    All,
    /// Those of which it is a replica.
    Local,
    /// Its share of those, so that all nodes together repair each tablet once.
    Primary,
}

/// What a repair covers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RepairScope {
    /// Tables of one keyspace.
    pub tables: Vec<TableId>,
    /// Which of their tablets.
    pub tablets: TabletChoice,
    /// Which tokens of those.
    pub ranges: TokenRanges,
    /// The nodes that take part; `None` for all.
    pub hosts: Option<BTreeSet<HostId>>,
    /// Whether only the changes since the last repair are compared, where that proves as much.
    pub is_incremental: bool,
}

impl RepairScope {
    /// A full repair of all of some tables.
    #[must_use]
    pub fn whole(tables: Vec<TableId>) -> Self {
        Self {
            tables,
            tablets: TabletChoice::All,
            ranges: TokenRanges::from_iter([(Token::MIN, Token::MAX)]),
            hosts: None,
            is_incremental: false,
        }
    }
}

/// How far a repair is.
#[derive(Debug, Clone, Default)]
pub struct RepairProgress {
    /// The tablets that it found at its start.
    pub tablets: u64,
    /// Those that are repaired; more, if some were split.
    pub tablets_done: u64,
    /// Those of them of which only the changes were compared.
    pub tablets_incremental: u64,
    /// Rows and tombstones that replicas lacked.
    pub rows_written: u64,
    /// Bytes that the coordinator has sent and received.
    pub network_bytes: u64,
}

/// What a repair covers, and what it has done.
#[derive(Debug)]
pub struct RepairJob {
    /// What it covers.
    pub scope: RepairScope,
    pub(crate) purpose: Purpose,
    progress: Mutex<RepairProgress>,
}

/// Why replicas are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Repair,
    /// Its sessions leave marks, but record no time. So they need not look at hints and Paxos state.
    Conversion,
    /// The same without pauses.
    UrgentConversion,
}

/// Whether a task is a periodic repair, which is slow on purpose and gives way to all others.
pub(crate) fn is_automatic(task: &RepairTask) -> bool {
    !task.is_requested() && task.job.purpose == Purpose::Repair
}

/// One repair. An automatic one bypasses the queue, and so has no number.
pub type RepairTask = Task<RepairJob>;

impl RepairJob {
    fn new(scope: RepairScope) -> Self {
        Self {
            scope,
            purpose: Purpose::Repair,
            progress: Mutex::default(),
        }
    }

    /// Whether clients may be waiting for it, so that it takes no pauses and no nice threads.
    pub(crate) fn is_urgent(&self) -> bool {
        self.purpose == Purpose::UrgentConversion
    }

    /// How far it is.
    #[must_use]
    pub fn progress(&self) -> RepairProgress {
        self.progress.lock().clone()
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut RepairProgress)) {
        change(&mut self.progress.lock());
    }
}

/// A session that some shard is to coordinate.
pub(crate) struct Assignment {
    pub(crate) task: Arc<RepairTask>,
    /// From before the session is opened.
    pub(crate) state: Arc<ClusterState>,
    pub(crate) table: Arc<Table>,
    /// The replicas of its tablets, and those of them that take part; both ascend.
    pub(crate) replicas: Vec<HostId>,
    pub(crate) participants: Vec<HostId>,
    pub(crate) ranges: Vec<Tokens>,
    /// How many sessions of the task run at once, and so share its limit of traffic.
    pub(crate) parallelism: u32,
}

/// The ranges that a session has repaired, and how it has ended.
pub(crate) type SessionOutcome = (Vec<Tokens>, Result<(), RepairError>);

/// Work for a shard, and where its outcome goes.
pub(crate) enum Order {
    Session(Assignment, oneshot::Sender<SessionOutcome>),
    /// Waits for the view updates that are pending there, until the receiver is dropped.
    DrainViews(oneshot::Sender<()>),
}

/// Why some lost rows were not restored.
#[derive(Debug)]
pub(crate) struct RestoreFailure {
    /// `None` if it concerns all tables.
    pub(crate) table: Option<TableId>,
    pub(crate) error: RepairError,
}

/// The tasks and counters of a node.
pub struct Repairs {
    /// Its metrics.
    pub counters: RepairCounters,
    /// The pending repairs and the latest requested ones. An aborted one stops after its chunk.
    pub tasks: TaskManager<RepairJob>,
    /// The ranges that may lack writes after damage.
    pub incomplete: IncompleteRanges,
    /// Of the last attempt to restore lost rows.
    pub(crate) restore_failure: Mutex<Option<RestoreFailure>>,
    /// Whether lost Paxos state has stayed for long, although its repairs can run.
    pub(crate) is_settling_overdue: AtomicBool,
    /// When this run of the node began, and so ended the counter totals of the last.
    pub(crate) started: Seconds,
    session_ids: Mutex<SeededRng>,
    /// The node at which the last repair of each table has failed.
    pub(crate) failed_at: Mutex<BTreeMap<TableId, HostId>>,
    pub(crate) has_work: Notify,
    has_new_damage: AtomicBool,
    pub(crate) has_new_marks: Notify,
    pub(crate) claims: Claims,
    pub(crate) newest_writes: NewestWrites,
    pub(crate) only_copies: OnlyCopyReports,
    /// The node that has held back the time of the last session of each table.
    pub(crate) holders: Mutex<BTreeMap<TableId, Holder>>,
    /// The shards that have started.
    pub(crate) workers: Mutex<BTreeMap<ShardId, mpsc::Sender<Order>>>,
    /// Counts the assignments, which go to the shards in turn.
    turn: AtomicU32,
}

impl Repairs {
    /// Without tasks, and with what the data directory says of incomplete ranges. Blocks.
    #[must_use]
    pub fn new(env: &Env, directory: &Path) -> Self {
        Self {
            incomplete: IncompleteRanges::open(env, directory),
            restore_failure: Mutex::default(),
            is_settling_overdue: AtomicBool::new(false),
            counters: RepairCounters::default(),
            tasks: TaskManager::new(env, "repair tasks", LIMITS),
            started: env.clock.expiry_seconds(),
            session_ids: Mutex::new(env.rng("repair")),
            failed_at: Mutex::default(),
            has_work: Notify::new(),
            has_new_damage: AtomicBool::new(false),
            has_new_marks: Notify::new(),
            claims: Claims::default(),
            newest_writes: NewestWrites::default(),
            only_copies: OnlyCopyReports::default(),
            holders: Mutex::default(),
            workers: Mutex::default(),
            turn: AtomicU32::new(0),
        }
    }

    /// Queues a repair.
    ///
    /// # Errors
    /// Too many repairs wait.
    pub fn request(&self, scope: RepairScope) -> Result<Arc<RepairTask>, QueueFull> {
        // A pending repair of the same scope is not shared, since it may miss later writes.
        let task = self.tasks.enqueue(RepairJob::new(scope), |_| false)?;
        self.has_work.notify_one();
        Ok(task)
    }

    /// Lists an automatic repair, which the caller forgets when it ends.
    pub(crate) fn begin_automatic(&self, table: TableId) -> Arc<RepairTask> {
        let job = RepairJob::new(RepairScope {
            is_incremental: true,
            ..RepairScope::whole(vec![table])
        });
        self.tasks.start(job, Abortable::Yes)
    }

    /// Lists this node's share in a round of a conversion, which the caller forgets when it ends.
    pub(crate) fn begin_conversion(
        &self,
        tables: Vec<TableId>,
        purpose: Purpose,
    ) -> Arc<RepairTask> {
        let scope = RepairScope {
            tablets: TabletChoice::Primary,
            is_incremental: true,
            ..RepairScope::whole(tables)
        };
        let job = RepairJob {
            purpose,
            ..RepairJob::new(scope)
        };
        self.tasks.start(job, Abortable::No)
    }

    pub(crate) fn note_holder(&self, table: TableId, holder: Option<Holder>) {
        let mut holders = self.holders.lock();
        holders.remove(&table);
        holders.extend(holder.map(|holder| (table, holder)));
    }

    /// Makes the periodic repair that runs give way.
    pub(crate) fn raise_damage_alert(&self) {
        self.has_new_damage.store(true, Ordering::Relaxed);
        self.has_work.notify_one();
    }

    pub(crate) fn has_damage_alert(&self) -> bool {
        self.has_new_damage.load(Ordering::Relaxed)
    }

    pub(crate) fn clear_damage_alert(&self) {
        self.has_new_damage.store(false, Ordering::Relaxed);
    }

    /// Runs a session on one of the first `shards` shards.
    pub(crate) async fn assign(&self, assignment: Assignment, shards: u32) -> SessionOutcome {
        let shard = ShardId(self.turn.fetch_add(1, Ordering::Relaxed) % shards.max(1));
        let worker = {
            let workers = self.workers.lock();
            workers.get(&shard).or(workers.get(&ShardId(0))).cloned()
        };
        let (reply, outcome) = oneshot::channel();
        let order = Order::Session(assignment, reply);
        match worker {
            Some(worker) => drop(worker.send(order).await),
            None => drop(order),
        }
        // Only a shard that stops drops its order.
        let stopped = |_| (Vec::new(), Err(RepairError::Aborted));
        outcome.await.unwrap_or_else(stopped)
    }

    pub(crate) fn session_id(&self) -> u64 {
        self.session_ids.lock().next_u64()
    }
}
