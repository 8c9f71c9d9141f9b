//! The inputs and outputs of group 0.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use cql_schema::SchemaChange;
use cql_types::{HostId, Space, TableId};
use node_cluster::{ClusterState, LocalProgress, NodeLoad};
use node_local::LocalFrame;

use crate::error::{FatalError, Group0Error, LogRegression, Rejection};
use crate::message::Body;
use crate::request::{ChangeOutcome, ChangeRequest};
use crate::state_machine::spaces::DeadSpace;

/// An input. After [`Effect::Persist`] only [`Event::Persisted`] may come.
#[derive(Debug)]
pub(crate) enum Event {
    /// A change is requested. The owner requests the next one after the response.
    Request(ChangeRequest),
    /// A space number that was never used, and is durable.
    SpaceAllocated(Space),
    /// The local commit log can take the frame.
    CapacityAvailable,
    /// There is no space number, or no capacity.
    Rejected(Rejection),
    /// The frame is durable.
    Persisted,
    /// A dead space was discarded.
    Discarded(DeadSpace),
    /// No shard uses a topology version before this one any more.
    Drained(i64),
    /// This node has got further with its streams, or is ready to leave.
    Progress(Arc<LocalProgress>),
    /// This node has measured how much it stores.
    Load(Arc<NodeLoad>),
    /// A tick has passed. A single node needs none.
    Tick,
    /// Messages of other nodes: all that are waiting, so that they share a frame.
    Received(Vec<(HostId, Bytes)>),
}

/// An action for the owner, which must carry them out in order.
#[derive(Debug)]
pub(crate) enum Effect {
    /// Allocate a space number: `SpaceAllocated` or `Rejected`.
    AllocateSpace,
    /// Wait until the local commit log can take a frame: `CapacityAvailable` or `Rejected`.
    WaitForCapacity { bytes: usize },
    /// Write and sync a frame: `Persisted`, or the node stops.
    Persist(LocalFrame),
    /// Publish a state. The storage options of these tables may have changed.
    Publish {
        state: Arc<ClusterState>,
        tables: BTreeSet<TableId>,
    },
    /// Send schema change events to clients.
    NotifyClients(Vec<SchemaChange>),
    /// Respond to the owner's request.
    Respond(Result<ChangeOutcome, Group0Error>),
    /// Discard a space in the background: `Discarded`.
    Discard(DeadSpace),
    /// Send a message without waiting. It may be lost or reordered.
    Send { to: HostId, message: Bytes },
    /// Publish the load that a node has reported.
    PublishLoad(HostId, NodeLoad),
    /// Publish what the tablets in transition wait for.
    PublishObstacles(Vec<String>),
    /// The node has left at its own request.
    Left,
    /// The node must stop.
    Fatal(FatalError),
    /// The node must stop and not start again: its data directory is an older copy.
    StaleDataDirectory(LogRegression),
}

/// The effects of one event, in order.
#[derive(Debug, Default)]
pub(crate) struct Output {
    pending: Vec<Pending>,
}

#[derive(Debug)]
enum Pending {
    Effect(Effect),
    Message(HostId, Body),
}

impl Output {
    pub(crate) fn push(&mut self, effect: Effect) {
        self.pending.push(Pending::Effect(effect));
    }

    pub(crate) fn send(&mut self, to: HostId, body: Body) {
        self.pending.push(Pending::Message(to, body));
    }

    /// Takes the effects; `encode` adds the header to each message.
    pub(crate) fn take(&mut self, encode: impl Fn(HostId, Body) -> Bytes) -> Vec<Effect> {
        let pending = std::mem::take(&mut self.pending).into_iter();
        let effects = pending.map(|pending| match pending {
            Pending::Effect(effect) => effect,
            Pending::Message(to, body) => Effect::Send {
                to,
                message: encode(to, body),
            },
        });
        effects.collect()
    }
}
