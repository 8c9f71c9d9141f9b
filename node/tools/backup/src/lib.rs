//! The commands `messina backup` and `messina restore`.
//!
//! ```text
//! backup:  describe ─► snapshot on each node ─► export chunks ─► store the new ones ─► manifest ─► clear the snapshots
//! restore: manifest ─► plan ─► read all chunks ─► snapshot ─► schema, roles ─► import chunks ─► indexes, views
//! ```
//!
//! Unless the nodes back up on a schedule, only this process touches the location, through `node_repository`. It reaches
//! all nodes through the REST API of one. Errors are texts for the operator.
//!
//! The nodes also read and load a scheduled backup, and a restore only hands out their tasks.

mod arguments;
mod backup;
mod builds;
mod cluster;
mod command;
mod contact;
mod coverage;
mod dependents;
mod dispatch;
mod expiry;
mod failure;
mod heartbeat;
mod latest;
mod listing;
mod load;
mod location;
mod maintenance;
mod masks;
mod missing_rows;
mod network_access;
mod newest_backup;
mod node_load;
mod node_source;
mod output;
mod preflight;
mod prune;
mod replace;
mod repository;
mod restorable;
mod restore;
mod restore_choice;
mod restore_command;
mod restore_request;
mod reuse;
mod row_scans;
mod schedule_command;
mod schedule_run;
mod schedule_status;
mod scheduled;
mod schema;
mod selection;
mod session;
mod set_command;
mod snapshots;
mod source;
mod staging;
mod status;
mod take;
mod task;
mod undo;
mod verify;

pub use command::{commands, restore_through, run};
pub use contact::Contact;
pub use failure::Failure;
pub use output::printable;
