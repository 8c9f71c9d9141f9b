//! Strongly consistent tables: each tablet has a Raft group, whose log holds mutations with rising write times.
//!
//! ```text
//! StrongClient ─ this node ──────────────────┐
//!              └ rpc ─► service, elsewhere ──┴─► StrongHandle ─► GroupHost, on the tablet's shard ─► Replica
//!                                                                    └ Raft messages, one call for each peer and turn
//! ```
//!
//! * [`StrongClient`] finds the leader of a write, or a replica for a read, and retries what has certainly done nothing.
//! * [`StrongClient::transact`] runs a transaction, for which each leader has a `participant`.
//! * [`StrongClient::forward`] has the leader of a transaction's only partition run it.
//! * [`GroupHost`] runs all groups of one shard in one task, so that they share commit log frames, syncs and messages.
//!
//! # Invariants
//! * A replica's last write time is not below any of its rows, and a write gets a time above it. What does not come from an
//!   entry passes through `cover` first.
//! * What a request has seen expire, no later one sees alive; see `tablet_time`.
//! * A replica that may have lost entries or votes never takes part under its member id again; see `suspension`.
//! * One shard of a node has the Raft state of a member, and no other starts it; see `holders`.
//!
//! `docs/internals/strong-consistency.md` has the protocol and its reasons.

mod apply;
mod barriers;
pub mod bugs;
mod cdc;
mod client;
mod command;
mod context;
mod coordinator;
mod copy;
mod copy_source;
mod counters;
mod cover;
mod dispatch;
mod envelope;
mod fence;
mod forwarding;
mod frames;
mod freeze;
mod full_disk;
#[doc(hidden)]
pub mod fuzz;
mod group;
mod groups;
mod handle;
mod handover;
mod holders;
mod host;
mod invariants;
mod leader;
mod leader_returns;
mod log_store;
mod maintenance;
mod membership;
mod merge_votes;
mod operation;
mod overlay;
mod participant;
mod receive;
mod recovery;
mod request;
mod retired;
mod rewrite;
mod service;
mod shard_move;
mod sized;
mod standby;
mod survey;
mod survivor;
mod suspension;
mod tablet_time;
mod transaction;

pub use client::StrongClient;
pub use context::ENTRY_BYTES_MAX;
pub use coordinator::attempt_bytes::AttemptBytes;
pub use coordinator::drain::{TablePause, drain_replica, pause_transactions};
pub use coordinator::lock_set::LockSet;
pub use coordinator::{Interrupted, Transaction};
pub use counters::StrongCounters;
pub use cover::Origin;
pub use forwarding::{ForwardedRequest, ForwardedResult};
pub use freeze::Freezing;
pub use handle::{Inbox, StrongHandle, Suspects};
pub use handover::Handover;
pub use host::{GroupHost, HostParts};
pub use operation::{
    Evaluation, FlushRequest, FrozenLog, LogEnd, MergeRequest, Operation, Outcome, Standing,
};
pub use tablet_time::ReadTime;
pub use transaction::limits::TransactionLimits;
pub use transaction::report::{ReportedPartition, TransactionReport};
pub use transaction::shared::{LockWait, NodeTransactions};
pub use transaction::step::{
    Lock, Step, StepOutcome, TRANSACTION_PARTITIONS_MAX, TRANSACTION_WRITE_BYTES_MAX,
};
