//! Gives up this node's replicas of strongly consistent tablets that may have lost Raft state, so that they are rebuilt under new
//! member ids, and recovers the groups that such a step has left without a majority. [`ReplicaLoss`] has the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::{StreamExt as _, stream};
use node_cluster::{ClusterState, Tablet};
use node_env::{Deadline, injected_bug, offload};
use node_strong::Suspects;
use node_topology::{ReplicaLoss, ReplicaReport};
use tokio::time::sleep;

use super::context::StrongReplicaContext;
use super::raft_loss_file::RaftLossFile;
use crate::LOGGER;

/// Between two rounds that change nothing.
const INTERVAL: Duration = Duration::from_millis(500);

/// How long a replica has to respond; enough for an election.
const TIMEOUT: Duration = Duration::from_secs(5);

const TABLETS_AT_ONCE: usize = 256;

/// What a round finds of one replica of this node.
enum Finding {
    Sound,
    /// It is suspended or does not say, and nothing can be done yet.
    Waiting,
    Lost(ReplicaLoss),
}

/// The strongly consistent tablets that this node stores.
fn own_tablets(state: &ClusterState) -> impl Iterator<Item = (&Arc<Table>, &Tablet)> {
    let tables = state.tablets.strongly_consistent();
    let maps = tables.filter_map(|id| state.schema.table_by_id(id).zip(state.tablets.get(id)));
    maps.flat_map(|(table, map)| map.tablets().iter().map(move |tablet| (table, tablet)))
        .filter(|(_, tablet)| tablet.storage_on(state.local.host_id).is_some())
}

fn suspects(state: &ClusterState) -> Suspects {
    let members = own_tablets(state).filter_map(|(table, tablet)| {
        let group = tablet.raft_group.as_ref()?;
        Some((table.id, group.member(state.local.host_id)?))
    });
    members.collect()
}

/// Waits for the end of the merges that are pending now. This node may have agreed to one before it lost its state, and its
/// member of the merged tablet must then be suspect too. It cannot agree to a later one while no group runs.
async fn await_merges(node: &StrongReplicaContext) {
    let pending = || {
        let state = node.published.load();
        BTreeSet::from_iter(own_tablets(&state).filter_map(|(_, tablet)| tablet.merge()))
    };
    let agreed = pending();
    while !agreed.is_disjoint(&pending()) && !injected_bug!(node.env.bugs, MergeAfterLoss) {
        sleep(INTERVAL).await;
    }
}

/// To be called before the shards start. The future never ends.
pub fn run(node: StrongReplicaContext, file: RaftLossFile) -> LocalBoxFuture<'static, ()> {
    if file.exists {
        node.strong.set_suspects(None);
    }
    Box::pin(async move {
        if file.exists {
            // The node may have been a member of more groups than its own tables tell.
            while node.group0.read_barrier(TIMEOUT).await.is_err() {
                sleep(INTERVAL).await;
            }
            await_merges(&node).await;
            node.strong
                .set_suspects(Some(suspects(&node.published.load())));
            while !give_up(&node, file.is_accepted).await {}
            // A group that is founded anew has the same ids.
            node.strong.set_suspects(Some(Suspects::new()));
            let removed = offload(&node.env.spawn, "remove RAFT_LOSS", move || file.remove());
            if let Ok(Err(error)) = removed.await {
                tracing::warn!(target: LOGGER, %error, "failed to remove the file RAFT_LOSS; the next start will rebuild the strongly consistent replicas again");
            }
        }
        loop {
            sleep(INTERVAL).await;
            if node.strong.suspended_groups() > 0 || node.strong.leaderless_groups() > 0 {
                give_up(&node, false).await;
            }
        }
    })
}

/// One round over all replicas; returns whether none is suspended.
async fn give_up(node: &StrongReplicaContext, accepts_loss: bool) -> bool {
    let (state, mut losses, mut is_waiting) = (node.published.load(), Vec::new(), false);
    let mut findings = stream::iter(own_tablets(&state))
        .map(|(table, tablet)| examine(node, &state, table, tablet, accepts_loss))
        .buffered(TABLETS_AT_ONCE);
    while let Some(finding) = findings.next().await {
        match finding {
            Finding::Sound => {}
            Finding::Waiting => is_waiting = true,
            Finding::Lost(loss) => losses.push(loss),
        }
    }
    let is_done = losses.is_empty() && !is_waiting;
    if !losses.is_empty() {
        tracing::warn!(
            target: LOGGER,
            tablets = losses.len(),
            "giving up replicas of strongly consistent tablets, because this node may have lost Raft state or their groups can elect no leader; they are rebuilt"
        );
    }
    while !losses.is_empty() {
        if let Err(error) = node.group0.give_up_replicas(losses.clone()).await {
            tracing::warn!(target: LOGGER, %error, "failed to give up strongly consistent replicas; retrying");
        }
        let (state, before) = (node.published.load(), losses.len());
        losses.retain(|loss| {
            let map = state.tablets.get(loss.table);
            map.and_then(|map| map.tablet(loss.tablet.last_token)) == Some(&loss.tablet)
        });
        if losses.len() == before {
            break;
        }
    }
    if is_waiting || !losses.is_empty() {
        sleep(INTERVAL).await;
    }
    is_done
}

async fn examine(
    node: &StrongReplicaContext,
    state: &ClusterState,
    table: &Arc<Table>,
    tablet: &Tablet,
    accepts_loss: bool,
) -> Finding {
    let (local, target, strong) = (
        state.local.host_id,
        (table, tablet.last_token),
        &node.strong,
    );
    let ask = async |host| {
        let standing = strong.standing(state, target, host, Deadline::after(TIMEOUT));
        let standing = standing.await?;
        let report = ReplicaReport {
            is_suspended: standing.is_suspended,
            log: standing.end.rank(),
            voters: standing.voters,
            may_spare: standing.may_spare,
        };
        Some((host, report))
    };
    let Some((_, own)) = ask(local).await else {
        return Finding::Waiting;
    };
    if !own.is_suspended && !own.has_retired_voter(tablet, &state.topology) {
        return Finding::Sound;
    }
    let found = |loss: Option<ReplicaLoss>| match loss {
        Some(loss) => Finding::Lost(loss),
        None if own.is_suspended => Finding::Waiting,
        None => Finding::Sound,
    };
    let (holders, down) = (
        ReplicaLoss::holders(tablet, &state.topology),
        node.liveness.down.load(),
    );
    if !holders.contains(&local) {
        // It is still receiving the tablet, and has no vote.
        return found(ReplicaLoss::without(table.id, tablet, local).filter(|_| own.is_suspended));
    }
    // No other node reports before all are upgraded: a leader of release 0.4 would keep the voter of a replica that is given up.
    let up = holders.into_iter().filter(|host| !down.contains(host));
    let reports = BTreeMap::from_iter(join_all(up.map(ask)).await.into_iter().flatten());
    // One voter at a time: a group that counts two retired ones needs more than a majority of its tablet's replicas.
    let sound = reports.iter();
    let sound = sound
        .filter(|(_, one)| !one.is_suspended && !one.has_retired_voter(tablet, &state.topology));
    let majority = tablet.replica_sets().write.len() / 2 + 1;
    if own.is_suspended && sound.clone().count() >= majority {
        let deadline = Deadline::after(TIMEOUT);
        let barriers = sound.map(|(host, _)| strong.passes_barrier(state, target, *host, deadline));
        let passed = join_all(barriers).await.into_iter();
        if passed.filter(|has_passed| *has_passed).count() >= majority {
            return found(ReplicaLoss::without(table.id, tablet, local));
        }
    }
    let accepts_loss = accepts_loss && own.is_suspended;
    let best = ReplicaLoss::keeping_best(table.id, tablet, &state.topology, &reports, accepts_loss);
    // The only replica goes on by itself, as soon as its shard has seen the state.
    found(best.filter(|best| best.replicas != tablet.replicas || tablet.transition.is_some()))
}
