//! The import of roles and service levels from their version 1 tables.

use serde::{Deserialize, Serialize};

/// How to import.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoleImport {
    /// Reports, and changes nothing.
    pub dry_run: bool,
    /// Leaves invalid entries out instead of refusing.
    pub skip_invalid: bool,
}

/// What an import has added, or would add.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportedRoles {
    /// New roles.
    pub roles: usize,
    /// New grants of a role to a role.
    pub memberships: usize,
    /// Pairs of role and resource with new permissions.
    pub grants: usize,
    /// New options, identities and attached service levels.
    pub attributes: usize,
    /// New service levels.
    pub service_levels: usize,
    /// Roles that were there, and keep their password, `LOGIN` and `SUPERUSER`.
    pub existing_roles: Vec<String>,
    /// Service levels that were there, and keep their options.
    pub existing_service_levels: Vec<String>,
    /// Invalid entries that were left out.
    pub skipped: usize,
    /// What is wrong with the first of them.
    pub problems: Vec<String>,
}
