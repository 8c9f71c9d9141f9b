//! A tablet goes to another shard because an operator says so.
//!
//! ```text
//! the shard that has it could let it go ─► the move is committed ─► the other shard serves it
//! ```
//!
//! A caller that moves many tablets waits for flushes, before a move, so that clients need not wait for them during it.

use node_api::{AdminError, TabletMove};
use node_cluster::TabletReplica;
use node_env::Deadline;
use node_group0::Group0Error;

use crate::boot::NodeShared;

/// Gives a tablet to another shard, and waits until that serves it.
///
/// # Errors
/// [`AdminError::Rejected`]: nothing has changed, and nothing will. [`AdminError::Timeout`]: the tablet is on its way.
///
/// # Cancel safety
/// The tablet may move all the same.
pub async fn move_tablet(node: &NodeShared, wanted: &TabletMove) -> Result<(), AdminError> {
    let state = node.published.load();
    let table = state.schema.table(&wanted.keyspace, &wanted.table);
    let table = table.map(|table| table.id);
    let table = table.ok_or_else(|| AdminError::UnknownTable {
        keyspace: wanted.keyspace.clone(),
        table: wanted.table.clone(),
    })?;
    let is_local = wanted.from.0 == state.local.host_id;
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
        force: false,
    };
    let committed = node.group0.move_tablet(change, &wanted.to_string()).await;
    committed.map_err(from_group0_error)?;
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

/// Waits for a shard, but no longer than a change of the cluster may take; false if that is too short.
async fn wait_for_shard(
    node: &NodeShared,
    response: impl Future<Output = Option<()>>,
) -> Result<bool, AdminError> {
    let deadline = Deadline::after(node.group0.timeouts().load().change);
    match deadline.run(response).await {
        Ok(Some(())) => Ok(true),
        Ok(None) => Err(AdminError::Stopping),
        Err(_) => Ok(false),
    }
}

pub(crate) fn from_group0_error(error: Group0Error) -> AdminError {
    let why = error.to_string();
    match error {
        Group0Error::InvalidMove(_) | Group0Error::InvalidOperation(_) => {
            AdminError::Rejected { why }
        }
        Group0Error::Stopping => AdminError::Stopping,
        Group0Error::Schema(_)
        | Group0Error::Unauthorized(_)
        | Group0Error::TooLarge { .. }
        | Group0Error::Rejected(_)
        | Group0Error::QueueTimeout { .. }
        | Group0Error::Timeout { .. }
        | Group0Error::Internal(_)
        | Group0Error::OutcomeUnknown(_) => AdminError::Failed { why },
    }
}
