//! What a node does about damaged blocks without other replicas: it has them isolated, names their
//! tables, and forgets the losses of data that is gone anyway. `system_losses` ends those of the system
//! tables, and `damage` restores the others.

use std::sync::Arc;
use std::time::Duration;

use cql_types::Space;
use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterState;
use node_env::{ColdSort as _, Env, Published, offload};
use node_liveness::DamagedTablets;
use node_storage::{SpaceRange, Storage, StorageError};

use crate::losses::damaged_tablets;
use crate::system_losses::SystemTableOwners;

/// Operators set the level of these lines with the logger `messina`.
const LOGGER: &str = "messina::damage";

const PERIOD: Duration = Duration::from_secs(1);

/// Tables that a message names.
const NAMED_MAX: usize = 10;

/// The handles that the handling of damaged blocks uses.
pub struct DamageContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The storage of all shards.
    pub storage: Storage,
    /// Where the heartbeats and the health check find the tablets that have lost rows.
    pub damaged_tablets: Published<DamagedTablets>,
}

/// Has new damage isolated, publishes the damaged tablets, ends the losses of metadata, system tables and dropped data, and
/// forgets the repair marks of lost ranges; never ends.
pub fn run(node: DamageContext, owners: SystemTableOwners) -> LocalBoxFuture<'static, ()> {
    Box::pin(release_periodically(node, owners))
}

async fn release_periodically(node: DamageContext, owners: SystemTableOwners) {
    let mut last_error = None;
    loop {
        tokio::time::sleep(PERIOD).await;
        // Asking also starts the compaction that isolates new damage.
        let losses = node.storage.for_repair().lost_ranges();
        let damaged = damaged_tablets(&node.published.load(), &losses);
        if *node.damaged_tablets.load() != damaged {
            node.damaged_tablets.publish(damaged);
        }
        if losses.is_empty() {
            continue;
        }
        let released = release(&node).await.map_err(|error| error.to_string());
        let remedied = owners.end_losses(&node.env, &node.published, &node.storage);
        let error = remedied.await.and(released).err();
        if let Some(error) = error.as_ref().filter(|_| error != last_error) {
            tracing::warn!(
                target: LOGGER,
                error,
                "failed to end a loss of metadata, system tables or dropped data; retrying"
            );
        }
        last_error = error;
    }
}

async fn release(node: &DamageContext) -> Result<(), StorageError> {
    let (states, storage) = (node.published.clone(), node.storage.for_repair());
    let release = move || {
        if let Some(spaces) = states.load().allocated_spaces() {
            let range = |(space, first, last)| SpaceRange { space, first, last };
            storage.release_unused(&Vec::from_iter(spaces.into_iter().map(range)))?;
        }
        storage.release_dead()
    };
    let released = offload(&node.env.spawn, "release unused lost keys", release).await?;
    // An operator may end a loss without its rows, and the next repair must then look for them.
    let storage = node.storage.for_repair();
    let saved = storage.save_marks().await;
    // No other failure may keep the metadata lost, because the next start needs it.
    storage.restore_metadata().await.and(released).and(saved)
}

/// The tables that have lost keys, such as "k.a, k.b"; `None` if those are only in snapshots or system tables.
pub fn lost_tables(states: &Published<ClusterState>, storage: &Storage) -> Option<String> {
    let (state, lost) = (states.load(), storage.for_repair().lost_ranges());
    lost.first()?;
    let has_lost = |space: Space| {
        let whole = SpaceRange::whole(space);
        let is_within = |range| lost.iter().any(|lost| lost.within(range).is_some());
        is_within(whole) || is_within(whole.companion())
    };
    let tables = state.user_tablets_with_logs().filter_map(|(id, _)| {
        let spaces = state.space_assignments(id)?;
        let table = state.schema.table_by_id(id)?;
        let is_affected = spaces.iter().any(|one| has_lost(one.space));
        is_affected.then(|| format!("{}.{}", table.keyspace, table.name))
    });
    let mut names = Vec::from_iter(tables);
    names.cold_sort();
    let more = names.len().saturating_sub(NAMED_MAX);
    names.truncate(NAMED_MAX);
    names.extend((more > 0).then(|| format!("and {more} more")));
    (!names.is_empty()).then(|| names.join(", "))
}

/// Whether the lost keys include Paxos state of a user table.
pub fn has_lost_paxos_state(states: &Published<ClusterState>, storage: &Storage) -> bool {
    let (state, lost) = (states.load(), storage.for_repair().lost_ranges());
    let has_lost = |space: Space| {
        let companion = SpaceRange::whole(space).companion();
        lost.iter().any(|lost| lost.within(companion).is_some())
    };
    state.user_tablets().any(|(id, _)| {
        let spaces = state.space_assignments(id);
        spaces.is_some_and(|spaces| spaces.iter().any(|one| has_lost(one.space)))
    })
}
