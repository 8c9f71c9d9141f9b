//! Upgrades roles and service levels from version 1 of their tables.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use node_cluster::ClusterState;
use node_config::{Authenticator, Config};
use node_coordinator::Coordinator;
use node_env::{Env, InjectionPoint, Published};
use node_group0::{Group0Handle, MigrationStep};
use node_liveness::Liveness;
use system_tables::types::UpgradeState;
use tokio::time::sleep;

use crate::LOGGER;

/// How often a node looks whether it leads, and retries.
const INTERVAL: Duration = Duration::from_secs(1);

/// The injection point before each command that copies rows.
pub const BEFORE_COPY: InjectionPoint = InjectionPoint::new(
    "role_upgrade_before_copy",
    "on the leader, before each command that copies roles and service levels to version 2",
);

/// The handles that the upgrade of roles uses.
pub struct RoleUpgradeContext {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    pub liveness: Liveness,
}

/// Copies the rows whenever this node leads during the upgrade; ends once the cluster is at version 2.
pub fn run(node: RoleUpgradeContext, coordinator: Rc<Coordinator>) -> LocalBoxFuture<'static, ()> {
    Box::pin(copy_until_done(node, coordinator))
}

async fn copy_until_done(node: RoleUpgradeContext, coordinator: Rc<Coordinator>) {
    coordinator
        .await_state(|state| state.access.upgrade_state() != UpgradeState::NotUpgraded)
        .await;
    let (own, mut last_error) = (node.published.load().local.host_id, String::new());
    while node.published.load().access.upgrade_state() != UpgradeState::Done {
        if node.group0.leader() == own {
            let Err(error) = copy_next(&node, &coordinator).await else {
                continue;
            };
            if error != last_error {
                tracing::warn!(
                    target: LOGGER,
                    error,
                    "the upgrade of roles and service levels is delayed; retrying"
                );
                last_error = error;
            }
        }
        sleep(INTERVAL).await;
    }
}

async fn copy_next(node: &RoleUpgradeContext, coordinator: &Coordinator) -> Result<(), String> {
    node.env
        .injections
        .pass(BEFORE_COPY)
        .await
        .map_err(|error| error.to_string())?;
    // Nodes that have applied the newest change have the same rows: this stands for a read at ALL.
    let topology = &node.published.load().topology;
    let is_needed = |host: &_| topology.is_normal(*host) && !topology.is_excluded(*host);
    let missing = match topology
        .format_addresses(node.liveness.down.load().iter().copied().filter(is_needed))
    {
        None => {
            coordinator
                .schema_agreement()
                .wait(ClusterState::newest_change)
                .await
        }
        down => down,
    };
    if let Some(nodes) = missing {
        return Err(format!(
            "waiting for {nodes}; start or remove nodes that are down"
        ));
    }
    let copied = node.group0.migrate(
        MigrationStep::Copy,
        "copy roles and service levels to version 2",
    );
    copied.await.map(drop).map_err(|error| error.to_string())
}

/// Roles hold on all nodes, so the clients of a node without logins must not change them.
pub fn check_logins(config: &Config) -> Result<(), &'static str> {
    if config.options.authenticator == Authenticator::AllowAll {
        return Err(
            "only superusers can load and import roles, or change CIDR groups; set the option authenticator to PasswordAuthenticator",
        );
    }
    Ok(())
}
