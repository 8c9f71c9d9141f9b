//! The backups, verifications and prunes that nodes run on a schedule, and the restore of what they have saved.
//!
//! ```text
//! group 0 ─► scheduler, on the leader ─ order ─► worker, on each node ─► snapshot, upload, verification or sweep
//!               │                                   │
//!               └─► drafts and roots ─► location ◄──┴─ parts and data objects
//! ```
//!
//! The leader repeats an *order* until the node reports its result. An order begins the work if the node is not at it, so a node
//! that has restarted and a new leader both go on. All that they need is in group 0, the snapshots and the location.
//!
//! # Cost
//! A node runs all this on one thread, which starts once the cluster has a schedule. Snapshots are read on offload threads. Each
//! part that is being uploaded holds about 10 MiB of data, and the lists of its extents. Restores have a thread of their own, and
//! each of their tasks holds one import.

mod backup;
mod bases;
mod check;
mod checker;
mod context;
mod draft;
mod leader;
mod location_check;
mod maintenance;
mod marker;
mod order;
mod plan;
mod progress;
mod range_reader;
mod restorable;
mod restorable_gaps;
mod restore;
mod restore_bases;
mod restore_error;
mod restore_import;
mod restore_list;
mod restore_plan;
mod restore_read;
mod restore_time;
mod restore_unsaved;
mod retention;
mod scheduler;
mod schema_check;
mod snapshots;
mod task_table;
mod thread;
mod upload;
mod whole_backups;
mod worker;

pub use context::JobContext;
pub use location_check::location_checker;
pub use marker::read_marker;
pub use range_reader::{RangeReader, ReadError};
pub use restore::run_restores;
pub use thread::run;
