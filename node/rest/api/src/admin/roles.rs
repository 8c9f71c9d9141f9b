//! The upgrade and the import of roles, and the CIDR groups that restrict them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures_util::future::BoxFuture;
use node_api_types::{ImportedRoles, RoleImport};

use super::error::AdminError;

/// The area that [`AdminApi::roles`](crate::AdminApi::roles) returns.
pub trait RoleApi {
    /// How far roles and service levels are upgraded from version 1, as in `system.topology.upgrade_state`.
    fn role_upgrade_state(&self) -> &'static str;

    /// Begins that upgrade, unless it has begun.
    ///
    /// # Errors
    /// [`AdminError::Rejected`] for invalid rows; [`AdminError::Failed`] without a quorum.
    fn begin_role_upgrade(&self) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Adds the rows of the version 1 tables to the roles. It stops if the future is dropped; the next one does the rest.
    ///
    /// # Errors
    /// As [`RoleApi::begin_role_upgrade`].
    fn import_roles(
        &self,
        how: RoleImport,
    ) -> BoxFuture<'static, Result<ImportedRoles, AdminError>>;

    /// Returns the networks of each CIDR group.
    fn cidr_groups(&self) -> BTreeMap<String, Vec<String>>;

    /// Returns the groups with the longest prefix that matches an address.
    fn cidr_groups_of(&self, address: IpAddr) -> Vec<String>;

    /// Creates or replaces a CIDR group, or drops it if `cidrs` is `None`.
    ///
    /// # Errors
    /// [`AdminError::Rejected`] for an invalid name or network; [`AdminError::Failed`] without a quorum;
    /// [`AdminError::Timeout`] if the change is committed, but a node has not confirmed it.
    fn set_cidr_group(
        &self,
        name: &str,
        cidrs: Option<Vec<&str>>,
    ) -> BoxFuture<'static, Result<(), AdminError>>;
}
