//! A tablet goes to another shard or node because an operator says so.
//!
//! ```text
//! the shard that has it could let it go ─► the move is committed ─► the other shard serves it
//! between nodes: the transition is committed ─► it ends, or is rolled back
//! ```
//!
//! A caller that moves many tablets waits for flushes, before a move, so that clients need not wait for them during it.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_types::Uuid;
use node_api::{AdminError, TabletMove};
use node_cluster::{ClusterState, Tablet, TabletReplica, Transition};
use node_env::{Deadline, Published};
use node_group0::Group0Handle;
use node_replica::ShardHandle;
use system_tables::types::TabletStage;

use crate::errors::from_group0_error;

/// The handles that an operator's tablet moves use.
pub struct TabletMoveContext {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The request queues of the shards, by shard number.
    pub requests: Vec<ShardHandle>,
}

/// Gives a tablet to another shard or node, and waits until that serves it.
///
/// # Errors
/// [`AdminError::Rejected`]: nothing has changed, and nothing will. [`AdminError::Timeout`]: the tablet is on its way.
/// [`AdminError::Failed`]: a move between nodes was rolled back.
///
/// # Cancel safety
/// The tablet may move all the same.
pub async fn move_tablet(node: &TabletMoveContext, wanted: &TabletMove) -> Result<(), AdminError> {
    move_tablet_with(node, wanted, false).await
}

/// As [`move_tablet`]; with `force` also to another data center, or to the rack of another replica.
pub async fn move_tablet_with(
    node: &TabletMoveContext,
    wanted: &TabletMove,
    force: bool,
) -> Result<(), AdminError> {
    let state = node.published.load();
    let table = state.schema.table(&wanted.keyspace, &wanted.table);
    let table = table.map(|table| table.id);
    let table = table.ok_or_else(|| AdminError::UnknownTable {
        keyspace: wanted.keyspace.clone(),
        table: wanted.table.clone(),
    })?;
    let is_local = wanted.from.0 == state.local.host_id && wanted.to.0 == wanted.from.0;
    drop(state);
    let replica = |(host, shard)| TabletReplica { host, shard };
    let (from, to) = (replica(wanted.from), replica(wanted.to));
    // A shard that is not here has nothing to wait for, and is refused with the move.
    if is_local
        && let Some(shard) = node.requests.get(from.shard.index())
        && !wait_for_shard(node, shard.await_migratable(table, wanted.token)).await?
    {
        return Err(AdminError::Rejected {
            why: format!(
                "shard {} is still receiving the tablet or has many pending flushes; retry later",
                from.shard
            ),
        });
    }
    let change = node_group0::TabletMove {
        table,
        token: wanted.token,
        from,
        to,
        force,
    };
    let committed = node.group0.move_tablet(change, &wanted.to_string()).await;
    if let Some(transition) = committed.map_err(from_group0_error)?.pending {
        let outcome = await_transition(node, &change, transition).await;
        return outcome.map_err(|why| AdminError::Failed {
            why: format!("the tablet has not moved: {why}"),
        });
    }
    let Some(shard) = node.requests.get(to.shard.index()) else {
        unreachable!("a tablet moved to shard {}, which does not exist", to.shard)
    };
    if wait_for_shard(node, shard.await_tablet(table, wanted.token)).await? {
        return Ok(());
    }
    Err(AdminError::Timeout {
        why: format!(
            "shard {} owns the tablet but does not serve it yet, because other shards have not synced \
             their writes to it; the move may still complete",
            to.shard
        ),
    })
}

/// Waits for the end of the transition that a move has begun.
async fn await_transition(
    node: &TabletMoveContext,
    change: &node_group0::TabletMove,
    id: Uuid,
) -> Result<(), String> {
    let (mut states, mut last) = (node.published.subscribe(), None);
    loop {
        let tablet = states
            .load()
            .tablets
            .get(change.table)
            .and_then(|map| map.tablet(change.token));
        match tablet.and_then(|tablet| tablet.transition.as_deref()) {
            Some(transition) if transition.id == id => last = Some(transition.clone()),
            _ => return transition_outcome(last.as_ref(), &[change.to], tablet),
        }
        states.changed().await;
    }
}

/// Waits for a shard, but no longer than a change of the cluster may take; false if that is too short.
async fn wait_for_shard(
    node: &TabletMoveContext,
    response: impl Future<Output = Option<()>>,
) -> Result<bool, AdminError> {
    let deadline = Deadline::after(node.group0.timeouts().load().change);
    match deadline.run(response).await {
        Ok(Some(())) => Ok(true),
        Ok(None) => Err(AdminError::Stopping),
        Err(_) => Ok(false),
    }
}

/// How a transition to `new_replicas` has ended, given the last stage that was seen of it and the tablet afterwards.
pub fn transition_outcome(
    last: Option<&Transition>,
    new_replicas: &[TabletReplica],
    tablet: Option<&Tablet>,
) -> Result<(), String> {
    let hosts = |replicas: &[TabletReplica]| {
        BTreeSet::from_iter(replicas.iter().map(|replica| replica.host))
    };
    match (last, tablet) {
        (Some(last), _) if last.is_rolling_back() => Err(last.reason.to_string()),
        (Some(last), _)
            if matches!(
                last.stage,
                TabletStage::UseNew | TabletStage::Cleanup | TabletStage::EndMigration
            ) =>
        {
            Ok(())
        }
        (_, None) => Err("the table was dropped".to_owned()),
        // Its last stages passed between two looks.
        (_, Some(tablet)) if hosts(new_replicas).is_subset(&hosts(&tablet.replicas)) => Ok(()),
        (_, Some(_)) => Err("rolled back; the log of the Raft leader has the reason".to_owned()),
    }
}
