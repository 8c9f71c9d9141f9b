//! A storage engine with compaction groups, a merge operator and one file for each flush.

mod block;
mod cache;
mod file_system;
mod real_files;
mod sizes;
mod table;

pub use file_system::{FileSystem, ReadFile, WriteFile};
pub use real_files::RealFileSystem;
pub use sizes::Sizes;
