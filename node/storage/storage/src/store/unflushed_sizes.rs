//! What the memtables of a shard hold of each space, for operators.

use std::collections::BTreeMap;

use cql_types::{Space, Token};

use crate::layout::key::SpaceToken;
use crate::memtable::Memtable;
use crate::statistics::estimate::FirstTokens;

/// The tokens that are copied of each space, and of all spaces of a memtable: the shard serves nobody meanwhile.
const TOKENS_MAX: usize = 64;
const MEMTABLE_TOKENS_MAX: usize = 4_096;

/// Rows that no flush has brought into the engine yet.
#[derive(Clone, Debug, Default)]
pub struct UnflushedSize {
    /// About the memory that they take, which is more than they will take on disk.
    pub bytes: u64,
    /// A partition counts once for each memtable that has it.
    partitions: u64,
    first: FirstTokens,
}

impl UnflushedSize {
    /// Adds other memtables or spaces of the same table.
    pub fn add(&mut self, other: &Self) {
        self.bytes += other.bytes;
        self.partitions += other.partitions;
        self.first.add(&other.first);
    }

    /// About how many of its partitions the engine lacks. Tokens are hashes, so the first ones stand for all.
    #[must_use]
    pub fn new_partitions(&self, flushed: &FirstTokens) -> u64 {
        let (new, compared) = self.first.missing_in(flushed);
        (self.partitions * new)
            .checked_div(compared)
            .unwrap_or(self.partitions)
    }
}

pub(super) fn add_memtable(sizes: &mut BTreeMap<Space, UnflushedSize>, memtable: &Memtable) {
    let spaces = memtable.usage_by_space();
    let tokens_max = (MEMTABLE_TOKENS_MAX / spaces.len().max(1)).clamp(1, TOKENS_MAX);
    for (space, usage) in spaces {
        let all = memtable.range(SpaceToken::new(space, Token::MIN), SpaceToken::after(space));
        let tokens = Vec::from_iter(all.take(tokens_max).map(|(place, _)| place.token()));
        let is_complete = usage.partitions <= tokens.len();
        sizes.entry(space).or_default().add(&UnflushedSize {
            bytes: usage.bytes as u64,
            partitions: usage.partitions as u64,
            first: FirstTokens::new(tokens, is_complete),
        });
    }
}
