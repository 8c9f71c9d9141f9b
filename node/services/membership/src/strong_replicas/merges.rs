//! Ends the merges of strongly consistent tablets, on the leader of group 0. [`TabletMerge`] has the steps.
//!
//! It remembers nothing, so a new leader asks the replicas again. Every merge that it finds ends
//! with its next command, whatever the replicas do: no tablet stays frozen while group 0 has a quorum.
//! An attempt that does not propose the completion is withdrawn from the replicas, which then thaw without group 0.

use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{HostId, Token, WriteTime};
use futures_util::future::{LocalBoxFuture, join, join_all};
use futures_util::{StreamExt as _, stream};
use node_cluster::{ClusterState, Tablet};
use node_env::{Deadline, InjectionPoint, Rng as _, injected_bug};
use node_strong::{Freezing, FrozenLog, MergeRequest};
use node_topology::{MergeEnd, TabletMerge, pending_merges};
use tokio::sync::mpsc;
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

/// How long group 0 has to show that it could commit a completion.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);

/// Takes merges, each with an attempt that is to be withdrawn from its replicas.
type Withdrawals = mpsc::Sender<(TabletMerge, u64)>;

/// The future never ends.
pub fn run(node: StrongReplicaContext) -> LocalBoxFuture<'static, ()> {
    node.env.injections.register(&[BEFORE_ENDING]);
    Box::pin(async move {
        let (withdrawals, mut given_up) = mpsc::channel::<(TabletMerge, u64)>(1);
        let withdrawing = stream::poll_fn(|cx| given_up.poll_recv(cx))
            .for_each_concurrent(None, |(merge, attempt)| withdraw(&node, merge, attempt));
        join(watch(&node, withdrawals), withdrawing).await;
    })
}

async fn watch(node: &StrongReplicaContext, withdrawals: Withdrawals) {
    let mut rng = node.env.rng("tablet merges");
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
            // No other attempt may have this ID, also not one of an earlier process with the same seed.
            let attempt = rng.next_u64() ^ node.env.clock.newest_time().0.cast_unsigned();
            // Whatever has kept a merge from its completion must not keep its tablets frozen.
            let attempt = (!has_failed).then_some(attempt);
            let ends = decide(node, merges, attempt, &withdrawals).await;
            has_failed = !end_all(node, ends).await;
        }
        if !is_leader || has_failed {
            sleep(INTERVAL).await;
        }
    }
}

/// The ends of some merges. Without an attempt, the replicas are not asked and all are aborted.
async fn decide(
    node: &StrongReplicaContext,
    merges: Vec<TabletMerge>,
    attempt: Option<u64>,
    withdrawals: &Withdrawals,
) -> Vec<MergeEnd> {
    let (state, mut times) = (node.published.load(), vec![None; merges.len()]);
    if let Some(attempt) = attempt {
        times = join_all(
            merges
                .iter()
                .map(|merge| agreed_time(node, &state, merge, attempt)),
        )
        .await;
    }
    drop(state);
    // A completion that is proposed without a quorum may be committed at any later time, so nobody could call it off.
    if node.env.injections.pass(BEFORE_ENDING).await.is_err()
        || times.iter().any(Option::is_some)
            && node.group0.read_barrier(QUORUM_TIMEOUT).await.is_err()
    {
        times.fill(None);
    }
    let mut ends = Vec::new();
    for (merge, last_time) in merges.into_iter().zip(times) {
        if let (Some(attempt), None) = (attempt, last_time) {
            // The receiver lives as long as this future.
            let _is_taken = withdrawals.send((merge.clone(), attempt)).await;
        }
        ends.push(MergeEnd { merge, last_time });
    }
    ends
}

/// Tells all replicas that an attempt is over, until each has heard that or its tablet has thawed in group 0.
async fn withdraw(node: &StrongReplicaContext, merge: TabletMerge, attempt: u64) {
    let asked = MergeRequest {
        merge: merge.id,
        attempt,
        is_withdrawn: true,
    };
    let mut left = Vec::<(Token, HostId)>::new();
    for tablet in &merge.tablets {
        left.extend(
            tablet
                .replicas
                .iter()
                .map(|one| (tablet.last_token, one.host)),
        );
    }
    loop {
        let state = node.published.load();
        let (Some(table), Some(map)) = (
            state.schema.table_by_id(merge.table),
            state.tablets.get(merge.table),
        ) else {
            return;
        };
        left.retain(|(last, _)| map.tablet(*last).and_then(Tablet::merge) == Some(merge.id));
        let deadline = Deadline::after(AGREEMENT_TIMEOUT);
        let told = left.iter().map(|(last, host)| {
            node.strong
                .withdraw_merge(&state, (table, *last), (*host, asked), deadline)
        });
        let mut has_heard = join_all(told).await.into_iter();
        left.retain(|_| has_heard.next() != Some(true));
        if left.is_empty() {
            return;
        }
        drop(state);
        sleep(INTERVAL).await;
    }
}

/// Commits the ends of some merges; returns whether that has succeeded.
async fn end_all(node: &StrongReplicaContext, ends: Vec<MergeEnd>) -> bool {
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
    attempt: u64,
) -> Option<WriteTime> {
    let table = state.schema.table_by_id(merge.table);
    let table = table.filter(|_| merge.can_complete(state))?;
    let deadline = Deadline::after(AGREEMENT_TIMEOUT);
    let asked = MergeRequest {
        merge: merge.id,
        attempt,
        is_withdrawn: false,
    };
    let parts = merge.tablets.iter();
    let parts = parts.map(|part| agreed_time_of(node, state, (table, part), asked, deadline));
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
    merge: MergeRequest,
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
