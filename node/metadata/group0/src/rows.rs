//! The rows that group 0 reads and writes in system tables. Pure.

pub(crate) mod cdc;
pub(crate) mod healing;
pub(crate) mod history;
pub(crate) mod join;
pub(crate) mod load_profiles;
pub(crate) mod local_node;
pub(crate) mod markers;
pub(crate) mod operations;
pub(crate) mod peers;
pub(crate) mod raft;
pub(crate) mod raft_groups;
pub(crate) mod repair;
pub(crate) mod requests;
pub(crate) mod tablets;
pub(crate) mod transitions;
