//! One server process: boot order, threads, listeners, shutdown.
//!
//! ```text
//! main ─► configuration, log ─► threads ─► boot (storage, local tables, peers, group 0, joining, replay) ─► shards ─► sockets
//! ```
//!
//! `boot` knows neither threads nor sockets, so a simulation starts a node with it; `run` adds both.
//! The services that they start are in other crates, and each receives only the handles that it uses.

mod admin;
mod admin_thread;
pub mod boot;
pub mod bugs;
mod certificates;
mod check_options;
mod command_tree;
mod completions;
mod config_reload;
mod convert;
mod engines;
mod error;
mod hosts;
mod http_ports;
mod listener;
mod local;
mod log;
mod native_transport;
mod open_files;
mod options;
mod policy;
mod process;
mod process_memory;
mod readiness;
mod rest_host_names;
mod rest_queries;
mod run;
mod shard_thread;
mod signals;
mod sockets;
mod storage_limits;
mod systemd;
mod tasks;

pub use backend_engines::engines;
pub use boot::requests::{
    begin_role_upgrade, check_view, decommission, decommission_with_loss, import_roles,
    move_tablet, recover_tablets, request_repair,
};
/// The global allocator of a node. Requests come and go in bursts of hundreds, and the C library's allocator spends a
/// fifth of a slice on them. The library does not install it, because a program may have its own.
pub use mimalloc::MiMalloc as Allocator;
pub use node_monitor::health;
pub use node_views::{ViewCheckCounters, ViewChecks};
pub use policy::policy;
pub use process::main;

#[cfg(test)]
mod metrics_tests;
