//! Brings view updates to the replicas of materialized views and global indexes.
//!
//! ```text
//! base replica ─► backlog ─► sender ─► delivery ─► the partner, or all view replicas; hints for a minority that misses it
//!                   │          └ no majority: postponed ─► system.messina_view_updates ─► replay ─► delivery
//! stored base rows ─► builder ─► delivery
//! ```
//!
//! `docs/internals/views.md` has the whole design.

mod base_repair;
mod builder;
mod cursor;
mod delivery;
mod page_replicas;
mod page_versions;
mod pairing;
mod pending_deletions;
mod replay;
mod sender;
mod strong_builder;

pub use builder::ViewBuilder;
pub use cursor::{BuildCursor, BuildError};
pub use delivery::ViewDelivery;
pub(crate) use sender::ViewSender;
