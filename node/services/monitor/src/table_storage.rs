//! What the engine and the memtables hold of each table, and what is cached of it, measured when an operator asks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use backend::CacheLookups;
use cql_types::{HostId, Space, TableId, Token};
use futures_util::future::join_all;
use node_cluster::ClusterState;
use node_env::{Deadline, Env, Published, offload};
use node_liveness::Heartbeat;
use node_replica::ShardHandle;
use node_storage::{FirstTokens, Storage, UnflushedSize};
use parking_lot::Mutex;

use crate::estimates::{estimate, read_budget, samples};

/// Only the time that a measurement takes beyond this is throttled, so small nodes stay current.
const QUICK: Duration = Duration::from_millis(100);
/// The percentage of a thread's time that long measurements take at most.
const TIME_PERCENT: u32 = 5;

/// The most that is read of one table to count its partitions.
const TABLE_READ_MAX: u64 = 1 << 20;

/// An engine's estimate below this size says little, so the size of the rows counts instead.
const BLOCK_BYTES: u64 = 4 << 10;

/// The flushed data of one table on this node, estimated.
#[derive(Clone, Debug, Default)]
pub(crate) struct TableSize {
    pub(crate) disk_bytes: u64,
    pub(crate) partitions: u64,
    /// The mean, before compression.
    pub(crate) partition_bytes: u64,
    pub(crate) first_tokens: FirstTokens,
}

pub(crate) type TableSizes = Arc<BTreeMap<TableId, TableSize>>;
pub(crate) type UnflushedSizes = Arc<BTreeMap<TableId, UnflushedSize>>;

#[derive(Default)]
struct Measured {
    /// The counts of ingests and compactions, and the version of the cluster state.
    version: Option<[u64; 3]>,
    pause_until: Duration,
}

/// The last measured sizes of the tables. All threads share it.
#[derive(Default)]
pub struct TableStorage {
    /// Held during a measurement.
    measured: Arc<tokio::sync::Mutex<Measured>>,
    sizes: Mutex<TableSizes>,
    unflushed: Mutex<UnflushedSizes>,
    cache_lookups: Mutex<BTreeMap<TableId, CacheLookups>>,
}

impl TableStorage {
    /// The sizes of user tables. If measuring them takes longer than `timeout`, it goes on, and the last ones are returned.
    pub(crate) async fn sizes(
        self: &Arc<Self>,
        env: &Env,
        storage: &Storage,
        state: &Arc<ClusterState>,
        timeout: Duration,
    ) -> TableSizes {
        let measuring = async {
            let mut measured = Arc::clone(&self.measured).lock_owned().await;
            let (stats, began) = (storage.engine().cached_stats(), env.clock.monotonic());
            let version = Some([stats.ingests, stats.compactions, state.version]);
            if measured.version == version || began < measured.pause_until {
                return Ok(());
            }
            let (this, storage, state, clock) = (
                Arc::clone(self),
                storage.clone(),
                Arc::clone(state),
                Arc::clone(&env.clock),
            );
            let throttle = env.background.throttle(TIME_PERCENT);
            let mut watch = env.background.cpu_watch();
            let measure = move || {
                watch.resume();
                let sizes = Arc::new(measure(&state, &storage));
                *this.sizes.lock() = sizes;
                let now = clock.monotonic();
                let slow = now.saturating_sub(began + QUICK);
                *measured = Measured {
                    version,
                    pause_until: now + throttle.charge_weighted(watch.cpu_time().min(slow), slow),
                };
            };
            offload(&env.spawn, "measure tables", measure).await
        };
        let _not_in_time = Deadline::after(timeout).run(measuring).await;
        Arc::clone(&self.sizes.lock())
    }

    /// What the memtables hold of user tables. If a shard takes longer than `timeout`, the last sizes are returned.
    pub(crate) async fn unflushed(
        &self,
        shards: &[ShardHandle],
        state: &ClusterState,
        timeout: Duration,
    ) -> UnflushedSizes {
        let asking = join_all(shards.iter().map(ShardHandle::unflushed_sizes));
        if let Ok(shards) = Deadline::after(timeout).run(asking).await {
            let owners = BTreeMap::from_iter(
                state
                    .user_tablets_with_logs()
                    .flat_map(|(table, _)| spaces(state, table).map(move |space| (space, table))),
            );
            let mut tables = BTreeMap::<_, UnflushedSize>::new();
            for (space, size) in shards.iter().flatten().flatten() {
                if let Some(table) = owners.get(space) {
                    tables.entry(*table).or_default().add(size);
                }
            }
            *self.unflushed.lock() = Arc::new(tables);
        }
        Arc::clone(&self.unflushed.lock())
    }

    /// Block cache lookups since the start; `None` if the engine does not count them.
    pub(crate) fn cache_lookups(
        &self,
        storage: &Storage,
        state: &ClusterState,
    ) -> Option<BTreeMap<TableId, CacheLookups>> {
        let mut totals = self.cache_lookups.lock();
        let mut new = BTreeMap::from_iter(storage.engine().take_cache_lookups()?);
        for (table, _) in state.user_tablets_with_logs() {
            for lookups in
                spaces(state, table).filter_map(|space| new.remove(&space.0.to_be_bytes()))
            {
                let total = totals.entry(table).or_default();
                total.hits += lookups.hits;
                total.misses += lookups.misses;
            }
        }
        totals.retain(|table, _| state.schema.table_by_id(*table).is_some());
        Some(totals.clone())
    }
}

/// A space may come several times.
fn spaces(state: &ClusterState, table: TableId) -> impl Iterator<Item = Space> {
    let assignments = state.space_assignments(table).into_iter();
    assignments.flat_map(|all| all.iter().map(|one| one.space))
}

/// Blocks for the disk. A table that cannot be read is left out; its reads report the damage.
pub(crate) fn measure(state: &ClusterState, storage: &Storage) -> BTreeMap<TableId, TableSize> {
    let bytes_max = read_budget(state.user_tablets_with_logs().count()).min(TABLE_READ_MAX);
    let size = |table| {
        let samples = samples(state, storage, table, bytes_max).ok()?;
        let estimate = estimate(&samples, &(Token::MIN..=Token::MAX));
        let mut first_tokens = FirstTokens::default();
        for (_, sample) in &samples {
            first_tokens.add(&sample.first_tokens());
        }
        let stored: Option<u64> = BTreeSet::from_iter(spaces(state, table))
            .into_iter()
            .map(|space| storage.disk_bytes(space))
            .sum();
        let row_bytes = estimate.partitions.saturating_mul(estimate.partition_bytes);
        let disk_bytes = match stored {
            // Files are measured in blocks, which small tables share. An engine may count such a table as one byte.
            Some(bytes) if bytes > 0 && estimate.partitions > 0 => {
                bytes.max(row_bytes.min(BLOCK_BYTES))
            }
            Some(_) | None => row_bytes,
        };
        Some((
            table,
            TableSize {
                disk_bytes,
                partitions: estimate.partitions,
                partition_bytes: estimate.partition_bytes,
                first_tokens,
            },
        ))
    };
    state
        .user_tablets_with_logs()
        .filter_map(|(table, _)| size(table))
        .collect()
}

/// Bytes of the engine's files on this node, or on any other node that is heard.
pub fn disk_bytes_of(
    host: HostId,
    states: &Published<ClusterState>,
    storage: &Storage,
    heartbeats: &Published<BTreeMap<HostId, Heartbeat>>,
) -> Option<u64> {
    if host == states.load().local.host_id {
        return Some(storage.engine().cached_stats().disk_bytes);
    }
    heartbeats.load().get(&host)?.disk_bytes
}
