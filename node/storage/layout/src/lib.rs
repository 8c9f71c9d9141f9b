//! Keys and values inside the engine. Every byte of it is in `docs/internals/storage-format.md`.
//!
//! ```text
//!  export, repair                   partitions, rows and tombstones
//!        │
//!        ▼
//!  range_scan (RangeScan)           headers, chunks of tombstones, small rows, and large rows with their parts
//!        │  key, value              reads, flushes and indexes begin here
//!        ▼
//!  parts (StoredParts)              long values become references among the parts of their row, and pieces behind them
//!        │
//!        ▼
//!  long_keys (Reader, Writer)       keys above 32 KiB become entries of cut lists
//!        │
//!        ▼
//!  backend::Snapshot, backend::Ingest
//! ```

pub mod error;
pub mod key;
pub mod large_row;
pub mod long_keys;
pub mod metadata_keys;
pub mod panic;
pub mod parts;
pub mod range_scan;
pub mod range_tombstones;
pub mod row_key;
pub mod space;
pub mod value;
pub mod yield_now;

/// The longest value that a merge writes: with a cut key it becomes a longer one.
pub const VALUE_MAX: usize = backend::MAX_VALUE_BYTES - (512 << 10);

// A merge adds to the largest cell that the commit log takes.
const _: () = assert!(node_commitlog::BODY_BYTES_MAX == VALUE_MAX - (512 << 10));
