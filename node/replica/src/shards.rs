//! The ways into a shard from other threads: requests with numbered slots for their answers, and questions of the node
//! itself.
//!
//! ```text
//!  shard A                                    shard B
//!  slots ─ request, number of the slot ─────► queue ─► Replica
//!    ▲                                                    │
//!    └─────── answer, number of the slot ◄────────────────┘
//! ```
//!
//! Requests wait in a bounded queue; answers never wait, since there are no more of them than slots. So two full queues
//! cannot wait for each other.

use std::fmt;
use std::sync::Arc;

use cql_types::{ShardId, TableId, Token};
use node_env::Metric;
use node_env::scheduler::Share;
use node_storage::{SpaceRange, UnflushedRows};
use tokio::sync::{mpsc, oneshot};

use crate::error::{FetchError, NoAnswer};
use crate::request::{ReplicaAnswer, ReplicaRequest};

/// Requests that may wait for one shard. Beyond this, senders wait, each within its own deadline.
const QUEUE_MAX: usize = 4_096;

/// The number of a slot on the shard that asks.
pub(crate) type SlotNumber = usize;

/// A request of another shard.
#[derive(Debug)]
pub(crate) struct Asked {
    pub(crate) by: ShardId,
    pub(crate) slot: SlotNumber,
    pub(crate) request: ReplicaRequest,
    /// Whose time it takes.
    pub(crate) share: Option<Arc<Share>>,
}

/// An answer to a request of this shard.
pub(crate) struct Answered {
    pub(crate) slot: SlotNumber,
    pub(crate) answer: Result<ReplicaAnswer, NoAnswer>,
}

/// A node's control message to a shard, as opposed to a request.
#[derive(Debug)]
pub(crate) enum Control {
    /// Let go of tablets that have left, and make what was written to these ranges readable for others. There is no answer if
    /// the log fails.
    HandOver(Arc<[SpaceRange]>, oneshot::Sender<HandedOver>),
    /// Answer when the tablet with this token could leave at once, or belongs to another shard.
    Departure(TableId, Token, oneshot::Sender<()>),
    /// Answer when the tablet with this token is served here, or belongs to another shard.
    Arrival(TableId, Token, oneshot::Sender<()>),
    /// Bring everything written so far into the engine.
    Flush(oneshot::Sender<Result<(), FetchError>>),
    /// How the shard's store is doing.
    Sizes(oneshot::Sender<ShardSizes>),
}

#[derive(Debug)]
pub(crate) enum Incoming {
    Asked(Asked),
    Control(Control),
}

/// The rows that a shard lets other shards read.
#[derive(Debug)]
pub struct HandedOver {
    /// The moves of tablets that the shard has seen.
    pub moves: u64,
    /// Accepted rows that the engine does not have yet. They are durable.
    pub rows: UnflushedRows,
}

/// How the store of one shard is doing.
#[derive(Debug, Clone)]
pub struct ShardSizes {
    /// The shard that was measured.
    pub shard: ShardId,
    /// The metrics of the shard's store.
    pub metrics: Vec<Metric>,
    /// Its store at this moment.
    pub status: node_storage::StoreStatus,
}

/// Leads to a shard. Clones lead to the same.
#[derive(Clone)]
pub struct ShardHandle {
    incoming: mpsc::Sender<Incoming>,
    answers: mpsc::UnboundedSender<Answered>,
}

impl fmt::Debug for ShardHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShardHandle").finish_non_exhaustive()
    }
}

/// A shard's incoming requests and answers from the other shards of its node.
pub struct ShardInbox {
    /// Requests, for [`Replica::serve`](crate::Replica::serve).
    pub requests: RequestQueue,
    /// Answers, for [`Siblings::receive`](crate::Siblings::receive).
    pub answers: AnswerQueue,
}

/// Requests of other shards, in order.
pub struct RequestQueue(pub(crate) mpsc::Receiver<Incoming>);

/// Answers of other shards.
pub struct AnswerQueue(pub(crate) mpsc::UnboundedReceiver<Answered>);

impl ShardHandle {
    /// The ways into a shard.
    #[must_use]
    pub fn new() -> (Self, ShardInbox) {
        let (incoming, requests) = mpsc::channel(QUEUE_MAX);
        let (answers, answered) = mpsc::unbounded_channel();
        let inbox = ShardInbox {
            requests: RequestQueue(requests),
            answers: AnswerQueue(answered),
        };
        (Self { incoming, answers }, inbox)
    }

    /// A place in the queue, if there is one.
    pub(crate) fn place(&self) -> Option<mpsc::Permit<'_, Incoming>> {
        self.incoming.try_reserve().ok()
    }

    /// Waits for a place in the queue; `None` when the shard stops.
    pub(crate) async fn next_place(&self) -> Option<mpsc::Permit<'_, Incoming>> {
        self.incoming.reserve().await.ok()
    }

    /// Answers a request of the shard. One that stops needs no answer.
    pub(crate) fn answer(&self, slot: SlotNumber, answer: Result<ReplicaAnswer, NoAnswer>) {
        let _ = self.answers.send(Answered { slot, answer });
    }

    /// Makes the shard let go of tablets that have left it, and of what it has in these ranges; `None` when it stops or its
    /// log fails.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn hand_over(&self, ranges: &Arc<[SpaceRange]>) -> Option<HandedOver> {
        self.control(|reply| Control::HandOver(Arc::clone(ranges), reply))
            .await
    }

    /// Waits until the tablet with this token could leave the shard at once, or belongs to another one; `None` when it stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn departure(&self, table: TableId, token: Token) -> Option<()> {
        self.control(|reply| Control::Departure(table, token, reply))
            .await
    }

    /// Waits until the shard serves the tablet with this token, unless that belongs to another one; `None` when it stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn arrival(&self, table: TableId, token: Token) -> Option<()> {
        self.control(|reply| Control::Arrival(table, token, reply))
            .await
    }

    /// Flushes the shard.
    ///
    /// # Errors
    /// [`FetchError`] if the flush fails or the shard is stopping.
    ///
    /// # Cancel safety
    /// Safe; the flush goes on.
    pub async fn flush(&self) -> Result<(), FetchError> {
        let flushed = self.control(Control::Flush).await;
        flushed.unwrap_or(Err(FetchError::NoAnswer(NoAnswer::Stopping)))
    }

    /// How the shard is doing; `None` when it stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn sizes(&self) -> Option<ShardSizes> {
        self.control(Control::Sizes).await
    }

    async fn control<T>(&self, question: impl FnOnce(oneshot::Sender<T>) -> Control) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        let question = Incoming::Control(question(reply));
        self.incoming.send(question).await.ok()?;
        answer.await.ok()
    }
}
