//! Measures how much this node stores, for the balancer.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_types::{CdcStream, TableId};
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterState, Completeness, NodeLoad, TabletMap};
use node_env::spawn::offload;
use node_env::{ColdCollect as _, Env, Published};
use node_group0::Group0Handle;
use node_storage::{SpaceRange, Storage, StorageError};
use node_streaming::FreeSpace;
use tokio::time::sleep;

use super::options::BalancerOptions;
use crate::LOGGER;

/// The size of a table is estimated from at most this many samples, spread over the ring.
const SAMPLES: usize = 4;

/// A sample goes on to the next range until it has this many partitions, or this many ranges.
const SAMPLE_PARTITIONS: u64 = 64;
const SAMPLE_RANGES_MAX: usize = 64;

/// It also ends with this many partitions, once it has all the bytes that it may read.
const SAMPLE_PARTITIONS_MIN: u64 = 8;

/// Bytes that are read for all tables together, and the bounds for one sample.
const READ_MAX: u64 = 64 << 20;
const SAMPLE_READ_MIN: u64 = 4 << 10;
const SAMPLE_READ_MAX: u64 = 256 << 10;

/// The handles that the load reports use.
pub struct LoadContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The storage of all shards.
    pub storage: Storage,
    /// The live options of balancing and streaming.
    pub balancing: Published<BalancerOptions>,
}

/// The free space that new tablets may take.
pub fn free_space(env: &Env, storage: &Storage) -> FreeSpace {
    let (files, storage) = (Arc::clone(&env.files), storage.clone());
    Arc::new(move || {
        let free_bytes = files.available_space(storage.data_directory()).ok()?;
        Some(free_bytes.saturating_sub(storage.disk().margin_bytes()))
    })
}

/// Reports at every interval, and when a stream has failed. Never ends.
pub fn run(node: LoadContext) -> LocalBoxFuture<'static, ()> {
    Box::pin(report_periodically(node))
}

async fn report_periodically(node: LoadContext) {
    let reports = node.group0.reports();
    let (mut progress, mut options) = (reports.progress.subscribe(), node.balancing.subscribe());
    // The count of ingests at the last sample: without one, no table has changed.
    let mut sampled = None;
    loop {
        let (state, storage, free_space) = (
            node.published.load(),
            node.storage.clone(),
            free_space(&node.env, &node.storage),
        );
        let last = reports.load.load();
        let measure = move || {
            let stats = storage.engine().stats();
            let table_bytes = if sampled == Some(stats.ingests) {
                last.table_bytes.clone()
            } else {
                table_bytes(&state, &storage)
            };
            let available_bytes =
                free_space().unwrap_or(last.available_bytes.max(NodeLoad::RESERVE_BYTES * 2));
            (
                stats.ingests,
                NodeLoad {
                    used_bytes: stats.disk_bytes,
                    available_bytes,
                    table_bytes,
                },
            )
        };
        if let Ok((ingests, load)) = offload(&node.env.spawn, "measure the load", measure).await {
            sampled = Some(ingests);
            reports.load.publish(load);
        }
        let (interval, failures) = (options.load().load_interval, progress.load().failed.clone());
        tokio::select! {
            biased;
            () = sleep(interval) => {}
            _ = options.changed() => {}
            () = async { while progress.changed().await.failed.keys().all(|session| failures.contains_key(session)) {} } => {}
        }
    }
}

fn table_bytes(state: &ClusterState, storage: &Storage) -> BTreeMap<TableId, u64> {
    let samples = state.user_tablets().count().max(1) * SAMPLES;
    let bytes_max = (READ_MAX / samples as u64).clamp(SAMPLE_READ_MIN, SAMPLE_READ_MAX);
    let sizes = state.user_tablets().filter_map(|(table, map)| {
        let bytes = estimate(storage, &held_ranges(state, table, map), bytes_max);
        let log = state.cdc_log(table).map_or(Ok(0), |log| estimate_log(storage, &held_ranges(state, log, map), bytes_max));
        let bytes = bytes.and_then(|bytes| Ok(bytes.saturating_add(log?)));
        let bytes = bytes.inspect_err(
            |error| tracing::warn!(target: LOGGER, %table, %error, "failed to estimate the size of a table"),
        );
        Some((table, bytes.ok().filter(|bytes| *bytes > 0)?))
    });
    sizes.cold_collect()
}

/// The tokens of the complete tablets of this node. Neighbours in one space are one range.
fn held_ranges(state: &ClusterState, table: TableId, map: &TabletMap) -> Vec<SpaceRange> {
    let is_complete = |tablet: &node_cluster::Tablet| {
        matches!(
            tablet.storage_on(state.local.host_id),
            Some((_, Completeness::Complete))
        )
    };
    let Some(spaces) = state.space_assignments(table) else {
        return Vec::new();
    };
    let mut ranges: Vec<SpaceRange> = Vec::new();
    for (first, tablet) in map.ranges().filter(|(_, tablet)| is_complete(tablet)) {
        let (_, rest) = spaces.split_at(spaces.partition_point(|one| one.last < first));
        for stored in rest.iter().take_while(|one| one.first <= tablet.last_token) {
            let range = SpaceRange {
                space: stored.space,
                first: stored.first.max(first),
                last: stored.last.min(tablet.last_token),
            };
            let precedes = |previous: &&mut SpaceRange| {
                previous.space == range.space
                    && previous.last.unsigned().checked_add(1) == Some(range.first.unsigned())
            };
            if let Some(previous) = ranges.last_mut().filter(precedes) {
                previous.last = range.last;
            } else {
                ranges.push(range);
            }
        }
    }
    ranges
}

/// As [`estimate`], for a CDC log. A sample would see only the beginning of its few partitions.
///
/// After a split, one narrow tablet has the earlier rows of up to a whole stream. So the ranges
/// count as at least that wide, or each split would raise the estimate and cause the next.
fn estimate_log(
    storage: &Storage,
    ranges: &[SpaceRange],
    bytes_max: u64,
) -> Result<u64, StorageError> {
    let sizes = ranges.iter().map(|range| storage.range_bytes(*range));
    let Some(bytes) = sizes.sum::<Option<u64>>() else {
        return estimate(storage, ranges, bytes_max);
    };
    let tokens: u128 = ranges.iter().map(width).sum();
    let tokens = tokens.max((1 << 64) / u128::from(CdcStream::COUNT));
    Ok(u64::try_from((u128::from(bytes) << 64) / tokens).unwrap_or(u64::MAX))
}

fn width(range: &SpaceRange) -> u128 {
    u128::from(range.last.unsigned() - range.first.unsigned()) + 1
}

/// The bytes that all tokens would have, at the density of some of these.
///
/// A sample does not end with its tablet. The size of a table with few partitions would then depend
/// on where its tablets end, and each split would change it enough to cause a merge, and back.
fn estimate(storage: &Storage, ranges: &[SpaceRange], bytes_max: u64) -> Result<u64, StorageError> {
    let (mut bytes, mut tokens) = (0_u64, 0_u128);
    for sample in ranges.chunks(ranges.len().div_ceil(SAMPLES).max(1)) {
        let (mut partitions, mut bytes_left) = (0_u64, bytes_max);
        for range in sample.iter().take(SAMPLE_RANGES_MAX) {
            let found = storage
                .sample_range(*range, bytes_left.max(SAMPLE_READ_MIN))?
                .estimate(range.first, range.last);
            let found_bytes = found.partitions.saturating_mul(found.partition_bytes);
            bytes = bytes.saturating_add(found_bytes);
            tokens += width(range);
            partitions = partitions.saturating_add(found.partitions);
            bytes_left = bytes_left.saturating_sub(found_bytes);
            if partitions >= SAMPLE_PARTITIONS
                || (bytes_left == 0 && partitions >= SAMPLE_PARTITIONS_MIN)
            {
                break;
            }
        }
    }
    let all = (u128::from(bytes) << 64).checked_div(tokens).unwrap_or(0);
    Ok(u64::try_from(all).unwrap_or(u64::MAX))
}
