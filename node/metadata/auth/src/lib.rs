//! Who may do what, and how much: roles, permissions, passwords, service levels, guardrails. Pure: no clock, no files, no async.
//!
//! ```text
//!  statement ─► AccessChange ─► group 0: authorized and made into rows, against the newest state
//!                                  │
//!  system.roles, role_*, service_levels_v2 ─► Access, a part of the cluster's state ─► User ─► yes or no; a level
//! ```
//!
//! There is no cache that could be stale: a connection makes its [`User`] anew with each state.
//! A change is authorized once more in the state that it is applied to, so a node that lags lends nobody a right to it.
//!
//! # Cost
//! A check of a table that the connection has used before is one comparison; the first one is four look-ups for each of its
//! roles, and neither allocates. A new state costs the rows that changed. A password takes milliseconds: check it off the shard.

mod access;
mod change;
mod checked;
mod cidr_groups;
mod describe;
mod error;
mod external;
mod generate;
mod guardrails;
mod import;
mod list;
mod network_change;
mod origin;
pub mod password;
mod permission;
mod plan;
mod restrictions;
mod rows;
mod service_level;
mod signature;
mod user;
mod version;

pub use access::{Access, RoleId};
pub use change::AccessChange;
pub use checked::{CheckedResource, needs_superuser};
pub use cidr_groups::{CidrGroup, CidrGroups};
pub use describe::{DescribedGrant, describe_grants, describe_roles, operator_login};
pub use error::{AccessError, Unauthorized};
pub use external::{ExternalRoles, ExternalUser, IdentityProvider, ProviderError};
pub use guardrails::{
    GuardrailCheck, GuardrailCounters, GuardrailViolation, Guardrails, Strictness, Thresholds,
};
pub use import::{Import, ImportReport, check_version_1_rows};
pub use list::{AccessList, ListResult};
pub use network_change::CidrGroupChange;
pub use origin::{CidrChecks, DataCenterChecks, NetworkDenial, NetworkPolicy, Origin};
pub use plan::{AccessStatement, plan};
pub use rows::{AccessRows, permission_rows_for_schema_change};
pub use service_level::{EffectiveLevel, ServiceLevel};
pub use user::{Login, User, check_schema_change, is_public};
pub use version::{AccessVersion, stored_upgrade_state};
