//! Asks the shards that own the data, and answers when enough replicas have done their part.
//!
//! A consistency level that the live replicas cannot reach is refused before anything is sent.
//! What this shard owns is done in the caller's turn; what others own becomes a future with a deadline.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::{Replication, Table};
use cql_types::{Consistency, ShardId};
use node_cluster::ClusterState;
use node_env::scheduler::Scheduler;
use node_env::{InjectedBugs, Injections, NodeClock, Rng, SeededRng, Setting};
use node_replica::{Answer, LogError, LogPosition, Mailbox, Replica, ShardView, Siblings, Ticket};

use crate::batch_log::BatchLog;
use crate::counters::CoordinatorCounters;
use crate::hints::{HintBacklog, HintOptions, Hints};
use crate::memory::{LargeAnswers, ReadMemory};
use crate::nodes::Nodes;
use crate::points;
use crate::quorum::{Quorum, Unavailable};
use crate::virtual_tables::VirtualTables;

/// How long requests may take, and how much memory.
#[derive(Debug, Clone, Copy)]
pub struct CoordinatorOptions {
    /// How long a write may take.
    pub write_timeout: Duration,
    /// How long a page of named partitions may take.
    pub read_timeout: Duration,
    /// How long a page of a token range may take.
    pub range_timeout: Duration,
    /// Bytes for the answers and copies of all reads that one shard has under way; fixed when it starts.
    pub read_bytes: u64,
    /// Whether hints are kept, how long, and how fast they are sent.
    pub hints: HintOptions,
    /// The batch log is cleaned up after so many rounds of replays.
    pub replays_per_cleanup: u32,
}

/// What a coordinator is made of.
pub struct CoordinatorParts {
    /// What its shard keeps.
    pub replica: Rc<Replica>,
    /// The other shards of the node.
    pub siblings: Rc<Siblings>,
    /// The other nodes of the cluster.
    pub nodes: Nodes,
    /// The node's clock.
    pub clock: Arc<NodeClock>,
    /// Chance of its own.
    pub rng: SeededRng,
    /// How long requests may take, and how much memory.
    pub options: Setting<CoordinatorOptions>,
    /// Places for answers that outgrow their part of the memory.
    pub large: LargeAnswers,
    /// The rows of virtual tables.
    pub virtual_tables: Box<dyn VirtualTables>,
    /// How far the hints of all shards are delivered.
    pub hint_backlog: HintBacklog,
    /// The counters that all shards share.
    pub counters: Arc<CoordinatorCounters>,
    /// The node's injection points.
    pub injections: Injections,
    /// For simulations only.
    pub bugs: InjectedBugs,
}

/// Coordinates the requests that arrive on one shard.
pub struct Coordinator {
    pub(crate) replica: Rc<Replica>,
    pub(crate) siblings: Rc<Siblings>,
    pub(crate) clock: Arc<NodeClock>,
    unique: Cell<u64>,
    pub(crate) options: Setting<CoordinatorOptions>,
    pub(crate) memory: ReadMemory,
    /// For the reads of virtual tables, which never take that of others.
    pub(crate) virtual_memory: ReadMemory,
    /// For reads that a coordinator waits for. With one budget for both, two nodes would fill it waiting for each other.
    pub(crate) served_memory: ReadMemory,
    pub(crate) batches: BatchLog,
    pub(crate) hints: Hints,
    pub(crate) counters: Arc<CoordinatorCounters>,
    pub(crate) injections: Injections,
    pub(crate) bugs: InjectedBugs,
    pub(crate) virtual_tables: Box<dyn VirtualTables>,
    pub(crate) nodes: Nodes,
    /// Each trace that is being stored in the background holds a clone.
    pub(crate) unstored_traces: Rc<()>,
}

/// Virtual tables get this part of the memory of reads: one of sixteen.
const VIRTUAL_PART: u64 = 16;

/// Reads for other coordinators get this much on top of it: a quarter.
const SERVED_PART: u64 = 4;

impl Coordinator {
    /// A coordinator on the shard of its replica.
    #[must_use]
    pub fn new(parts: CoordinatorParts) -> Self {
        let CoordinatorParts {
            replica,
            siblings,
            nodes,
            clock,
            mut rng,
            options,
            large,
            virtual_tables,
            hint_backlog,
            counters,
            injections,
            bugs,
        } = parts;
        injections.register(&points::ALL);
        let read_bytes = options.get().read_bytes;
        let virtual_bytes = read_bytes / VIRTUAL_PART;
        Self {
            replica,
            siblings,
            clock,
            unique: Cell::new(rng.next_u64()),
            memory: ReadMemory::new(read_bytes - virtual_bytes, large.clone()),
            served_memory: ReadMemory::new(read_bytes / SERVED_PART, large.served()),
            hints: Hints::new(hint_backlog),
            counters,
            injections,
            bugs,
            virtual_memory: ReadMemory::new(virtual_bytes, large),
            batches: BatchLog::default(),
            unstored_traces: Rc::default(),
            options,
            virtual_tables,
            nodes,
        }
    }

    /// The newest state of the cluster; a request loads it once.
    #[must_use]
    pub fn state(&self) -> Rc<ShardView> {
        self.replica.state()
    }

    /// The state that this shard has loaded last.
    #[must_use]
    pub fn state_seen(&self) -> Rc<ShardView> {
        self.replica.state_seen()
    }

    /// The node's clock.
    #[must_use]
    pub fn clock(&self) -> &Arc<NodeClock> {
        &self.clock
    }

    /// The shard.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.replica.shard()
    }

    /// A number that differs from request to request.
    pub fn unique(&self) -> u64 {
        let next = self.unique.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.unique.set(next);
        next
    }

    /// Whether an answer that depends on a position may leave.
    #[must_use]
    pub fn is_durable(&self, position: LogPosition) -> bool {
        position == LogPosition::NONE || self.replica.store().is_durable(position)
    }

    /// Sends the answer of another shard to a mailbox, under a number of its owner's choice.
    pub fn deliver(&self, ticket: Ticket, mailbox: Rc<Mailbox>, tag: usize) {
        self.siblings.deliver(ticket, mailbox, tag);
    }

    /// Waits for the answer of another shard.
    ///
    /// # Cancel safety
    /// The answer is lost; the request goes on.
    pub fn answer_to(&self, ticket: Ticket) -> impl Future<Output = Answer> + use<> {
        self.siblings.answer(ticket)
    }

    /// Divides the time of this shard among service levels.
    #[must_use]
    pub fn scheduler(&self) -> &Rc<Scheduler> {
        &self.siblings.scheduler
    }

    /// The memory of the reads under way.
    #[must_use]
    pub fn read_memory(&self) -> &ReadMemory {
        &self.memory
    }

    /// Waits until a position is durable.
    ///
    /// # Errors
    /// The log has failed; what depends on the position may be lost, and may not.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn durable_at(&self, position: LogPosition) -> Result<(), LogError> {
        self.replica.store().durable(position).await
    }
}

/// Whether one replica is enough, whatever the keyspace has.
pub(crate) fn wants_one(level: Consistency) -> bool {
    matches!(
        level,
        Consistency::One | Consistency::LocalOne | Consistency::Any
    )
}

/// Refuses a level that a table cannot reach whose only replica is this node.
pub(crate) fn check_alive(
    state: &ClusterState,
    table: &Table,
    level: Consistency,
) -> Result<(), Unavailable> {
    // The keyspace need not be looked up for most requests.
    if wants_one(level) {
        return Ok(());
    }
    let Some(keyspace) = state.schema.keyspace(&table.keyspace) else {
        // It is gone, which the replica finds out next.
        return Ok(());
    };
    if keyspace.replication == Replication::Local {
        // There is nobody else to ask.
        return Ok(());
    }
    let (host, here) = (state.local.host_id, &*state.local.data_center);
    Quorum::new(level, &keyspace.replication, here, [(host, here)]).check_alive(|_| true)
}
