//! Transactions over several partitions: the decisions of coordinator, participants and recovery. It does no I/O, and reads no clock.
//!
//! The protocol is two-phase locking, and two-phase commit with parallel commit. Each partition is a participant, for which the
//! leader of its tablet's Raft group answers.
//!
//! ```text
//!  coordinator                           leaders
//!  lock                            ───►  lock in memory, read, and issue a ticket
//!  prepare(ticket, write)          ───►  log a record, if the lock is still held    committed once all records are
//!  commit(time) or abort           ───►  log the outcome, and unlock
//!  forget                          ───►  log that nobody needs the outcome
//! ```
//!
//! # Invariants
//! * A prepare needs the ticket of a lock that has been held ever since, in one term of one group. So the rows are still as they
//!   were read, and a leader that drops the lock has refused the transaction for good, without logging that.
//! * No prepare is sent twice, so one that is refused has never been logged.
//! * A transaction is aborted only if one of its partitions can never be prepared, and not because time has passed.
//! * A partition forgets a commit only when no other is still prepared.
//! * A coordinator that may have missed a commit which is forgotten is never told that it has aborted.
//! * A coordinator waits for a lock only after it has released those of all later partitions, so there is no deadlock.

mod coordinator;
mod leaders;
mod locks;
mod records;
mod recovery;
mod types;

pub use coordinator::{Attempt, commit, lock_all};
pub use leaders::{Grant, Leaders, Locked, Participants, Vote};
pub use locks::Locks;
pub use records::{Command, Prepared, Record, Records};
pub use recovery::{finish, recover};
pub use types::{Decision, Mode, Partition, Status, Ticket, TransactionId};
