//! Finds the outcome of a transaction from its partitions, and carries it out.

use cql_types::WriteTime;
use futures_util::future::join_all;

use crate::leaders::Participants;
use crate::types::{Decision, Partition, Status};

/// The outcome that the answers of all partitions prove, if any.
pub(crate) fn decide(answers: &[Option<Status>]) -> Option<Decision> {
    let (mut latest, mut is_absent) = (Some(WriteTime::MIN), false);
    for answer in answers {
        match *answer {
            Some(Status::Committed(time)) => return Some(Decision::Commit(time)),
            Some(Status::Prepared(time)) => latest = latest.map(|latest| latest.max(time)),
            Some(Status::Absent) => is_absent = true,
            Some(Status::Forgotten) | None => latest = None,
        }
    }
    if is_absent {
        return Some(Decision::Abort);
    }
    latest.map(Decision::Commit)
}

async fn carry_out(
    participants: &impl Participants,
    partitions: &[Partition],
    decision: Decision,
    is_known: bool,
    on_resolved: impl FnOnce(),
) -> bool {
    let resolves = partitions
        .iter()
        .map(|one| participants.resolve(*one, decision));
    let are_all_resolved = !join_all(resolves).await.contains(&false);
    on_resolved();
    // A partition that is still prepared would take a forgotten commit for an abort.
    if are_all_resolved && decision != Decision::Abort {
        for partition in partitions {
            participants.forget(*partition, is_known);
        }
    }
    are_all_resolved
}

/// Carries out the decision of a [commit](crate::commit). The client need not wait for it. `on_resolved` is called
/// when each leader has logged the outcome or has failed to.
///
/// # Cancel safety
/// Safe; the partitions [`recover`] what is left.
pub async fn finish(
    participants: &impl Participants,
    partitions: &[Partition],
    decision: Decision,
    on_resolved: impl FnOnce(),
) {
    carry_out(participants, partitions, decision, true, on_resolved).await;
}

/// Ends a transaction in place of its coordinator. A leader calls it again and again while it has a record that is old. That is safe
/// at any time, but it aborts a transaction whose prepares are still on their way. Returns the outcome if all partitions have it.
///
/// # Cancel safety
/// Safe.
pub async fn recover(
    participants: &impl Participants,
    partitions: &[Partition],
) -> Option<Decision> {
    // A commit is forgotten only when no partition is prepared, and an abort changes nothing then.
    let queries = partitions
        .iter()
        .map(|one| participants.query(*one, WriteTime::MAX));
    let decision = decide(&join_all(queries).await)?;
    let is_done = carry_out(participants, partitions, decision, false, || {}).await;
    is_done.then_some(decision)
}
