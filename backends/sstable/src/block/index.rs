//! Indexes: for each block its handle, and a separator that is above all earlier keys and not above its own.
//!
//! The first block has no separator, since the level above has it. Records have a fixed width, so a search decodes nothing.

use crate::block::frame::Handle;
use crate::block::input::{
    Malformed, common_prefix, front, put_length, put_varint, take, take_byte, take_length,
    take_varint,
};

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
        Some(word & u64::MAX << (64 - 8 * length)).filter(|_| start < end)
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
        let Some(rest) = key.strip_prefix(self.prefix) else {
            return if key < self.prefix {
                0
            } else {
                self.blocks - 1
            };
        };
        let wanted = front(rest);
        self.last_where(|block| {
            if let Some(front) = self.suffix_front(block).filter(|front| *front != wanted) {
                return front < wanted;
            }
            // Suffixes are short, for which a call of `memcmp` costs more than it saves.
            let suffix = self.suffix(block);
            let common = common_prefix(suffix, rest);
            let order = suffix.get(common).cmp(&rest.get(common));
            order.is_lt() || (is_inclusive && order.is_eq())
        })
    }

    /// The last block that `is_before`, or else the first, which is not asked.
    #[inline]
    pub(crate) fn last_where(&self, is_before: impl Fn(usize) -> bool) -> usize {
        let (mut found, mut left) = (0, self.blocks);
        while left > 1 {
            let half = left / 2;
            found = std::hint::select_unpredictable(is_before(found + half), found + half, found);
            left -= half;
        }
        found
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

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn searches_agree_with_a_comparison_of_whole_keys(
            separators in btree_set(keys(), 0..20),
            key in keys(),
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
            assert_eq!(index.find_last(&key, false), block - usize::from(separators.contains(&key)));
            assert!(ShortIndex::of(&index).find(&key).is_none_or(|found| found == block));
        }
    }
}
