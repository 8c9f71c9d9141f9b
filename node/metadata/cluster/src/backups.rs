//! What the cluster agrees on about scheduled backups. Pure.
//!
//! ```text
//! operator ── Set, Pause, Resume, Request, Clear ──► group 0 ──► BackupState ──► due ──► leader
//!                                                       ▲                                  │
//!                                                       └─── Claim, Begin, Advance, End ───┘
//! ```
//!
//! # What a leader does
//! 1. It claims the schedule, and again whenever [`BackupState::owner`] is not its token. The token
//!    fences the leaders before it.
//! 2. It sends [`Step::RecordAddresses`] whenever [`BackupState::has_current_addresses`] is false.
//! 3. While the marker is not written, it reads that of the location. If
//!    [`BackupState::may_replace`] holds, it writes its own and sends [`Step::MarkerWritten`], and
//!    otherwise it sends [`Step::ForeignMarker`]. A location that has lost its marker only fails
//!    the job, so that backups go on once it is mounted again.
//! 4. It begins or continues what [`BackupState::due`] says. Each beginning changes the marker, and
//!    the job touches nothing else in the location before [`BackupState::may_write`] holds.
//!
//! Times that decide what is due come from the caller's clock, because those of group 0 never go
//! back. Times that order an import against a backup come from group 0.

mod change;
mod check;
mod due;
mod marker;
mod missing;
mod schedule;
mod state;
#[cfg(test)]
mod tests;

pub use change::{
    BackupChange, BackupError, JobResult, Step, dropped_table_rows, recovery_rows,
    restored_table_rows,
};
pub use check::{LaggingTable, RestoreCheck, RestoreGap};
pub use due::Due;
pub use marker::Marker;
pub use missing::missing_rows_warning;
pub use schedule::{InvalidSchedule, Location, Schedule};
pub use state::{BackupState, GoodBackup, Outcome, Run};
pub use system_tables::types::{BackupJob, BackupPhase};
