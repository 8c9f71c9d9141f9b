//! Paxos for lightweight transactions: the decisions of proposer and acceptor. Pure.
//!
//! Each partition has its own sequence of values, and each value is an update of that partition.
//!
//! ```text
//!  proposer                              acceptors (the replicas)
//!  prepare(ballot), with the read  ───►  promise, and report state and rows
//!  propose(ballot, value)          ───►  accept                        decided once a majority has
//!  commit: an ordinary write       ───►  apply the value, note its ballot
//! ```
//!
//! # Invariants
//! * An acceptor promises only a ballot above all that it knows, so one proposer at most gets a majority for a ballot.
//! * Nothing is proposed before a majority has the commit of every earlier value. So an acceptor keeps only its last proposal.
//! * A value keeps the ballot of its first proposal as its write time. Decided values have ascending write times.
//! * A proposer evaluates its condition again only when its earlier value can no longer be decided.

mod acceptor;
mod proposal;
mod proposer;
pub mod state_row;

pub use acceptor::AcceptorState;
pub use proposal::{Ballot, FormatError, Proposal, ProposerId, Value};
pub use proposer::{Next, Proposer, Summary};
