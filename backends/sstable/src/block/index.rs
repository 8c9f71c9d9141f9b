//! Indexes: for each block its handle, and a separator that is above all earlier keys and not above its own.
//!
//! The first block has no separator, since the level above has it. Records have a fixed width, so a search decodes nothing.

use std::ops::Range;

use crate::block::frame::Handle;
use crate::block::input::{
    Malformed, common_prefix, front, put_length, put_varint, take, take_byte, take_length,
    take_varint,
};

/// A search tries this many blocks on each side of an estimate first. With hashed keys and tens of
/// them in a block, the estimate is seldom further off.
const ESTIMATE_ERROR_BLOCKS: usize = 8;

/// The shortest separator between a key and the one before it.
pub(crate) fn separator<'a>(before: &[u8], key: &'a [u8]) -> &'a [u8] {
    key.get(..=common_prefix(before, key)).unwrap_or(key)
}

/// Builds one index after another.
#[derive(Default)]
pub(crate) struct IndexBuilder {
    separators: Vec<u8>,
    /// For each block, where its separator ends, and its handle.
    blocks: Vec<(usize, Handle)>,
}

impl IndexBuilder {
    /// Adds a block. Separators and offsets ascend.
    pub(crate) fn add(&mut self, separator: &[u8], handle: Handle) {
        if !self.blocks.is_empty() {
            self.separators.extend_from_slice(separator);
        }
        self.blocks.push((self.separators.len(), handle));
    }

    pub(crate) fn blocks(&self) -> usize {
        self.blocks.len()
    }

    /// Its length at most, unless its blocks are huge.
    pub(crate) fn estimated_bytes(&self) -> usize {
        self.separators.len() + 8 * self.blocks.len()
    }

    /// Appends the index, and begins the next.
    pub(crate) fn finish(&mut self, out: &mut Vec<u8>) {
        let ends = self.blocks.iter().map(|(end, _)| *end);
        let ranges = ends.clone().zip(ends.skip(1));
        let separators = ranges.filter_map(|(start, end)| self.separators.get(start..end));
        let prefix = separators
            .clone()
            .reduce(|a, b| a.split_at(common_prefix(a, b)).0);
        let prefix = prefix.unwrap_or_default();
        let base = self.blocks.first().map_or(0, |(_, handle)| handle.offset);
        let records = self
            .blocks
            .iter()
            .enumerate()
            .map(|(number, (end, handle))| {
                [
                    (end - number * prefix.len()) as u64,
                    handle.offset - base,
                    handle.length,
                ]
            });
        let mut widths = [0; 3];
        for record in records.clone() {
            for (width, field) in widths.iter_mut().zip(record) {
                *width = (8 - field.leading_zeros() as usize / 8).max(*width).max(1);
            }
        }
        put_length(out, self.blocks.len());
        put_varint(out, base);
        widths.iter().for_each(|width| put_length(out, *width));
        put_length(out, prefix.len());
        out.extend_from_slice(prefix);
        for record in records {
            for (width, field) in widths.iter().zip(record) {
                out.extend(field.to_le_bytes().into_iter().take(*width));
            }
        }
        for separator in separators {
            out.extend_from_slice(separator.split_at(prefix.len()).1);
        }
        self.separators.clear();
        self.blocks.clear();
    }
}

/// Where a key lies between two bounds, in units of 2^-16 of their distance.
#[derive(Clone, Copy)]
pub(crate) struct Fraction(u16);

impl Fraction {
    #[inline]
    fn between(wanted: u64, low: u64, high: u64) -> Option<Self> {
        let span = high.checked_sub(low)?;
        // Short operands keep the product from overflowing, and make the division cheap.
        let shift = 48_u32.saturating_sub(span.leading_zeros());
        let part = wanted.checked_sub(low)?.min(span) >> shift;
        u16::try_from((part << 16) / ((span >> shift) + 1))
            .ok()
            .map(Self)
    }

    /// This fraction of `count`, which is below `count` unless that is 0.
    #[inline]
    fn of(self, count: usize) -> usize {
        count.saturating_mul(self.0.into()) >> 16
    }
}

/// The last of `blocks` that `is_before`, or else the first, which is not asked.
#[inline]
fn last_among(blocks: Range<usize>, is_before: impl Fn(usize) -> bool) -> usize {
    let (mut found, mut left) = (blocks.start, blocks.len());
    while left > 1 {
        let half = left / 2;
        found = std::hint::select_unpredictable(is_before(found + half), found + half, found);
        left -= half;
    }
    found
}

/// An index of at least one block. A malformed record gives a wrong answer, but no panic.
#[derive(Clone, Copy)]
pub(crate) struct Index<'a> {
    blocks: usize,
    base: u64,
    widths: [usize; 3],
    record_bytes: usize,
    prefix: &'a [u8],
    /// The records and what follows them, so that most fields can be read as eight bytes.
    records: &'a [u8],
    suffixes: &'a [u8],
}

impl<'a> Index<'a> {
    #[inline(always)]
    #[expect(
        clippy::inline_always,
        reason = "a point read calls it for each run, and needs few of its fields"
    )]
    pub(crate) fn parse(mut input: &'a [u8]) -> Result<Self, Malformed> {
        let input = &mut input;
        let (blocks, base) = (take_length(input)?, take_varint(input)?);
        let widths = [take_byte(input)?, take_byte(input)?, take_byte(input)?].map(usize::from);
        if blocks == 0 || widths.iter().any(|width| !(1..=8).contains(width)) {
            return Err(Malformed);
        }
        let prefix_bytes = take_length(input)?;
        let prefix = take(input, prefix_bytes)?;
        let (records, record_bytes) = (*input, widths.iter().sum());
        take(input, blocks * record_bytes)?;
        Ok(Self {
            blocks,
            base,
            widths,
            record_bytes,
            prefix,
            records,
            suffixes: input,
        })
    }

    pub(crate) fn blocks(&self) -> usize {
        self.blocks
    }

    #[inline]
    fn field(&self, block: usize, at: usize, width: usize) -> u64 {
        let bytes = self
            .records
            .get(block * self.record_bytes + at..)
            .unwrap_or_default();
        match bytes.first_chunk() {
            Some(word) => u64::from_le_bytes(*word) & (u64::MAX >> (64 - 8 * width)),
            None => bytes
                .iter()
                .take(width)
                .rfold(0, |field, byte| field << 8 | u64::from(*byte)),
        }
    }

    #[inline]
    pub(crate) fn handle(&self, block: usize) -> Handle {
        let [end, offset, length] = self.widths;
        Handle {
            offset: self.base.saturating_add(self.field(block, end, offset)),
            length: self.field(block, end + offset, length),
        }
    }

    /// Where the suffix of a block ends, and that of the next begins.
    #[inline]
    fn suffix_end(&self, block: usize) -> usize {
        let [width, ..] = self.widths;
        usize::try_from(self.field(block, 0, width)).unwrap_or(usize::MAX)
    }

    fn suffix(&self, block: usize) -> &'a [u8] {
        self.suffixes
            .get(self.suffix_end(block - 1)..self.suffix_end(block))
            .unwrap_or_default()
    }

    /// The [`front`] of a suffix, without a branch on its length; `None` for the last few suffixes.
    #[inline]
    fn suffix_front(&self, block: usize) -> Option<u64> {
        let (start, end) = (self.suffix_end(block - 1), self.suffix_end(block));
        let word = u64::from_be_bytes(*self.suffixes.get(start..)?.first_chunk()?);
        let length = end.wrapping_sub(start).clamp(1, 8);
        (start < end).then_some(word & u64::MAX << (64 - 8 * length))
    }

    /// The separator before a block; `None` for the first, and behind the last.
    pub(crate) fn separator(&self, block: usize) -> Option<Vec<u8>> {
        (1..self.blocks)
            .contains(&block)
            .then(|| [self.prefix, self.suffix(block)].concat())
    }

    /// The only block that can have `key`.
    #[inline]
    pub(crate) fn find(&self, key: &[u8]) -> usize {
        self.find_last(key, true)
    }

    /// The last block whose separator is below `key`, or equal to it if `is_inclusive`; else the first.
    #[inline]
    pub(crate) fn find_last(&self, key: &[u8], is_inclusive: bool) -> usize {
        self.search(key, is_inclusive, None)
    }

    /// Estimates where `key` lies within `block`, as if keys were spread evenly, which tokens are.
    /// `first` and `last` are the lowest and the highest key of all blocks.
    #[inline]
    pub(crate) fn estimate(
        &self,
        key: &[u8],
        block: usize,
        [first, last]: [&[u8]; 2],
    ) -> Option<Fraction> {
        let front_of = |key: &[u8]| key.strip_prefix(self.prefix).map(front);
        let low = match block {
            0 => front_of(first)?,
            _ => front(self.suffix(block)),
        };
        let high = if block + 1 < self.blocks {
            front(self.suffix(block + 1))
        } else {
            front_of(last)?
        };
        Fraction::between(front(key.get(self.prefix.len()..)?), low, high)
    }

    /// As [`Self::find`], with the [estimate](Self::estimate) of the level above. A binary search
    /// waits for memory at most of its steps, and this about once. A wrong estimate adds two steps.
    #[inline]
    pub(crate) fn find_near(&self, key: &[u8], estimate: Option<Fraction>) -> usize {
        self.search(key, true, estimate)
    }

    #[inline]
    fn search(&self, key: &[u8], is_inclusive: bool, estimate: Option<Fraction>) -> usize {
        let Some(rest) = key.strip_prefix(self.prefix) else {
            return if key < self.prefix {
                0
            } else {
                self.blocks - 1
            };
        };
        let wanted = front(rest);
        let is_before = |block: usize| {
            if let Some(front) = self.suffix_front(block).filter(|front| *front != wanted) {
                return front < wanted;
            }
            // Suffixes are short, for which a call of `memcmp` costs more than it saves.
            let suffix = self.suffix(block);
            let common = common_prefix(suffix, rest);
            let order = suffix.get(common).cmp(&rest.get(common));
            order.is_lt() || (is_inclusive && order.is_eq())
        };
        let mut blocks = 0..self.blocks;
        if let Some(estimate) = estimate {
            // Touching the suffixes now lets their cache miss overlap with that of the records.
            let suffix = self.suffixes.get(estimate.of(self.suffixes.len()));
            std::hint::black_box(suffix.copied());
            let near = estimate.of(self.blocks);
            let below = near.saturating_sub(ESTIMATE_ERROR_BLOCKS);
            for block in [below, near + ESTIMATE_ERROR_BLOCKS] {
                if blocks.start < block && block < blocks.end {
                    if is_before(block) {
                        blocks.start = block;
                    } else {
                        blocks.end = block;
                    }
                }
            }
        }
        last_among(blocks, is_before)
    }

    /// The last block that `is_before`, or else the first, which is not asked.
    #[inline]
    pub(crate) fn last_where(&self, is_before: impl Fn(usize) -> bool) -> usize {
        last_among(0..self.blocks, is_before)
    }
}

/// An index reduced to eight bytes of each separator, which a search compares as numbers.
pub(crate) struct ShortIndex {
    prefix: Box<[u8]>,
    fronts: Box<[u64]>,
}

impl ShortIndex {
    pub(crate) fn of(index: &Index<'_>) -> Self {
        let suffixes = (1..index.blocks).map(|block| index.suffix(block));
        Self {
            prefix: index.prefix.into(),
            fronts: suffixes.map(front).collect(),
        }
    }

    /// As [`Index::find`]; `None` if it takes the whole separators to tell.
    #[inline]
    pub(crate) fn find(&self, key: &[u8]) -> Option<usize> {
        let (start, rest) = key.split_at_checked(self.prefix.len())?;
        if common_prefix(start, &self.prefix) < start.len() {
            return Some(if *start < *self.prefix {
                0
            } else {
                self.fronts.len()
            });
        }
        let wanted = front(rest);
        let block = self.fronts.partition_point(|front| *front < wanted);
        (self.fronts.get(block) != Some(&wanted)).then_some(block)
    }
}

/// The top index: an index of the index partitions, and one of the filter partitions.
#[derive(Clone, Copy)]
pub(crate) struct TopIndex<'a> {
    pub(crate) partitions: Index<'a>,
    /// A handle without a length stands for keys that have no filter.
    pub(crate) filters: Index<'a>,
}

impl<'a> TopIndex<'a> {
    pub(crate) fn encode(partitions: &mut IndexBuilder, filters: &mut IndexBuilder) -> Vec<u8> {
        let (mut first, mut out) = (Vec::new(), Vec::new());
        partitions.finish(&mut first);
        put_length(&mut out, first.len());
        out.append(&mut first);
        filters.finish(&mut out);
        out
    }

    #[inline]
    pub(crate) fn parse(input: &'a [u8]) -> Result<Self, Malformed> {
        Ok(Self {
            partitions: Self::parse_partitions(input)?,
            filters: Self::parse_filters(input)?,
        })
    }

    /// Each step of a point read needs only one of the two, and the other would cost it a miss of the processor's cache.
    #[inline]
    pub(crate) fn parse_partitions(mut input: &'a [u8]) -> Result<Index<'a>, Malformed> {
        let length = take_length(&mut input)?;
        Index::parse(take(&mut input, length)?)
    }

    #[inline]
    pub(crate) fn parse_filters(mut input: &'a [u8]) -> Result<Index<'a>, Malformed> {
        let length = take_length(&mut input)?;
        take(&mut input, length)?;
        Index::parse(input)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    /// Few values make keys that share their first eight bytes, or differ only in trailing zeros.
    fn keys() -> impl Strategy<Value = Vec<u8>> {
        vec(
            prop_oneof![8 => Just(0), 1 => Just(1), 1 => Just(255)],
            0..13,
        )
    }

    #[test]
    fn the_estimate_for_a_hashed_key_is_near_its_block() {
        const BLOCK_KEYS: usize = 20;
        const PARTITION_KEYS: usize = 500 * BLOCK_KEYS;
        let key = |number: u32| {
            let token = crate::block::filter::hash_key(&number.to_be_bytes());
            [&[0, 0, 4, 1][..], &token.to_be_bytes()].concat()
        };
        let mut keys = Vec::from_iter((0..50_000).map(key));
        keys.sort();
        let (mut builder, mut bytes) = (IndexBuilder::default(), Vec::new());
        for partition in keys.chunks(PARTITION_KEYS) {
            builder.add(&partition[0], Handle::default());
        }
        builder.finish(&mut bytes);
        let top = Index::parse(&bytes).unwrap();
        let bounds = [keys[0].as_slice(), keys.last().unwrap().as_slice()];
        let is_near = |(at, key): &(usize, &Vec<u8>)| {
            let estimate = top.estimate(key, top.find(key), bounds).unwrap();
            estimate.of(500).abs_diff(at % PARTITION_KEYS / BLOCK_KEYS) < ESTIMATE_ERROR_BLOCKS
        };
        let near = keys.iter().enumerate().filter(is_near).count();
        assert!(near > 45_000, "{near}");
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn searches_agree_with_a_comparison_of_whole_keys(
            separators in btree_set(keys(), 0..60),
            key in keys(),
            estimate in any::<u16>(),
        ) {
            let (mut builder, mut bytes) = (IndexBuilder::default(), Vec::new());
            builder.add(&[], Handle::default());
            for separator in &separators {
                builder.add(separator, Handle::default());
                assert_eq!(crate::block::input::compare(separator, &key), separator.cmp(&key));
            }
            builder.finish(&mut bytes);
            let index = Index::parse(&bytes).unwrap();
            let block = separators.iter().filter(|it| **it <= key).count();
            assert_eq!(index.find(&key), block);
            assert_eq!(index.find_near(&key, Some(Fraction(estimate))), block);
            assert_eq!(index.find_last(&key, false), block - usize::from(separators.contains(&key)));
            assert!(ShortIndex::of(&index).find(&key).is_none_or(|found| found == block));
        }
    }
}
