//! Reads: memtable rows first, then the engine, in one turn; then merging, in steps.
//!
//! ```text
//!  one turn   memtables ─► copies of heads and rows, up to a bound (copy)      highest position they depend on
//!             engine    ─► snapshot
//!  then       copies + scans ─► Reconciler, so much work a turn (scan)         yields between turns
//!  again      from the last row copied on, until the page is full
//! ```
//!
//! # Invariants
//! * What a turn copied and the snapshot it took are one state of the shard: a memtable leaves the list only when its
//!   rows are visible in the engine, in a turn of its own.
//! * A scan never goes past the last row copied; what follows is copied again, with a new snapshot.
//! * A response depends on the highest position of the partitions that were looked at in memtables; what the engine has
//!   is durable.
//!
//! A read of single rows of a few partitions copies nothing and is done in its turn (single). So is one row or
//! a short slice of one partition, which needs no reconciler either (direct).

mod bare_row;
pub(crate) mod cache_sizing;
mod cached_rows;
mod copy;
mod cursor;
mod direct;
mod direct_slice;
pub(crate) mod export;
pub(crate) mod incomplete_rows;
pub(crate) mod long_reads;
mod memtable_share;
mod raw_rows;
pub(crate) mod row_cache;
mod row_lookups;
mod scan;
mod shadowed;
mod single;
mod source;
mod stored_versions;
mod versions;

use cql_mutation::ReadResult;
pub(crate) use node_index::candidates::{Candidate, Candidates, CandidatesEnd, RowKeys};
pub(crate) use node_layout::space::{space_of, wanted_ranges};

pub use bare_row::BareRow;
pub(crate) use bare_row::read_bare_row;
pub(crate) use cached_rows::CacheAccess;
pub(crate) use copy::{Copied, CopyBudget, copy, copy_candidates, is_limited_scan};
pub(crate) use direct::DirectSources;
pub(crate) use memtable_share::{MemtableShare, MemtableShares};
pub(crate) use raw_rows::read_raw_rows;
pub(crate) use scan::{MergeScan, ScanPoll};
pub(crate) use shadowed::{OldStretches, Skipper};
pub use single::keys_of_single_rows;
pub(crate) use single::{SingleKeys, read_single_rows};
pub(crate) use stored_versions::StoredVersions;

use crate::commitlog::LogPosition;

/// A result, and what must be durable before it may leave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadOutput {
    /// Rows, and where to go on.
    pub result: ReadResult,
    /// The highest position of the shard's log that the rows depend on.
    pub depends_on: LogPosition,
}
