//! An index block, decoded so that a search touches few cache lines.

use lsm_tree::table::{Block, BlockHandle, BlockOffset, IndexBlock};

/// Of the bytes that all end keys share, so many are skipped.
const SHARED_MAX: usize = 40;

/// The blocks of a table or a partition, by their last keys.
pub(super) struct BlockIndex {
    shared: [u8; SHARED_MAX],
    shared_bytes: usize,
    /// The eight bytes of each end key behind the shared ones. They decide most comparisons.
    heads: Box<[u64]>,
    entries: Box<[IndexEntry]>,
    keys: Box<[u8]>,
}

struct IndexEntry {
    offset: BlockOffset,
    size: u32,
    /// Where its key ends in `keys`.
    key_end: u32,
}

/// The first eight bytes, padded with zeros, which keeps the order.
fn head(bytes: &[u8]) -> u64 {
    match bytes.first_chunk() {
        Some(first) => u64::from_be_bytes(*first),
        None => (bytes.iter().zip((0..8).rev()))
            .fold(0, |head, (byte, at)| head | u64::from(*byte) << (8 * at)),
    }
}

impl BlockIndex {
    /// `None` if a key lies outside the block.
    pub(super) fn decode(block: Block) -> Option<Self> {
        let block = IndexBlock::new(block);
        let bytes: &[u8] = block.as_slice();
        let (mut entries, mut keys) = (Vec::with_capacity(block.len()), Vec::new());
        for item in block.iter() {
            if let Some(prefix) = &item.prefix {
                keys.extend_from_slice(bytes.get(prefix.0..prefix.1)?);
            }
            keys.extend_from_slice(bytes.get(item.end_key.0..item.end_key.1)?);
            entries.push(IndexEntry {
                offset: item.offset,
                size: item.size,
                key_end: keys.len().try_into().ok()?,
            });
        }
        let mut index = Self {
            shared: [0; SHARED_MAX],
            shared_bytes: 0,
            heads: Box::default(),
            entries: entries.into(),
            keys: keys.into(),
        };
        let (first, last) = (index.end_key(0), index.end_key(index.len().checked_sub(1)?));
        let (mut shared, mut shared_bytes) = ([0; SHARED_MAX], 0);
        let common = first.iter().zip(last).take_while(|(a, b)| a == b);
        for (to, (byte, _)) in shared.iter_mut().zip(common) {
            (*to, shared_bytes) = (*byte, shared_bytes + 1);
        }
        let heads = (0..index.len()).map(|at| index.end_key(at).get(shared_bytes..).map(head));
        index.heads = heads.collect::<Option<_>>()?;
        (index.shared, index.shared_bytes) = (shared, shared_bytes);
        Some(index)
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + size_of_val(&*self.heads)
            + size_of_val(&*self.entries)
            + self.keys.len()
    }

    /// The last key of a block; empty behind the last block.
    pub(super) fn end_key(&self, at: usize) -> &[u8] {
        let end = |at: usize| Some(self.entries.get(at)?.key_end as usize);
        let start = at.checked_sub(1).and_then(end).unwrap_or(0);
        end(at)
            .and_then(|end| self.keys.get(start..end))
            .unwrap_or_default()
    }

    pub(super) fn handle(&self, at: usize) -> Option<BlockHandle> {
        let entry = self.entries.get(at)?;
        Some(BlockHandle::new(entry.offset, entry.size))
    }

    /// The first block that ends at or behind `key`; [`Self::len`] if none does.
    pub(super) fn find(&self, key: &[u8]) -> usize {
        let shared = self.shared.get(..self.shared_bytes).unwrap_or_default();
        let Some(rest) = key.strip_prefix(shared) else {
            return if key < shared { 0 } else { self.len() };
        };
        let wanted = head(rest);
        let mut low = self.heads.partition_point(|head| *head < wanted);
        if self.heads.get(low) != Some(&wanted) {
            return low;
        }
        let mut high = self.heads.partition_point(|head| *head <= wanted);
        while low < high {
            let middle = low.midpoint(high);
            if self.end_key(middle) < key {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }
}

#[cfg(test)]
mod tests {
    use lsm_tree::table::KeyedBlockHandle;
    use lsm_tree::table::block::BlockType;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::table::data_block::tests::{block, key};

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn finds_the_first_block_that_does_not_end_before_a_key(
            front in proptest::collection::vec(any::<u8>(), 0..50),
            ends in proptest::collection::vec(key(), 1..40),
            others in proptest::collection::vec(key(), 20),
        ) {
            let mut ends = Vec::from_iter(ends.iter().map(|end| [&front[..], end].concat()));
            ends.sort();
            let handle = |at: usize| BlockHandle::new(BlockOffset(at as u64 * 100), 100);
            let handles = ends.iter().enumerate().map(|(at, end)| KeyedBlockHandle::new(end[..].into(), 0, handle(at)));
            let encoded = IndexBlock::encode_into_vec(&Vec::from_iter(handles)).unwrap();
            let index = BlockIndex::decode(block(BlockType::Index, encoded)).unwrap();
            let inside = others.iter().map(|key| [&front[..], key].concat());
            for key in inside.chain(others.clone()).chain(ends.clone()).chain([front.clone()]) {
                let at = ends.partition_point(|end| *end < key);
                prop_assert_eq!(index.find(&key), at);
                prop_assert_eq!(index.end_key(at), ends.get(at).map_or(&[][..], |end| end));
                prop_assert_eq!(index.handle(at).map(|found| found.offset()), ends.get(at).map(|_| handle(at).offset()));
            }
        }
    }
}
