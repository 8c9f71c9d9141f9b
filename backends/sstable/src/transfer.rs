//! Ranges that move between engines (C41, C42) or into a backup (C47, C48) as their stored data blocks.
//!
//! A range is seldom a whole SSTable, so only the blocks that have its keys are sent. They keep their
//! compression, and the checksums that they have on the sender's disk. The receiver checks each, and
//! builds indexes, filters and properties for its own keys. `docs/internals/sstable-format.md`
//! specifies the bytes.

mod chunk;
mod export;
mod import;
mod pieces;

pub use self::chunk::fuzz_chunk;
pub(crate) use self::export::SstableExport;
pub(crate) use self::import::SstableImport;
pub(crate) use self::pieces::list_pieces;

/// It stands for the encodings of chunks and of data blocks, with their compressions.
/// Backups keep such chunks, so every later release must import them.
pub(crate) const FILE_FORMAT: &str = "sstable-1";
