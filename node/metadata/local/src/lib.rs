//! A node's storage outside its shards: its local system tables, the group 0 tables, and the numbers of spaces.
//!
//! ```text
//! group 0 ─► LocalFrame ─► LocalStore ─► the local log, synced
//!        └─► SpaceAllocator ─► the engine: a space is durable before a state names it
//! ```
//!
//! A node has one [`LocalStore`], writing takes it by `&mut`, and the task of group 0 owns it.
//! So code that writes group 0 rows past the log does not compile.

pub mod bugs;
mod space_options;
mod spaces;
mod store;

pub use node_storage::{
    LogError, SpaceRange, Storage, StorageError, WriteError as StorageWriteError,
};
pub use spaces::{ConfiguredSpaces, SpaceAllocator};
pub use store::{LocalFrame, LocalStore, LocalStoreError, LocalTable};
