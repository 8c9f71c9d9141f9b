//! The order of a memtable's partitions: a B-tree of leaves that are sorted only when they are read.
//!
//! An insert into a B-tree of all partitions waits for memory at each of its lower levels. One here
//! searches a small tree and appends to a leaf, which a scan or the flush sorts later.

use std::collections::BTreeMap;
use std::ops::{Bound, RangeBounds};
use std::sync::OnceLock;

use cql_types::{Space, Token};

use crate::layout::key::SpaceToken;

/// A full leaf is halved. A scan may have to sort each leaf that it reads, so they are small.
const LEAF_ENTRIES: u8 = 128;

/// The first leaf starts here.
const LOWEST: SpaceToken = SpaceToken::new(Space(0), Token::from_unsigned(0));

type Bounds = (Bound<SpaceToken>, Bound<SpaceToken>);

/// A key and its number. It has half the size that it would have with a [`SpaceToken`].
#[derive(Clone, Copy, Debug)]
struct Entry {
    space: Space,
    token: Token,
    number: u32,
}

impl Entry {
    #[inline]
    fn key(&self) -> SpaceToken {
        SpaceToken::new(self.space, self.token)
    }
}

#[derive(Debug, Default)]
struct Leaf {
    entries: Vec<Entry>,
    /// The positions of the entries in key order, until the next insert.
    order: OnceLock<Box<[u8]>>,
}

impl Leaf {
    #[inline]
    fn push(&mut self, entry: Entry) {
        self.entries.push(entry);
        self.order.take();
    }

    /// Removes the upper half of the keys, and returns it with its lowest key.
    fn split(&mut self) -> (SpaceToken, Self) {
        let half = self.entries.len() / 2;
        let (_, middle, _) = self.entries.select_nth_unstable_by_key(half, Entry::key);
        let start = middle.key();
        let mut entries = Vec::with_capacity(LEAF_ENTRIES.into());
        entries.extend(self.entries.drain(half..));
        self.order.take();
        let order = OnceLock::new();
        (start, Self { entries, order })
    }

    #[inline]
    fn entry(&self, position: u8) -> &Entry {
        match self.entries.get(usize::from(position)) {
            Some(entry) => entry,
            None => unreachable!("entry {position} of a leaf is sorted, but missing"),
        }
    }

    fn range(&self, (start, end): Bounds) -> impl DoubleEndedIterator<Item = &Entry> {
        let key = |position: &u8| self.entry(*position).key();
        let order = self.order.get_or_init(|| {
            let mut order = Box::<[u8]>::from_iter((0..LEAF_ENTRIES).take(self.entries.len()));
            order.sort_unstable_by_key(key);
            order
        });
        let (from_start, up_to_end): (Bounds, Bounds) =
            ((start, Bound::Unbounded), (Bound::Unbounded, end));
        let from = order.partition_point(|position| !from_start.contains(&key(position)));
        let to = order.partition_point(|position| up_to_end.contains(&key(position)));
        let positions = order.get(from..to).unwrap_or_default();
        positions.iter().map(move |position| self.entry(*position))
    }
}

/// Distinct keys, each with a number.
#[derive(Debug, Default)]
pub(super) struct TokenOrder {
    /// Each leaf has the keys from its own key up to that of the next.
    leaves: BTreeMap<SpaceToken, Leaf>,
}

impl TokenOrder {
    /// Adds a key that it does not have.
    pub(super) fn insert(&mut self, key: SpaceToken, number: u32) {
        let entry = Entry {
            space: key.space(),
            token: key.token(),
            number,
        };
        let Some((_, leaf)) = self.leaves.range_mut(..=key).next_back() else {
            self.leaves.entry(LOWEST).or_default().push(entry);
            return;
        };
        leaf.push(entry);
        if leaf.entries.len() == usize::from(LEAF_ENTRIES) {
            let (start, upper) = leaf.split();
            self.leaves.insert(start, upper);
        }
    }

    /// The keys within bounds that do not cross, in ascending order, and their numbers.
    pub(super) fn range(
        &self,
        keys: impl RangeBounds<SpaceToken>,
    ) -> impl DoubleEndedIterator<Item = (SpaceToken, u32)> {
        let (start, end) = (keys.start_bound().cloned(), keys.end_bound().cloned());
        let first_leaf = match start {
            Bound::Included(key) | Bound::Excluded(key) => self.leaves.range(..=key).next_back(),
            Bound::Unbounded => None,
        };
        let first = first_leaf.map_or(LOWEST, |(key, _)| *key);
        let leaves = self.leaves.range((Bound::Included(first), end));
        leaves
            .flat_map(move |(_, leaf)| leaf.range((start, end)))
            .map(|entry| (entry.key(), entry.number))
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn ranges_between_inserts_agree_with_a_sorted_map() {
        let mut rng = SeededRng::new(1);
        // With few keys, bounds often meet entries and the starts of leaves.
        let mut random_key = || {
            let space = Space([0, 1_025, u32::MAX][rng.index(3)]);
            SpaceToken::new(space, Token::from_unsigned(rng.below(1 << 9) << 55))
        };
        let (mut order, mut model) = (TokenOrder::default(), BTreeMap::new());
        assert_eq!(order.range(..).count(), 0);
        for number in 0..2_000 {
            let key = random_key();
            model.entry(key).or_insert_with(|| {
                order.insert(key, number);
                number
            });
            let (one, other) = (random_key(), random_key());
            let (low, high) = (one.min(other), one.max(other));
            let bounds: Bounds = match number % 4 {
                0 => (Bound::Included(low), Bound::Excluded(high)),
                1 => (Bound::Excluded(low), Bound::Included(high)),
                2 => (Bound::Included(key), Bound::Included(key)),
                _ => (
                    Bound::Unbounded,
                    Bound::Excluded(SpaceToken::after(Space(1_025))),
                ),
            };
            let expected = model.range(bounds).map(|(key, number)| (*key, *number));
            assert!(order.range(bounds).eq(expected.clone()), "{number}");
            assert!(order.range(bounds).rev().eq(expected.rev()), "{number}");
        }
        assert!(order.leaves.len() > 8);
        assert!(order.range(..).eq(model));
    }
}
