//! The merges of strongly consistent tablets that were begun lately. Each attempt pauses the writes
//! to its tablets, so one that was aborted is repeated less and less often.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::Uuid;
use node_cluster::ClusterState;
use node_env::{Backoff, Deadline};
use node_topology::{Action, TabletChange};

/// How long a tablet rests after an attempt. Only the leader plans merges, so it needs no jitter.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(5), BACKOFF_MAX);
const BACKOFF_MAX: Duration = Duration::from_secs(600);

/// So many pairs of neighbours are frozen at a time, so that all replicas can respond soon.
const PAIRS_MAX: usize = 64;

struct Attempts {
    count: u32,
    retry_at: Deadline,
    forget_at: Deadline,
}

/// By the group of the lower neighbour, which a merge that succeeds ends.
#[derive(Default)]
pub(super) struct MergeAttempts(BTreeMap<Uuid, Attempts>);

impl MergeAttempts {
    /// Takes the merges that must wait out of a plan, and counts the others as attempts.
    pub(super) fn limit(&mut self, actions: &mut Vec<Action>, state: &ClusterState) {
        self.0.retain(|_, known| !known.forget_at.has_passed());
        let mut room = PAIRS_MAX.saturating_sub(state.tablets.frozen().count());
        actions.retain_mut(|action| {
            let map = state.tablets.get(action.table);
            let map = map.filter(|map| map.is_strongly_consistent());
            let (Some(map), TabletChange::Merge(tokens)) = (map, &mut action.change) else {
                return true;
            };
            tokens.retain(|token| {
                let group = map.tablet(*token).and_then(|one| one.raft_group.as_ref());
                let begins = room > 0 && group.is_some_and(|group| self.begin(group.id));
                room -= usize::from(begins);
                begins
            });
            !tokens.is_empty()
        });
    }

    /// Counts an attempt, unless the last one is too recent.
    fn begin(&mut self, group: Uuid) -> bool {
        let known = self.0.get(&group);
        if known.is_some_and(|known| !known.retry_at.has_passed()) {
            return false;
        }
        let count = known.map_or(0, |known| known.count);
        let backoff = BACKOFF.without_jitter(count);
        let attempts = Attempts {
            count: count.saturating_add(1),
            retry_at: Deadline::after(backoff),
            forget_at: Deadline::after(backoff + BACKOFF_MAX),
        };
        self.0.insert(group, attempts);
        true
    }
}
