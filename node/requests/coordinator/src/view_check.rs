//! View check and repair: finds the rows in which a replica of a view or global index differs from the base table.
//!
//! ```text
//!  base table, merged ─► derive ─► each view replica has it? ──┐ no
//!  each view replica ─► live rows ─► the base row derives it? ─┴─► suspects ─► compare ─► wait ─► compare ─► repair
//! ```
//!
//! Each table is scanned once, and looked up once in batches. A view update in flight looks like a difference, so a row is
//! reported only if the same cell is wrong in two comparisons that lie further apart than a write takes.
//!
//! # Invariant
//! A comparison reads the view before the base table, and the base table from all replicas. Then a view cell that the base
//! row does not derive has lost for good, and may be retracted.

mod check;
mod cursor;
mod error;
mod prune;
mod remote;
mod replicas;
mod report;
mod store;
mod suspects;

pub use check::ViewCheck;
pub use cursor::{CheckCursor, CheckPosition, CheckRange, CheckedTable};
pub use error::ViewCheckError;
pub use prune::prune_view;
pub use remote::{request_view_check, require_nodes_up};
pub use report::ViewCheckReport;
pub use store::{RequiredCheck, RequiredChecks};
