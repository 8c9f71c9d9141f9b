//! Ranges of tokens in a space.

use std::ops::Bound;

use cql_mutation::{Partitions, ReadCommand};
use cql_types::{Space, Token};

use crate::key::{SpaceToken, first_key};

/// Tokens from `first` to `last`, both included, of a space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SpaceRange {
    /// The space that has them.
    pub space: Space,
    /// The first token.
    pub first: Token,
    /// The last token.
    pub last: Token,
}

impl SpaceRange {
    /// The whole space.
    #[must_use]
    #[inline]
    pub const fn whole(space: Space) -> Self {
        Self {
            space,
            first: Token::MIN,
            last: Token::MAX,
        }
    }

    /// The same tokens in the [companion](Space::companion) of the space.
    #[must_use]
    #[inline]
    pub const fn companion(self) -> Self {
        Self {
            space: self.space.companion(),
            ..self
        }
    }

    /// Whether a place lies in it.
    #[must_use]
    #[inline]
    pub fn contains(&self, space: Space, token: Token) -> bool {
        self.space == space && self.first <= token && token <= self.last
    }
}

/// The space that holds a token, in a list of disjoint ranges; fast if they ascend.
#[inline]
pub fn space_of(owned_ranges: &[SpaceRange], token: Token) -> Option<Space> {
    let holds = |range: &&SpaceRange| range.first <= token && token <= range.last;
    let likely = owned_ranges.get(owned_ranges.partition_point(|range| range.last < token));
    let range = likely
        .filter(holds)
        .or_else(|| owned_ranges.iter().find(holds))?;
    Some(range.space)
}

/// The parts of `owned_ranges` that a command wants, in token order; only for reads of token ranges.
pub fn wanted_ranges(command: &ReadCommand, owned_ranges: &[SpaceRange]) -> Vec<SpaceRange> {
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

/// The keys of the engine that lie in a range: the first, and the first after it.
pub fn key_bounds(range: SpaceRange) -> (Vec<u8>, Vec<u8>) {
    let end = match range.last.next() {
        Some(next) => SpaceToken::new(range.space, next),
        None => SpaceToken::after(range.space),
    };
    (
        first_key(SpaceToken::new(range.space, range.first)),
        first_key(end),
    )
}
