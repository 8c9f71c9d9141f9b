//! Transactions over several partitions: the protocol of `node_transactions` on the Raft groups of tablets.
//!
//! ```text
//! coordinator ─┐
//!              ├─► requests ─► step ─► participant, in the leader ─► records, in entries and snapshots
//! recoveries ──┘
//! ```
//!
//! `docs/internals/transactions.md` has the protocol and its reasons.

pub(crate) mod archive_time;
pub(crate) mod coordinator;
pub(crate) mod drain;
pub(crate) mod encoding;
#[cfg(test)]
pub(crate) mod examples;
pub(crate) mod injection_points;
pub(crate) mod overdue;
pub(crate) mod participant;
pub(crate) mod record_budget;
pub(crate) mod records;
pub(crate) mod recoveries;
pub(crate) mod report;
pub(crate) mod requests;
pub(crate) mod shared;
pub(crate) mod step;
pub(crate) mod survey;
