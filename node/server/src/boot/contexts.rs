//! Gives each service the handles that it uses, so that none of them knows [`NodeShared`].

use std::sync::Arc;

use node_local::LocalStore;
use node_maintenance::system_writes::{self, SystemWriteContext};
use node_membership::balancer::BalancerContext;
use node_membership::balancer::load::LoadContext;
use node_membership::balancer::profiles::ProfileContext;
use node_membership::clocks::ClockContext;
use node_membership::data_at_risk::DataAtRiskContext;
use node_membership::decommission::DecommissionContext;
use node_membership::drain::DrainContext;
use node_membership::operations::OperationContext;
use node_membership::strong_replicas::StrongReplicaContext;
use node_membership::tablet_moves::TabletMoveContext;
use node_monitor::{EncryptionMonitor, MonitorContext};
use node_repair::local_damage::DamageContext;
use node_repair::system_losses::SystemTableOwners;
use node_roles::rest_guard::LoginContext;
use node_roles::superuser::SuperuserContext;
use node_roles::upgrade::RoleUpgradeContext;
use node_topology::Plan;
use node_views::ViewCheckContext;
use node_views::builds::ViewBuildContext;

use super::identity::{PROGRAM, VERSIONS};
use super::shared::NodeShared;
use crate::config_reload::LiveOptions;
use crate::listener::ListenerContext;

impl NodeShared {
    pub(crate) fn view_build_context(&self) -> ViewBuildContext {
        ViewBuildContext {
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            background: self.env.background.clone(),
            view_builds: Arc::clone(&self.view_builds),
        }
    }

    pub(crate) fn view_check_context(&self) -> ViewCheckContext {
        ViewCheckContext {
            published: Arc::clone(&self.published),
            view_checks: Arc::clone(&self.view_checks),
            may_have_lost_writes: self.may_have_lost_writes,
            unsynced_file: self.unsynced_file.clone(),
        }
    }

    pub(crate) fn balancer_context(&self) -> BalancerContext {
        BalancerContext {
            env: self.env.clone(),
            published: Arc::clone(&self.published),
            liveness: self.liveness.clone(),
            group0: self.group0.clone(),
            balancing: self.balancing.clone(),
        }
    }

    pub(crate) fn load_context(&self) -> LoadContext {
        LoadContext {
            env: self.env.clone(),
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            storage: self.storage.clone(),
            balancing: self.balancing.clone(),
        }
    }

    pub(crate) fn profile_context(&self) -> ProfileContext {
        ProfileContext {
            env: self.env.clone(),
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            endpoint: self.endpoint.clone(),
            liveness: self.liveness.clone(),
            storage: self.storage.clone(),
            balancing: self.balancing.clone(),
        }
    }

    pub(crate) fn drain_context(&self) -> DrainContext {
        DrainContext {
            archive: self.archive.clone(),
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            liveness: self.liveness.clone(),
            requests: self.requests.clone(),
            storage: self.storage.clone(),
        }
    }

    pub(crate) fn clock_context(&self) -> ClockContext {
        ClockContext {
            env: self.env.clone(),
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            storage: self.storage.clone(),
            clock_file: self.clock_file.clone(),
            liveness: self.liveness.clone(),
        }
    }

    pub(crate) fn tablet_move_context(&self) -> TabletMoveContext {
        TabletMoveContext {
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            requests: self.requests.clone(),
        }
    }

    pub(crate) fn data_at_risk_context(&self) -> DataAtRiskContext {
        DataAtRiskContext {
            env: self.env.clone(),
            published: Arc::clone(&self.published),
            liveness: self.liveness.clone(),
            started: self.started,
        }
    }

    pub(crate) fn operation_context(&self) -> OperationContext {
        OperationContext {
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            liveness: self.liveness.clone(),
            requests: self.requests.clone(),
            storage: self.storage.clone(),
            recovery: self.recovery.clone(),
            balancer: self.balancer_context(),
        }
    }

    pub(crate) fn decommission_context(&self) -> DecommissionContext {
        DecommissionContext {
            archive: self.archive.clone(),
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            liveness: self.liveness.clone(),
            requests: self.requests.clone(),
            coordinator: self.coordinator.clone(),
            hint_backlog: self.hint_backlog.clone(),
            view_checks: Arc::clone(&self.view_checks),
            closes_clients: self.closes_clients.clone(),
            handover: Arc::clone(&self.handover),
        }
    }

    pub(crate) fn strong_replica_context(&self) -> StrongReplicaContext {
        StrongReplicaContext {
            env: self.env.clone(),
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            liveness: self.liveness.clone(),
            strong: self.strong.clone(),
        }
    }

    pub(crate) fn superuser_context(&self) -> SuperuserContext {
        SuperuserContext {
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            config: self.config.clone(),
            passwords: self.clients.passwords.clone(),
        }
    }

    pub(crate) fn role_upgrade_context(&self) -> RoleUpgradeContext {
        RoleUpgradeContext {
            env: self.env.clone(),
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            liveness: self.liveness.clone(),
        }
    }

    /// Call it only after the backup service has started.
    pub(crate) fn monitor_context(&self) -> Arc<MonitorContext> {
        let (options, writes) = (self.live_options(), self.system_write_context());
        Arc::new(MonitorContext {
            env: self.env.clone(),
            program: PROGRAM,
            versions: VERSIONS,
            started: self.started,
            config: self.config.clone(),
            set_options: Box::new(move |values, source| {
                options.set_options(values.iter().copied(), source)
            }),
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            write_stored: Box::new(move |mutations| system_writes::begin(&writes, mutations)),
            endpoint: self.endpoint.clone(),
            liveness: self.liveness.clone(),
            has_stalled_shard: self.has_stalled_shard.clone(),
            clients: self.clients.clone(),
            closes_clients: self.closes_clients.clone(),
            requests: self.requests.clone(),
            counters: self.counters.clone(),
            coordinator: self.coordinator.clone(),
            coordinator_counters: Arc::clone(&self.coordinator_counters),
            hint_backlog: self.hint_backlog.clone(),
            strong: self.strong.clone(),
            storage: self.storage.clone(),
            table_storage: Arc::clone(&self.table_storage),
            encryption: self.encryption_monitor(),
            snapshots: Arc::clone(&self.snapshots),
            backups: Arc::clone(self.backup_service()),
            archive: self.archive.clone(),
            streams: self.streams.clone(),
            repairs: Arc::clone(&self.repairs),
            view_builds: Arc::clone(&self.view_builds),
            view_checks: Arc::clone(&self.view_checks),
            row_expiry: Arc::clone(&self.row_expiry),
            standby_positions: self.standby_positions.clone(),
        })
    }

    pub(crate) fn encryption_monitor(&self) -> EncryptionMonitor {
        EncryptionMonitor {
            env: self.env.clone(),
            storage: self.storage.clone(),
            snapshots: Arc::clone(&self.snapshots),
            keys: self.keys.clone(),
            unencrypted: self.unencrypted.clone(),
        }
    }

    pub(crate) fn damage_context(&self) -> DamageContext {
        DamageContext {
            env: self.env.clone(),
            published: Arc::clone(&self.published),
            storage: self.storage.clone(),
            damaged_tablets: self.liveness.damaged_tablets.clone(),
        }
    }

    pub(super) fn system_table_owners(&self, store: &LocalStore) -> SystemTableOwners {
        let checks = Arc::clone(&self.view_checks);
        SystemTableOwners {
            store: store.clone(),
            strong: self.strong.clone(),
            hints: self.hint_backlog.clone(),
            check_views: Box::new(move |reason| Box::pin(checks.require(None, reason))),
        }
    }

    pub(crate) fn live_options(&self) -> LiveOptions {
        LiveOptions {
            env: self.env.clone(),
            config: self.config.clone(),
            coordinator: self.coordinator.clone(),
            balancing: self.balancing.clone(),
            group0: self.group0.clone(),
            clients: self.clients.clone(),
            storage: self.storage.clone(),
        }
    }

    pub(crate) fn system_write_context(&self) -> SystemWriteContext {
        SystemWriteContext {
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            config: self.config.clone(),
        }
    }

    pub(crate) fn listener_context(&self) -> ListenerContext {
        ListenerContext {
            env: self.env.clone(),
            config: self.config.clone(),
            counters: Arc::clone(&self.clients.counters),
        }
    }

    pub(crate) fn login_context(&self) -> LoginContext {
        LoginContext {
            published: Arc::clone(&self.published),
            group0: self.group0.clone(),
            clients: self.clients.clone(),
        }
    }

    /// What the balancer would do now; `None` before the cluster has enabled it, or while the node stops.
    pub fn plan(&self) -> impl Future<Output = Option<Plan>> + Send + use<> {
        self.balancer_context().plan()
    }
}

impl From<NodeShared> for Arc<MonitorContext> {
    fn from(node: NodeShared) -> Self {
        node.monitor_context()
    }
}
