//! Carries out an operator's requests to upgrade and import roles, and to change CIDR groups.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use node_api::{AdminError, ImportedRoles, RoleApi, RoleImport};
use node_auth::{CidrGroup, CidrGroupChange};
use node_cluster::ClusterState;
use node_config::Config;
use node_env::{Env, Published, offload};
use node_group0::{Group0Error, Group0Handle, MigrationStep, preview_import};

use crate::LOGGER;
use crate::agreement::AgreementQueue;
use crate::upgrade::check_logins;

/// The handles that the upgrade and the import of roles use.
#[derive(Clone)]
pub struct RoleAdmin {
    /// The environment interfaces.
    pub env: Env,
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The options that the node runs with.
    pub config: Published<Config>,
    /// The queue that waits for the other nodes.
    pub agreement: AgreementQueue,
}

impl RoleApi for RoleAdmin {
    fn cidr_groups(&self) -> BTreeMap<String, Vec<String>> {
        self.published.load().access.cidr_groups().list()
    }

    fn cidr_groups_of(&self, address: IpAddr) -> Vec<String> {
        self.published
            .load()
            .access
            .cidr_groups()
            .of_address(address)
            .to_vec()
    }

    fn set_cidr_group(
        &self,
        name: &str,
        cidrs: Option<Vec<&str>>,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        let change = match cidrs {
            Some(cidrs) => CidrGroup::parse(name, cidrs).map(CidrGroupChange::Update),
            None => Ok(CidrGroupChange::Drop(name.to_owned())),
        };
        let change = change.map_err(|error| AdminError::Rejected {
            why: error.to_string(),
        });
        let node = self.clone();
        Box::pin(async move { change_cidr_group(node, change?).await })
    }

    fn role_upgrade_state(&self) -> &'static str {
        self.published.load().access.upgrade_state().stored()
    }

    fn begin_role_upgrade(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        Box::pin(begin_role_upgrade(self.group0.clone()))
    }

    fn import_roles(
        &self,
        how: RoleImport,
    ) -> BoxFuture<'static, Result<ImportedRoles, AdminError>> {
        Box::pin(import_roles(self.clone(), how))
    }
}

async fn change_cidr_group(node: RoleAdmin, change: CidrGroupChange) -> Result<(), AdminError> {
    check_logins(&node.config.load()).map_err(|why| AdminError::Rejected {
        why: why.to_owned(),
    })?;
    let changed = node
        .group0
        .change_access(&change.into(), None, "change a CIDR group")
        .await;
    changed.map_err(from_group0_error)?;
    let Some(nodes) = node.agreement.unconfirmed().await? else {
        return Ok(());
    };
    Err(AdminError::Timeout {
        why: format!(
            "the change is committed, but some nodes have not confirmed it ({nodes}); they use the previous CIDR groups until they catch up, so run `nodetool reloadcidrgroupscache` on them"
        ),
    })
}

/// Begins the upgrade, unless it has begun. The leader does the rest.
///
/// # Errors
/// Rows are invalid, or there is no quorum.
///
/// # Cancel safety
/// It may have begun.
pub async fn begin_role_upgrade(group0: Group0Handle) -> Result<(), AdminError> {
    let begun = group0.migrate(
        MigrationStep::BeginUpgrade,
        "begin the upgrade of roles and service levels",
    );
    begun.await.map(drop).map_err(from_group0_error)
}

/// Adds the rows of the version 1 tables to the roles of the cluster, and empties those tables.
///
/// # Errors
/// Rows are invalid, or there is no quorum.
///
/// # Cancel safety
/// A part may be imported; the next call does the rest.
pub async fn import_roles(node: RoleAdmin, how: RoleImport) -> Result<ImportedRoles, AdminError> {
    check_logins(&node.config.load()).map_err(|why| AdminError::Rejected {
        why: why.to_owned(),
    })?;
    // The dump may have come through other nodes.
    let timeout = node.group0.timeouts().load().change;
    node.group0
        .read_barrier(timeout)
        .await
        .map_err(from_group0_error)?;
    let (state, skips_invalid) = (node.published.load(), how.skip_invalid);
    let preview = move || preview_import(&state, skips_invalid).map_err(from_group0_error);
    let report = offload(&node.env.spawn, "validate roles", preview).await;
    let report = report.map_err(|error| AdminError::Failed {
        why: error.to_string(),
    })??;
    if !how.dry_run {
        let imported = node
            .group0
            .migrate(MigrationStep::Import { skips_invalid }, "import roles");
        imported.await.map_err(from_group0_error)?;
        tracing::info!(
            target: LOGGER,
            roles = report.roles,
            grants = report.grants,
            skipped = report.invalid,
            "imported roles"
        );
    }
    Ok(ImportedRoles {
        roles: report.roles,
        memberships: report.memberships,
        grants: report.grants,
        attributes: report.attributes,
        service_levels: report.service_levels,
        existing_roles: report.existing_roles,
        existing_service_levels: report.existing_service_levels,
        skipped: report.invalid,
        problems: report.problems,
    })
}

fn from_group0_error(error: Group0Error) -> AdminError {
    let why = error.to_string();
    if matches!(error, Group0Error::Stopping) {
        AdminError::Stopping
    } else if error.is_invalid_change() {
        AdminError::Rejected { why }
    } else {
        AdminError::Failed { why }
    }
}
