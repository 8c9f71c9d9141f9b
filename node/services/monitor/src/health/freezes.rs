//! The strongly consistent tablets that stay frozen, because group 0 does not end their merge.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{TableId, Uuid};
use node_api::DataProblem;
use node_cluster::ClusterState;
use node_topology::{TabletMerge, pending_merges};

use super::words;

/// A merge ends sooner, even if group 0 must elect a leader for that.
const OVERDUE_AFTER: Duration = Duration::from_secs(5);

/// When this node first saw each pending merge, on its monotonic clock.
#[derive(Default)]
pub(super) struct Freezes(BTreeMap<Uuid, Duration>);

impl Freezes {
    /// The problem of the merges that are overdue. It does not ask whether group 0 has a quorum,
    /// because a node that only misses the end of a merge refuses writes just the same.
    pub(super) fn observe(&mut self, state: &ClusterState, now: Duration) -> Option<DataProblem> {
        let before = std::mem::take(&mut self.0);
        let mut overdue = BTreeMap::<TableId, Vec<TabletMerge>>::new();
        for merge in pending_merges(state) {
            let since = before.get(&merge.id).copied().unwrap_or(now);
            self.0.insert(merge.id, since);
            if now.saturating_sub(since) >= OVERDUE_AFTER {
                overdue.entry(merge.table).or_default().push(merge);
            }
        }
        let tables = Vec::from_iter(overdue.values().filter_map(|all| ranges(state, all)));
        let since = self.0.values().min().filter(|_| !tables.is_empty())?;
        Some(DataProblem {
            kind: "frozen".to_owned(),
            subject: String::new(),
            text: format!(
                "Data may be read-only: a merge of strongly consistent tablets has frozen {} for {}",
                words::tables(tables.into_iter()),
                words::duration(now.saturating_sub(*since))
            ),
            remedy: "it ends when this node reaches a Raft quorum of the cluster, so start the nodes that are down and check the network, \
                or if they are gone for good, run `messina nodetool recover --all`"
                .to_owned(),
        })
    }
}

/// Such as "the tokens 1 to 9 and 2 more ranges of k.t", for the merges of one table.
fn ranges(state: &ClusterState, merges: &[TabletMerge]) -> Option<String> {
    let (merge, others) = merges.split_first()?;
    let name = words::full_name(state.schema.table_by_id(merge.table)?);
    let (first, last) = (merge.first.0, merge.tablets.last()?.last_token.0);
    let more = match others.len() {
        0 => String::new(),
        1 => " and 1 more range".to_owned(),
        count => format!(" and {count} more ranges"),
    };
    Some(format!("the tokens {first} to {last}{more} of {name}"))
}
