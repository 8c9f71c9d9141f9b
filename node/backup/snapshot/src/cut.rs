//! Leads all nodes through the rounds of a cut, and judges the result.
//!
//! # Invariant
//! No node seals before all that seal have counted their commits. So each transaction of which a snapshot has a part was committed
//! before the last read barriers. The pause only makes success likely, and nothing depends on its length.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::HostId;
use futures_util::future::join_all;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::{ColdCollect as _, Deadline, injected_bug};

use crate::catalog::{Names, is_listed};
use crate::cut_step::{CutRound, CutScope, NodeCut, Round};
use crate::format::Id;
use crate::service::BackupService;

/// The longest pause of each attempt. The last ones are for distant data centers, and still end before a write times out.
const PAUSES_MILLIS: [u16; 5] = [1_000, 1_000, 1_000, 1_500, 1_500];

/// Between two pauses, the transactions that have waited end, and tablets elect leaders.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The time for a response that no transaction waits for.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

type Responses = BTreeMap<Id, NodeCut>;

/// The tables of the snapshots that take transactions. Others, such as the positions of a standby, need no verdict: a saved
/// tablet does not drain while it has a prepared record, whichever tablets the transaction spans.
fn tables<'s>(state: &'s ClusterState, names: &'s Names) -> impl Iterator<Item = &'s Arc<Table>> {
    let is_on = state.feature_enabled(ClusterFeature::Transactions)
        && !injected_bug!(state.local.bugs, BackupWithoutDraining);
    let all = (state.tablets.strongly_consistent()).filter_map(|id| state.schema.table_by_id(id));
    all.filter(move |one| is_on && is_listed(one, names))
}

fn has_all_tokens(mut ranges: Vec<(i64, i64)>) -> bool {
    ranges.sort_unstable();
    let mut next = i128::from(i64::MIN);
    for (first, last) in ranges {
        if i128::from(first) <= next {
            next = next.max(i128::from(last) + 1);
        }
    }
    next > i128::from(i64::MAX)
}

/// Why the cuts of some nodes are not consistent. A restore merges all replicas, so one of each tablet must have drained.
fn fault(state: &ClusterState, names: &Names, hosts: &[Id], cuts: Responses) -> Option<String> {
    let id = cuts.values().find_map(|cut| cut.id);
    let has_cut = |host: &Id| id.is_some() && cuts.get(host).is_some_and(|cut| cut.id == id);
    if let Some(host) = hosts.iter().find(|host| !has_cut(host)) {
        let address = state.topology.format_addresses([HostId(host.uuid())]);
        let address = address.unwrap_or_else(|| host.to_string());
        return Some(format!(
            "node {address} could not keep later ones out of its snapshot"
        ));
    }
    let mut drained = BTreeMap::<Id, Vec<_>>::new();
    for (table, ranges) in cuts.into_values().flat_map(|cut| cut.drained) {
        drained.entry(table).or_default().extend(ranges);
    }
    let table = tables(state, names).find(|table| {
        !drained
            .remove(&Id::from(table.id.0))
            .is_some_and(has_all_tokens)
    })?;
    Some(format!(
        "a tablet of {}.{} had no leader or a blocked partition",
        table.keyspace, table.name
    ))
}

/// The cut of some snapshots. `call` has a node take a round.
pub(crate) struct ClusterCut<'s, F> {
    pub(crate) service: &'s BackupService,
    pub(crate) scope: &'s CutScope,
    pub(crate) call: F,
}

impl<F: AsyncFn(Id, CutRound) -> Option<NodeCut>> ClusterCut<'_, F> {
    fn is_needed(&self) -> bool {
        tables(&self.service.states.load(), &self.scope.names)
            .next()
            .is_some()
    }

    /// The responses that come in time.
    async fn round(&self, hosts: &[Id], round: Round, (id, pause_millis): (Id, u16)) -> Responses {
        let deadline = Deadline::after(match round {
            Round::Pause | Round::Drain | Round::Seal => Duration::from_millis(pause_millis.into()),
            Round::Resume | Round::Report => REPORT_TIMEOUT,
        });
        let calls = hosts.iter().map(async |&host| {
            let request = CutRound {
                tag: self.scope.tag.clone(),
                id,
                pause_millis,
                round,
            };
            Some((host, deadline.run((self.call)(host, request)).await.ok()??))
        });
        join_all(calls).await.into_iter().flatten().cold_collect()
    }

    async fn reports(&self) -> Responses {
        self.round(&self.scope.hosts, Round::Report, (Id::checksum(&[]), 0))
            .await
    }

    /// Returns whether the nodes that respond have a consistent cut, or need none.
    pub(crate) async fn begin(&self) -> bool {
        if !self.is_needed() {
            return true;
        }
        let (states, clock) = (&self.service.states, &self.service.snapshots.env.clock);
        for (attempt, pause_millis) in PAUSES_MILLIS.into_iter().enumerate() {
            if attempt > 0 {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            // This also opens the connections, and finds the nodes that would use up the pause.
            let live = self.reports().await;
            if !live.values().any(|node| node.uses_transactions) {
                return true;
            }
            let unique = format!("{} {}", states.load().local.host_id, clock.write_time().0);
            let attempt = (Id::checksum(unique.as_bytes()), pause_millis);
            let live = Vec::from_iter(live.into_keys());
            let mut hosts = live.clone();
            for round in [Round::Pause, Round::Drain, Round::Seal] {
                hosts = self
                    .round(&hosts, round, attempt)
                    .await
                    .into_keys()
                    .collect();
            }
            let cuts = self.round(&live, Round::Resume, attempt).await;
            match fault(&states.load(), &self.scope.names, &live, cuts) {
                Some(cause) => {
                    tracing::info!(cause, "failed to drain the transactions for a snapshot")
                }
                None => return true,
            }
        }
        false
    }

    /// Returns a warning unless the snapshots show a consistent cut.
    pub(crate) async fn verify(&self) -> Option<String> {
        if !self.is_needed() {
            return None;
        }
        let (cuts, CutScope { names, hosts, .. }) = (self.reports().await, self.scope);
        if (hosts.iter()).all(|host| cuts.get(host).is_some_and(|node| !node.uses_transactions)) {
            return None;
        }
        let cause = fault(&self.service.states.load(), names, hosts, cuts)?;
        Some(format!(
            "transactions that were in progress may be saved in part, because {cause}; see `messina nodetool health`, and try again"
        ))
    }
}
