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
//! A read of single rows of a few partitions copies nothing and is done in its turn (single).

mod bare_row;
mod cached_rows;
mod candidates;
mod copy;
mod cursor;
mod range_tombstones;
mod raw_rows;
mod row_lookups;
mod scan;
mod single;
mod source;

use std::ops::Bound;

use cql_mutation::{Partitions, ReadCommand, ReadResult};
use cql_types::{Space, Token};

pub use bare_row::BareRow;
pub(crate) use bare_row::read_bare_row;
pub(crate) use cached_rows::CacheAccess;
pub(crate) use candidates::{Candidate, Candidates, CandidatesEnd, RowKeys};
pub(crate) use copy::{Copied, CopyBudget, copy, copy_candidates};
pub(crate) use raw_rows::read_raw_rows;
pub(crate) use scan::{MergeScan, ScanOutput, ScanPoll};
pub(crate) use single::{keys_of_single_rows, read_single_rows};

use crate::commitlog::LogPosition;
use crate::space::SpaceRange;

/// A result, and what must be durable before it may leave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadOutput {
    /// Rows, and where to go on.
    pub result: ReadResult,
    /// The highest position of the shard's log that the rows depend on.
    pub depends_on: LogPosition,
}

/// The space that holds a token, in a list of disjoint ranges; fast if they ascend.
pub(crate) fn space_of(owned_ranges: &[SpaceRange], token: Token) -> Option<Space> {
    let holds = |range: &&SpaceRange| range.first <= token && token <= range.last;
    let likely = owned_ranges.get(owned_ranges.partition_point(|range| range.last < token));
    let range = likely
        .filter(holds)
        .or_else(|| owned_ranges.iter().find(holds))?;
    Some(range.space)
}

/// The parts of `owned_ranges` that a command wants, in token order; only for reads of token ranges.
pub(crate) fn wanted_ranges(command: &ReadCommand, owned_ranges: &[SpaceRange]) -> Vec<SpaceRange> {
    let Partitions::Range { start, end } = &command.partitions else {
        return Vec::new();
    };
    let first = match start {
        Bound::Unbounded => Some(Token::MIN),
        Bound::Included(token) => Some(*token),
        Bound::Excluded(token) => token.next(),
    };
    let last = match end {
        Bound::Unbounded => Some(Token::MAX),
        Bound::Included(token) => Some(*token),
        Bound::Excluded(token) => token.0.checked_sub(1).map(Token),
    };
    let (Some(mut first), Some(last)) = (first, last) else {
        return Vec::new();
    };
    if let Some(position) = &command.resume {
        first = first.max(position.token);
    }
    let mut wanted: Vec<SpaceRange> = owned_ranges
        .iter()
        .map(|range| SpaceRange {
            space: range.space,
            first: range.first.max(first),
            last: range.last.min(last),
        })
        .filter(|range| range.first <= range.last)
        .collect();
    wanted.sort_by_key(|range| range.first);
    wanted
}
