//! Brings a write that only hints complete into the feed of its table.
//!
//! A write that has missed its level may be on too few replicas when a feed passes its time. So the replay of its hint gives
//! all replicas a copy under the present time. The hint of an acknowledged write needs none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_mutation::Mutation;
use cql_mutation::cdc::{MAX_DELAY_MICROS, copy_if_late};
use cql_types::HostId;
use futures_util::future::join_all;
use node_env::Deadline;
use node_replica::WriteError;
use smallvec::SmallVec;

use super::manager::{Hint, recipients};
use super::send::HintSender;
use super::slow_replays::SlowReplays;

/// Calls `copy`, which tells whether its copies arrived before a feed could pass their time, and once more if not.
///
/// The replicas have the writes after the first call. So later failures must not keep a hint or a batch pending, which would
/// add to the load of slow replicas and hold back the purging of tombstones. Returns whether one of the calls was in time.
pub(crate) async fn copy_in_time(
    mut copy: impl AsyncFnMut() -> Result<bool, WriteError>,
) -> Result<bool, WriteError> {
    Ok(copy().await? || matches!(copy().await, Ok(true)))
}

/// Marks the hints of a write that has missed its level. Every other hint names the token of a log partition, which its
/// replica ignores, so the mark needs no other format.
pub(crate) fn mark_for_copy(hints: &mut [Mutation]) {
    for hint in hints {
        if let Some(capture) = &mut hint.update.capture {
            capture.token = None;
        }
    }
}

pub(super) fn is_marked(hint: &Hint) -> bool {
    let capture = hint.mutation.update.capture.as_ref();
    capture.is_some_and(|capture| capture.token.is_none())
}

impl HintSender<'_> {
    /// Sends marked hints to all replicas that are up, unless a feed cannot have passed their time yet.
    /// A replica that is down and lacks the write has a marked hint of its own.
    pub(super) async fn copy_late_hints(
        &self,
        mut hints: Vec<Hint>,
        deadline: Deadline,
        slow_replays: &SlowReplays,
    ) -> Result<(), WriteError> {
        let copy = async || {
            let now = self.clock.newest_time();
            hints.retain_mut(|hint| copy_if_late(&mut hint.mutation.update, now));
            Ok(hints.is_empty() || self.send_copies(&hints, deadline).await?)
        };
        if !copy_in_time(copy).await? {
            let writes = hints.iter().map(|hint| &hint.mutation);
            slow_replays.note(writes, self.clock.newest_time());
        }
        Ok(())
    }

    /// One replica that fails must not hold up the queue of another, so this fails only if a quorum may lack a copy.
    /// Returns whether each quorum had them before a feed could pass their time.
    async fn send_copies(&self, hints: &[Hint], deadline: Deadline) -> Result<bool, WriteError> {
        let in_time = Deadline::after(Duration::from_micros(MAX_DELAY_MICROS.unsigned_abs()));
        let (state, hold) = (self.local.state(), self.local.replica().hold_version());
        let replicas = hints
            .iter()
            .map(|hint| recipients(&state, None, &hint.mutation));
        let replicas = Vec::from_iter(replicas);
        let mut by_host = BTreeMap::<HostId, Vec<Hint>>::new();
        for (hint, hosts) in hints.iter().zip(&replicas) {
            for host in hosts {
                if self.remote.is_up(&state, *host) {
                    by_host.entry(*host).or_default().push(hint.clone());
                }
            }
        }
        drop(state);
        let send = async |host: HostId, hints: &[Hint]| {
            let sent = self
                .send_deliverable(host, hints, hold.version(), deadline)
                .await;
            (host, sent.map(|_| !in_time.has_passed()))
        };
        let results = join_all(by_host.iter().map(|(host, hints)| send(*host, hints))).await;
        judge(&replicas, results)
    }
}

/// The result of [`HintSender::send_copies`], from the replicas of each hint and whether each node took its copies in time.
fn judge(
    replicas: &[SmallVec<HostId, 3>],
    results: Vec<(HostId, Result<bool, WriteError>)>,
) -> Result<bool, WriteError> {
    let (mut reached, mut in_time, mut failure) = (BTreeSet::new(), BTreeSet::new(), None);
    for (host, result) in results {
        match result {
            Ok(is_in_time) => {
                reached.insert(host);
                in_time.extend(is_in_time.then_some(host));
            }
            Err(error) => failure = Some(error),
        }
    }
    let is_in_each_quorum = |nodes: &BTreeSet<HostId>| {
        replicas.iter().all(|hosts| {
            2 * hosts.iter().filter(|host| nodes.contains(*host)).count() >= hosts.len()
        })
    };
    match failure {
        Some(error) if !is_in_each_quorum(&reached) => Err(error),
        _ => Ok(is_in_each_quorum(&in_time)),
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;
    use node_replica::WriteCause;

    use super::*;

    #[tokio::test]
    async fn replicas_that_stay_slow_keep_no_replay_pending() {
        let failed = || Err(WriteError::Failed(WriteCause::HintsTimedOut));
        for (results, is_in_time) in [
            (vec![Ok(true)], Some(true)),
            (vec![Ok(false), Ok(true)], Some(true)),
            (vec![Ok(false), Ok(false)], Some(false)),
            (vec![Ok(false), failed()], Some(false)),
            (vec![failed()], None),
        ] {
            let mut results = results.into_iter();
            let copied = copy_in_time(async || results.next().unwrap()).await;
            assert_eq!((copied.ok(), results.len()), (is_in_time, 0));
        }
    }

    #[test]
    fn a_stalled_replica_makes_no_copy_late_that_the_others_took_in_time() {
        let hosts = [1, 2, 3].map(|number| HostId(Uuid::from_u128(number)));
        let stalled = || Err(WriteError::Failed(WriteCause::HintsTimedOut));
        let of = |results: [Result<bool, WriteError>; 3]| {
            let results = hosts.into_iter().zip(results).collect();
            judge(&[SmallVec::from_iter(hosts)], results).ok()
        };
        assert_eq!(of([Ok(true), Ok(true), stalled()]), Some(true));
        assert_eq!(of([Ok(true), Ok(false), stalled()]), Some(false));
        assert_eq!(of([Ok(true), stalled(), stalled()]), None);
    }
}
