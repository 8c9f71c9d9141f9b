//! Group 0: the Raft group that replicates schema, topology, tablets and roles.
//!
//! ```text
//! query ─ Group0Handle ─► queue ─► Group0Task, on the control thread ── events ──► Group0: Raft, state machine, changes,
//!                                   │  ▲  │                           ◄── effects ──        snapshots, topology coordinator
//! other nodes ◄─ outbox ────────────┘  │  └─► local store, published state, responses
//!             ── inbox ────────────────┘
//! ```
//!
//! The replicated metadata changes only here, one command at a time. A command names the state that it was built from, and
//! does nothing if another command came first.
//!
//! A change is rejected before anything has changed, or it is applied, or its outcome is unknown and the error says so. A
//! single node that cannot persist a change stops: nothing that could depend on the change is acknowledged before that.
//!
//! # Where to look
//! | what | where |
//! |---|---|
//! | the event loop | `group.rs`, driven by `task.rs` |
//! | a change from request to response | `changes.rs` |
//! | what a command does | `state_machine/apply.rs` |
//! | sending, receiving and installing a Raft snapshot | `snapshot/` |
//! | nodes that join and leave, voters, tablet transitions | `topology_coordinator.rs`; the decisions are in [`node_topology`] |
//! | who gets a status in a large cluster | `relays.rs` |
//! | recovery from a lost majority, and the upgrade | [`recovery`], `group/recovery.rs` |
//! | what is stored in which system table | `rows/` |
//!
//! # What the owner does
//! 1. [`start`] with [`Group0Deps`]. It returns when the first state is published. [`PeerTransport`] connects the rest of the
//!    cluster: each message has the host id of the other end, which the connection must have verified. Messages may be lost,
//!    duplicated, delayed and reordered; one is 16 MiB long at most, mostly far less than 1 MiB.
//!    The address of a node is in the [`Topology`](node_cluster::Topology) of the newest state; responses to a node that is not
//!    in it yet go to the address that its requests came from.
//! 2. On a node that has seeds and belongs to no cluster, [`Group0Task::join`] before anything that needs the group 0 tables.
//! 3. [`Group0Task::run`], for as long as the node runs. Messages are handled during `run` and `join`.
//! 4. Before a planned stop, [`Group0Handle::step_down`].
//!
//! A single node sends nothing, needs no ticks, and syncs once for a change.

pub mod bugs;
mod changes;
mod command;
mod context;
mod discovery;
mod effect_runner;
mod error;
mod event;
mod features;
#[doc(hidden)]
pub mod fuzz;
mod group;
mod handle;
mod join_wait;
mod log_retention;
mod lost_tables;
mod membership;
mod message;
mod options;
mod peers;
mod raft_group;
pub mod recovery;
mod relays;
mod replication_warnings;
mod reports;
mod request;
mod retention;
mod rows;
mod snapshot;
mod start;
mod state_id;
mod state_machine;
mod status;
mod task;
mod time;
mod topology_coordinator;
mod versions;

#[cfg(test)]
mod tests;

pub use changes::{
    BatchPreview, authorize_schema_change, preview_import, preview_schema_change, sets_replication,
};
pub use command::CommandError;
pub use discovery::{Discovery, DiscoveryOutcome, InitState, SeedStatus};
pub use effect_runner::SchemaListener;
pub use error::{
    ApplyError, FatalError, Group0Error, RaftTimeout, Rejection, StartError, StopCause,
    TimeoutCause,
};
pub use handle::Group0Handle;
pub use lost_tables::{awaits_snapshot, snapshot_request};
pub use membership::{
    MembershipStore, Refusal, cluster_ids, forces_older_copy, group_id, is_standalone,
};
pub use node_topology::{Force, HealingChange, NodeOperation, ReplicaLoss, TabletMove};
pub use options::{ChangeTimeouts, Group0Options, LogRetention, RelayOptions};
pub use reports::{DeliveryStatus, HealingStatus, Reports};
pub use request::{
    Author, BatchStatement, ChangeOutcome, ConversionStep, MigrationStep, SchemaBatch,
    TruncateStatement,
};
pub use retention::{Retention, is_partial_snapshot};
pub use rows::raft::committed_terms;
pub use start::{new_host_id, start};
pub use task::{Group0Deps, Group0Task, Outbox, PeerTransport};
pub use versions::Versions;
