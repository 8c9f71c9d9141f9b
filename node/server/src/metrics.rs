//! How the node is doing: what its parts say, and what only the server knows.

mod process;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use backend::Health;
use cql_types::ShardId;
use node_api::{LevelStatus, Mode, NodeStatus, ShardStatus};
use node_cluster::ClusterState;
use node_env::{Deadline, Env, Metric, metrics, offload};
use node_query::ANONYMOUS;
use node_storage::ShardStore;
use system_tables::catalog;

use crate::boot::{ClockSkews, NodeShared, clock_troubles};
use crate::health::ClusterHealth;
use process::process_metrics;

pub(crate) use process::resident_bytes;

/// How long a status waits for the disk to say how much is free.
const DISK_PATIENCE: Duration = Duration::from_millis(200);

/// With less free space the disk counts as full, though no write has run into it yet.
const FREE_BYTES_MIN: u64 = 1 << 20;

/// How the store of the node's own tables is doing.
pub(crate) struct LocalStatus {
    metrics: Vec<Metric>,
    /// Why writes are refused until a restart, if they are.
    failure: Option<String>,
    /// Why they are refused for now, if they are.
    refusal: Option<String>,
}

impl From<&ShardStore> for LocalStatus {
    fn from(store: &ShardStore) -> Self {
        let status = store.status();
        let metrics = metrics! {
            /// Batches written to the node's own and the agreed tables.
            Counter "messina_local_store_writes_total" = store.counters().writes.get(),
            /// Syncs of the log of those tables.
            Counter "messina_local_store_log_syncs_total" = store.log_counters().syncs.get(),
            /// Bytes of segments of that log.
            Gauge "messina_local_store_log_bytes" = status.log_bytes,
            /// 1 if those tables take writes, 0 if the node needs a restart.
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
pub(crate) async fn node_status(
    node: &NodeShared,
    local: &LocalStatus,
    cluster: &ClusterHealth,
    mode: Mode,
    uptime: Duration,
    directory: PathBuf,
) -> NodeStatus {
    let state = node.published.load();
    let engine = node.storage.engine().health();
    let mut needs_restart = matches!(engine, Health::Failed { .. }) || local.failure.is_some();
    let mut problems = Vec::from_iter(engine_trouble(engine));
    let mut shards = Vec::with_capacity(node.requests.len());
    for (handle, requests) in node.requests.iter().zip(&node.counters) {
        let Some(store) = handle.sizes().await else {
            continue;
        };
        let shard = store.shard;
        if let Some(refusal) = store.status.refusal {
            problems.push(format!("Shard {shard} refuses writes: {refusal}"));
        }
        if let Some(failure) = store.status.failure {
            needs_restart = true;
            problems.push(format!(
                "Shard {shard} takes no writes until a restart: {failure}"
            ));
        }
        let tablets = metrics! {
            /// Tablets of user tables that the shard owns.
            Gauge "messina_shard_tablets" = tablets(&state, shard),
        };
        let metrics = [tablets, requests.metrics(), store.metrics].concat();
        shards.push(ShardStatus {
            shard: shard.0,
            metrics,
        });
    }
    if let Some(failure) = &local.failure {
        problems.push(format!(
            "The node's own tables take no writes until a restart: {failure}"
        ));
    }
    if let Some(refusal) = &local.refusal {
        problems.push(format!("The node's own tables refuse writes: {refusal}"));
    }
    let free = free_bytes(&node.env, directory).await;
    if let Some(free @ ..FREE_BYTES_MIN) = free {
        problems.push(format!(
            "The disk of the data directory is full: {free} bytes are free"
        ));
    }
    let is_outvoted = node.env.clock.is_outvoted();
    // The troubles so far keep the node from writing.
    let is_impaired = !problems.is_empty() || cluster.is_impaired() || is_outvoted;
    // With a full disk it still reads, and coordinates writes to other replicas.
    let ready = mode == Mode::Normal && !needs_restart && !cluster.is_isolated() && !is_outvoted;
    problems.extend(cluster.troubles());
    let clocks = clock_metrics(node, &mut problems);
    let now = metrics! {
        /// Seconds since the process started.
        Gauge "messina_uptime_seconds" = uptime.as_secs_f64(),
        /// Bytes that can still be written to the disk of the data directory.
        Gauge "messina_disk_free_bytes" = free,
        /// Pairs of a shard and another node for which hints wait.
        Gauge "messina_hint_queues" = node.hint_backlog.queues(),
        /// Prepared statements in the cache.
        Gauge "messina_prepared_statements" = node.clients.statements.len(),
    };
    let parts = [
        now,
        clocks,
        mode.metrics(ready),
        cluster.metrics(),
        state_metrics(&state),
        local.metrics.clone(),
        node.storage.metrics(),
        node.coordinator_counters.counts(),
        node.clients.counters.counts(),
        node.clients.guardrail_counters.counts(),
        node.endpoint.counters().counts(),
        process_metrics(|path| std::fs::read_to_string(path).ok()),
    ];
    NodeStatus {
        mode,
        is_impaired,
        ready,
        problems,
        metrics: parts.concat(),
        shards,
        levels: levels(node, &state),
    }
}

/// The metrics of the clock; adds what is wrong with it to the troubles.
fn clock_metrics(node: &NodeShared, problems: &mut Vec<String>) -> Vec<Metric> {
    let jump = node.env.clock.jump() / 1_000_000;
    if jump != 0 {
        problems.push(format!(
            "The wall clock has jumped by {jump} s, and the node does not follow it yet: correct it, or confirm it with \
             POST /messina/clock"
        ));
    }
    let skews = ClockSkews::clone(&node.clock_skews.load()).unwrap_or_default();
    problems.extend(clock_troubles(&node.env.clock, &skews));
    let skew = skews.values().map(|skew| skew.unsigned_abs()).max();
    metrics! {
        /// By how much the wall clock has jumped, either way; 0 while the node follows it.
        Gauge "messina_clock_jump_seconds" = jump.unsigned_abs(),
        /// The largest difference between the clock of this node and that of another that answers, either way.
        Gauge "messina_clock_skew_seconds" = Duration::from_micros(skew.unwrap_or(0)).as_secs_f64(),
        /// 1 while the node coordinates no requests because its clock is far from those of the others.
        Gauge "messina_clock_outvoted" = node.env.clock.is_outvoted(),
    }
}

fn levels(node: &NodeShared, state: &ClusterState) -> Vec<LevelStatus> {
    let mut counts = BTreeMap::<_, u64>::new();
    for client in node
        .clients
        .connected
        .iter()
        .flat_map(|clients| clients.iter())
    {
        *counts
            .entry((client.role.clone(), client.is_control))
            .or_default() += 1;
    }
    let mut by_level = BTreeMap::<_, BTreeMap<_, u64>>::new();
    for ((role, is_control), count) in counts {
        let level = state
            .access
            .level_of(role.as_deref(), is_control)
            .of_shares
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
                /// Its weight against other levels.
                Gauge "messina_service_level_shares" = f64::from(level.shares),
                /// Connections that it serves.
                Gauge "messina_service_level_connections" = connections.values().sum::<u64>(),
            };
            let share = node.clients.share(&state.access, &level.name);
            let busy = metrics! {
                /// Time of shards that its requests took, in seconds.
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

/// What is agreed on.
fn state_metrics(state: &ClusterState) -> Vec<Metric> {
    metrics! {
        /// Keyspaces, the node's own included.
        Gauge "messina_keyspaces" = state.schema.keyspaces().len(),
        /// Tables, the node's own included.
        Gauge "messina_tables" = state.schema.tables().len(),
        /// Times that the schema got another version.
        Counter "messina_schema_version_changes_total" = state.version,
        /// Times that the schema got another version.
        Counter "scylla_database_schema_changed" = state.version,
    }
}

fn engine_trouble(health: Health) -> Option<String> {
    match health {
        Health::Ok => None,
        Health::ReadOnly { reason } => Some(format!(
            "The engine cannot write, reads go on, and it tries again: {reason}"
        )),
        Health::Failed { reason } => {
            Some(format!("The engine has failed, restart the node: {reason}"))
        }
    }
}

/// How many tablets of user tables a shard of this node owns.
fn tablets(state: &ClusterState, shard: ShardId) -> usize {
    let tables = state.tablets.iter();
    let of_users = tables.filter(|(table, _)| catalog::find(*table).is_none());
    of_users
        .flat_map(|(_, map)| map.tablets())
        .filter(|tablet| tablet.shard_on(state.local.host_id, state.local.shards) == Some(shard))
        .count()
}

/// A disk that hangs does not answer, and the caller wants to know the rest.
async fn free_bytes(env: &Env, directory: PathBuf) -> Option<u64> {
    let files = Arc::clone(&env.files);
    let asked = offload(&env.spawn, "ask for free space", move || {
        files.available_space(&directory)
    });
    Deadline::after(DISK_PATIENCE)
        .run(asked)
        .await
        .ok()?
        .ok()?
        .ok()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;
    use std::path::Path;

    use backend_memory::MemoryFactory;
    use goldenfile::Mint;
    use node_api::{endpoints_markdown, metrics_markdown};
    use node_config::{Config, MIN_MEMORY, Machine};
    use node_env::SimMachine;
    use node_env::simulation::run;
    use node_env::spawn::SimSpawnOptions;
    use node_rpc::TcpNetwork;

    use super::*;
    use crate::boot::{Shard, Wire, boot};
    use crate::health::HealthMonitor;
    use crate::options::node_options;

    /// The status of a node that has just started.
    async fn first_status() -> NodeStatus {
        status_after(|_| {}).await
    }

    async fn status_after(mishap: impl FnOnce(&SimMachine)) -> NodeStatus {
        let mut sim = SimMachine::new(1, SimSpawnOptions::default());
        let env = sim.boot();
        let machine = Machine {
            processors: 2,
            memory: MIN_MEMORY,
        };
        let config = Config::with(machine, |_| {}).unwrap();
        let options = node_options(&config);
        let wire = Wire {
            network: Arc::new(TcpNetwork {
                from: options.identity.listen_address,
            }),
            listener: None,
        };
        let factory = MemoryFactory::default();
        let (control, seeds) = boot(env, options, &factory, wire).await.unwrap();
        let shards = seeds.into_iter().map(|seed| seed.start().unwrap());
        let _shards: Vec<Shard> = shards.collect();
        mishap(&sim);
        let local = LocalStatus::from(control.running.store().store());
        let (uptime, directory) = (Duration::from_secs(1), config.data_directory());
        let cluster = HealthMonitor::new(control.shared.clone()).now();
        node_status(
            &control.shared,
            &local,
            &cluster,
            Mode::Normal,
            uptime,
            directory,
        )
        .await
    }

    /// Puts a table between its marks.
    fn with_table(page: &str, name: &str, table: &str) -> String {
        let (begin, end) = (
            format!("<!-- {name} -->\n"),
            format!("<!-- end of {name} -->\n"),
        );
        let (before, rest) = page.split_once(&begin).unwrap();
        let (_, after) = rest.split_once(&end).unwrap();
        format!("{before}{begin}\n{table}\n{end}{after}")
    }

    #[test]
    fn the_page_on_operations_lists_all_endpoints_and_metrics() {
        let status = run(first_status());
        assert_eq!(status.problems, [""; 0]);
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
        let page = std::fs::read_to_string(docs.join("operations/running.md")).unwrap();
        let page = with_table(&page, "endpoints", &endpoints_markdown());
        let page = with_table(&page, "metrics", &metrics_markdown(&status));
        let mut golden = Mint::new(docs);
        let mut file = golden.new_goldenfile("operations/running.md").unwrap();
        file.write_all(page.as_bytes()).unwrap();
    }

    #[test]
    fn a_node_with_a_full_disk_is_unhealthy_and_stays_in_service() {
        let status = run(status_after(|machine| {
            machine.files.set_quota(Some(machine.files.used()))
        }));
        assert!(
            status.problems.concat().contains("is full"),
            "{:?}",
            status.problems
        );
        assert!(status.is_impaired && status.ready);
    }

    #[test]
    fn no_two_metrics_have_the_same_name() {
        let status = run(first_status());
        let shard = status.shards.first().unwrap();
        let metrics = status.metrics.iter().chain(&shard.metrics);
        let mut names: Vec<&str> = metrics.map(|metric| metric.name).collect();
        names.sort_unstable();
        let twice = names.windows(2).find(|pair| pair[0] == pair[1]);
        assert_eq!(twice, None);
    }
}
