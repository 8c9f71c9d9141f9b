//! Ends the merges of strongly consistent tablets, on the leader of group 0. [`TabletMerge`] has the steps.
//!
//! It remembers nothing, so a new leader asks the replicas again. Every merge that it finds ends
//! with its next command, whatever the replicas do: no tablet stays frozen while group 0 has a quorum.

use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{Uuid, WriteTime};
use futures_util::future::{LocalBoxFuture, join_all};
use node_cluster::{ClusterState, Tablet};
use node_env::{Deadline, InjectionPoint, injected_bug};
use node_strong::{Freezing, FrozenLog};
use node_topology::{MergeEnd, TabletMerge, pending_merges};
use tokio::time::sleep;

use super::context::StrongReplicaContext;
use crate::LOGGER;

const BEFORE_ENDING: InjectionPoint = InjectionPoint::new(
    "tablet_merge_before_ending",
    "the leader has asked the replicas of frozen strongly consistent tablets, and is about to complete or abort their merges; a failure aborts them",
);

/// How long the replicas have to agree. It is below the default timeout of a write, which waits meanwhile.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(1);

/// Between two rounds of questions to the replicas of a tablet.
const ASK_INTERVAL: Duration = Duration::from_millis(20);

/// How often a node looks whether it leads while tablets are frozen.
const INTERVAL: Duration = Duration::from_millis(100);

/// The future never ends.
pub fn run(node: StrongReplicaContext) -> LocalBoxFuture<'static, ()> {
    node.env.injections.register(&[BEFORE_ENDING]);
    Box::pin(watch(node))
}

async fn watch(node: StrongReplicaContext) {
    let (mut states, mut has_failed) = (node.published.subscribe(), false);
    loop {
        let merges = pending_merges(states.load());
        if merges.is_empty() {
            has_failed = false;
            states.changed().await;
            continue;
        }
        let is_leader = node.group0.leader() == states.load().local.host_id;
        if is_leader {
            // Whatever has kept a merge from its completion must not keep its tablets frozen.
            has_failed = !end_all(&node, merges, !has_failed).await;
        }
        if !is_leader || has_failed {
            sleep(INTERVAL).await;
        }
    }
}

/// Commits the ends of some merges; returns whether that has succeeded.
async fn end_all(
    node: &StrongReplicaContext,
    merges: Vec<TabletMerge>,
    may_complete: bool,
) -> bool {
    let (state, mut times) = (node.published.load(), vec![None; merges.len()]);
    if may_complete {
        times = join_all(merges.iter().map(|merge| agreed_time(node, &state, merge))).await;
    }
    drop(state);
    if node.env.injections.pass(BEFORE_ENDING).await.is_err() {
        times.fill(None);
    }
    let ends = merges.into_iter().zip(times);
    let ends = Vec::from_iter(ends.map(|(merge, last_time)| MergeEnd { merge, last_time }));
    if let Err(error) = node.group0.end_merges(ends.clone()).await {
        tracing::warn!(target: LOGGER, %error, "failed to end the merge of strongly consistent tablets, which take no writes meanwhile; retrying");
        return false;
    }
    let (state, counters) = (node.published.load(), node.strong.counters());
    for MergeEnd { merge, .. } in ends {
        let map = state.tablets.get(merge.table);
        let now = map.and_then(|map| map.tablet(merge.first));
        // It has not fitted into the command.
        if now.and_then(Tablet::merge) == Some(merge.id) {
            continue;
        }
        let group = |tablet: &Tablet| Some(tablet.raft_group.as_ref()?.id);
        let is_aborted = merge.tablets.first().and_then(group) == now.and_then(group);
        counters.merges.add(1);
        counters.merges_aborted.add(is_aborted.into());
        if is_aborted {
            tracing::info!(target: LOGGER, table = %merge.table, first_token = merge.first.0, "aborted a merge of strongly consistent tablets, because a replica was not ready or a tablet has changed; it is tried again later");
        }
    }
    true
}

/// The last write time of the tablets of a merge, if all replicas of each have the same log in time.
async fn agreed_time(
    node: &StrongReplicaContext,
    state: &ClusterState,
    merge: &TabletMerge,
) -> Option<WriteTime> {
    let table = state.schema.table_by_id(merge.table);
    let table = table.filter(|_| merge.can_complete(state))?;
    let deadline = Deadline::after(AGREEMENT_TIMEOUT);
    let parts = merge.tablets.iter();
    let parts = parts.map(|part| agreed_time_of(node, state, (table, part), merge.id, deadline));
    let times: Option<Vec<WriteTime>> = join_all(parts).await.into_iter().collect();
    let last_time = times?.into_iter().max()?;
    if injected_bug!(node.env.bugs, MergeWithoutWriteTime) {
        return Some(WriteTime(0));
    }
    Some(last_time)
}

async fn agreed_time_of(
    node: &StrongReplicaContext,
    state: &ClusterState,
    (table, tablet): (&Arc<Table>, &Tablet),
    merge: Uuid,
    deadline: Deadline,
) -> Option<WriteTime> {
    // A replica that lacks an entry would never get it: the new group has no log to send it from.
    let needed = if injected_bug!(node.env.bugs, MergeWithMajority) {
        tablet.replicas.len() / 2 + 1
    } else {
        tablet.replicas.len()
    };
    let (hosts, target) = (
        Vec::from_iter(tablet.replicas.iter().map(|replica| replica.host)),
        (table, tablet.last_token),
    );
    let end = |log: &FrozenLog| (log.term, log.index);
    while !deadline.has_passed()
        && !hosts
            .iter()
            .any(|host| node.liveness.down.load().contains(host))
    {
        let asked = hosts.iter();
        let asked = asked.map(|host| {
            node.strong
                .freezing(state, target, (*host, merge), deadline)
        });
        let mut logs = Vec::new();
        for freezing in join_all(asked).await {
            match freezing {
                Freezing::Frozen(log) => logs.push(log),
                Freezing::Pending => {}
                Freezing::Unable => return None,
            }
        }
        let longest = logs.iter().map(end).max();
        logs.retain(|log| Some(end(log)) == longest);
        if logs.len() >= needed {
            return logs.iter().map(|log| log.last_time).max();
        }
        sleep(ASK_INTERVAL).await;
    }
    None
}
