//! Wires up the administration interface, and starts the tasks that watch the node for it.

use std::sync::Arc;

use backend::{Factory, Feature};
use node_api::AdminApi;
use node_env::{Published, TaskGroup};
use node_maintenance::{
    BackupKeys, HintAdmin, SnapshotAdmin, SnapshotContext, StorageAdmin, TaskAdmin,
};
use node_membership::admin::{Group0Admin, MembershipAdmin};
use node_membership::drain::Drainer;
use node_monitor::admin::{MonitoringAdmin, ProgressAdmin, RingAdmin};
use node_monitor::health::HealthMonitor;
use node_monitor::metrics::LocalStatus;
use node_monitor::reports::{MonitorInit, MoveProgress};
use node_monitor::tasks::TaskLog;
use node_roles::admin::RoleAdmin;
use node_snapshot::{QueuedStep, StepRouter};
use node_storage::ShardStore;
use node_views::admin::ViewAdmin;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::shared::NodeShared;
use crate::admin::NodeAdmin;
use crate::admin::config::ConfigAdmin;
use crate::error::BootError;
use crate::tasks::spawn_until_stopped;

/// What the process adds to a booted node for its administration.
pub(crate) struct AdminParts<'p> {
    pub(crate) config: ConfigAdmin,
    pub(crate) engine: &'p dyn Factory,
    /// The store of the system tables.
    pub(crate) local: &'p ShardStore,
    /// The token that a drain cancels to end the CQL connections.
    pub(crate) stops_cql: CancellationToken,
    /// One token for each shard, which is cancelled when its connections have ended.
    pub(crate) clients_closed: Vec<CancellationToken>,
    /// The channel to the thread that runs the monitor and the router of backup steps.
    pub(crate) monitor: oneshot::Sender<(MonitorInit, StepRouter)>,
}

/// Returns the node for REST and metrics, and starts the tasks that watch it for them.
pub(crate) fn start_admin(
    node: &NodeShared,
    parts: AdminParts<'_>,
    tasks: &TaskGroup,
) -> Result<Arc<dyn AdminApi>, BootError> {
    let local_status = Published::new(LocalStatus::from(parts.local));
    let reporting = LocalStatus::report(parts.local.clone(), local_status.clone());
    spawn_until_stopped(tasks, "system table status", reporting)?;
    let context = node.monitor_context();
    let health = HealthMonitor::new(Arc::clone(&context));
    spawn_until_stopped(tasks, "cluster health", health.clone().watch())?;
    let task_log = TaskLog::new(Arc::clone(&context), health.clone());
    spawn_until_stopped(tasks, "task log", task_log.clone().watch())?;
    let scanning = node.encryption_monitor().keep_scanning();
    spawn_until_stopped(tasks, "encryption status", scanning)?;
    spawn_until_stopped(tasks, "master keys", node.keys.clone().keep_checking())?;
    let rekeying = backup_keys(node).rekey_after_start();
    spawn_until_stopped(tasks, "backup keys", rekeying)?;
    let (drainer, draining) =
        Drainer::new(node.drain_context(), parts.stops_cql, parts.clients_closed);
    spawn_until_stopped(tasks, "drain", draining)?;
    let (backup_steps, router) =
        StepRouter::new(Arc::clone(node.backup_service()), node.endpoint.clone());
    let moves = MoveProgress::default();
    let admin: Arc<dyn AdminApi> = Arc::new(NodeAdmin {
        monitoring: MonitoringAdmin {
            node: Arc::clone(&context),
            drainer: drainer.clone(),
            local_status,
            health: health.clone(),
            moves: moves.clone(),
            monitor: node.monitor.clone(),
        },
        ring: RingAdmin {
            node: Arc::clone(&context),
        },
        progress: progress_admin(node, task_log.clone()),
        config: parts.config,
        storage: storage_admin(node, parts.engine, task_log.clone()),
        snapshots: snapshot_admin(node, backup_steps),
        hints: hint_admin(node),
        membership: membership_admin(node),
        group0: group0_admin(node),
        roles: role_admin(node),
        views: view_admin(node),
        tasks: task_admin(node, task_log, drainer),
    });
    let init = MonitorInit {
        node: context,
        admin: Arc::clone(&admin),
        health,
        moves,
        queues: node.monitor.open(),
    };
    let _stopping = parts.monitor.send((init, router));
    Ok(admin)
}

fn progress_admin(node: &NodeShared, task_log: TaskLog) -> ProgressAdmin {
    ProgressAdmin {
        cluster: Arc::new(node.operation_context()),
        handover: Arc::clone(&node.handover),
        streams: node.streams.clone(),
        task_log,
        plan_waits: Arc::default(),
    }
}

fn storage_admin(node: &NodeShared, engine: &dyn Factory, task_log: TaskLog) -> StorageAdmin {
    StorageAdmin {
        published: Arc::clone(&node.published),
        config: node.config.clone(),
        storage: node.storage.clone(),
        requests: node.requests.clone(),
        recall: node.recall.clone(),
        has_compaction_steps: Feature::CompactionSteps.is_supported_by(engine),
        task_log,
        encryption: node.encryption_monitor(),
        backup_keys: backup_keys(node),
    }
}

fn backup_keys(node: &NodeShared) -> BackupKeys {
    BackupKeys {
        published: Arc::clone(&node.published),
        repositories: node.repositories.clone(),
    }
}

fn snapshot_admin(node: &NodeShared, backup_steps: mpsc::Sender<QueuedStep>) -> SnapshotAdmin {
    SnapshotAdmin {
        context: SnapshotContext {
            env: node.env.clone(),
            published: Arc::clone(&node.published),
            liveness: node.liveness.clone(),
            snapshots: Arc::clone(&node.snapshots),
            backups: Arc::clone(node.backup_service()),
        },
        backup_steps,
        group0: node.group0.clone(),
    }
}

fn hint_admin(node: &NodeShared) -> HintAdmin {
    HintAdmin {
        env: node.env.clone(),
        hint_backlog: node.hint_backlog.clone(),
        coordinator: node.coordinator.clone(),
    }
}

fn membership_admin(node: &NodeShared) -> MembershipAdmin {
    MembershipAdmin {
        moves: Arc::new(node.tablet_move_context()),
        cluster: node.operation_context(),
        strong_replicas: node.strong_replica_context(),
        data_at_risk: node.data_at_risk_context(),
        clock_file: node.clock_file.clone(),
        endpoint: node.endpoint.clone(),
    }
}

fn group0_admin(node: &NodeShared) -> Group0Admin {
    Group0Admin {
        published: Arc::clone(&node.published),
        group0: node.group0.clone(),
        recovery: node.recovery.clone(),
        upgrade: node.upgrade.clone(),
    }
}

pub(super) fn role_admin(node: &NodeShared) -> RoleAdmin {
    RoleAdmin {
        agreement: node.agreement.clone(),
        env: node.env.clone(),
        published: Arc::clone(&node.published),
        group0: node.group0.clone(),
        config: node.config.clone(),
    }
}

fn view_admin(node: &NodeShared) -> ViewAdmin {
    ViewAdmin {
        published: Arc::clone(&node.published),
    }
}

fn task_admin(node: &NodeShared, task_log: TaskLog, drainer: Drainer) -> TaskAdmin {
    TaskAdmin {
        published: Arc::clone(&node.published),
        liveness: node.liveness.clone(),
        repairs: Arc::clone(&node.repairs),
        handover: Arc::clone(&node.handover),
        cluster: node.operation_context(),
        views: node.view_check_context(),
        task_log,
        drainer,
    }
}
