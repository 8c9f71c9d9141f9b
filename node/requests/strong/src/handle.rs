//! The way to the groups of a node, from any of its threads.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cql_schema::Table;
use cql_types::{HostId, Seconds, ShardId, TableId, Token, Uuid, WriteTime};
use futures_util::future::join_all;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::scheduler::Share;
use node_env::{Deadline, Metric, Published, metrics};
use node_raft::GroupId;
use node_replica::{NoResponse, UnflushedRows, WriteCause, WriteError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use crate::counters::{Gauges, STOPPED_NAMED_MAX, StrongCounters};
use crate::log_store::{Identity, Stored};
use crate::operation::{LogEnd, Operation, Outcome, Refusal, Response};
use crate::transaction::shared::{NodeTransactions, Tables};

/// Events that may wait for one shard.
const EVENTS_MAX: usize = 8_192;

/// The KiB of Raft messages that may wait for one shard: twice the largest entry.
const MESSAGE_KIB_MAX: usize = 32 << 10;

/// A replica that names its own node in a refusal is asked again after this time.
pub(crate) const ASK_AGAIN_INTERVAL: Duration = Duration::from_millis(50);

/// An operation on its way to a group.
pub(crate) struct Request {
    pub(crate) table: Arc<Table>,
    pub(crate) token: Token,
    /// The last truncation that its coordinator knew.
    pub(crate) truncation: WriteTime,
    pub(crate) operation: Arc<Operation>,
    /// The number of the lock under which a transaction reads, once its leader has granted that.
    pub(crate) ticket: u64,
    /// The service level that its long reads are charged to.
    pub(crate) share: Option<Arc<Share>>,
    pub(crate) responder: Responder,
}

/// Dropping it leaves the outcome unknown.
pub(crate) struct Responder {
    sender: oneshot::Sender<Response>,
    /// The share of its shard's memory that the rows of its response take until that is sent.
    memory: Option<OwnedSemaphorePermit>,
}

impl Responder {
    const fn new(sender: oneshot::Sender<Response>) -> Self {
        Self {
            sender,
            memory: None,
        }
    }

    /// Charges the rows of its response to a budget of bytes, or returns false if that has no room for them.
    pub(crate) fn reserve(&mut self, bytes: usize, budget: &Arc<Semaphore>) -> bool {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        self.memory = Arc::clone(budget).try_acquire_many_owned(bytes).ok();
        self.memory.is_some()
    }

    /// Returns a responder that nobody waits for.
    pub(crate) fn abandoned() -> Self {
        Self::new(oneshot::channel().0)
    }

    pub(crate) fn respond(self, response: Response) {
        // One who has given up takes no response.
        drop(self.sender.send(response));
    }

    pub(crate) fn retry(self, leader: Option<HostId>) {
        self.respond(Err(Refusal::Retry(leader)));
    }

    /// Makes a request whose rows have found no [room](Self::reserve) wait at its coordinator, where it holds none.
    pub(crate) fn retry_for_room(self, state: &ClusterState) {
        let leader = state.local.host_id;
        if state.feature_enabled(ClusterFeature::FINALIZED) {
            self.respond(Err(Refusal::NoRoom(leader)));
        } else {
            self.retry(Some(leader));
        }
    }

    /// Gives its memory back if nobody waits for the rows any more. If it returns true, the caller drops them.
    pub(crate) fn release_if_abandoned(&mut self) -> bool {
        self.is_abandoned() && self.memory.take().is_some()
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.sender.is_closed()
    }
}

pub(crate) enum Event {
    Request(Request),
    /// A request for another node, from a thread that has no connections.
    Forward(HostId, Box<Request>, Deadline),
    /// Envelopes from a node, with their share of the queue's memory.
    Messages(HostId, Bytes, OwnedSemaphorePermit),
    /// The node stops; the sender learns when its leaderships are elsewhere.
    Stop(oneshot::Sender<()>),
    /// From a shard of this node whose group moves to another one.
    Move(Box<MoveStep>),
    /// Asks whether the shard has records that a pause of these tables waits for.
    HasRecords(Tables, oneshot::Sender<bool>),
    /// Asks for the state of all groups to be written again; the sender learns when that is synced.
    Rewrite(oneshot::Sender<()>),
}

/// What a shard does for the move of a group. The senders learn when that is synced.
pub(crate) enum MoveStep {
    Store(GroupId, Stored, oneshot::Sender<()>),
    Delete(GroupId, oneshot::Sender<()>),
    Start(Arrival),
}

/// A member whose Raft state only the receiving shard has stored.
pub(crate) struct Arrival {
    pub(crate) id: GroupId,
    pub(crate) identity: Identity,
    /// The first token of its log.
    pub(crate) first: Token,
    pub(crate) was_leader: bool,
    /// Or why it cannot be read.
    pub(crate) stored: Result<Stored, String>,
    /// What it has applied on other shards.
    pub(crate) rows: Vec<UnflushedRows>,
}

struct Shard {
    events: mpsc::Sender<Event>,
    message_memory: Arc<Semaphore>,
    gauges: Arc<Gauges>,
}

/// The input of one shard's [`GroupHost`](crate::GroupHost).
pub struct Inbox {
    pub(crate) events: mpsc::Receiver<Event>,
    pub(crate) gauges: Arc<Gauges>,
}

/// Sends requests to the groups of all shards; a clone is the same.
#[derive(Clone)]
pub struct StrongHandle {
    shards: Arc<[Shard]>,
    counters: Arc<StrongCounters>,
    transactions: Arc<NodeTransactions>,
    /// No group of this node has applied a write time in a later second.
    latest_second: Arc<AtomicI64>,
    pub(crate) suspects: Published<Option<Suspects>>,
}

/// The member ids, by table, under which a node may have lost Raft state. A tablet that is split off keeps those of its parent.
pub type Suspects = BTreeSet<(TableId, u64)>;

impl StrongHandle {
    /// A handle, and an inbox for each of so many shards.
    #[must_use]
    pub fn new(shards: u32) -> (Self, Vec<Inbox>) {
        let transactions = Arc::new(NodeTransactions::new(shards));
        let pairs = ShardId::all(shards).map(|_| {
            let ((sender, events), gauges) = (mpsc::channel(EVENTS_MAX), Arc::<Gauges>::default());
            let shard = Shard {
                events: sender,
                message_memory: Arc::new(Semaphore::new(MESSAGE_KIB_MAX)),
                gauges: Arc::clone(&gauges),
            };
            (shard, Inbox { events, gauges })
        });
        let (shards, inboxes): (Vec<_>, _) = pairs.unzip();
        let handle = Self {
            shards: shards.into(),
            counters: Arc::default(),
            transactions,
            latest_second: Arc::default(),
            suspects: Published::new(Some(Suspects::new())),
        };
        (handle, inboxes)
    }

    /// The member ids under which no group may start. With `None` before the shards start, none does until they are known.
    pub fn set_suspects(&self, suspects: Option<Suspects>) {
        self.suspects.publish(suspects);
    }

    /// Whether no group can start, because the suspects are not known yet.
    #[must_use]
    pub fn awaits_suspects(&self) -> bool {
        self.suspects.load().is_none()
    }

    /// The counters of the node.
    #[must_use]
    pub fn counters(&self) -> &StrongCounters {
        &self.counters
    }

    /// The transactions of the node.
    #[must_use]
    pub fn transactions(&self) -> &NodeTransactions {
        &self.transactions
    }

    /// To be called before rows of this write time are stored.
    pub(crate) fn note_time(&self, time: WriteTime) {
        // All shards share the value, so it is written only once a second.
        if time.seconds() > self.latest_second() {
            (self.latest_second).fetch_max(time.seconds().0, Ordering::AcqRel);
        }
    }

    /// No row of this node's replicas was written in a later second of its tablet.
    pub(crate) fn latest_second(&self) -> Seconds {
        Seconds(self.latest_second.load(Ordering::Acquire))
    }

    /// Whether a group of this node has a record that a pause of these tables waits for.
    pub(crate) async fn has_records(&self, tables: &Tables) -> bool {
        let responses = self.shards.iter().map(async |shard| {
            let (sender, response) = oneshot::channel();
            shard
                .events
                .send(Event::HasRecords(Arc::clone(tables), sender))
                .await
                .ok()?;
            response.await.ok()
        });
        join_all(responses).await.contains(&Some(true))
    }

    /// Writes the Raft state of all replicas again from memory, durably. Returns `false` if some shard cannot do so now.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn rewrite_state(&self) -> bool {
        let responses = self.shards.iter().map(async |shard| {
            let (sender, response) = oneshot::channel();
            shard.events.send(Event::Rewrite(sender)).await.ok()?;
            response.await.ok()
        });
        !join_all(responses).await.contains(&None)
    }

    fn total(&self, gauge: fn(&Gauges) -> &AtomicU64) -> u64 {
        let shards = self.shards.iter();
        shards
            .map(|shard| gauge(&shard.gauges).load(Ordering::Relaxed))
            .sum()
    }

    /// The replicas on this node that lead their group.
    #[must_use]
    pub fn led_groups(&self) -> u64 {
        self.total(|gauges| &gauges.leaders)
    }

    /// The replicas on this node that send or expect heartbeats.
    #[must_use]
    pub fn awake_groups(&self) -> u64 {
        self.total(|gauges| &gauges.awake)
    }

    /// The replicas on this node that have been without a leader for some seconds.
    #[must_use]
    pub fn leaderless_groups(&self) -> u64 {
        self.total(|gauges| &gauges.leaderless)
    }

    /// The replicas on this node that have stopped after an error.
    #[must_use]
    pub fn failed_groups(&self) -> u64 {
        self.total(|gauges| &gauges.failed)
    }

    /// The replicas on this node that may have lost Raft state, and take no part in their groups.
    #[must_use]
    pub fn suspended_groups(&self) -> u64 {
        self.total(|gauges| &gauges.suspended)
    }

    /// The groups whose replica on this node is suspended or has failed; `None` if they are too many to name, or not known yet.
    #[must_use]
    pub fn stopped_groups(&self) -> Option<Vec<Uuid>> {
        let shards = self.shards.iter();
        let all = Vec::from_iter(shards.flat_map(|shard| shard.gauges.stopped().clone()));
        (all.len() <= STOPPED_NAMED_MAX && !self.awaits_suspects()).then_some(all)
    }

    /// The nodes with a voter that is behind the log of a group which this node leads. One may be listed several times.
    #[must_use]
    pub fn nodes_behind(&self) -> Vec<HostId> {
        let shards = self.shards.iter();
        Vec::from_iter(shards.flat_map(|shard| shard.gauges.behind().clone()))
    }

    /// The metrics of the node.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        let now = metrics! {
            /// Replicas of strongly consistent tablets on this node, each a member of a Raft group.
            Gauge "messina_strong_groups" = self.total(|gauges| &gauges.groups),
            /// Those that lead their group.
            Gauge "messina_strong_groups_led" = self.led_groups(),
            /// Those that are not idle, and send or expect heartbeats.
            Gauge "messina_strong_groups_awake" = self.awake_groups(),
            /// Those that for 5 s have had no leader, or one that commits nothing.
            Gauge "messina_strong_groups_leaderless" = self.leaderless_groups(),
            /// Those that have stopped after an error, which the log names.
            Gauge "messina_strong_groups_failed" = self.failed_groups(),
            /// Replicas that may have lost Raft state, and wait to be rebuilt.
            Gauge "messina_strong_groups_suspended" = self.suspended_groups(),
            /// Bytes of their Raft logs in memory.
            Gauge "messina_strong_log_bytes" = self.total(|gauges| &gauges.log_bytes),
            /// Partitions of this node's replicas that an undecided transaction has kept locked for 5 s.
            Gauge "messina_transaction_blocked_partitions" = self.transactions.blocked_partitions(),
        };
        [now, self.counters.counts()].concat()
    }

    /// Runs an operation on the replica of this node.
    ///
    /// # Cancel safety
    /// A write may have been applied.
    pub(crate) async fn call(
        &self,
        shard: ShardId,
        (table, truncation): (&Arc<Table>, WriteTime),
        token: Token,
        operation: &Arc<Operation>,
        share: Option<Arc<Share>>,
        deadline: Deadline,
    ) -> Response {
        let (sender, response) = oneshot::channel();
        let request = Event::Request(Request {
            table: Arc::clone(table),
            token,
            truncation,
            operation: Arc::clone(operation),
            ticket: 0,
            share,
            responder: Responder::new(sender),
        });
        let shard = self.shards.get(shard.index()).ok_or(Refusal::Retry(None))?;
        match shard.events.try_send(request) {
            Ok(()) => {}
            Err(mpsc::error::TrySendError::Closed(_)) => return Err(Refusal::Retry(None)),
            Err(mpsc::error::TrySendError::Full(_)) => {
                return Err(Refusal::Failed(NoResponse::NotSent.into()));
            }
        }
        match deadline.run(response).await {
            Ok(Ok(response)) => response,
            Ok(Err(_)) | Err(_) if !operation.is_write() => Err(Refusal::Retry(None)),
            Ok(Err(_)) => Err(Refusal::unknown()),
            Err(_) => Err(Refusal::Failed(WriteError::Unknown(
                WriteCause::NotCommitted,
            ))),
        }
    }

    /// Where the log of a node's replica ends. `token` is the last one of its tablet.
    ///
    /// # Errors
    /// Why it does not say.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn log_end(
        &self,
        state: &ClusterState,
        table: &Arc<Table>,
        token: Token,
        host: HostId,
        deadline: Deadline,
    ) -> Result<LogEnd, String> {
        let operation = Arc::new(Operation::LogEnd);
        loop {
            let response = self.ask(state, (table, token), host, &operation, deadline);
            match response.await {
                Ok(Outcome::LogEnd(end)) => return Ok(end),
                Err(Refusal::Failed(error)) => return Err(error.to_string()),
                // It is frozen for a merge, or between two shards.
                Err(Refusal::Retry(Some(_))) if deadline.remaining() > ASK_AGAIN_INTERVAL => {
                    tokio::time::sleep(ASK_AGAIN_INTERVAL).await;
                }
                Ok(_) | Err(Refusal::Retry(_) | Refusal::NoRoom(_)) => {
                    return Err("it does not respond".to_owned());
                }
            }
        }
    }

    /// Queues a request that writes no rows for another shard. Its sender retries one that is dropped.
    pub(crate) fn pass_on(&self, shard: ShardId, request: Request) {
        if let Some(shard) = self.shards.get(shard.index()) {
            drop(shard.events.try_send(Event::Request(request)));
        }
    }

    /// Queues an event as soon as a shard has room for it; `None` if that shard has ended.
    pub(crate) async fn send(&self, shard: ShardId, event: Event) -> Option<()> {
        let events = &self.shards.get(shard.index())?.events;
        events.send(event).await.ok()
    }

    /// Runs an operation that writes no rows on a node's replica, from any thread.
    pub(crate) async fn ask(
        &self,
        state: &ClusterState,
        (table, token): (&Arc<Table>, Token),
        host: HostId,
        operation: &Arc<Operation>,
        deadline: Deadline,
    ) -> Response {
        let (truncation, retry) = (state.truncation(table.id), || Refusal::Retry(None));
        if host == state.local.host_id {
            let shard = state.owner(table.id, token).ok_or_else(retry)?;
            return self
                .call(shard, (table, truncation), token, operation, None, deadline)
                .await;
        }
        let (sender, response) = oneshot::channel();
        let request = Request {
            table: Arc::clone(table),
            token,
            truncation,
            operation: Arc::clone(operation),
            ticket: 0,
            share: None,
            responder: Responder::new(sender),
        };
        let forward = Event::Forward(host, Box::new(request), deadline);
        let events = &self.shards.first().ok_or_else(retry)?.events;
        events.try_send(forward).map_err(|_| retry())?;
        let response = deadline.run(response).await.ok().and_then(Result::ok);
        response.ok_or_else(retry)?
    }

    /// Queues envelopes for a shard, or drops them: Raft sends again what matters.
    pub(crate) fn deliver(&self, shard: ShardId, from: HostId, envelopes: Bytes) {
        // A body beyond a u32 exceeds the semaphore too, and is dropped.
        let kib = u32::try_from(envelopes.len().div_ceil(1 << 10)).unwrap_or(u32::MAX);
        // As `TabletReplica::shard_of`: the node may have started with fewer shards.
        let index = shard.index().checked_rem(self.shards.len());
        let sent = index
            .and_then(|index| self.shards.get(index))
            .and_then(|shard| {
                let memory = Arc::clone(&shard.message_memory).try_acquire_many_owned(kib);
                let event = Event::Messages(from, envelopes, memory.ok()?);
                shard.events.try_send(event).ok()
            });
        self.counters.messages_dropped.add(sent.is_none().into());
    }

    /// For a shard that stops: waits until other nodes lead its groups, as far as they can.
    ///
    /// # Cancel safety
    /// Safe: the others elect leaders when it is gone.
    pub async fn transfer_leaderships(&self, shard: ShardId) {
        let (sender, done) = oneshot::channel();
        if let Some(shard) = self.shards.get(shard.index())
            && shard.events.send(Event::Stop(sender)).await.is_ok()
        {
            // An error means that the host has ended.
            let _is_running = done.await;
        }
    }
}
