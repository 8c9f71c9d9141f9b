//! A map by space and token: a hash index for single lookups, and a [`TokenOrder`] for ranges.

use std::hash::BuildHasher as _;
use std::ops::RangeBounds;

use hashbrown::DefaultHashBuilder;

use super::cache_lines::prefetch;
use super::hash_index::HashIndex;
use super::token_order::TokenOrder;
use crate::layout::key::SpaceToken;

/// The index is split, because a table that grows stops its shard while it moves its entries.
const TABLES: usize = 64;

/// So many values lie together. They never move, for the same reason.
const CHUNK: usize = 256;

/// Values are only ever added.
#[derive(Debug)]
pub(super) struct TokenMap<T> {
    chunks: Vec<Vec<(SpaceToken, T)>>,
    /// The hash and the number of each value; empty until the first one comes.
    index: Vec<HashIndex>,
    sorted: TokenOrder,
    len: usize,
    /// Seeded at random: clients can choose their tokens.
    hasher: DefaultHashBuilder,
}

impl<T> TokenMap<T> {
    /// About what an entry takes beside its value.
    pub(super) const ENTRY_BYTES: usize = size_of::<SpaceToken>() + 16 + 32;

    pub(super) fn new() -> Self {
        Self {
            chunks: Vec::new(),
            index: Vec::new(),
            sorted: TokenOrder::default(),
            len: 0,
            hasher: DefaultHashBuilder::default(),
        }
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// The table of a key, and its hash there.
    #[expect(clippy::cast_possible_truncation, reason = "two parts of a hash")]
    fn hash(&self, key: SpaceToken) -> (usize, u32) {
        let hash = self.hasher.hash_one(key);
        ((hash >> 32) as usize % TABLES, hash as u32)
    }

    fn entry(&self, number: u32) -> &(SpaceToken, T) {
        let at = number as usize;
        let chunk = self.chunks.get(at / CHUNK);
        match chunk.and_then(|chunk| chunk.get(at % CHUNK)) {
            Some(entry) => entry,
            None => unreachable!("value {number} is indexed, but missing"),
        }
    }

    fn value_mut(&mut self, number: u32) -> &mut T {
        let at = number as usize;
        let chunk = self.chunks.get_mut(at / CHUNK);
        match chunk.and_then(|chunk| chunk.get_mut(at % CHUNK)) {
            Some((_, value)) => value,
            None => unreachable!("value {number} is indexed, but missing"),
        }
    }

    #[inline]
    fn find(&self, key: SpaceToken) -> Option<u32> {
        let (table, hash) = self.hash(key);
        let is_it = |number: u32| self.entry(number).0 == key;
        self.index.get(table)?.find(hash, is_it)
    }

    #[inline]
    pub(super) fn get(&self, key: SpaceToken) -> Option<&T> {
        Some(&self.entry(self.find(key)?).1)
    }

    #[inline]
    pub(super) fn get_mut(&mut self, key: SpaceToken) -> Option<&mut T> {
        Some(self.value_mut(self.find(key)?))
    }

    /// Prefetches the slot of a key in the index.
    #[inline]
    pub(super) fn prefetch_slot(&self, key: SpaceToken) {
        let (table, hash) = self.hash(key);
        if let Some(table) = self.index.get(table) {
            table.prefetch_home(hash);
        }
    }

    /// Prefetches and returns the value with the hash of a key. It may be that of another key,
    /// since a comparison would wait for the entry.
    #[inline]
    pub(super) fn prefetch_entry(&self, key: SpaceToken) -> Option<&T> {
        let (table, hash) = self.hash(key);
        let entry = self.entry(self.index.get(table)?.find(hash, |_| true)?);
        prefetch(entry);
        Some(&entry.1)
    }

    /// Adds the value of a key that has none.
    pub(super) fn insert(&mut self, key: SpaceToken, value: T) -> &mut T {
        let Ok(number) = u32::try_from(self.len) else {
            unreachable!("a memtable is sealed long before it has 4 billion partitions")
        };
        assert!(
            self.find(key).is_none(),
            "{key:?} is in the memtable already"
        );
        self.sorted.insert(key, number);
        self.len += 1;
        match self.chunks.last_mut() {
            Some(chunk) if chunk.len() < CHUNK => chunk.push((key, value)),
            _ => self.chunks.push(vec![(key, value)]),
        }
        self.index.resize_with(TABLES, HashIndex::default);
        let (table, hash) = self.hash(key);
        if let Some(table) = self.index.get_mut(table) {
            table.insert(hash, number);
        }
        self.value_mut(number)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = SpaceToken> {
        self.sorted.range(..).map(|(key, _)| key)
    }

    pub(super) fn into_values(self) -> impl Iterator<Item = T> {
        self.chunks.into_iter().flatten().map(|(_, value)| value)
    }

    pub(super) fn range(
        &self,
        keys: impl RangeBounds<SpaceToken>,
    ) -> impl DoubleEndedIterator<Item = (SpaceToken, &T)> {
        let numbers = self.sorted.range(keys);
        numbers.map(|(key, number)| (key, &self.entry(number).1))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use cql_types::{Space, Token};

    use super::*;

    #[test]
    fn lookups_and_ranges_agree_with_a_sorted_map() {
        let key = |number: i64| {
            let space = Space(1025 + u32::from(number % 2 == 0));
            SpaceToken::new(
                space,
                Token((number / 2).wrapping_mul(0x1e37_79b9_7f4a_7c15)),
            )
        };
        let (mut map, mut model) = (TokenMap::new(), BTreeMap::new());
        assert_eq!(map.get(key(0)), None);
        for number in 0..3_000 {
            map.insert(key(number), number);
            model.insert(key(number), number + 1);
            *map.get_mut(key(number)).unwrap() += 1;
        }
        for number in 0..3_100 {
            assert_eq!(map.get(key(number)), model.get(&key(number)));
        }
        // Two of so few keys rarely have the same hash.
        let is_found = |number: &i64| map.prefetch_entry(key(*number)) == model.get(&key(*number));
        assert!((0..3_100).filter(is_found).count() > 3_090);
        let expected = model.range(key(7)..).map(|(key, value)| (*key, value));
        assert!(map.range(key(7)..).eq(expected));
    }
}
