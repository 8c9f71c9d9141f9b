//! The rows that an index proposes for a read. They are read and filtered as in a scan; all others are passed by.

use std::collections::VecDeque;

use cql_mutation::{ClusteringKey, Position};
use cql_types::{PartitionKey, Space, Token};
use smallvec::SmallVec;

/// Rows of one partition; mostly one.
pub type RowKeys = SmallVec<ClusteringKey, 1>;

/// The candidates in one partition.
#[derive(Debug)]
pub struct Candidate {
    /// The partition's space.
    pub space: Space,
    /// The partition's token.
    pub token: Token,
    /// The partition's key.
    pub key: PartitionKey,
    /// Ascending; `None` for all rows.
    pub rows: Option<RowKeys>,
}

/// The next candidates of a read.
#[derive(Debug, Default)]
pub struct Candidates {
    /// In the order of the command.
    pub partitions: VecDeque<Candidate>,
    /// Where the search must continue.
    pub end: CandidatesEnd,
}

/// Where there may be more candidates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CandidatesEnd {
    /// Nowhere.
    #[default]
    Complete,
    /// Behind the last partition.
    Partition,
    /// Behind the last row; only in a forward read.
    Row,
}

impl Candidates {
    /// Drops the partitions that a read of them has done up to `position`. Returns whether more must be searched.
    pub fn skip_to(&mut self, position: &Position) -> bool {
        while self
            .partitions
            .pop_front_if(|first| first.key != position.key)
            .is_some()
        {}
        let is_last = self.partitions.len() == 1 && self.end == CandidatesEnd::Row;
        self.partitions
            .pop_front_if(|first| match &position.clustering {
                None => true,
                Some(done) => {
                    is_last
                        && first
                            .rows
                            .iter()
                            .flatten()
                            .next_back()
                            .is_some_and(|last| last <= done)
                }
            });
        self.partitions.is_empty() && self.end != CandidatesEnd::Complete
    }
}
