//! What a replica says of a tablet that is frozen for a merge.
//!
//! Group 0 freezes the tablet, and a member that has applied that takes no further write. So
//! the freeze needs no entry and no stored state, and the next command of group 0 ends it. A member
//! thaws before that only while no attempt can count on its log; see `merge_votes`.
//!
//! If all members have applied the freeze, have no write left to propose, and have applied logs
//! with the same last entry, then they have the same rows, and no later write can be committed: it
//! would have to be in the log of the member that has proposed it. Transactions can still end,
//! and a replica is not at rest while it has one of their records, because the new group begins without.

use std::sync::Arc;

use cql_schema::Table;
use cql_types::{HostId, Token};
use node_cluster::{ClusterState, Tablet};
use node_env::{Deadline, injected_bug};
use node_replica::{WriteCause, WriteError};

use crate::context::Context;
use crate::groups::{Groups, id_of};
use crate::handle::StrongHandle;
use crate::operation::{FrozenLog, MergeRequest, Operation, Outcome, Refusal, Response};

/// How far a replica is with the freeze of its tablet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Freezing {
    /// It takes no more writes, and has applied those that it knows of.
    Frozen(FrozenLog),
    /// It does not respond, or needs a moment.
    Pending,
    /// It has stopped, or has yet to copy the tablet.
    Unable,
}

/// Takes a withdrawal, or votes with the log of this shard's replica, if that is frozen for the merge and at rest.
pub(crate) fn respond(
    groups: &mut Groups,
    tablet: &Tablet,
    MergeRequest {
        merge,
        attempt,
        is_withdrawn,
    }: MergeRequest,
    cx: &mut Context,
) -> Response {
    let pending = || Refusal::Retry(None);
    let unable = || Refusal::Failed(WriteError::Failed(WriteCause::ReplicaStopped));
    let recorded = tablet.raft_group.as_deref();
    let recorded = recorded
        .filter(|recorded| recorded.merge == Some(merge))
        .ok_or_else(pending)?;
    let id = id_of(recorded);
    if groups.suspended.contains_key(&id) || groups.failed.contains(&id) {
        return Err(unable());
    }
    let group = groups.running.get_mut(&id).ok_or_else(pending)?;
    cx.merge_votes.follow(id, Some(merge), cx.clock.monotonic());
    if is_withdrawn {
        cx.merge_votes.withdraw(id, attempt);
        return Ok(Outcome::Done);
    }
    let machine = group.machine.filter(|_| !group.is_copying);
    let machine = machine.ok_or_else(unable)?;
    // Its leader may have to bring another member up to date.
    group.wake(cx);
    let position = cx.driver.position(id).ok_or_else(pending)?;
    // Any other voter could lead without being asked.
    let has_only_replicas = cx.driver.members(id).is_some_and(|members| {
        let mut voters = members.voters.iter();
        !members.is_joint() && voters.all(|voter| recorded.host(voter.get()).is_some())
    });
    // A split that it has not applied would never begin the groups of its children.
    let is_at_rest = has_only_replicas
        && machine.first == group.first
        && !group.has_writes()
        && (group.records.is_empty() || injected_bug!(cx.bugs, MergeWithRecords))
        && group.applied == position.last_index
        && !groups.leaving.contains_key(&id);
    let log = FrozenLog {
        term: position.last_term,
        index: position.last_index,
        last_time: group.last_time(),
    };
    let has_voted = is_at_rest && cx.merge_votes.vote(id, attempt);
    has_voted
        .then_some(Outcome::Frozen(log))
        .ok_or_else(pending)
}

impl StrongHandle {
    /// How far a node's replica of the tablet that ends with a token is with the freeze for a merge.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn freezing(
        &self,
        state: &ClusterState,
        (table, token): (&Arc<Table>, Token),
        (host, asked): (HostId, MergeRequest),
        deadline: Deadline,
    ) -> Freezing {
        let operation = Arc::new(Operation::Frozen(asked));
        let response = self.ask(state, (table, token), host, &operation, deadline);
        match response.await {
            Ok(Outcome::Frozen(log)) => Freezing::Frozen(log),
            Ok(_) | Err(Refusal::Retry(_) | Refusal::NoRoom(_)) => Freezing::Pending,
            Err(Refusal::Failed(_)) => Freezing::Unable,
        }
    }

    /// Tells a node's replica that an attempt will never complete its merge; returns whether it has heard that.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn withdraw_merge(
        &self,
        state: &ClusterState,
        (table, token): (&Arc<Table>, Token),
        (host, asked): (HostId, MergeRequest),
        deadline: Deadline,
    ) -> bool {
        let operation = Arc::new(Operation::Frozen(MergeRequest {
            is_withdrawn: true,
            ..asked
        }));
        let response = self.ask(state, (table, token), host, &operation, deadline);
        response.await.is_ok()
    }
}
