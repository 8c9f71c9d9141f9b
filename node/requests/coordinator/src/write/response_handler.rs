//! The state of one write that was sent to replicas.

use std::rc::{Rc, Weak};

use cql_mutation::Mutation;
use cql_types::{Consistency, HostId, WriteTime};
use node_cluster::VersionHold;
use node_env::Deadline;
use node_replica::messages::write::WriteRequest;
use node_replica::{Fence, LogPosition, Origin, Promise, ShardView, WriteError};
use smallvec::SmallVec;
use tokio::sync::oneshot;

use super::outcome::{PendingWrite, WriteOutcome};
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

/// The terms on which a write is sent, and on which it is repeated if it was stale.
#[derive(Clone, Copy)]
pub(super) struct Attempt {
    pub(super) fence: Fence,
    /// The time of the state in which it began.
    pub(super) planned: WriteTime,
    pub(super) level: Consistency,
    pub(super) assigned: Option<WriteTime>,
    pub(super) hint_policy: HintPolicy,
    pub(super) deadline: Deadline,
    /// A write to a table with CDC that succeeds after this may need a copy for feeds.
    pub(super) in_time_until: Option<Deadline>,
}

/// The request to one group of replicas, and their decision.
pub(super) type SentWrite = (WriteRequest, oneshot::Receiver<Decision>);

/// Turns the decisions of the replicas into the result of a write.
pub(super) trait Conclude {
    /// Waits for the decisions and for the hints of a write at ANY, and repeats a stale write.
    fn conclude(self: Rc<Self>, sent: SmallVec<SentWrite, 1>, attempt: Attempt) -> PendingWrite;
}

/// Who waits for the decision.
pub(super) enum Client {
    Future(oneshot::Sender<Decision>),
    /// The write gets a future only if it fails, or is late for a feed.
    Completion {
        promise: Promise<Result<WriteOutcome, WriteError>>,
        writer: Weak<dyn Conclude>,
        attempt: Attempt,
    },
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
    /// The same for the replicas that have not called it stale.
    pub(super) may_be_accepted: bool,
    /// The memory that it counts for, once it is decided.
    pub(super) straggler_bytes: Option<usize>,
    /// Until the client is told.
    pub(super) decision: Option<Decision>,
    pub(super) client: Option<Client>,
}

/// What the replicas have made of a write.
pub(super) struct Decision {
    pub(super) written: Result<(), WriteError>,
    /// At ANY, a write that failed has succeeded if one of these is stored.
    pub(super) hints: Vec<HintReceipt>,
}

impl WriteResponseHandler {
    /// Whether it is a client's write that is stale, and that no replica has accepted so far. It is repeated if the newer state
    /// admits it. A hint would get it past the fence in any case, even into a table that has become read-only.
    #[inline]
    pub(super) fn is_fenced_off(&self) -> bool {
        let mut errors = self.errors.iter();
        !self.may_be_accepted
            && self.origin.assigned.is_some()
            && errors.any(|(_, error)| matches!(error, WriteError::Stale))
    }

    #[inline]
    pub(super) fn respond(&mut self) {
        if self.decision.is_none() {
            return;
        }
        let (Some(client), Some(decision)) = (self.client.take(), self.decision.take()) else {
            unreachable!("a write is decided twice")
        };
        match client {
            // It may have left.
            Client::Future(sender) => drop(sender.send(decision)),
            Client::Completion {
                promise, attempt, ..
            } if decision.written.is_ok()
                && !attempt
                    .in_time_until
                    .is_some_and(|until| until.has_passed()) =>
            {
                promise.complete(Ok(WriteOutcome::Local(LogPosition::NONE)));
            }
            Client::Completion {
                promise,
                writer,
                attempt,
            } => {
                // Without its writer the shard has stopped, which the dropped promise tells.
                let Some(writer) = writer.upgrade() else {
                    return;
                };
                let (sender, receiver) = oneshot::channel();
                drop(sender.send(decision));
                let sent = SmallVec::from([(self.request.clone(), receiver)]);
                promise.complete(Ok(WriteOutcome::Pending(writer.conclude(sent, attempt))));
            }
        }
    }
}

pub(super) fn may_be_applied(written: &Result<(), WriteError>) -> bool {
    written
        .as_ref()
        .err()
        .is_none_or(WriteError::may_be_applied)
}
