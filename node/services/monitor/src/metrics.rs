//! The status of the node: the metrics of all its parts, and the problems that `/health` lists.

mod backups;
mod disk;
mod healing;
mod maintenance;
mod process;
pub(crate) mod restore_check;
mod strong;
mod verification;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use backend::Health;
use cql_types::ShardId;
use futures_util::future::LocalBoxFuture;
use node_api::{LevelStatus, Mode, NodeStatus, ShardStatus};
use node_cluster::ClusterState;
use node_env::{Deadline, Env, Metric, Published, metrics, offload};
use node_liveness::ClockSkews;
use node_membership::clocks::readings::clock_problems;
use node_membership::data_at_risk::second_cluster;
use node_membership::node_states::{address_notice, replacement_notice};
use node_membership::operations::pending_requests;
use node_query::ANONYMOUS;
use node_storage::{DiskState, ShardStore};

use crate::context::MonitorContext;
use crate::health::{ClusterHealth, DataHealth};
use crate::upgrade;

pub(crate) use process::cpu_time;
pub use process::resident_bytes;

/// How long a status waits for the disk to say how much is free.
const DISK_TIMEOUT: Duration = Duration::from_millis(200);

/// With less free space the disk counts as full, though no write has run into it yet.
const FREE_BYTES_MIN: u64 = 1 << 20;

/// How old the status of the store of the system tables may be.
const STATUS_PERIOD: Duration = Duration::from_secs(1);

/// How the store of the system tables is doing.
pub struct LocalStatus {
    metrics: Vec<Metric>,
    /// Why writes are refused until a restart, if they are.
    failure: Option<String>,
    /// Why they are refused for now, if they are.
    refusal: Option<String>,
}

impl LocalStatus {
    /// Publishes the status of the store once a second; never ends.
    pub fn report(store: ShardStore, status: Published<Self>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                status.publish(Self::from(&store));
                tokio::time::sleep(STATUS_PERIOD).await;
            }
        })
    }
}

impl From<&ShardStore> for LocalStatus {
    fn from(store: &ShardStore) -> Self {
        let status = store.status();
        let metrics = metrics! {
            /// Writes applied to the system tables.
            Counter "messina_local_store_writes_total" = store.counters().writes.get(),
            /// Syncs of the system tables' commit log.
            Counter "messina_local_store_log_syncs_total" = store.log_counters().syncs.get(),
            /// Size of the system tables' commit log segments, in bytes.
            Gauge "messina_local_store_log_bytes" = status.log_bytes,
            /// 1 if the system tables accept writes, 0 if the node needs a restart.
            Gauge "messina_local_store_writable" = status.failure.is_none(),
        };
        Self {
            metrics,
            failure: status.failure,
            refusal: status.refusal,
        }
    }
}

/// Asks every part of the node; shards that have stopped are left out.
pub async fn node_status(
    node: &MonitorContext,
    local: &LocalStatus,
    (cluster, data): &(ClusterHealth, DataHealth),
    stalled_moves: usize,
    mode: Mode,
    uptime: Duration,
    directory: PathBuf,
) -> NodeStatus {
    let state = node.published.load();
    let engine = node.storage.engine().health();
    let mut needs_restart = matches!(engine, Health::Failed { .. }) || local.failure.is_some();
    let mut problems = Vec::from_iter(engine_problem(engine));
    let tablets = tablets_by_shard(&state);
    let mut shards = Vec::with_capacity(node.requests.len());
    for (index, (handle, requests)) in node.requests.iter().zip(&node.counters).enumerate() {
        let Some(store) = handle.stats().await else {
            continue;
        };
        let shard = store.shard;
        if let Some(refusal) = store.status.refusal {
            problems.push(format!("Shard {shard} rejects writes: {refusal}"));
        }
        if let Some(failure) = store.status.failure {
            needs_restart = true;
            problems.push(format!(
                "Shard {shard} cannot accept writes until the node is restarted: {failure}"
            ));
        }
        let tablets = metrics! {
            /// Tablet replicas of user tables owned by the shard.
            Gauge "messina_shard_tablets" = tablets.get(&shard).copied().unwrap_or(0),
        };
        let load = shard_load_metrics(node, index);
        let metrics = [tablets, requests.metrics(), load, store.metrics].concat();
        let shard = shard.0;
        shards.push(ShardStatus { shard, metrics });
    }
    problems.extend(system_table_problems(local));
    let free = free_bytes(&node.env, directory).await;
    let mut disk = disk::problem(node).await;
    if let Some((full, _)) = disk.take_if(|(_, is_full)| *is_full) {
        problems.push(full);
    } else if let Some(free @ ..FREE_BYTES_MIN) = free {
        problems.push(format!(
            "The disk of the data directory is full: {free} bytes are free"
        ));
    }
    let is_outvoted = node.env.clock.is_outvoted();
    // The problems so far keep the node from writing.
    let is_impaired = !problems.is_empty() || cluster.is_impaired() || is_outvoted;
    // With a full disk it still reads, and coordinates writes to other replicas.
    let is_transport_disabled = *node.clients.is_transport_disabled.load();
    let serves = matches!(mode, Mode::Normal | Mode::Leaving)
        && !node.closes_clients.is_cancelled()
        && !is_transport_disabled;
    let moved = address_notice(&state);
    // Other deployments may start the next node only when this one is ready, and would never get a quorum.
    let is_cut_off = cluster.is_isolated() || (moved.is_some() && state.local.join.waits);
    let ready = serves && !needs_restart && !is_cut_off && !is_outvoted;
    problems.extend(moved);
    problems.extend(disk.map(|(warning, _)| warning));
    problems.extend(notices(node, &state, cluster, data));
    let clocks = clock_metrics(node, &mut problems);
    let parts = [
        node_metrics(node, uptime, free),
        clocks,
        mode.metrics(ready),
        cluster.metrics(),
        data.metrics(),
        health_metrics(node, &problems),
        state_metrics(&state),
        topology_metrics(&state, tablets.values().sum(), stalled_moves),
        node.streams.metrics(),
        strong::metrics(node, data.strong_without_quorum()),
        node.repairs.counters.counts(),
        node.view_checks.metrics(),
        node.row_expiry.metrics(),
        node.env.background.metrics(),
        local.metrics.clone(),
        node.storage.metrics(),
        node.coordinator_counters.counts(),
        client_metrics(node),
        node.endpoint.counters().counts(),
        process::current(),
    ];
    NodeStatus {
        mode,
        is_impaired,
        is_transport_disabled,
        ready,
        problems,
        standby: data.standby(),
        metrics: parts.concat(),
        shards,
        levels: levels(node, &state),
    }
}

fn system_table_problems(local: &LocalStatus) -> Vec<String> {
    let mut problems = Vec::new();
    if let Some(failure) = &local.failure {
        problems.push(format!(
            "The system tables cannot accept writes until the node is restarted: {failure}"
        ));
    }
    if let Some(refusal) = &local.refusal {
        problems.push(format!("The system tables reject writes: {refusal}"));
    }
    problems
}

/// The polls of a shard, and the memory of its clients.
fn shard_load_metrics(node: &MonitorContext, shard: usize) -> Vec<Metric> {
    let clients = node.clients.connected.get(shard);
    let mut metrics = metrics! {
        /// The most bytes of requests in flight and unread responses that one client connection holds.
        Gauge "messina_client_memory_largest_bytes" = clients.map(|clients| clients.largest_memory()),
    };
    if let Some(stats) = node.clients.stats.get(shard) {
        metrics.extend(stats.polls.metrics());
    }
    metrics
}

fn client_metrics(node: &MonitorContext) -> Vec<Metric> {
    let providers = node.clients.providers.load();
    let mut metrics = node.clients.counters.counts();
    metrics.extend(providers.iter().flat_map(|provider| provider.metrics()));
    metrics.extend(node.clients.guardrail_counters.counts());
    metrics
}

/// The problems of the cluster and its data, and what an operator has to look after.
fn notices(
    node: &MonitorContext,
    state: &ClusterState,
    cluster: &ClusterHealth,
    data: &DataHealth,
) -> Vec<String> {
    let mut problems = cluster.problems();
    problems.extend(second_cluster(&node.endpoint, state));
    problems.extend(replacement_notice(state));
    problems.extend(data.problems());
    problems.extend(healing::notices(node));
    problems.extend(strong::problems(node, state, data.strong_without_quorum()));
    problems.extend(node.view_checks.problems(&state.schema));
    problems.extend(node_repair::system_losses::problems(state, &node.storage));
    problems.extend(maintenance::notices(node));
    problems.extend(backups::notices(node));
    problems.extend(restore_check::notices(node));
    problems.extend(node.archive.problem());
    problems.extend(verification::problem(node));
    problems
}

fn node_metrics(node: &MonitorContext, uptime: Duration, free: Option<u64>) -> Vec<Metric> {
    metrics! {
        /// Seconds since the process started.
        Gauge "messina_uptime_seconds" = uptime.as_secs_f64(),
        /// Free space on the disk of the data directory, in bytes.
        Gauge "messina_disk_free_bytes" = free,
        /// Queues with pending hints; there is one per shard and target node.
        Gauge "messina_hint_queues" = node.hint_backlog.queues(),
        /// Prepared statements in the cache.
        Gauge "messina_prepared_statements" = node.clients.statements.len(),
        /// 1 while this node holds an upgrade that is not finalized; see the option `hold_upgrade`.
        Gauge "messina_upgrade_held" = upgrade::is_held(node),
    }
}

fn health_metrics(node: &MonitorContext, problems: &[String]) -> Vec<Metric> {
    let own = metrics! {
        /// Problems that `/health` lists.
        Gauge "messina_health_problems" = problems.len(),
        /// 1 while `/health` says that a disk is almost full.
        Gauge "messina_disk_almost_full" = node.storage.disk().state() == DiskState::Low,
    };
    let encryption = node.encryption.encryption_metrics();
    [
        own,
        healing::metrics(node),
        encryption,
        node.archive.metrics(),
        backups::metrics(node),
        restore_check::metrics(node),
        node.backups.counters.counts(),
    ]
    .concat()
}

/// The metrics of the clock; adds what is wrong with it to the problems.
fn clock_metrics(node: &MonitorContext, problems: &mut Vec<String>) -> Vec<Metric> {
    let jump = node.env.clock.jump() / 1_000_000;
    if jump != 0 {
        problems.push(format!(
            "The wall clock has jumped by {jump} s, and the node has not accepted the new time yet: \
             correct the clock, or confirm it with POST /messina/clock"
        ));
    }
    let skews = ClockSkews::clone(&node.liveness.clock_skews.load()).unwrap_or_default();
    problems.extend(clock_problems(&node.env.clock, &skews));
    let skew = skews.values().map(|skew| skew.unsigned_abs()).max();
    metrics! {
        /// Absolute size of a wall clock jump that the node has not accepted yet; otherwise 0.
        Gauge "messina_clock_jump_seconds" = jump.unsigned_abs(),
        /// Largest absolute clock skew between this node and a reachable peer.
        Gauge "messina_clock_skew_seconds" = Duration::from_micros(skew.unwrap_or(0)).as_secs_f64(),
        /// 1 while the node coordinates no requests because its clock is out of sync with the cluster.
        Gauge "messina_clock_outvoted" = node.env.clock.is_outvoted(),
    }
}

fn levels(node: &MonitorContext, state: &ClusterState) -> Vec<LevelStatus> {
    let mut counts = BTreeMap::<_, u64>::new();
    for client in node
        .clients
        .connected
        .iter()
        .flat_map(|clients| clients.iter())
    {
        *counts
            .entry((
                client.role.clone(),
                client.direct_roles.clone(),
                client.is_control,
            ))
            .or_default() += 1;
    }
    let mut by_level = BTreeMap::<_, BTreeMap<_, u64>>::new();
    for ((role, direct_roles, is_control), count) in counts {
        let level = state
            .access
            .level_of(&direct_roles, is_control)
            .shares_level
            .name
            .clone();
        *by_level
            .entry(level)
            .or_default()
            .entry(role.as_deref().unwrap_or(ANONYMOUS).to_owned())
            .or_default() += count;
    }
    state
        .access
        .levels()
        .map(|level| {
            let connections = by_level.remove(&level.name).unwrap_or_default();
            let now = metrics! {
                /// Shares of the service level: its weight relative to other levels.
                Gauge "messina_service_level_shares" = f64::from(level.shares),
                /// Client connections in the service level.
                Gauge "messina_service_level_connections" = connections.values().sum::<u64>(),
            };
            let share = node.clients.share(&state.access, &level.name);
            let busy = metrics! {
                /// Shard time spent on the service level's requests, in seconds.
                Counter "messina_service_level_busy_seconds_total" = Duration::from_micros(share.counters.micros.get()).as_secs_f64(),
            };
            LevelStatus {
                name: level.name.to_string(),
                connections,
                metrics: [now, share.counters.counts(), busy].concat(),
            }
        })
        .collect()
}

/// Metrics of the schema.
fn state_metrics(state: &ClusterState) -> Vec<Metric> {
    metrics! {
        /// Keyspaces, including system keyspaces.
        Gauge "messina_keyspaces" = state.schema.keyspaces().len(),
        /// Tables, including system tables.
        Gauge "messina_tables" = state.schema.tables().len(),
        /// Schema version changes.
        Counter "messina_schema_version_changes_total" = state.version,
        /// Schema version changes.
        Counter "scylla_database_schema_changed" = state.version,
    }
}

fn topology_metrics(state: &ClusterState, stored: usize, stalled_moves: usize) -> Vec<Metric> {
    metrics! {
        /// Tablet replicas of user tables on this node, including those that are arriving.
        Gauge "messina_tablets" = stored,
        /// Tablets of the cluster that are changing their replicas.
        Gauge "messina_tablets_in_transition" = state.tablets.transition_count(),
        /// Tablet transitions that have made no progress for 20 s; a stalled stream is counted by its receiver.
        Gauge "messina_tablet_moves_stalled" = stalled_moves,
        /// Topology requests of the cluster that are not done, such as a decommission or a change of replication.
        Gauge "messina_topology_requests_pending" = pending_requests(state),
    }
}

fn engine_problem(health: Health) -> Option<String> {
    match health {
        Health::Ok => None,
        Health::ReadOnly { reason } => Some(format!(
            "The storage engine cannot write and is retrying; reads still work: {reason}"
        )),
        Health::Failed { reason } => Some(format!(
            "The storage engine has failed; restart the node: {reason}"
        )),
    }
}

/// How many tablets of user tables each shard of this node owns.
fn tablets_by_shard(state: &ClusterState) -> BTreeMap<ShardId, usize> {
    let (local, mut counts) = (&state.local, BTreeMap::new());
    for (shard, count) in state.tablets.counts_on(local.host_id) {
        *counts.entry(ShardId(shard.0 % local.shards)).or_default() += count;
    }
    // A transition names a node in some stages in which that does not store the tablet.
    for (_, _, tablet, _) in state.tablets.transitions_on(local.host_id) {
        let mut replicas = tablet.all_replicas();
        let own = replicas.find(|replica| replica.host == local.host_id);
        if let Some(own) = own.filter(|_| tablet.storage_on(local.host_id).is_none()) {
            *counts.entry(own.shard_of(local.shards)).or_default() -= 1;
        }
    }
    counts
}

/// A disk that hangs does not answer, and the caller wants to know the rest.
async fn free_bytes(env: &Env, directory: PathBuf) -> Option<u64> {
    let files = Arc::clone(&env.files);
    let query = offload(&env.spawn, "query free disk space", move || {
        files.available_space(&directory)
    });
    Deadline::after(DISK_TIMEOUT)
        .run(query)
        .await
        .ok()?
        .ok()?
        .ok()
}
