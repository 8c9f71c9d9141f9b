//! Which backups the schedule keeps, and whether the location still has them.

use std::collections::BTreeMap;

use node_backup_format::{BackupId, Backups, Retention};
use node_cluster::backups::BackupState;
use node_env::ColdFromIter as _;
use node_repository::{Access, Error, Fault};
use node_snapshot::Id;
use system_tables::Timestamp;

use crate::context::Node;

/// When the snapshots of a backup began, and in which timeline. A backup whose root is lost goes by its ID.
pub(crate) async fn beginning(
    backups: &Backups,
    id: BackupId,
) -> Result<(Timestamp, Option<Id>), Error> {
    match backups.root(id).await {
        Ok(root) => Ok((Timestamp(root.began_at.div_euclid(1_000)), root.timeline)),
        Err(error) if matches!(error.fault, Fault::Damaged | Fault::Archived) => {
            Ok((Timestamp(id.millis()), None))
        }
        Err(error) => Err(error),
    }
}

/// The backups with which the span begins. `ids` are the oldest kept one and those before it, and an earlier one stands in for
/// the tables that the later ones lack.
pub(crate) async fn first_bases(
    backups: &Backups,
    ids: &[BackupId],
) -> Result<Vec<BackupId>, Error> {
    let (mut lacking, mut bases) = (None::<Vec<Id>>, Vec::new());
    for &id in ids.iter().rev() {
        let root = match backups.root(id).await {
            Ok(root) => root,
            Err(error) if error.fault.is_of_object() => continue,
            Err(error) => return Err(error),
        };
        let mut left = Vec::from_iter(root.missing.iter().map(|missing| missing.table));
        left.retain(|table| lacking.as_ref().is_none_or(|all| all.contains(table)));
        if lacking.as_ref() != Some(&left) {
            bases.push(id);
        }
        if left.is_empty() {
            break;
        }
        lacking = Some(left);
    }
    Ok(bases)
}

/// Brings the location's record of the kept backups up to date, and returns how many of them were deleted too early.
pub(crate) async fn update(
    node: &Node,
    backups: &Backups,
    state: &BackupState,
) -> Result<usize, Error> {
    // In this order, neither a backup nor a prune that ends meanwhile looks like a loss.
    let (stored, ids) = (Retention::load(backups).await?, backups.ids().await?);
    let lineage = state.marker.lineage;
    let Some(state) = (node.backup_state()).filter(|now| now.marker.lineage == lineage) else {
        return Ok(0);
    };
    let schedule = &state.schedule;
    let (keep_count, keep_seconds) = (schedule.keep_count, schedule.keep_seconds);
    // Another retention is another promise.
    let own = stored.as_ref().filter(|one| {
        (one.lineage, one.keep_count, one.keep_seconds) == (lineage, keep_count, keep_seconds)
    });
    let known = own.into_iter().flat_map(|own| own.backups.iter().copied());
    let mut times = BTreeMap::<BackupId, i64>::cold_from_iter(known);
    let unknown = Vec::from_iter(ids.iter().copied().filter(|id| !times.contains_key(id)));
    for id in unknown {
        match beginning(backups, id).await {
            Ok((time, _)) => times.extend([(id, time.0)]),
            Err(error) if error.fault.is_of_object() => {}
            Err(error) => return Err(error),
        }
    }
    let all = Vec::from_iter(times.values().copied().map(Timestamp));
    let good = state.last_good.as_ref();
    let oldest = good.and_then(|good| schedule.oldest_kept(&all, good.snapshot_time));
    let exists = |id: &BackupId| ids.binary_search(id).is_ok();
    // A schedule without a retention leaves pruning to the operator.
    times.retain(|id, time| {
        oldest.is_none_or(|oldest| *time >= oldest.0) && (schedule.has_retention() || exists(id))
    });
    let deleted = times.keys().filter(|id| !exists(id)).count();
    let new = Retention {
        lineage,
        keep_count,
        keep_seconds,
        backups: Vec::from_iter(times),
    };
    if stored.as_ref() != Some(&new)
        && let Err(error) = store(node, &state, &new).await
    {
        warn_of(&error);
    }
    Ok(deleted)
}

async fn store(node: &Node, state: &BackupState, retention: &Retention) -> Result<(), Error> {
    let backups = node.open_location(state, Access::Write).await?;
    retention.store(&backups).await
}

/// As [`update`], for a job. That goes on without the record, or a full location could not be pruned.
pub(crate) async fn record_kept(node: &Node, backups: &Backups, state: &BackupState) {
    if let Err(error) = Box::pin(update(node, backups, state)).await {
        warn_of(&error);
    }
}

fn warn_of(error: &Error) {
    tracing::warn!(%error, "failed to record which scheduled backups are kept");
}

/// Tells later commands that a schedule no longer uses its location.
pub(crate) async fn forget_kept(node: &Node, state: &BackupState) -> Result<(), Error> {
    let backups = node.open_location(state, Access::Write).await?;
    Retention::remove(&backups, state.marker.lineage).await
}
