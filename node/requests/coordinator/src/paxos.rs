//! Lightweight transactions: conditional updates and SERIAL reads. `node_paxos` makes the decisions; this sends the messages.
//!
//! ```text
//!  conditional update ─ one replica ─► it reads, tests and writes under a lock
//!                     └ several ─► queue of the partition ─► prepare and read ─► propose ─► commit ─► prune
//!  SERIAL read ─► state and rows of a majority ─ settled ─► response
//!                                              └ otherwise as an update that writes nothing
//! ```
//!
//! | module | job |
//! |---|---|
//! | `conditional`, `serial_read`, `settle` | the three callers |
//! | `transaction` | attempts until one succeeds: the queue, ballots, backoff, the deadline |
//! | `attempt` | one ballot, from prepare to commit |
//! | `old_commit` | what a commit carries when it is sent again |
//! | `round`, `majority` | one request to the acceptors; which of them get it first |
//! | `ballots`, `prune` | choosing ballots; deleting committed values |

mod attempt;
mod ballots;
mod conditional;
mod error;
mod majority;
mod old_commit;
mod prune;
mod round;
mod serial_read;
mod service;
mod settle;
mod transaction;

pub(crate) use ballots::Ballots;
pub use conditional::{CasOutcome, PendingCas};
pub use error::CasError;
pub(crate) use majority::MajorityChoice;
pub(crate) use prune::Pruner;
pub(crate) use service::Partition;
pub use service::{CasOptions, Paxos};
