//! The repairs that this node coordinates, as all its threads see them.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use cql_types::{HostId, TableId, Token, Uuid};
use node_cluster::TokenRanges;
use node_env::{Env, NodeClock, Rng as _, SeededRng};
use parking_lot::Mutex;
use tokio::sync::Notify;

const PENDING_MAX: usize = 64;
const REMEMBERED_MAX: usize = 1_024;

node_env::counters! {
    /// What repair has done on this node.
    pub struct RepairCounters {
        /// Tablets, or parts of tablets, whose repair this node has coordinated.
        tablets: node_env::Counter = "messina_repair_tablets_total",
        /// Repairs of a table that this node has coordinated, and that have failed.
        failures: node_env::Counter = "messina_repair_failures_total",
        /// Bytes that this node has sent and received as the coordinator of repairs.
        network_bytes: node_env::Counter = "messina_repair_network_bytes_total",
        /// Bytes of this node's rows that repairs have compared.
        read_bytes: node_env::Counter = "messina_repair_read_bytes_total",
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
}

impl RepairScope {
    /// All of some tables.
    #[must_use]
    pub fn whole(tables: Vec<TableId>) -> Self {
        Self {
            tables,
            tablets: TabletChoice::All,
            ranges: TokenRanges::from_iter([(Token::MIN, Token::MAX)]),
            hosts: None,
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
    /// Rows and tombstones that replicas lacked.
    pub rows_written: u64,
    /// Bytes that the coordinator has sent and received.
    pub network_bytes: u64,
    /// What holds it up.
    pub waiting: Option<String>,
    /// When it ended, in milliseconds since the epoch, and how.
    pub outcome: Option<(i64, Result<(), String>)>,
}

/// One repair.
#[derive(Debug)]
pub struct RepairTask {
    /// Its id as a task.
    pub id: Uuid,
    /// Counts the requests since the node started; `None` for an automatic repair.
    pub number: Option<u32>,
    /// What it covers.
    pub scope: RepairScope,
    /// When it was requested, in milliseconds since the epoch.
    pub started: i64,
    progress: Mutex<RepairProgress>,
}

impl RepairTask {
    /// How far it is.
    #[must_use]
    pub fn progress(&self) -> RepairProgress {
        self.progress.lock().clone()
    }

    /// Whether it has succeeded, failed or been aborted.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.progress.lock().outcome.is_some()
    }

    pub(crate) const fn is_automatic(&self) -> bool {
        self.number.is_none()
    }

    pub(crate) fn update(&self, change: impl FnOnce(&mut RepairProgress)) {
        change(&mut self.progress.lock());
    }
}

/// The tasks and counters of a node.
pub struct Repairs {
    /// Its metrics.
    pub counters: RepairCounters,
    clock: Arc<NodeClock>,
    rng: Mutex<SeededRng>,
    /// Oldest first. An automatic one is forgotten when it ends.
    tasks: Mutex<VecDeque<Arc<RepairTask>>>,
    /// The node at which the last repair of each table has failed.
    pub(crate) failed_at: Mutex<BTreeMap<TableId, HostId>>,
    pub(crate) has_work: Notify,
    has_new_damage: AtomicBool,
}

impl Repairs {
    /// Without tasks.
    #[must_use]
    pub fn new(env: &Env) -> Self {
        Self {
            counters: RepairCounters::default(),
            clock: Arc::clone(&env.clock),
            rng: Mutex::new(env.rng("repair")),
            tasks: Mutex::default(),
            failed_at: Mutex::default(),
            has_work: Notify::new(),
            has_new_damage: AtomicBool::new(false),
        }
    }

    /// Queues a repair; `None` if too many wait. One that has begun is not shared, since it may miss later writes.
    pub fn request(&self, scope: RepairScope) -> Option<Arc<RepairTask>> {
        let mut tasks = self.tasks.lock();
        if tasks.iter().filter(|task| !task.has_ended()).count() >= PENDING_MAX {
            return None;
        }
        let number = tasks
            .iter()
            .rev()
            .find_map(|task| task.number)
            .map_or(1, |last| last.wrapping_add(1));
        if tasks.len() >= REMEMBERED_MAX
            && let Some(oldest) = tasks.iter().position(|task| task.has_ended())
        {
            tasks.remove(oldest);
        }
        let task = self.new_task(scope, Some(number));
        task.update(|progress| progress.waiting = Some("it is queued".to_owned()));
        tasks.push_back(Arc::clone(&task));
        self.has_work.notify_one();
        Some(task)
    }

    /// The pending repairs and the latest requested ones, oldest first.
    #[must_use]
    pub fn list(&self) -> Vec<Arc<RepairTask>> {
        self.tasks.lock().iter().cloned().collect()
    }

    /// Ends a pending repair after its current chunk. Returns whether there is one.
    pub fn abort(&self, id: Uuid) -> bool {
        let found = self
            .list()
            .into_iter()
            .find(|task| task.id == id && !task.has_ended());
        found
            .inspect(|task| self.end(task, Err("it was aborted".to_owned())))
            .is_some()
    }

    pub(crate) fn begin_automatic(&self, table: TableId) -> Arc<RepairTask> {
        let task = self.new_task(RepairScope::whole(vec![table]), None);
        self.tasks.lock().push_back(Arc::clone(&task));
        task
    }

    pub(crate) fn end(&self, task: &RepairTask, outcome: Result<(), String>) {
        task.update(|progress| {
            progress.waiting = None;
            progress
                .outcome
                .get_or_insert((self.clock.newest_time().millis(), outcome));
        });
        self.tasks
            .lock()
            .retain(|other| other.id != task.id || !task.is_automatic());
    }

    pub(crate) fn next_requested(&self) -> Option<Arc<RepairTask>> {
        self.tasks
            .lock()
            .iter()
            .find(|task| !task.is_automatic() && !task.has_ended())
            .cloned()
    }

    /// Makes the periodic repair that runs give way.
    pub(crate) fn raise_damage_alert(&self) {
        self.has_new_damage.store(true, Ordering::Relaxed);
        self.has_work.notify_one();
    }

    pub(crate) fn take_damage_alert(&self) -> bool {
        self.has_new_damage.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn session_id(&self) -> u64 {
        self.rng.lock().next_u64()
    }

    fn new_task(&self, scope: RepairScope, number: Option<u32>) -> Arc<RepairTask> {
        Arc::new(RepairTask {
            id: Uuid::from_bytes(self.rng.lock().uuid_bytes()),
            number,
            scope,
            started: self.clock.newest_time().millis(),
            progress: Mutex::default(),
        })
    }
}
