//! A node's part in its cluster: how it finds and watches the others, moves tablets, leaves and recovers.
//!
//! `node_topology`, `node_liveness` and `node_group0` make the decisions. This crate has the tasks that
//! feed them and carry out what they decide, and the requests of operators.
//!
//! | module | job |
//! |---|---|
//! | [`discovery`], [`address_book`] | find the cluster, and members that have moved |
//! | [`directory_guard`] | stops a node that runs from an old or a lost data directory |
//! | [`heartbeats`], [`replica_status`], [`clocks`] | publish who is down or impaired, and whose clock is wrong |
//! | [`balancer`], [`tablet_moves`] | move tablets, by plan or at an operator's request |
//! | [`healing`] | marks nodes out that stay down, so that their replicas are rebuilt |
//! | [`decommission`], [`drain`] | take this node out of the cluster, or out of service |
//! | [`former_node`] | lets a new node start in the directories of one that has left |
//! | [`operations`], [`data_at_risk`], [`node_states`] | `removenode`, `rebuild` and `cleanup`, and what operators are shown |
//! | [`group0_recovery`], [`strong_replicas`] | restore a majority of group 0, or of a tablet's Raft group |
//! | [`upgrade`] | finalizes the upgrade from the previous release |
//! | [`admin`] | passes the requests of the REST API to the modules above |

pub mod address_book;
pub mod admin;
pub mod balancer;
pub mod bugs;
mod checked_text;
pub mod clocks;
pub mod data_at_risk;
pub mod decommission;
pub mod directory_guard;
pub mod discovery;
pub mod drain;
mod errors;
pub mod former_node;
pub mod group0_recovery;
pub mod healing;
pub mod heartbeats;
pub mod init;
pub mod node_states;
pub mod operations;
pub mod replica_status;
pub mod strong_replicas;
pub mod tablet_moves;
pub mod upgrade;

pub use checked_text::fuzz_checked_text;
pub use errors::from_group0_error;

/// Operators set the level of these lines with the logger `messina`.
const LOGGER: &str = "messina::membership";
