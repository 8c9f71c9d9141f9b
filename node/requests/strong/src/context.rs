//! What all groups of a shard share.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::ReadResult;
use cql_types::{HostId, Uuid, WriteTime};
use futures_util::future::LocalBoxFuture;
use futures_util::stream::FuturesUnordered;
use node_cluster::{RaftGroup, Tablet, TabletReplica};
use node_env::scheduler::Scheduler;
use node_env::{Deadline, InjectedBugs, Injections, NodeClock, Published};
use node_raft::{Driver, GroupId, MemberId, Snapshot};
use node_replica::{LogPosition, Replica, Route, ShardView, WriteError};
use node_rpc::Peers;
use node_streaming::StreamReceiver;
use tokio::sync::{Semaphore, oneshot};

use crate::envelope::{Content, Envelope, Outbox, Versions};
use crate::frames::Frames;
use crate::handle::{Request, Responder, StrongHandle};
use crate::holders::Holders;
use crate::log_store::Identity;
use crate::membership::replica_of;
use crate::merge_votes::MergeVotes;
use crate::operation::{Outcome, Response};
use crate::transaction::overdue::Overdue;
use crate::transaction::shared::ShardTransactions;

/// No entry is longer, so that every node can receive it.
pub const ENTRY_BYTES_MAX: usize = 15 << 20;

/// The length of a tick.
pub(crate) const TICK_MILLIS: u64 = 50;

/// What the rows around an entry take of its frame, at most.
const ENTRY_OVERHEAD: usize = 2 << 10;

/// The most bytes of an entry, given those of a commit log frame.
pub(crate) fn entry_bytes_in(frame: usize) -> usize {
    frame.saturating_sub(ENTRY_OVERHEAD).min(ENTRY_BYTES_MAX)
}

/// Work that took more than one turn.
pub(crate) enum Completed {
    Read(Box<CompletedRead>),
    /// A member has copied the rows of a snapshot, or failed to.
    Copy {
        group: GroupId,
        member: MemberId,
        snapshot: Option<Box<Snapshot>>,
    },
    /// It has responded by itself.
    Request,
}

/// The rows that a leader has read for a request.
pub(crate) struct CompletedRead {
    pub(crate) group: GroupId,
    pub(crate) term: u64,
    pub(crate) request: Request,
    /// The last truncation of the table when the read began.
    pub(crate) truncation: WriteTime,
    /// The result of each read, or `None` if they must be repeated.
    pub(crate) rows: Result<Option<Vec<ReadResult>>, WriteError>,
}

/// What follows when the frames of a turn are durable.
pub(crate) enum AfterSync {
    /// The write of a group with this number is.
    Persisted(GroupId, u64),
    /// A request gets its response.
    Respond(Responder, Outcome),
    /// The pending replica of this transition has its snapshot.
    Streamed(Uuid),
    /// A replica has the voters that this transition asks for.
    Reconfigured(Uuid),
    /// A replica stays suspended after a crash. Nothing waits for that, but the sync must not be put off.
    Suspended,
    /// The move of a group to another shard goes on.
    Notify(oneshot::Sender<()>),
}

pub(crate) struct Context {
    pub(crate) replica: Rc<Replica>,
    pub(crate) peers: Rc<Peers>,
    pub(crate) streams: Rc<StreamReceiver>,
    pub(crate) handle: StrongHandle,
    pub(crate) holders: Arc<Holders>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) bugs: InjectedBugs,
    pub(crate) injections: Injections,
    pub(crate) driver: Driver,
    /// The state that the groups were last brought in line with.
    pub(crate) state: Rc<ShardView>,
    pub(crate) down: Arc<BTreeSet<HostId>>,
    /// The nodes that were down lately, and when they will have been up for long enough.
    pub(crate) steady_at: BTreeMap<HostId, Deadline>,
    /// The nodes whose disks are full.
    pub(crate) full: Arc<BTreeSet<HostId>>,
    pub(crate) clock_skews: Published<Option<BTreeMap<IpAddr, i64>>>,
    pub(crate) is_stopping: bool,
    pub(crate) frames: Frames,
    pub(crate) after_sync: Vec<AfterSync>,
    /// The same for earlier turns, by the position of their last frame.
    pub(crate) unsynced: VecDeque<(LogPosition, Vec<AfterSync>)>,
    pub(crate) outbox: Outbox,
    /// They leave when the frames are written, so that no client is told of a row that a read could miss.
    pub(crate) responses: Vec<(Responder, Response)>,
    /// The groups whose requests may be able to go on.
    pub(crate) touched: BTreeSet<GroupId>,
    pub(crate) work: FuturesUnordered<LocalBoxFuture<'static, Completed>>,
    /// Charges long reads to their service levels. Nothing of a group waits for its turns.
    pub(crate) scheduler: Rc<Scheduler>,
    pub(crate) large_reads: Rc<Semaphore>,
    pub(crate) copies: Rc<Semaphore>,
    /// A permit for each byte of the rows that wait for a barrier or an entry in the groups of this shard.
    pub(crate) row_memory: Arc<Semaphore>,
    /// The bytes of the transactions' records in the groups that this shard leads.
    pub(crate) record_bytes: Rc<Cell<usize>>,
    /// The latest archive time of a transaction on this shard, with which a merged tablet begins.
    pub(crate) archive_time: i64,
    pub(crate) overdue: Overdue,
    pub(crate) merge_votes: MergeVotes,
}

impl Context {
    pub(crate) fn transactions(&self) -> &ShardTransactions {
        self.handle.transactions().shard(self.replica.shard())
    }

    /// The route to the table of a running group.
    pub(crate) fn route(&self, identity: Identity) -> Rc<Route> {
        match self.state.route(identity.table) {
            Some(route) => route,
            None => unreachable!("a group of the dropped table {} runs", identity.table),
        }
    }

    /// Lets acknowledgments wait for the sync of the applied rows, if writes are archived. After a crash before that sync the entry
    /// would be applied again, and archived with a time after its acknowledgment.
    pub(crate) fn defer_archived_writes(&mut self) {
        if self.responses.is_empty() || !self.replica.store().is_archived() {
            return;
        }
        for (responder, response) in std::mem::take(&mut self.responses) {
            match response {
                Ok(outcome @ (Outcome::Done | Outcome::Conditional(_) | Outcome::Evaluated(_))) => {
                    self.after_sync.push(AfterSync::Respond(responder, outcome));
                }
                other => self.responses.push((responder, other)),
            }
        }
    }

    /// Takes a group out of the driver. Its write numbers begin again with its next start, so no earlier sync may count for them.
    pub(crate) fn stop(&mut self, group: GroupId) {
        self.driver.stop(group);
        self.merge_votes.forget(group);
        let earlier = self.unsynced.iter_mut().map(|(_, all)| all);
        for all in earlier.chain([&mut self.after_sync]) {
            all.retain(|one| !matches!(one, AfterSync::Persisted(id, _) if *id == group));
        }
    }

    /// Whether a merge keeps this member of a group from taking writes.
    pub(crate) fn is_frozen(&self, group: &RaftGroup) -> bool {
        group.merge.is_some_and(|merge| {
            let (id, now) = (GroupId(group.id.as_u128()), self.clock.monotonic());
            !self.merge_votes.has_thawed(id, merge, now)
        })
    }

    pub(crate) fn is_up(&self, host: HostId) -> bool {
        self.state.topology.is_up(host, &self.down)
    }

    pub(crate) fn is_majority_up(&self, tablet: &Tablet) -> bool {
        let voters = tablet.replica_sets().write;
        2 * voters.iter().filter(|one| self.is_up(one.host)).count() > voters.len()
    }

    pub(crate) fn is_member_up(&self, tablet: &Tablet, member: MemberId) -> bool {
        replica_of(tablet, member).is_some_and(|replica| self.is_up(replica.host))
    }

    /// Whether a member would take over as the leader. One whose disk is full declines, except in a transition.
    pub(crate) fn can_lead(&self, tablet: &Tablet, member: MemberId) -> bool {
        replica_of(tablet, member).is_some_and(|TabletReplica { host, .. }| {
            self.is_up(host) && (!self.full.contains(&host) || tablet.transition.is_some())
        })
    }

    /// Whether the clock of a member is known to be far from this one.
    pub(crate) fn has_other_time(&self, tablet: &Tablet, member: MemberId) -> bool {
        let skew = || {
            let node = self
                .state
                .topology
                .nodes
                .get(&replica_of(tablet, member)?.host)?;
            let skews = self.clock_skews.load();
            (*skews).as_ref()?.get(&node.addresses?.internal).copied()
        };
        skew().is_some_and(|skew| !NodeClock::is_tolerable(skew))
    }

    /// The most bytes of an entry that this shard can store.
    pub(crate) fn entry_bytes_max(&self) -> usize {
        entry_bytes_in(self.replica.store().batch_max())
    }

    /// Sends to a member, unless the tablet does not name it yet or any more.
    /// Gives the content back if the member is no replica of the tablet.
    pub(crate) fn send(
        &mut self,
        group: GroupId,
        identity: Identity,
        to: MemberId,
        content: Content,
    ) -> Option<Content> {
        let route = self.route(identity);
        let Some(replica) = replica_of(route.tablet(identity.last), to) else {
            return Some(content);
        };
        let envelope = Envelope {
            group,
            truncation: route.truncation(),
            versions: Versions::for_content(&self.state, identity.table, &content),
            content,
        };
        self.outbox
            .push(&self.peers, &self.state, replica, &envelope);
        None
    }

    /// The node that leads a group, as far as this member knows.
    pub(crate) fn leader_host(&self, group: GroupId, identity: Identity) -> Option<HostId> {
        let leader = self.driver.leader(group)?;
        Some(replica_of(self.route(identity).tablet(identity.last), leader)?.host)
    }
}
