//! The commands `messina backup` and `messina restore`.
//!
//! ```text
//! backup:  describe ─► snapshot on each node ─► export chunks ─► store the new ones ─► manifest ─► clear the snapshots
//! restore: manifest ─► check the schema ─► read all chunks ─► schema, roles ─► import chunks ─► indexes, views
//! ```
//!
//! Only this process touches the storage and its credentials. It reaches all nodes through the REST API of one.
//! Errors are texts for the operator.

mod backup;
mod cluster;
mod command;
mod http;
mod load;
mod location;
mod maintenance;
mod repository;
mod restore;
mod schema;
mod snapshots;
mod source;

pub use command::{commands, run};
