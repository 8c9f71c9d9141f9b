//! Strongly consistent tables: each tablet has a Raft group, whose log holds mutations with rising write times.
//!
//! ```text
//! StrongClient ─ this node ──────────────────┐
//!              └ rpc ─► service, elsewhere ──┴─► StrongHandle ─► GroupHost, on the tablet's shard ─► Replica
//!                                                                    └ Raft messages, one call for each peer and turn
//! ```
//!
//! * [`StrongClient`] finds the leader of a write, or a replica for a read, and retries what has certainly done nothing.
//! * [`GroupHost`] runs all groups of one shard in one task, so that they share commit log frames, syncs and messages.
//!
//! `docs/internals/strong-consistency.md` has the protocol and its reasons.

mod apply;
mod barriers;
mod client;
mod command;
mod context;
mod copy;
mod counters;
mod envelope;
mod frames;
mod full_disk;
#[doc(hidden)]
pub mod fuzz;
mod group;
mod groups;
mod handle;
mod host;
mod leader;
mod log_store;
mod maintenance;
mod membership;
mod operation;
mod overlay;
mod receive;
mod recovery;
mod request;
mod service;

pub use client::StrongClient;
pub use context::ENTRY_BYTES_MAX;
pub use counters::StrongCounters;
pub use handle::{Inbox, StrongHandle};
pub use host::{GroupHost, HostParts};
pub use operation::{LogEnd, Operation, Outcome};
