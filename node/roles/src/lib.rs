//! The background work of roles: [`superuser`] creates the first one, and [`upgrade`] copies those of
//! version 1 of the role tables. [`admin`] begins that upgrade, and imports roles, for an operator.
//!
//! `node_auth` has the rules, and `node_query` checks logins and permissions.

pub mod admin;
pub mod superuser;
pub mod upgrade;

/// Operators set the level of these lines with the logger `messina`.
const LOGGER: &str = "messina::roles";
