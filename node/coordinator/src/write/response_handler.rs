//! The state of one write that was sent to replicas.

use std::rc::Rc;

use cql_mutation::Mutation;
use cql_types::HostId;
use node_cluster::VersionHold;
use node_env::Deadline;
use node_replica::messages::write::WriteRequest;
use node_replica::{LogPosition, Origin, ShardView, WriteError};
use tokio::sync::oneshot;

use crate::hints::HintReceipt;
use crate::quorum::Quorum;

/// What becomes of a write for the replicas that miss it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum HintPolicy {
    /// Hints are stored for them.
    Hint,
    /// The caller writes it again, or can do without.
    NoHint,
}

/// Mutations of partitions that the same nodes keep, and what their level asks of these.
#[derive(Debug)]
pub(crate) struct ReplicaGroup {
    pub(crate) quorum: Quorum,
    pub(crate) mutations: Vec<Mutation>,
}

impl ReplicaGroup {
    /// Puts a mutation into the group with its quorum.
    pub(crate) fn add(groups: &mut Vec<Self>, quorum: Quorum, mutation: Mutation) {
        match groups.iter_mut().find(|group| group.quorum == quorum) {
            Some(group) => group.mutations.push(mutation),
            None => groups.push(Self {
                quorum,
                mutations: vec![mutation],
            }),
        }
    }
}

/// The replica that has derived a write, and so has it already.
#[derive(Clone, Copy)]
pub(crate) struct Leader {
    pub(crate) host: HostId,
    /// It counts as a response once this position of this shard's log is durable.
    pub(crate) position: LogPosition,
}

/// What a Paxos commit or counter totals have beyond a plain write.
#[derive(Default)]
pub(crate) struct Derived {
    pub(crate) leader: Option<Leader>,
    pub(crate) on_all_acknowledged: Option<Box<dyn FnOnce()>>,
}

/// Counts the responses of the replicas. It outlives the response to the client, until all replicas have responded.
pub(super) struct WriteResponseHandler {
    pub(super) quorum: Quorum,
    /// That in which it began: a hint names the truncation before the write.
    pub(super) state: Rc<ShardView>,
    pub(super) _version: Rc<VersionHold>,
    pub(super) request: WriteRequest,
    pub(super) origin: Origin,
    pub(super) hint_policy: HintPolicy,
    pub(super) on_all_acknowledged: Option<Box<dyn FnOnce()>>,
    pub(super) deadline: Deadline,
    pub(super) errors: Vec<(HostId, WriteError)>,
    /// Whether some replica has it, or may.
    pub(super) may_be_applied: bool,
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
    pub(super) hints: Vec<HintReceipt>,
}

impl WriteResponseHandler {
    pub(super) fn respond(&mut self) {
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
