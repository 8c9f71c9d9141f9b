//! The REST interface: a table of endpoints, and one way through which every request goes.
//!
//! ```text
//!  request ─► route ─► host, origin, login? ─► a free permit? ─► parameters as declared? ─► body within bounds ─► run, in time ─► response
//!               └ 404, 405     └ 401, 403            └ 503               └ 400                     └ 413                └ 504
//! ```
//!
//! The table is the only place that names an endpoint: routes, checks of parameters, suggestions, the listing at `/api-doc/` and the
//! page in `docs/` are made from it. A handler is a function from services and checked arguments to a response.
//! An endpoint is protected unless its line says `.unprotected()`. A protected GET also checks the `Host` header.
//! On a node that requires logins, an unprotected change is protected too, and a read needs a login unless it is `.public()`.

mod access;
mod arguments;
mod auth;
mod availability;
mod backup_schedule;
mod body;
mod cidr_groups;
mod config;
mod console;
pub(crate) mod cross_site;
mod docs;
mod encryption;
mod endpoint;
mod gossip;
mod healing;
mod health;
mod hints;
mod init;
mod injection;
mod listing;
mod maintenance;
mod markdown;
mod metric_list;
mod monitoring;
mod not_found;
mod openapi;
mod query;
mod raft;
mod repair;
mod ring;
mod roles;
mod router;
mod services;
mod snapshots;
mod status_page;
mod storage_service;
mod swagger;
mod system;
mod tasks;
mod topology;
mod traces;
mod upgrade;
mod views;

pub use docs::missing_features;
pub use markdown::endpoints_markdown;
pub use router::{Limits, router};
pub use services::Services;
pub(crate) use status_page::HTML_HEADERS;
