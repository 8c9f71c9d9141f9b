//! A storage engine with compaction groups, a merge operator and one file for each flush.

mod file_system;
mod sizes;
mod table;

pub use file_system::{FileSystem, ReadFile, WriteFile};
pub use sizes::Sizes;
