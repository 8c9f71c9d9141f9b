//! Keys and values inside the engine. Every byte of it is in `docs/internals/storage-format.md`.
//!
//! ```text
//!  memtable, reads, flush           whole keys, rows, headers, chunks
//!        │  key, value
//!        ▼
//!  parts (StoredParts)              long values become references among the parts of their row, and pieces behind them
//!        │
//!        ▼
//!  long_keys (Reader, Writer)       keys above 32 KiB become entries of cut lists
//!        │
//!        ▼
//!  backend::Snapshot, backend::Ingest
//! ```

pub(crate) mod key;
pub(crate) mod long_keys;
pub(crate) mod metadata_keys;
pub(crate) mod parts;
pub(crate) mod value;

/// The longest value that a merge writes: with a cut key it becomes a longer one.
pub(crate) const VALUE_MAX: usize = backend::MAX_VALUE_BYTES - (512 << 10);
