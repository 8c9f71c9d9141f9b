//! Attached indexes: postings beside the rows, which let a read skip the rows that cannot satisfy it.
//!
//! ```text
//!  write   update ─► the memtable's posting sets (memtable)
//!  flush   older and newer entry ─► postings to put and delete, in the ingest of the rows (flush)
//!  build   stored rows ─► postings and the mark, slice by slice (node/storage/storage/src/index_build.rs)
//!  read    lookups ─► for each, memtables ∪ engine (cursor, range) ─► intersection (search) ─► rows, filtered as in a scan
//! ```
//!
//! A [vector index](vector) has postings too, and lists of codes beside them.
//!
//! # Invariants
//! * Every live cell of an entry before its index's [mark] has a posting, in the same snapshot.
//! * So has every one in its [built] keys. Merges change the postings ahead of the mark too, or else forget those keys.
//! * A posting only proposes a row; the filter decides. So a surplus posting costs time, and only a missing one is a bug.
//! * A read that cannot rely on the mark, or on the posting set of a memtable, scans.

pub mod bugs;
pub mod built;
pub mod candidates;
pub mod catalog;
pub mod change_bytes;
mod cursor;
pub mod flush;
pub mod layout;
pub mod mark;
pub mod memtable;
mod range;
pub mod search;
pub mod segment;
mod stored_term;
pub mod vector;

pub use cursor::POSTINGS_PER_ROW;
