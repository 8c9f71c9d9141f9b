//! The upgrade and the import of roles.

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
}
