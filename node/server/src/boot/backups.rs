//! Wires up snapshots, and the node's part in backups and restores.

use std::rc::Rc;
use std::sync::Arc;

use node_archive::UndeliveredScan;
use node_backup_jobs::JobContext;
use node_cluster::ClusterState;
use node_config::{Authenticator, Config};
use node_coordinator::{Coordinator, serve_undelivered};
use node_env::{Env, Published, TaskGroup};
use node_maintenance::{BEFORE_MISSING_ROWS, serve_row_scans, serve_settlements};
use node_rpc::{Handlers, Reply, verb};
use node_snapshot::{
    AutoSnapshots, BackupService, BackupTasks, FailingBuild, QueuedScan, Settlement, Snapshots,
};
use node_views::ViewBuilds;
use tokio::sync::{Semaphore, mpsc};

use super::shared::NodeShared;
use crate::error::BootError;
use crate::tasks::spawn_until_stopped;

/// A node works on so many exports or imports at once, and on as many tasks of restores: one for every four shards, within
/// these bounds.
const CHUNKS_MIN: usize = 2;
const CHUNKS_MAX: usize = 8;
const IMPORT_BYTES_MAX: u64 = 32 << 20;

/// A leader has one step at a time with each node, and the others are those of former leaders.
const JOB_STEPS_MAX: usize = 8;

/// An upload reads so many parts at once: one for every two shards, within these bounds.
const PARTS_MIN: usize = 2;
const PARTS_MAX: usize = 16;

pub(super) fn retention(
    snapshots: Arc<Snapshots>,
    config: Published<Config>,
) -> Box<AutoSnapshots> {
    let ttl = move || {
        let options = &config.load().options;
        options.auto_snapshot.then_some(options.auto_snapshot_ttl.0)
    };
    Box::new(AutoSnapshots::new(snapshots, Box::new(ttl)))
}

fn failing_builds(builds: &ViewBuilds, state: &ClusterState) -> Vec<FailingBuild> {
    let named = builds.errors().into_iter().filter_map(|(view, why)| {
        let view = state.schema.table_by_id(view)?;
        Some(FailingBuild {
            keyspace: view.keyspace.to_string(),
            view: view.name.to_string(),
            why,
        })
    });
    named.collect()
}

/// What a shard needs to take part.
pub(super) struct ShardBackups {
    service: Arc<BackupService>,
    settlements: mpsc::Receiver<Settlement>,
    row_scans: mpsc::Receiver<QueuedScan>,
    env: Env,
    /// The first shard reads the hints and batchlog entries of all.
    scans: Option<mpsc::Receiver<UndeliveredScan>>,
}

/// Gives the node its service and the jobs of the schedule, and returns a part for each shard.
pub(super) fn start_service(
    node: &NodeShared,
    tasks: &TaskGroup,
) -> Result<Vec<ShardBackups>, BootError> {
    let (job_steps, steps) = mpsc::channel(JOB_STEPS_MAX);
    let (restore_steps, orders) = mpsc::channel(JOB_STEPS_MAX);
    let chunks_at_once = (node.requests.len() / 4).clamp(CHUNKS_MIN, CHUNKS_MAX);
    node.env.injections.register(BackupService::POINTS);
    node.env.injections.register(&[BEFORE_MISSING_ROWS]);
    let (settlers, queues): (_, Vec<_>) = node.requests.iter().map(|_| mpsc::channel(1)).unzip();
    let (scanners, row_scans): (_, Vec<_>) = node.requests.iter().map(|_| mpsc::channel(1)).unzip();
    let (streams, options) = (node.streams.clone(), node.balancing.clone());
    let (builds, states) = (Arc::clone(&node.view_builds), Arc::clone(&node.published));
    let checks = Arc::clone(&node.view_checks);
    let request_bytes = node.config.load().memory_split().large_requests;
    let service = Arc::new(BackupService {
        snapshots: Arc::clone(&node.snapshots),
        states: Arc::clone(&node.published),
        group0: node.group0.clone(),
        shards: node.requests.clone(),
        settlers,
        scanners,
        has_authenticator: node.config.load().options.authenticator != Authenticator::AllowAll,
        needs_encryption: node.repositories.encrypts(),
        strong: node.strong.clone(),
        down: node.liveness.down.clone(),
        throttle: Box::new(move |bytes| {
            streams.throttle(bytes, options.load().stream_bytes_per_second)
        }),
        import_bytes: (node.storage.memtable_bytes() / 16)
            .min(request_bytes / 4)
            .min(IMPORT_BYTES_MAX),
        permits: Semaphore::new(chunks_at_once),
        cuts: Arc::default(),
        failing_builds: Box::new(move || failing_builds(&builds, &states.load())),
        check_views: Box::new(move |table| {
            let _recorded = checks.require(Some(table), "rows were imported as a restore ended");
        }),
        restores: Default::default(),
        tasks: BackupTasks::new(&node.env),
        job_steps,
        restore_steps,
        counters: Default::default(),
        restore_check: Published::new(None),
        check_location: node_backup_jobs::location_checker(
            node.repositories.clone(),
            Arc::clone(&node.published),
        ),
    });
    let (scans, requested) = mpsc::channel(1);
    let mut requested = Some(requested);
    let queues = queues.into_iter().zip(row_scans);
    let shards = Vec::from_iter(queues.map(|(settlements, row_scans)| ShardBackups {
        service: Arc::clone(&service),
        settlements,
        row_scans,
        env: node.env.clone(),
        scans: requested.take(),
    }));
    let context = JobContext {
        env: node.env.clone(),
        service: Arc::clone(&service),
        repositories: node.repositories.clone(),
        endpoint: node.endpoint.clone(),
        archive: node.archive.clone(),
        scans,
        parts_at_once: (node.requests.len() / 2).clamp(PARTS_MIN, PARTS_MAX),
    };
    assert!(node.backups.set(service).is_ok(), "a node starts once");
    let restores = node_backup_jobs::run_restores(context.clone(), chunks_at_once, orders);
    spawn_until_stopped(tasks, "restores", restores)?;
    let jobs = node_backup_jobs::run(context, steps);
    spawn_until_stopped(tasks, "scheduled backups", jobs)?;
    Ok(shards)
}

impl ShardBackups {
    /// Lets the shard settle Paxos state and Raft logs and read undelivered writes, and adds the verb for steps.
    pub(super) fn start(
        self,
        coordinator: &Rc<Coordinator>,
        handlers: Handlers,
        tasks: &TaskGroup,
    ) -> Result<Handlers, BootError> {
        let service = self.service;
        // Settlements and cuts hold keys and transactions that requests wait for, so they take no turns as background jobs.
        let settling = serve_settlements(Arc::clone(&service), coordinator, self.settlements);
        spawn_until_stopped(tasks, "Paxos for backups", settling)?;
        let comparing = serve_row_scans(self.env, Rc::clone(coordinator), self.row_scans);
        spawn_until_stopped(tasks, "missing rows", coordinator.in_background(comparing))?;
        if let Some(scans) = self.scans {
            let scanning = coordinator.in_background(serve_undelivered(coordinator, scans));
            spawn_until_stopped(tasks, "undelivered writes for backups", scanning)?;
        }
        Ok(handlers.with(&verb::BACKUP, move |request| {
            let service = Arc::clone(&service);
            Reply::later(async move { Ok(service.serve(request.body).await) })
        }))
    }
}
