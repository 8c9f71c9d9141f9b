//! The queues of a shard: requests with numbered slots for their responses, and control messages of the node.
//!
//! ```text
//!  shard A                                    shard B
//!  slots ─ request, number of the slot ─────► queue ─► Replica
//!    ▲                                                    │
//!    └─────── response, number of the slot ◄──────────────┘
//! ```
//!
//! Requests wait in a bounded queue; responses never wait, since there are no more of them than slots. So two full queues
//! cannot wait for each other.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use cql_types::{ShardId, Space, TableId, Token};
use node_env::Metric;
use node_env::scheduler::Share;
use node_storage::{FlushHold, SpaceRange, UnflushedRows, UnflushedSize};
use tokio::sync::{Semaphore, SemaphorePermit, oneshot};

use crate::error::{FetchError, NoResponse};
use crate::request::{ReplicaRequest, ReplicaResponse};
use crate::shard_queue::{Receiver, Sender, queue};

/// Requests that may wait for one shard. Beyond this, senders wait, each within its own deadline.
const QUEUE_MAX: usize = 4_096;

/// The number of a slot on the shard that asks.
pub(crate) type SlotNumber = usize;

/// A request of another shard.
#[derive(Debug)]
pub(crate) struct RequestEnvelope {
    pub(crate) from: ShardId,
    pub(crate) slot: SlotNumber,
    pub(crate) request: ReplicaRequest,
    /// Whose time it takes.
    pub(crate) share: Option<Arc<Share>>,
}

/// A response to a request of this shard.
pub(crate) struct ResponseEnvelope {
    pub(crate) slot: SlotNumber,
    pub(crate) response: Result<ReplicaResponse, NoResponse>,
}

/// A node's control message to a shard, as opposed to a request.
#[derive(Debug)]
pub(crate) enum Control {
    /// Let go of tablets that have left, and make what was written to these ranges readable for others. There is no response if
    /// the log fails.
    ReleaseTablets(Arc<[SpaceRange]>, oneshot::Sender<ReleasedRows>),
    /// Respond when the tablet with this token can migrate without waiting, or belongs to another shard.
    AwaitMigratable(TableId, Token, oneshot::Sender<()>),
    /// Respond when the tablet with this token is served here, or belongs to another shard.
    AwaitTablet(TableId, Token, oneshot::Sender<()>),
    /// Bring everything written so far into the engine.
    Flush(oneshot::Sender<Result<(), FetchError>>),
    /// The same for some ranges.
    FlushRanges(Arc<[SpaceRange]>, oneshot::Sender<Result<(), FetchError>>),
    /// Begin such a flush, and delay all later ones.
    SealAndHold(FlushHold, oneshot::Sender<UnflushedRows>),
    /// How the shard's store is doing.
    Stats(oneshot::Sender<ShardStats>),
    /// What its memtables hold of each space.
    UnflushedSizes(oneshot::Sender<BTreeMap<Space, UnflushedSize>>),
}

#[derive(Debug)]
pub(crate) enum Incoming {
    Request(RequestEnvelope),
    Control(Control),
}

/// The rows that a shard lets other shards read.
#[derive(Debug)]
pub struct ReleasedRows {
    /// The moves of tablets that the shard has seen.
    pub moves: u64,
    /// Accepted rows that the engine does not have yet. They are durable.
    pub rows: UnflushedRows,
}

/// How the store of one shard is doing.
#[derive(Debug, Clone)]
pub struct ShardStats {
    /// The shard that was measured.
    pub shard: ShardId,
    /// The metrics of the shard's store.
    pub metrics: Vec<Metric>,
    /// Its store at this moment.
    pub status: node_storage::StoreStatus,
    /// Whether it has view updates that their views may lack.
    pub has_pending_view_updates: bool,
}

/// Leads to a shard. Clones lead to the same.
#[derive(Clone)]
pub struct ShardHandle {
    /// The free entries of `incoming`. Each message takes one, and the receiver returns it.
    entries: Arc<Semaphore>,
    pub(crate) incoming: Sender<Incoming>,
    pub(crate) responses: Sender<ResponseEnvelope>,
}

impl fmt::Debug for ShardHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ShardHandle").finish_non_exhaustive()
    }
}

/// A shard's incoming requests and responses from the other shards of its node.
pub struct ShardInbox {
    /// Requests, for [`serve_shards`](crate::serve_shards).
    pub requests: RequestQueue,
    /// Responses, for [`ShardClient::receive`](crate::ShardClient::receive).
    pub responses: ResponseQueue,
}

/// Requests of other shards, in order.
pub struct RequestQueue {
    entries: Arc<Semaphore>,
    incoming: Receiver<Incoming>,
}

impl RequestQueue {
    /// Waits for messages, moves up to `limit` of them into `into`, and frees their entries.
    ///
    /// # Cancel safety
    /// Safe.
    pub(crate) async fn recv_many(&self, into: &mut Vec<Incoming>, limit: usize) {
        let count = self.incoming.recv_many(into, limit).await;
        self.entries.add_permits(count);
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.incoming.is_empty()
    }
}

impl Drop for RequestQueue {
    fn drop(&mut self) {
        self.entries.close();
    }
}

/// Responses of other shards.
pub struct ResponseQueue(pub(crate) Receiver<ResponseEnvelope>);

impl ShardHandle {
    /// The two ends of a shard's queues.
    #[must_use]
    pub fn new() -> (Self, ShardInbox) {
        let (incoming, requests) = queue();
        let (responses, received) = queue();
        let entries = Arc::new(Semaphore::new(QUEUE_MAX));
        let inbox = ShardInbox {
            requests: RequestQueue {
                entries: Arc::clone(&entries),
                incoming: requests,
            },
            responses: ResponseQueue(received),
        };
        (
            Self {
                entries,
                incoming,
                responses,
            },
            inbox,
        )
    }

    /// Reserves an entry of the queue, unless that is full.
    pub(crate) fn try_reserve(&self) -> Option<SemaphorePermit<'_>> {
        self.entries.try_acquire().ok()
    }

    /// Waits for a free entry of the queue; `None` when the shard stops.
    pub(crate) async fn reserve(&self) -> Option<SemaphorePermit<'_>> {
        self.entries.acquire().await.ok()
    }

    /// Makes the shard let go of tablets that have left it, and of what it has in these ranges; `None` when it stops or its
    /// log fails.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn release_tablets(&self, ranges: &Arc<[SpaceRange]>) -> Option<ReleasedRows> {
        self.control(|reply| Control::ReleaseTablets(Arc::clone(ranges), reply))
            .await
    }

    /// Waits until the tablet with this token can migrate without waiting, or belongs to another one; `None` when it stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn await_migratable(&self, table: TableId, token: Token) -> Option<()> {
        self.control(|reply| Control::AwaitMigratable(table, token, reply))
            .await
    }

    /// Waits until the shard serves the tablet with this token, unless that belongs to another one; `None` when it stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn await_tablet(&self, table: TableId, token: Token) -> Option<()> {
        self.control(|reply| Control::AwaitTablet(table, token, reply))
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
        flushed.unwrap_or(Err(FetchError::NoResponse(NoResponse::Stopping)))
    }

    /// Flushes the shard if it has unflushed rows in some ranges.
    ///
    /// # Errors
    /// As [`ShardHandle::flush`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn flush_ranges(&self, ranges: Arc<[SpaceRange]>) -> Result<(), FetchError> {
        let flushed = self
            .control(|reply| Control::FlushRanges(ranges, reply))
            .await;
        flushed.unwrap_or(Err(FetchError::NoResponse(NoResponse::Stopping)))
    }

    /// As [`node_storage::ShardStore::seal_and_hold`]; `None` when the shard stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn seal_and_hold(&self, hold: FlushHold) -> Option<UnflushedRows> {
        self.control(|reply| Control::SealAndHold(hold, reply))
            .await
    }

    /// How the shard is doing; `None` when it stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn stats(&self) -> Option<ShardStats> {
        self.control(Control::Stats).await
    }

    /// What its memtables hold of each space; `None` when it stops.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn unflushed_sizes(&self) -> Option<BTreeMap<Space, UnflushedSize>> {
        self.control(Control::UnflushedSizes).await
    }

    async fn control<T>(&self, message: impl FnOnce(oneshot::Sender<T>) -> Control) -> Option<T> {
        let (reply, response) = oneshot::channel();
        let message = Incoming::Control(message(reply));
        self.reserve().await?.forget();
        self.incoming.send([message]);
        response.await.ok()
    }
}
