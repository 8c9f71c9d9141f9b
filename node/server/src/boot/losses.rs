//! What a start does about damaged blocks in the system tables, of which it has no copy in memory: it applies their
//! [remedies](Remedy), or names the cause and the remedy of its refusal.

use std::sync::Arc;

use node_cluster::{REPLACE_NODE, Remedy, stored_tables};
use node_env::{Env, FileErrorKind, injected_bug};
use node_local::{LocalStore, LocalStoreError, LocalTable};
use node_membership::strong_replicas::RaftLossFile;
use node_repair::system_losses::{LostTables, spaces_read_at_start};
use node_storage::{ShardStore, Storage, StorageError, SystemLosses};
use system_tables::system::{discovery, raft_snapshot_config, scylla_local};

use crate::error::{BootContext as _, BootError};

const ACTION: &str = "read the system tables";

/// The error of a start that storage has failed. The remedies of storage are those for the rows of user tables.
pub(super) fn refusal(action: &'static str, error: &StorageError) -> BootError {
    let why = if let StorageError::Engine(backend::Error::Corrupt { what }) = error {
        format!("stored data is damaged: {what}; unless you can restore that file, {REPLACE_NODE}")
    } else if error.is_damage_or_loss() {
        format!("stored data is damaged: a block held metadata or system tables; {REPLACE_NODE}")
    } else if matches!(error, StorageError::File(error) if error.kind == FileErrorKind::Device) {
        format!("{error}; if the disk stays unreadable there, {REPLACE_NODE}")
    } else {
        error.to_string()
    };
    BootError { action, why }
}

/// As [`refusal`], for the read of the system tables.
pub(super) fn unreadable(error: LocalStoreError) -> BootError {
    if let LocalStoreError::Read(error) = &error
        && error.is_damage_or_loss()
    {
        return refusal(ACTION, error);
    }
    let why = error.to_string();
    BootError {
        action: ACTION,
        why,
    }
}

fn without_copy(lost: &LostTables) -> BootError {
    let why = format!(
        "stored data is damaged: a block held rows of {}, which no other node has; {REPLACE_NODE}",
        lost.names()
    );
    BootError {
        action: ACTION,
        why,
    }
}

/// Has the damage isolated that the start would meet, and refuses a loss without a remedy. Blocks.
pub(super) fn find(storage: &Storage) -> Result<(), BootError> {
    let isolated = storage.isolate_damage(&spaces_read_at_start());
    isolated.map_err(|error| refusal(ACTION, &error))?;
    let is_final = |remedy| remedy == Remedy::RewriteOrReplace;
    let lost = LostTables::of(&storage.system_losses(), is_final);
    if !lost.is_empty() {
        return Err(without_copy(&lost));
    }
    // The previous release would take a recorded loss of Raft state as accepted, and might give up acknowledged writes.
    let is_rebuilt = |remedy| remedy == Remedy::RewriteOrRebuild;
    let lost = LostTables::of(&storage.system_losses(), is_rebuilt);
    if lost.is_empty() || storage.is_finalized() {
        return Ok(());
    }
    let why = format!(
        "stored data is damaged: a block held rows of {}, which are not rebuilt before the upgrade is finalized; {REPLACE_NODE}",
        lost.names()
    );
    Err(BootError {
        action: ACTION,
        why,
    })
}

/// Ends the losses in the tables that the start reads. What makes up for one is durable first, so a crash forgets nothing.
/// The running node gives up the losses of the other tables.
pub(super) async fn end(
    env: &Env,
    storage: &Storage,
    store: &ShardStore,
    raft_loss: &mut RaftLossFile,
) -> Result<(), BootError> {
    let losses = storage.system_losses();
    if losses.is_empty() || injected_bug!(env.bugs, LocalLossWithoutRemedy) {
        return Ok(());
    }
    let fetched = LostTables::of(&losses, |remedy| remedy == Remedy::RewriteOrFetch);
    if !fetched.is_empty() {
        request_snapshot(storage, store, &fetched).await?;
        tracing::warn!(
            table = fetched.names(),
            "a damaged block held rows of system tables; fetching them from another node, which must be up"
        );
        forget(&losses, &fetched.spaces()).await?;
    }
    let rebuilt = LostTables::of(&losses, |remedy| remedy == Remedy::RewriteOrRebuild);
    if !rebuilt.is_empty() {
        let recorded = raft_loss.create_unaccepted();
        recorded.context("record the loss of Raft state")?;
        tracing::warn!(
            "a damaged block may have held Raft state; this node's replicas of strongly consistent tablets are rebuilt"
        );
        forget(&losses, &rebuilt.spaces()).await?;
    }
    let discovered = stored_tables().filter(|(_, table)| table.id() == discovery::TABLE.id());
    forget(&losses, &Vec::from_iter(discovered.map(|(space, _)| space))).await
}

async fn forget(losses: &SystemLosses, spaces: &[cql_types::Space]) -> Result<(), BootError> {
    let failed = |error| refusal(ACTION, &error);
    losses.erase_outdated(spaces).await.map_err(failed)?;
    losses.end(spaces).await.map_err(failed)
}

/// Marks the group 0 tables as incomplete.
async fn request_snapshot(
    storage: &Storage,
    store: &ShardStore,
    lost: &LostTables,
) -> Result<(), BootError> {
    let needed = [scylla_local::TABLE.id(), raft_snapshot_config::TABLE.id()];
    let tables = stored_tables().filter(|(_, table)| needed.contains(&table.id()));
    let tables = tables.map(|(space, table)| LocalTable {
        table: Arc::clone(table.schema()),
        space,
    });
    let loaded = LocalStore::load(store.clone(), tables.collect()).await;
    let (mut store, own) = loaded.map_err(unreadable)?;
    let frame = node_group0::snapshot_request(&own, storage.largest_assigned()).context(ACTION)?;
    let frame = frame.ok_or_else(|| without_copy(lost))?;
    let admitted = store.wait_for_capacity(frame.bytes()).await;
    admitted.context(ACTION)?;
    store.write(&frame).await.context(ACTION)
}
