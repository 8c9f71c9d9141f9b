//! Recovery from the loss of a majority, and the upgrade onto group 0. The decisions are pure; the server sends the requests.
//!
//! ```text
//! survey ─► every survivor: Suspend ─► survey ─► the newest one: Found ─► the others: Follow
//! ```
//!
//! # Invariants
//! * A node in recovery mode applies nothing, so the tables of every survivor are a past state of the founder's.
//! * The new log begins after the founder's applied index. To Raft the others are lagging learners, which get a snapshot, and
//!   applied indexes stay comparable if a second recovery interrupts the first.
//! * Each step is one frame, and names the group that it was decided for.

pub(crate) mod error;
pub(crate) mod markers;
pub(crate) mod message;
mod offline;
mod survey;
#[cfg(test)]
mod tests;
mod upgrade;

pub use error::RecoveryError;
pub use markers::{Id, MarkerWrite, Markers, Procedure, Regrouping, UPGRADE_LOGGER, UpgradeState};
pub use message::{MemberReport, RecoveryStep};
pub use offline::{OfflineEdit, OfflineError, describe_tablets};
pub use survey::Survey;
pub use upgrade::{UpgradeStep, next_upgrade_step};
