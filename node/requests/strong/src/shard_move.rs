//! Moves the Raft state of a replica to the shard that its tablet has moved to, while the node runs.
//!
//! ```text
//! old shard:  stop ─► sync ─► read the state, share the rows          delete ─► sync
//!                                                  ▼                    ▲          ▼
//! new shard:                                     store ─► sync ─────────┘        start
//! ```
//!
//! To the group this is a short restart of one member. As after a start with another number of
//! shards, the member does not run while its state is stored twice, so after a crash either copy
//! will do.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use cql_types::{ShardId, Token};
use node_env::{InjectionPoint, Injections, injected_bug};
use node_raft::GroupId;
use node_replica::Replica;
use tokio::sync::oneshot;

use crate::context::{AfterSync, Completed, Context};
use crate::groups::Groups;
use crate::handle::{Arrival, Event, MoveStep, StrongHandle};
use crate::handover;
use crate::log_store::{self, GroupRows, Identity, Stored};

const BEFORE_STORING: InjectionPoint = InjectionPoint::new(
    "tablet_move_before_storing",
    "a replica of a strongly consistent tablet has stopped, and another shard is about to store its Raft state",
);
const BEFORE_DELETING: InjectionPoint = InjectionPoint::new(
    "tablet_move_before_deleting",
    "two shards have stored the Raft state of a replica, and the former one is about to delete it",
);
const BEFORE_STARTING: InjectionPoint = InjectionPoint::new(
    "tablet_move_before_starting",
    "only the new shard of a replica has its Raft state, and is about to start it",
);

/// The points where a move can be paused. It cannot be made to fail.
pub(crate) const POINTS: [InjectionPoint; 3] = [BEFORE_STORING, BEFORE_DELETING, BEFORE_STARTING];

/// After this time a shard that still has the log of a former member is asked again.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A member that has stopped on its former shard.
struct Departure {
    id: GroupId,
    identity: Identity,
    first: Token,
    was_leader: bool,
    /// Its state as it has stopped, in case a damaged block has taken some of its rows.
    in_memory: Option<Stored>,
    to: ShardId,
    replica: Rc<Replica>,
    handle: StrongHandle,
    injections: Injections,
}

/// Stops the groups that belong on another shard and can go, and sends them there. Returns whether there were any.
pub(crate) fn begin_due(groups: &mut Groups, cx: &mut Context) -> bool {
    let due = groups.leaving.iter().filter_map(|(id, leaving)| {
        let group = groups.running.get(id)?;
        // The log of a group that has yet to split stands for several tablets. A write that is
        // in the log when its leader stops has an unknown outcome.
        let can_go = group.machine?.first == group.first
            && !group.is_copying
            && (!group.has_requests() || leaving.drained_by.has_passed());
        can_go.then_some((*id, group.identity, group.first, leaving.to))
    });
    let mut has_begun = false;
    for (id, identity, first, to) in Vec::from_iter(due) {
        if !cx.holders.begin_move(id, identity, first) {
            continue;
        }
        let was_leader = cx.driver.position(id).is_some_and(|at| at.is_leader);
        let in_memory = groups.running.get(&id).and_then(|one| one.in_memory(cx));
        if let Some(mut group) = groups.remove(id, cx) {
            group.persist_commit(cx);
        }
        let (notify, synced) = oneshot::channel();
        cx.after_sync.push(AfterSync::Notify(notify));
        let departure = Departure {
            id,
            identity,
            first,
            was_leader,
            in_memory,
            to,
            replica: Rc::clone(&cx.replica),
            handle: cx.handle.clone(),
            injections: cx.injections.clone(),
        };
        cx.work.push(Box::pin(async move {
            if synced.await.is_err() || departure.run().await.is_none() {
                tracing::debug!(group = %id, "the node stops while a Raft group moves to another shard");
            }
            Completed::Request
        }));
        has_begun = true;
    }
    has_begun
}

impl Departure {
    async fn send(&self, shard: ShardId, step: MoveStep) -> Option<()> {
        self.handle.send(shard, Event::Move(Box::new(step))).await
    }

    /// To be called when all that the member has written is synced. `None` if a shard has ended.
    async fn run(mut self) -> Option<()> {
        let (id, identity, from) = (self.id, self.identity, self.replica.shard());
        let read = log_store::read_one(&self.replica, id).await;
        let mut arrival = Arrival {
            id,
            identity,
            first: self.first,
            was_leader: self.was_leader,
            stored: read.or_else(|error| self.in_memory.take().ok_or(error)),
            rows: Vec::new(),
        };
        let Some(stored) = arrival.stored.as_ref().ok().cloned() else {
            // It stays here, and fails as it would at a start.
            return self.send(from, MoveStep::Start(arrival)).await;
        };
        // The member has applied entries since the new shard took the rows of its tablet over,
        // and so may the shards that it has come from.
        let mut ranges = self.replica.state().ranges_with_log(identity.table);
        for range in &mut ranges {
            range.first = range.first.max(self.first);
            range.last = range.last.min(identity.last);
        }
        let store = self.replica.store();
        if !injected_bug!(store.bugs(), MoveGroupWithoutRows) {
            let own = store.share_unflushed(&ranges).await.ok()?;
            arrival.rows = vec![own, store.attached_rows()];
        }
        let _ = self.injections.pass(BEFORE_STORING).await;
        loop {
            let (done, synced) = oneshot::channel();
            let step = MoveStep::Store(id, stored.clone(), done);
            self.send(self.to, step).await?;
            if synced.await.is_ok() {
                break;
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        let _ = self.injections.pass(BEFORE_DELETING).await;
        let (done, synced) = oneshot::channel();
        self.send(from, MoveStep::Delete(id, done)).await?;
        synced.await.ok()?;
        let _ = self.injections.pass(BEFORE_STARTING).await;
        self.send(self.to, MoveStep::Start(arrival)).await
    }
}

/// Does this shard's part of a move.
pub(crate) fn take_step(step: MoveStep, groups: &mut Groups, cx: &mut Context) {
    match step {
        // It keeps the log of a former member for other tablets, under the same key.
        MoveStep::Store(id, ..) if groups.contains(id) => {}
        MoveStep::Store(id, stored, done) => {
            if !injected_bug!(cx.bugs, MoveGroupInMemory) {
                handover::store(id, &stored, cx);
            }
            cx.after_sync.push(AfterSync::Notify(done));
        }
        MoveStep::Delete(id, done) => {
            let rows = GroupRows::new(cx.replica.shard(), id);
            cx.frames.push(rows.erase(cx.clock.write_time()));
            cx.after_sync.push(AfterSync::Notify(done));
        }
        MoveStep::Start(arrival) => start(arrival, groups, cx),
    }
}

fn start(arrival: Arrival, groups: &mut Groups, cx: &mut Context) {
    let (id, identity) = (arrival.id, arrival.identity);
    for rows in arrival.rows {
        cx.replica.store().attach_unflushed(rows);
    }
    cx.holders
        .end_move(id, identity, arrival.first, cx.replica.shard());
    match arrival.stored {
        Ok(stored) => {
            cx.handle.counters().shard_moves.add(1);
            let stored = BTreeMap::from([(id, Ok(stored))]);
            groups.restore(stored, !arrival.was_leader, cx);
        }
        Err(error) => groups.fail(id, &error),
    }
    groups.follow_tokens(identity.table, (arrival.first, identity.last), cx);
    if arrival.was_leader {
        cx.driver.resume_leadership(id);
    }
}
