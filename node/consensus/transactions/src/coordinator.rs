//! One attempt of a transaction, up to the point at which its client can be told.

use std::sync::Arc;

use cql_types::WriteTime;
use futures_util::future::join_all;

use crate::leaders::{Grant, Leaders, Locked, Vote};
use crate::recovery::decide;
use crate::types::{Decision, Partition, Status};

/// How an attempt has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Attempt {
    /// It has written nothing, and its result is confirmed.
    Read,
    /// It has one partition, and is committed without a record.
    Written,
    /// It is committed at this time, and must be [finished](crate::finish).
    Committed(WriteTime),
    /// It has no effect and no record, so it can be retried under another ID.
    Failed,
    /// It can be retried too, but must be [finished](crate::finish), because it may have records.
    Aborted,
    /// It may be committed, so it must not be retried. The partitions recover it.
    Unknown,
}

/// After so many waits, the remaining locks are taken one by one, so that the requests do not grow with the square of their number.
const PARALLEL_ROUNDS_MAX: usize = 8;

type Held = Vec<(Partition, Grant)>;

fn release_all(leaders: &impl Leaders, held: Held) {
    for (partition, grant) in held {
        leaders.release(partition, grant.ticket);
    }
}

/// Tries all locks at once. It releases those behind the first that is busy, waits for that one, and tries the rest again.
/// Returns `None`, and holds none of these locks, if a request fails.
///
/// # Panics
/// If the partitions do not ascend.
///
/// # Cancel safety
/// Safe; leaders release the locks after a while.
pub async fn lock_all<L: Leaders>(
    leaders: &L,
    partitions: &[Partition],
) -> Option<(Held, Vec<L::Rows>)> {
    assert!(
        partitions.is_sorted_by(|a, b| a < b),
        "the partitions of a transaction do not ascend"
    );
    let mut held = Held::with_capacity(partitions.len());
    let (mut rows, mut waits) = (Vec::with_capacity(partitions.len()), 0);
    while let Some(rest @ [_, ..]) = partitions.get(held.len()..) {
        let mut results = Vec::new();
        if let [only] = partitions {
            results = vec![leaders.lock(*only, false).await];
        } else if rest.len() > 1 && waits < PARALLEL_ROUNDS_MAX {
            results = join_all(rest.iter().map(|one| leaders.lock(*one, false))).await;
        }
        let mut has_failed = results.iter().any(|one| matches!(one, Locked::Failed));
        for (partition, locked) in rest.iter().zip(results) {
            match locked {
                Locked::Granted(grant, read) if partitions.get(held.len()) == Some(partition) => {
                    held.push((*partition, grant));
                    rows.push(read);
                }
                Locked::Granted(grant, _) => leaders.release(*partition, grant.ticket),
                Locked::Busy | Locked::Failed => {}
            }
        }
        if let Some(busy) = partitions.get(held.len()).filter(|_| !has_failed) {
            waits += 1;
            match leaders.lock(*busy, true).await {
                Locked::Granted(grant, read) => {
                    held.push((*busy, grant));
                    rows.push(read);
                }
                Locked::Busy | Locked::Failed => has_failed = true,
            }
        }
        if has_failed {
            release_all(leaders, held);
            return None;
        }
    }
    Some((held, rows))
}

/// Returns whether all rows were committed and current at one moment. It releases the locks.
async fn confirm_all(leaders: &impl Leaders, held: Held) -> bool {
    // If one partition were released earlier, it could take a write that plain reads see before they see these.
    let uncommitted = held.iter().filter(|(_, grant)| grant.has_uncommitted);
    let waits =
        uncommitted.map(|(partition, grant)| leaders.await_writes(*partition, grant.ticket));
    if join_all(waits).await.contains(&false) {
        release_all(leaders, held);
        return false;
    }
    let confirmations = held
        .iter()
        .map(|(partition, grant)| leaders.confirm(*partition, grant.ticket));
    let is_confirmed = !join_all(confirmations).await.contains(&false);
    if !is_confirmed {
        release_all(leaders, held);
    }
    is_confirmed
}

/// The status of a partition after its vote. Without a vote it asks, and neither resends nor aborts.
async fn prepare<L: Leaders>(
    leaders: &L,
    (partition, grant): (Partition, Grant),
    partitions: &Arc<[Partition]>,
    write: Option<L::Write>,
) -> Option<Status> {
    match leaders.prepare((partition, grant), partitions, write).await {
        Vote::Prepared(time) => Some(Status::Prepared(time)),
        Vote::Refused => Some(Status::Absent),
        // The transaction cannot have been committed before the time of its grant.
        Vote::Unknown => leaders.status(partition, grant.time).await,
    }
}

/// Ends an attempt that holds all its locks, with the write for each. An error that follows from the rows is a result without
/// writes, because it must be confirmed too.
///
/// # Panics
/// If there are not as many writes as locks.
///
/// # Cancel safety
/// Safe, but the outcome is then unknown. Leaders release the locks after a while, and recover the records.
pub async fn commit<L: Leaders>(
    leaders: &L,
    held: Held,
    mut writes: Vec<Option<L::Write>>,
) -> Attempt {
    assert_eq!(writes.len(), held.len(), "a partition lacks its write");
    if writes.iter().all(Option::is_none) {
        if confirm_all(leaders, held).await {
            return Attempt::Read;
        }
        return Attempt::Failed;
    }
    if let [(partition, grant)] = held[..]
        && let Some(write) = writes.pop().flatten()
    {
        return match leaders.write(partition, grant.ticket, write).await {
            Some(true) => Attempt::Written,
            Some(false) => {
                // The leader may have refused the request without looking at its lock.
                release_all(leaders, held);
                Attempt::Failed
            }
            None => Attempt::Unknown,
        };
    }
    // A partition that is only read needs a record too, or a new leader would not know of its lock.
    let partitions = Arc::from_iter(held.iter().map(|(partition, _)| *partition));
    let prepares = held.into_iter().zip(writes);
    let prepares = prepares.map(|(lock, write)| prepare(leaders, lock, &partitions, write));
    match decide(&join_all(prepares).await) {
        Some(Decision::Commit(time)) => Attempt::Committed(time),
        Some(Decision::Abort) => Attempt::Aborted,
        None => Attempt::Unknown,
    }
}
