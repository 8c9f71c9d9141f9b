//! Anti-entropy repair: makes the replicas of a tablet equal, and records when, so that tombstones can be purged.
//! It also converts tables to strongly consistent ones, which is mostly repair.
//!
//! ```text
//! shard 0    service: requests, damage, what is due ─► job: tablets by replica set
//!                                                       │
//! any shard  worker ─► session ─► walk ─► compare ─► exchange
//!                         │ verb `repair`
//!                      participant, on the same shard of each replica ─► relay, to the others of its data center
//! ```
//!
//! Any node can coordinate a repair. `docs/internals/repair.md` explains why a session is safe.
//!
//! # Cost
//! Shard 0 only chooses the work. Sessions run on all shards, with scans and hashes on offload threads. A node coordinates up to
//! two sessions for each shard, and holds one chunk of up to 1 MiB for each session that it takes part in.

pub mod bugs;
mod claims;
mod client;
mod compare;
mod context;
mod conversion;
mod conversion_member;
mod damage;
mod error;
mod exchange;
#[doc(hidden)]
pub mod fuzz;
mod incomplete;
mod invariants;
mod job;
pub mod local_damage;
mod local_session;
mod losses;
mod lost_paxos;
mod marks;
mod message;
mod newest_writes;
mod notices;
mod only_copies;
mod participant;
mod relay;
mod remedies;
mod remote;
mod retained;
mod schedule;
mod service;
mod session;
mod status;
pub mod system_losses;
mod tasks;
mod undecided;
mod walk;
mod worker;

use node_storage::sketch;

pub use context::{RepairContext, RepairOptions};
pub use incomplete::IncompleteRanges;
pub use losses::has_damaged_replica;
pub use remedies::{Recovery, decommission_obstacle};
pub use retained::{DeliveryContext, DeliveryService, is_marked_out, says_marked_out};
pub use service::RepairService;
pub use status::{RepairStatus, full_repair_age_s, purge_problems};
pub use tasks::{
    RepairCounters, RepairJob, RepairProgress, RepairScope, RepairTask, Repairs, TabletChoice,
};
