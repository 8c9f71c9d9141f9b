//! From what nodes measure to the load profiles of tables, which the balancer plans by.
//!
//! ```text
//! node: load_report ─► leader: combine ─► LoadHistory ─► group 0: profiles ─► plan, load_notes
//! ```
//!
//! A profile changes only when the reports have differed from it for some time, so bursts and noise
//! do not reach the planner. `docs/internals/balancer.md` has the rules.

mod combine;
mod divide;
mod history;
pub(crate) mod limits;
pub(crate) mod notes;
pub(crate) mod report;
pub(crate) mod room;

pub use history::LoadHistory;
pub use limits::LoadLimits;
pub use notes::{LoadNote, load_notes};
pub use report::{LoadReport, Meter, load_report};
