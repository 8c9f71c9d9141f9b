//! How much the engine holds of a space, about.
//!
//! Tokens are hashes, which spread partitions evenly: where there are many, the first ones stand for all, and for every range
//! of tokens that the node holds.

use std::ops::RangeInclusive;

use backend::{Direction, Engine};
use cql_types::{Space, Token};

use crate::error::StorageError;
use crate::index::layout::IndexId;
use crate::layout::key::{PartitionPrefix, parse_front};
use crate::layout::long_keys::Reader;
use crate::space::SpaceRange;
use crate::spaces::rules::key_bounds;

/// Partitions that are counted; 64 of them are wrong by an eighth, as a rule.
const PARTITIONS_COUNTED: usize = 64;

/// Partitions that are counted though they are so large that no more bytes may be read.
const PARTITIONS_LEAST: usize = 8;

/// Entries of one partition that are counted.
const ENTRIES_COUNTED: u64 = 1_024;

/// How much there is of a range of tokens, without what no flush has brought in yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Estimate {
    /// Partitions.
    pub partitions: u64,
    /// Bytes of a partition, before compression; of a large one only the beginning counts.
    pub partition_bytes: u64,
}

/// The first partitions of a space, which stand for all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sample {
    /// Ascending.
    tokens: Vec<Token>,
    /// Among how many tokens that the node holds they were found; `None` if there are no others.
    searched: Option<u128>,
    partition_bytes: u64,
}

/// The lowest tokens of some partitions, by which the overlap of two sets of partitions is estimated.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FirstTokens {
    /// Ascending; a token repeats if several of the sets that were added have it.
    tokens: Vec<Token>,
    /// No token up to this one is missing; `None` if none is missing at all.
    until: Option<Token>,
}

impl FirstTokens {
    /// Of more tokens only the lowest ones are kept.
    const TOKENS_MAX: usize = 256;

    /// `tokens` are ascending.
    pub(crate) fn new(tokens: Vec<Token>, is_complete: bool) -> Self {
        let until = tokens.last().copied().filter(|_| !is_complete);
        Self { tokens, until }
    }

    /// Adds the tokens of other partitions.
    pub fn add(&mut self, other: &Self) {
        self.tokens.extend(&other.tokens);
        self.tokens.sort();
        let bound = self.tokens.get(Self::TOKENS_MAX).copied();
        self.until = [self.until, other.until, bound].into_iter().flatten().min();
        self.tokens.truncate(self.up_to(self.until).len());
    }

    fn up_to(&self, last: Option<Token>) -> &[Token] {
        let end = self
            .tokens
            .partition_point(|token| last.is_none_or(|last| *token <= last));
        self.tokens.split_at(end).0
    }

    /// How many different tokens `other` lacks, and among how many tokens they were found.
    pub(crate) fn missing_in(&self, other: &Self) -> (u64, u64) {
        let compared = self.up_to(other.until);
        let different = compared.chunk_by(Token::eq).filter_map(<[Token]>::first);
        let missing = different.filter(|token| other.tokens.binary_search(token).is_err());
        (missing.count() as u64, compared.len() as u64)
    }
}

/// The tokens from one to another, both included.
fn width(first: Token, last: Token) -> u128 {
    let between = last.unsigned().checked_sub(first.unsigned());
    between.map_or(0, |between| u128::from(between) + 1)
}

impl Sample {
    /// For a node that holds only these disjoint ranges: that it has nothing between them says nothing about the table.
    #[must_use]
    pub fn within(mut self, held: &[RangeInclusive<Token>]) -> Self {
        if let (Some(searched), Some(end)) = (&mut self.searched, self.tokens.last()) {
            let passed = held
                .iter()
                .map(|range| width(*range.start(), *range.end().min(end)));
            *searched = passed.sum();
        }
        self.tokens
            .retain(|token| held.iter().any(|range| range.contains(token)));
        self
    }

    /// The tokens of the partitions that were counted.
    #[must_use]
    pub fn first_tokens(&self) -> FirstTokens {
        FirstTokens::new(self.tokens.clone(), self.searched.is_none())
    }

    /// How much there is from one token to another, both included.
    #[must_use]
    pub fn estimate(&self, first: Token, last: Token) -> Estimate {
        let partitions = match self.searched {
            Some(searched) => {
                let all = width(first, last) * self.tokens.len() as u128;
                // A few close neighbours may stand for more than there are tokens.
                u64::try_from(all.checked_div(searched).unwrap_or(0)).unwrap_or(u64::MAX)
            }
            None => {
                let here = |token: &&Token| (first..=last).contains(*token);
                self.tokens.iter().filter(here).count() as u64
            }
        };
        Estimate {
            partitions,
            partition_bytes: if partitions == 0 {
                0
            } else {
                self.partition_bytes
            },
        }
    }
}

/// The partition under the scan.
struct Partition {
    prefix: PartitionPrefix,
    entries: u64,
}

/// Counts what there is, or the beginning of it. Reads about `bytes_max`, or the first entries of a few partitions.
pub(crate) fn sample(
    engine: &dyn Engine,
    range: SpaceRange,
    bytes_max: u64,
) -> Result<Sample, StorageError> {
    let reader = Reader::new(engine);
    let (start, end) = key_bounds(range);
    let mut scan = reader.scan(start, end.clone(), Direction::Forward)?;
    let mut partition: Option<Partition> = None;
    let mut sample = Sample::default();
    let (mut bytes, mut measured) = (0_u64, 0_u64);
    while let Some((key, value)) = scan.next()? {
        let in_it = |open: &&mut Partition| key.starts_with(open.prefix.as_bytes());
        let may_read = bytes < bytes_max;
        let open = match partition.as_mut().filter(in_it) {
            Some(open) => open,
            None => {
                let enough = if may_read {
                    PARTITIONS_COUNTED
                } else {
                    PARTITIONS_LEAST
                };
                if sample.tokens.len() >= enough {
                    sample.searched = sample.tokens.last().map(|end| width(range.first, *end));
                    break;
                }
                let front = parse_front(&key);
                let (_, token, _, prefix) = front.ok_or(StorageError::corrupt("a key"))?;
                sample.tokens.push(token);
                measured += u64::from(may_read);
                partition.insert(Partition { prefix, entries: 0 })
            }
        };
        if may_read {
            bytes += (key.len() + value.len()) as u64;
        }
        open.entries += 1;
        if open.entries == ENTRIES_COUNTED || bytes >= bytes_max {
            scan = reader.scan(open.prefix.end(), end.clone(), Direction::Forward)?;
        }
    }
    // Where there is nothing, partitions are of no size.
    sample.partition_bytes = bytes.checked_div(measured).unwrap_or(0);
    Ok(sample)
}

pub(crate) fn disk_bytes(engine: &dyn Engine, space: Space) -> Option<u64> {
    let [(start, _), (_, end)] = [0, u32::MAX].map(|number| IndexId { space, number }.bounds());
    let ranges = [key_bounds(SpaceRange::whole(space)), (start, end)];
    ranges
        .iter()
        .map(|(start, end)| engine.approximate_size(start, end))
        .sum()
}
