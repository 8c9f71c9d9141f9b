//! Takes the directories into use and reads the system tables.

use std::sync::Arc;

use backend::Factory;
use node_cluster::{
    SystemTableCache, missing_option_defaults, stored_tables, system_keyspace_rows,
};
use node_env::{Env, TaskGroup};
use node_local::{LocalStore, LocalTable};
use node_membership::clocks::ClockFile;
use node_membership::strong_replicas::RaftLossFile;
use node_snapshot::Snapshots;
use node_storage::{Storage, StorageOptions};

use super::losses::{self, refusal};
use crate::error::{BootContext, BootError};
use crate::tasks::spawn_until_stopped;

/// A node's opened storage and tables, before it agrees with other nodes.
pub(super) struct Opened {
    pub(super) storage: Storage,
    pub(super) snapshots: Arc<Snapshots>,
    /// The system tables.
    pub(super) store: LocalStore,
    /// Their content, and the definitions of all system tables.
    pub(super) system_cache: SystemTableCache,
    pub(super) clock_file: ClockFile,
    pub(super) raft_loss: RaftLossFile,
}

pub(super) async fn open(
    env: &Env,
    options: &StorageOptions,
    factory: &dyn Factory,
    engines: Arc<[Box<dyn Factory>]>,
    tasks: &TaskGroup,
) -> Result<Opened, BootError> {
    env.clock.expect_peers();
    let storage = Storage::open(env, options.clone(), factory)
        .map_err(|error| refusal("open the data directory", &error))?;
    losses::find(&storage)?;
    let mut raft_loss =
        RaftLossFile::open(env, options).context("record the loss of a commit log")?;
    let (local_store, report) = storage
        .open_local()
        .await
        .map_err(|error| refusal("open the system table store", &error))?;
    tracing::debug!(?report, "replayed the commit log of the system tables");
    spawn_until_stopped(tasks, "system table store", Box::pin(local_store.run()))?;
    losses::end(env, &storage, &local_store, &mut raft_loss).await?;
    let tables = stored_tables().map(|(space, table)| LocalTable {
        table: Arc::clone(table.schema()),
        space,
    });
    let (store, system_cache) = LocalStore::load(local_store, tables.collect())
        .await
        .map_err(losses::unreadable)?;
    let clock_file = ClockFile::open(env, &options.directory);
    if let Some(assigned) = storage.largest_assigned() {
        if node_group0::group_id(&system_cache)
            .context("read the group 0 ID")?
            .is_some()
        {
            clock_file.resume(assigned);
        } else {
            // It has served nobody, and may have been refused for a clock that is right by now.
            env.clock.raise_above(assigned);
        }
    }
    let system_cache = system_cache
        .with(&system_keyspace_rows().context("build the schema of the system tables")?);
    let now = env.clock.write_time();
    // The snapshot has the defaults of its sender, and the rows that are left here may lack cells.
    let later = if node_group0::awaits_snapshot(&system_cache).context("read the group 0 ID")? {
        Vec::new()
    } else {
        missing_option_defaults(&system_cache, now).context("read the table schemas")?
    };
    let system_cache = system_cache.with(&later);
    Ok(Opened {
        snapshots: Snapshots::open(env, &storage, factory.name(), engines)
            .context("read the snapshots")?,
        storage,
        store,
        system_cache,
        clock_file,
        raft_loss,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each version describes the system tables in its own words, and nodes compare this digest during an upgrade.
    #[test]
    fn descriptions_of_system_tables_are_not_in_the_group0_digest() {
        let empty = SystemTableCache::default();
        let described = empty.clone().with(&system_keyspace_rows().unwrap());
        assert_ne!(described.digest(), empty.digest());
        assert_eq!(described.group0_part().digest(), empty.digest());
    }
}
