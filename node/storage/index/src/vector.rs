//! Vector indexes: the lists of [`cql_vector`], stored beside the postings of their rows.
//!
//! ```text
//!  write   update ─► a code in the memtable (memtable)
//!  flush   changed postings ─► members of lists, splits, the header; in the ingest of the rows (flush/vectors.rs)
//!  search  memtables and the nearest lists (probe) ─► candidates ─► rows, filtered and scored exactly (in node/storage/storage)
//! ```
//!
//! # Invariants
//! * Every vector with a posting is a member of the list that the posting names, in the same snapshot.
//! * Whatever is [cached](cache) is named by a version in the header of a snapshot, so the cache is never stale.
//! * A code only proposes a row, which is scored by the vector that it has when it is read.

pub mod cache;
pub mod filter;
pub mod filter_cache;
pub mod layout;
pub mod memtable;
mod packed_list;
pub mod probe;
pub mod row_set;
