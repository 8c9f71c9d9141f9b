//! What a shard remembers of the writes that are on their way to replicas; `replicate` says what becomes of them.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use cql_types::HostId;
use node_cluster::VersionHold;
use node_env::Deadline;
use node_replica::{LogPosition, Mailbox, Origin, ShardView};
use tokio::sync::{Notify, oneshot};

use crate::error::WriteError;
use crate::hints::Receipt;
use crate::quorum::Quorum;
use crate::verbs::WriteRequest;

/// What becomes of a write for the replicas that miss it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Misses {
    /// It is kept for them.
    Hinted,
    /// The caller writes it again, or can do without.
    Ignored,
}

/// The slots of one shard.
#[derive(Default)]
pub(super) struct Slots {
    pub(super) open: RefCell<BTreeMap<usize, Box<Slot>>>,
    pub(super) opened: Cell<usize>,
    pub(super) has_open: Notify,
    /// Those that this shard has applied, in the order of its log.
    pub(super) unsynced: RefCell<VecDeque<(LogPosition, usize)>>,
    pub(super) has_unsynced: Notify,
    /// For the answers of other shards.
    pub(super) mailbox: Rc<Mailbox>,
}

pub(super) struct Slot {
    pub(super) quorum: Quorum,
    /// That in which it began: a hint names the truncation before the write.
    pub(super) state: Rc<ShardView>,
    pub(super) _version: Rc<VersionHold>,
    pub(super) request: WriteRequest,
    pub(super) origin: Origin,
    pub(super) misses: Misses,
    pub(super) deadline: Deadline,
    pub(super) errors: Vec<(HostId, WriteError)>,
    /// Whether some replica has it, or may.
    pub(super) is_begun: bool,
    /// The memory that it counts for, once it is decided.
    pub(super) straggler_bytes: Option<usize>,
    /// Until the client is told.
    pub(super) decision: Option<Decision>,
    pub(super) client: Option<oneshot::Sender<Decision>>,
}

/// What the replicas have made of a write.
pub(super) struct Decision {
    pub(super) written: Result<(), WriteError>,
    /// At ANY, a write that failed has succeeded if one of these is stored.
    pub(super) hints: Vec<Receipt>,
}

impl Slot {
    pub(super) fn tell(&mut self) {
        if let Some((client, decision)) = self.client.take().zip(self.decision.take()) {
            // It may have left.
            let _ = client.send(decision);
        }
    }
}

pub(super) fn may_be_applied(written: &Result<(), WriteError>) -> bool {
    written
        .as_ref()
        .err()
        .is_none_or(WriteError::may_be_applied)
}
