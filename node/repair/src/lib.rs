//! Anti-entropy repair: makes the replicas of a tablet equal, and records when, so that tombstones can be purged.
//!
//! ```text
//! service: requests, damage, what is due ─► job: tablets by replica set ─► session ─► compare ─► exchange
//!                                                                            │ verb `repair`
//!                                                                       participant, on each replica
//! ```
//!
//! Any node can coordinate a repair. `docs/internals/repair.md` explains why a session is safe.
//!
//! # Cost
//! Everything runs on shard 0, with scans and hashes on offload threads. A node coordinates one session at a time, and holds
//! one chunk of up to 1 MiB for each session that it takes part in.

mod client;
mod compare;
mod context;
mod damage;
mod error;
mod exchange;
#[doc(hidden)]
pub mod fuzz;
mod invariants;
mod job;
pub mod local_damage;
mod local_session;
mod lost_paxos;
mod message;
mod only_copies;
mod participant;
mod schedule;
mod service;
mod session;
mod status;
mod tasks;

use node_storage::sketch;

pub use context::{RepairContext, RepairOptions};
pub use service::RepairService;
pub use status::RepairStatus;
pub use tasks::{
    RepairCounters, RepairJob, RepairProgress, RepairScope, RepairTask, Repairs, TabletChoice,
};
