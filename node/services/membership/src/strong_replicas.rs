//! Replaces the replicas of strongly consistent tablets that their Raft groups cannot replace by themselves, and ends
//! the merges of such tablets.

mod context;
pub mod lost_majority;
pub mod merges;
mod raft_loss_file;
pub mod suspended;

pub use context::StrongReplicaContext;
pub use raft_loss_file::RaftLossFile;
