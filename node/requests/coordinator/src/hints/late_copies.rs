//! Brings a write that only hints complete into the feed of its table.
//!
//! A write that has missed its level may be on too few replicas when a feed passes its time. So the replay of its hint gives
//! all replicas a copy under the present time. The hint of an acknowledged write needs none.

use std::collections::{BTreeMap, BTreeSet};

use cql_mutation::Mutation;
use cql_mutation::cdc::copy_if_late;
use cql_types::HostId;
use futures_util::future::join_all;
use node_env::Deadline;
use node_replica::WriteError;

use super::manager::{Hint, HintManager, recipients};

/// A copy that arrives late is made again, but further ones would only add to the load of slow replicas.
const COPIES_MAX: u32 = 2;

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

impl HintManager {
    /// Sends marked hints to all replicas that are up, unless a feed cannot have passed their time yet.
    /// A replica that is down and lacks the write has a marked hint of its own.
    pub(super) async fn copy_late_hints(
        &self,
        mut hints: Vec<Hint>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        for _ in 0..COPIES_MAX {
            let now = self.clock.newest_time();
            hints.retain_mut(|hint| copy_if_late(&mut hint.mutation.update, now));
            if hints.is_empty() {
                break;
            }
            self.send_copies(&hints, deadline).await?;
        }
        Ok(())
    }

    /// One replica that fails must not hold up the queue of another, so this fails only if a quorum may lack a copy.
    async fn send_copies(&self, hints: &[Hint], deadline: Deadline) -> Result<(), WriteError> {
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
        let calls = by_host
            .iter()
            .map(|(host, hints)| self.send_deliverable(*host, hints, hold.version(), deadline));
        let (mut reached, mut outcome) = (BTreeSet::new(), Ok(()));
        let results = join_all(calls).await;
        for (host, sent) in by_host.keys().zip(results) {
            match sent {
                Ok(_) => _ = reached.insert(*host),
                Err(error) => outcome = Err(error),
            }
        }
        let is_in_each_quorum = replicas.iter().all(|hosts| {
            2 * hosts.iter().filter(|host| reached.contains(*host)).count() >= hosts.len()
        });
        if is_in_each_quorum { Ok(()) } else { outcome }
    }
}
