//! The state of one shard's hints, and how long a hint lives.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_schema::Table;
use cql_types::{HostId, WriteTime};
use node_cluster::TabletReplica;
use node_env::{BackgroundBudget, Injections, NodeClock, Setting};
use node_replica::{LocalShards, ReplicaService, ShardView};
use smallvec::SmallVec;
use system_tables::Stamp;
use system_tables::system::messina_hints;
use tokio::sync::{Notify, oneshot};

use super::backlog::{HintBacklog, Queue, StragglerBytes};
use crate::counters::CoordinatorCounters;
use crate::options::CoordinatorOptions;
use crate::read_barrier::ReadBarrier;
use crate::remote_replicas::RemoteReplicas;
use crate::system_tables::SystemTableStore;

/// Stores and replays the hints of one shard.
pub struct HintManager {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    /// Applies the hints whose target is this node.
    pub(crate) replica_service: Rc<ReplicaService>,
    pub(crate) tables: Rc<SystemTableStore>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) options: Setting<CoordinatorOptions>,
    pub(crate) counters: Arc<CoordinatorCounters>,
    pub(crate) injections: Injections,
    pub(crate) background: BackgroundBudget,
    /// Also for the replays of batches and view updates.
    pub(crate) read_barrier: ReadBarrier,
    pub(crate) queues: HintQueues,
}

impl HintManager {
    /// The memory of this shard's writes that were acknowledged to their clients, and may still become hints.
    pub(crate) fn straggler_bytes(&self) -> &StragglerBytes {
        self.queues.backlog.straggler_bytes(self.local.shard())
    }

    /// The hints of all shards.
    pub(crate) const fn backlog(&self) -> &HintBacklog {
        &self.queues.backlog
    }
}

/// The hints of one shard.
pub(crate) struct HintQueues {
    /// Oldest first.
    pub(super) unstored: RefCell<VecDeque<UnstoredHint>>,
    pub(super) has_unstored: Notify,
    /// Of those, and of the ones that are being written, by target.
    pub(super) unstored_bytes: RefCell<BTreeMap<HostId, usize>>,
    /// The queues that are being replayed, each with the time of its newest hint of this run.
    pub(super) replaying: RefCell<BTreeMap<Queue, WriteTime>>,
    /// Those among them whose replay has yet to begin.
    pub(super) opened: RefCell<Vec<Queue>>,
    pub(super) has_opened: Notify,
    /// By the clock that never jumps.
    pub(super) down_since: RefCell<BTreeMap<HostId, Duration>>,
    pub(super) backlog: HintBacklog,
}

/// How long a hint is kept.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retention {
    /// For the hint window, and within the grace of its table. After that, repair brings the write from another replica.
    Window,
    /// Until its target is back: it acknowledges a write at ANY that no replica has.
    OnlyCopy,
}

/// A hint that was read from its queue.
#[derive(Clone)]
pub(super) struct Hint {
    pub(super) mutation: Mutation,
    /// The last truncation of its table before its write.
    pub(super) truncation: WriteTime,
    pub(super) began: WriteTime,
    pub(super) retention: Retention,
}

/// A hint on its way to the disk.
pub(super) struct UnstoredHint {
    pub(super) queue: Queue,
    pub(super) row: messina_hints::Row,
    /// When its write began, and for how long it is kept from then.
    pub(super) stamp: Stamp,
    /// Dropped if it cannot be stored.
    pub(super) stored: oneshot::Sender<()>,
}

impl UnstoredHint {
    /// Its memory, and no less than it takes in the log.
    pub(super) fn bytes(&self) -> usize {
        const OVERHEAD_BYTES: usize = 256;
        self.row.mutation.len() + OVERHEAD_BYTES
    }
}

impl HintQueues {
    pub(crate) fn new(backlog: HintBacklog) -> Self {
        Self {
            unstored: RefCell::default(),
            has_unstored: Notify::new(),
            unstored_bytes: RefCell::default(),
            replaying: RefCell::default(),
            opened: RefCell::default(),
            has_opened: Notify::new(),
            down_since: RefCell::default(),
            backlog,
        }
    }

    /// Notes a hint of that time in a queue, and has the queue replayed.
    pub(super) fn open(&self, queue: Queue, time: WriteTime) {
        if self.replaying.borrow_mut().insert(queue, time).is_none() {
            self.backlog.set(queue, Some(WriteTime::MIN));
            self.opened.borrow_mut().push(queue);
            self.has_opened.notify_one();
        }
    }

    /// The time of the newest hint of a queue, unless some are still on their way into it.
    pub(super) fn settled_end(&self, queue: Queue) -> Option<WriteTime> {
        let is_settled = !self.unstored_bytes.borrow().contains_key(&queue.target);
        self.replaying
            .borrow()
            .get(&queue)
            .copied()
            .filter(|_| is_settled)
    }
}

/// Tells when the hints of one write for one node are durable.
pub(crate) type HintReceipt = Vec<oneshot::Receiver<()>>;

/// Who gets a hint: its target and the replica that may take its place, or all replicas once it is none, or
/// without a target.
pub(super) fn recipients(
    state: &ShardView,
    target: Option<HostId>,
    hint: &Mutation,
) -> SmallVec<HostId, 3> {
    let Some(route) = state.route(hint.table) else {
        return SmallVec::from_iter(target);
    };
    let sets = route.replica_sets(hint.token);
    let has = |set: &[TabletReplica], host| set.iter().any(|replica| replica.host == host);
    let pending = sets.pending.unwrap_or_default();
    let replica = target.filter(|target| {
        (has(sets.write, *target) || has(pending, *target)) && !state.topology.is_excluded(*target)
    });
    let old = sets
        .write
        .iter()
        .filter(|one| replica.is_none_or(|target| one.host == target));
    let new = pending.iter().filter(|one| !has(sets.write, one.host));
    let hosts = old.chain(new).map(|replica| replica.host);
    hosts
        .filter(|host| !state.topology.is_excluded(*host))
        .collect()
}

/// How long a node may take for a page with hints of this table, in seconds; no client waits.
pub(super) fn send_timeout_s(table: &Table) -> u32 {
    table.options.gc_grace_seconds.div_ceil(2).min(10)
}

/// For how many seconds after its write a hint may be sent: it must have arrived before a later tombstone can be purged.
pub(crate) fn lifetime_s(table: &Table) -> u32 {
    table.options.gc_grace_seconds - send_timeout_s(table)
}
