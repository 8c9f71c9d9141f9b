//! The services around roles.
//!
//! | module | job |
//! |---|---|
//! | [`superuser`] | creates the first role |
//! | [`upgrade`] | copies the roles of version 1 of the role tables |
//! | [`admin`] | begins that upgrade, and imports roles, for an operator |
//! | [`agreement`] | waits until the other nodes have an operator's change |
//! | [`rest_guard`], `rest_token` | authorize and audit requests to protected REST endpoints |
//!
//! `node_auth` has the rules, and `node_query` checks the logins and permissions of CQL.

pub mod admin;
pub mod agreement;
pub mod rest_guard;
mod rest_token;
pub mod superuser;
pub mod upgrade;

pub use rest_token::read_credentials;

/// Operators set the level of these lines with the logger `messina`.
const LOGGER: &str = "messina::roles";
