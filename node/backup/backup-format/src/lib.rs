//! Format 2: the backups that nodes write. Commands and nodes list, read, verify and prune them with this crate.
//!
//! ```text
//! Root ─┬─► SavedSchema
//!       └─► NodeManifest, for each node ─► Part ─► Range ─► Blob ─► Extent of a data object
//! ```
//!
//! **No name of a data object is used twice, and a backup refers only to the objects of backups that are kept, or that are newer
//! than every complete one.** So an object that a prune has found unused stays unused, and its deletion may come at any later time.
//!
//! Each node refers only to its own objects, so all work divides by host, and holds a bounded number of objects in memory.

mod audit;
mod backup_id;
mod backups;
mod damage;
mod extents;
mod fuzz;
mod listing;
mod manifest;
mod names;
mod pins;
mod presence;
mod prune;
pub mod restore;
mod retention;
#[cfg(test)]
mod tests;
mod verify;

pub use audit::{Distrusted, audit};
pub use backup_id::BackupId;
pub use backups::Backups;
pub use damage::Damage;
pub use extents::{ExtentReader, ExtentWriter};
pub use fuzz::fuzz_manifests;
pub use listing::Pace;
pub use manifest::{
    Blob, Extent, LeftOut, Missing, NodeManifest, Part, PartRef, Position, Range, Root, SavedNode,
    SavedSchema, Unread, Uploaded,
};
pub use names::draft_folder;
pub use pins::{PIN_SECONDS, follow, pin, unpin, unpin_all};
pub use presence::{LostTables, lost_tables};
pub use prune::{Kept, Swept, expirable, expire, sweep};
pub use retention::Retention;
pub use verify::{Verified, verify, verify_earlier, verify_earlier_documents};
