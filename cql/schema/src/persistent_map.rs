//! A sorted map whose versions share what they have in common: a B-tree that copies on write.
//!
//! The maps of `rpds` hide their nodes, so they cannot tell how two versions differ without looking
//! at all entries. This one can, and it also finds an entry by its index.

use std::cmp::Ordering;
use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use cql_types::{TableId, Token, length_usize};

/// The most keys in a node. A change copies so many pointers on each level.
const WIDTH: usize = 64;

/// A key of a [`PersistentMap`].
pub trait MapKey: Copy + Ord {
    /// A number that ascends with the key. A node whose keys are evenly spaced needs no search.
    #[inline]
    fn number(self) -> Option<u64> {
        None
    }
}

impl MapKey for TableId {}

impl MapKey for Token {
    #[inline]
    fn number(self) -> Option<u64> {
        Some(self.unsigned())
    }
}

/// A leaf, which has values, or an inner node, which has children.
#[derive(Clone)]
struct Node<K, T> {
    /// The key of each value, or the largest key below each child.
    keys: Vec<K>,
    values: Vec<T>,
    children: Vec<Arc<Self>>,
    /// For each child, the number of values below it and the children before it.
    ends: Vec<usize>,
    /// The logarithm of the distance between neighbouring keys, if that is one power of two.
    shift: Option<u32>,
}

impl<K: MapKey, T: Clone> Node<K, T> {
    fn new(keys: Vec<K>, values: Vec<T>, children: Vec<Arc<Self>>) -> Self {
        let mut node = Self {
            keys,
            values,
            children,
            ends: Vec::new(),
            shift: None,
        };
        node.refresh();
        node
    }

    fn above(children: Vec<Arc<Self>>) -> Self {
        Self::new(Vec::new(), Vec::new(), children)
    }

    fn len(&self) -> usize {
        self.ends.last().copied().unwrap_or(self.values.len())
    }

    /// The number of values below the children before this one.
    #[inline]
    fn start(&self, child: usize) -> usize {
        let before = child.checked_sub(1).and_then(|at| self.ends.get(at));
        before.copied().unwrap_or(0)
    }

    /// Derives the other fields from the children, or from the keys of a leaf.
    fn refresh(&mut self) {
        if self.values.is_empty() {
            self.keys.clear();
            self.ends.clear();
            let mut end = 0;
            for child in &self.children {
                end += child.len();
                self.ends.push(end);
                self.keys.extend(child.keys.last().copied());
            }
        }
        let pairs = self.keys.iter().zip(self.keys.iter().skip(1));
        let mut distances = pairs.map(|(low, high)| high.number()?.checked_sub(low.number()?));
        let first = distances.next().flatten();
        let is_even = first.is_some_and(u64::is_power_of_two) && distances.all(|one| one == first);
        self.shift = first.filter(|_| is_even).map(u64::trailing_zeros);
    }

    /// The number of the node's keys that are below `key`.
    #[inline]
    fn search(&self, key: K) -> usize {
        if let Some(shift) = self.shift
            && let Some(number) = key.number()
            && let Some(first) = self.keys.first().and_then(|first| first.number())
        {
            return match number.saturating_sub(first).checked_sub(1) {
                Some(above) => length_usize((above >> shift).min(self.keys.len() as u64 - 1)) + 1,
                None => 0,
            };
        }
        self.keys.partition_point(|one| *one < key)
    }

    /// The entries from an index to the end of their leaf.
    fn leaf_from(&self, mut index: usize) -> (&[K], &[T]) {
        let mut node = self;
        loop {
            let at = node.ends.partition_point(|end| *end <= index);
            let Some(child) = node.children.get(at) else {
                let values = node.values.get(index..).unwrap_or_default();
                return (node.keys.get(index..).unwrap_or_default(), values);
            };
            index -= node.start(at);
            node = &**child;
        }
    }

    /// Returns the upper half of this node if it has become too wide.
    fn insert(&mut self, key: K, value: T) -> Option<Self> {
        let at = self.search(key);
        let nearest = at.min(self.children.len().saturating_sub(1));
        if let Some(child) = self.children.get_mut(nearest) {
            if let Some(upper) = Arc::make_mut(child).insert(key, value) {
                self.children.insert(nearest + 1, Arc::new(upper));
            }
        } else if self.keys.get(at) == Some(&key) {
            if let Some(old) = self.values.get_mut(at) {
                *old = value;
            }
            return None;
        } else {
            self.keys.insert(at, key);
            self.values.insert(at, value);
        }
        let upper = if self.children.len() > WIDTH {
            Some(Self::above(self.children.split_off(WIDTH / 2)))
        } else if self.values.len() > WIDTH {
            let keys = self.keys.split_off(WIDTH / 2);
            let values = self.values.split_off(WIDTH / 2);
            Some(Self::new(keys, values, Vec::new()))
        } else {
            None
        };
        self.refresh();
        upper
    }

    /// Removes a key that is below this node.
    fn remove(&mut self, key: K) {
        let at = self.search(key);
        if let Some(child) = self.children.get_mut(at) {
            Arc::make_mut(child).remove(key);
            if child.keys.is_empty() {
                self.children.remove(at);
            }
            self.join_if_narrow(at);
            self.join_if_narrow(at.saturating_sub(1));
        } else {
            self.keys.remove(at);
            self.values.remove(at);
        }
        self.refresh();
    }

    /// Joins a child with the next one if they leave half a node free.
    fn join_if_narrow(&mut self, at: usize) {
        let Some([lower, upper]) = self.children.get_mut(at..at + 2) else {
            return;
        };
        if lower.keys.len() + upper.keys.len() <= WIDTH / 2 {
            let lower = Arc::make_mut(lower);
            lower.keys.extend_from_slice(&upper.keys);
            lower.values.extend_from_slice(&upper.values);
            lower.children.extend_from_slice(&upper.children);
            lower.refresh();
            self.children.remove(at + 1);
        }
    }
}

/// A sorted map. A clone copies one pointer, and a change copies the path to its key.
pub struct PersistentMap<K, V> {
    root: Arc<Node<K, Arc<V>>>,
}

/// A key with its value in an earlier version of a map and in a later one.
pub type MapChange<'a, K, V> = (K, Option<&'a Arc<V>>, Option<&'a Arc<V>>);

impl<K: MapKey, V> PersistentMap<K, V> {
    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.root.len()
    }

    /// Whether the map has no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.root.keys.is_empty()
    }

    /// Whether both maps are the same in memory.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.root, &other.root)
    }

    /// The value of a key.
    #[must_use]
    #[inline]
    pub fn get(&self, key: K) -> Option<&Arc<V>> {
        let (found, value) = self.ceiling(key)?;
        (found == key).then_some(value)
    }

    /// The first entry whose key is not below this one.
    #[must_use]
    #[inline]
    pub fn ceiling(&self, key: K) -> Option<(K, &Arc<V>)> {
        let mut node = &*self.root;
        loop {
            let at = node.search(key);
            match node.children.get(at) {
                Some(child) => node = &**child,
                None => return Some((*node.keys.get(at)?, node.values.get(at)?)),
            }
        }
    }

    /// The number of keys that are below `key`.
    #[must_use]
    #[inline]
    pub fn rank(&self, key: K) -> usize {
        let (mut node, mut below) = (&*self.root, 0);
        loop {
            let at = node.search(key);
            if node.children.is_empty() {
                return below + at;
            }
            below += node.start(at);
            match node.children.get(at) {
                Some(child) => node = &**child,
                None => return below,
            }
        }
    }

    /// The entry that has so many keys below it.
    #[must_use]
    pub fn at(&self, index: usize) -> Option<(K, &Arc<V>)> {
        self.range(index..index.saturating_add(1)).next()
    }

    /// All entries, ascending.
    #[must_use]
    pub fn iter(&self) -> MapEntries<'_, K, V> {
        self.range(0..self.len())
    }

    /// The entries with these indexes, as far as there are any.
    #[must_use]
    pub fn range(&self, indexes: Range<usize>) -> MapEntries<'_, K, V> {
        MapEntries {
            root: &self.root,
            indexes: indexes.start..indexes.end.min(self.len()),
            keys: &[],
            values: &[],
        }
    }

    /// Adds an entry, or replaces the value of its key.
    pub fn insert(&mut self, key: K, value: Arc<V>) {
        if let Some(upper) = Arc::make_mut(&mut self.root).insert(key, value) {
            let halves = vec![Arc::clone(&self.root), Arc::new(upper)];
            self.root = Arc::new(Node::above(halves));
        }
    }

    /// Removes the entry of a key, if there is one.
    pub fn remove(&mut self, key: K) {
        if self.get(key).is_none() {
            return;
        }
        Arc::make_mut(&mut self.root).remove(key);
        while let [only] = self.root.children.as_slice() {
            self.root = Arc::clone(only);
        }
    }

    /// The keys that do not have the same value in memory as `before`, ascending. It skips the
    /// nodes that both share, so it costs what has changed since one was a clone of the other.
    #[must_use]
    pub fn changes_since<'a>(&'a self, before: &'a Self) -> Vec<MapChange<'a, K, V>> {
        let mut changes = Vec::new();
        if self.is(before) {
            return changes;
        }
        let (mut old, mut new) = (Walk::of(&before.root), Walk::of(&self.root));
        loop {
            match (old.0.last().copied(), new.0.last().copied()) {
                (None, None) => return changes,
                (Some(Part::Node(one)), Some(Part::Node(other))) if Arc::ptr_eq(one, other) => {
                    old.0.pop();
                    new.0.pop();
                }
                // The larger one may begin with the smaller one.
                (Some(Part::Node(one)), Some(Part::Node(other))) => {
                    if one.len() >= other.len() {
                        old.open(one);
                    }
                    if one.len() <= other.len() {
                        new.open(other);
                    }
                }
                (Some(Part::Node(one)), Some(Part::Entry(..)) | None) => old.open(one),
                (Some(Part::Entry(..)) | None, Some(Part::Node(other))) => new.open(other),
                (Some(Part::Entry(key, _)), None) => changes.push((key, old.take(), None)),
                (None, Some(Part::Entry(key, _))) => changes.push((key, None, new.take())),
                (Some(Part::Entry(key, one)), Some(Part::Entry(other_key, other))) => {
                    let change = match key.cmp(&other_key) {
                        Ordering::Less => (key, old.take(), None),
                        Ordering::Greater => (other_key, None, new.take()),
                        Ordering::Equal => (key, old.take(), new.take()),
                    };
                    if key != other_key || !Arc::ptr_eq(one, other) {
                        changes.push(change);
                    }
                }
            }
        }
    }
}

/// The parts of a map that are left to visit, the next one last.
struct Walk<'a, K, T>(Vec<Part<'a, K, T>>);

enum Part<'a, K, T> {
    Node(&'a Arc<Node<K, T>>),
    Entry(K, &'a T),
}

impl<K: Copy, T> Clone for Part<'_, K, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<K: Copy, T> Copy for Part<'_, K, T> {}

impl<'a, K: Copy, T> Walk<'a, K, T> {
    fn of(root: &'a Arc<Node<K, T>>) -> Self {
        Self(vec![Part::Node(root)])
    }

    /// Replaces the next part, which is this node, by its children or entries.
    fn open(&mut self, node: &'a Node<K, T>) {
        self.0.pop();
        self.0.extend(node.children.iter().rev().map(Part::Node));
        let entries = node.keys.iter().zip(&node.values).rev();
        self.0
            .extend(entries.map(|(key, value)| Part::Entry(*key, value)));
    }

    /// Passes the next part, and returns its value if it is an entry.
    fn take(&mut self) -> Option<&'a T> {
        match self.0.pop()? {
            Part::Entry(_, value) => Some(value),
            Part::Node(_) => None,
        }
    }
}

/// Entries of a [`PersistentMap`], ascending.
pub struct MapEntries<'a, K, V> {
    root: &'a Node<K, Arc<V>>,
    indexes: Range<usize>,
    /// The rest of the current leaf; empty if that has yet to be found.
    keys: &'a [K],
    values: &'a [Arc<V>],
}

impl<'a, K: MapKey, V> Iterator for MapEntries<'a, K, V> {
    type Item = (K, &'a Arc<V>);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let index = self.indexes.next()?;
        if self.values.is_empty() {
            let root = self.root;
            (self.keys, self.values) = root.leaf_from(index);
        }
        let key = self.keys.split_off_first()?;
        Some((*key, self.values.split_off_first()?))
    }

    fn nth(&mut self, skipped: usize) -> Option<Self::Item> {
        self.indexes.start = self.indexes.start.saturating_add(skipped);
        self.values = &[];
        self.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.indexes.size_hint()
    }
}

impl<K: MapKey, V> DoubleEndedIterator for MapEntries<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let root = self.root;
        let (keys, values) = root.leaf_from(self.indexes.next_back()?);
        Some((*keys.first()?, values.first()?))
    }
}

impl<K: MapKey, V> ExactSizeIterator for MapEntries<'_, K, V> {}

impl<K, V> Clone for MapEntries<'_, K, V> {
    fn clone(&self) -> Self {
        Self {
            root: self.root,
            indexes: self.indexes.clone(),
            keys: self.keys,
            values: self.values,
        }
    }
}

impl<K, V> Clone for PersistentMap<K, V> {
    fn clone(&self) -> Self {
        Self {
            root: Arc::clone(&self.root),
        }
    }
}

impl<K: MapKey, V> Default for PersistentMap<K, V> {
    fn default() -> Self {
        Self {
            root: Arc::new(Node::above(Vec::new())),
        }
    }
}

/// The later of two values with one key wins.
impl<K: MapKey, V> FromIterator<(K, Arc<V>)> for PersistentMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, Arc<V>)>>(entries: I) -> Self {
        let mut entries = Vec::from_iter(entries);
        entries.sort_by_key(|(key, _)| *key);
        entries.dedup_by(|later, earlier| {
            let is_same = later.0 == earlier.0;
            if is_same {
                std::mem::swap(later, earlier);
            }
            is_same
        });
        let mut level = Vec::from_iter(entries.chunks(WIDTH).map(|chunk| {
            let (keys, values): (Vec<K>, Vec<Arc<V>>) = chunk.iter().cloned().unzip();
            Arc::new(Node::new(keys, values, Vec::new()))
        }));
        while level.len() > 1 {
            let parents = level.chunks(WIDTH).map(|chunk| Node::above(chunk.to_vec()));
            level = parents.map(Arc::new).collect();
        }
        level.pop().map_or_else(Self::default, |root| Self { root })
    }
}

impl<K: MapKey, V: PartialEq> PartialEq for PersistentMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.is(other) || self.iter().eq(other.iter())
    }
}

impl<K: MapKey, V: Eq> Eq for PersistentMap<K, V> {}

impl<K: MapKey + fmt::Debug, V: fmt::Debug> fmt::Debug for PersistentMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    type Model = BTreeMap<Token, usize>;

    fn check(map: &PersistentMap<Token, usize>, model: &Model, probe: Token) {
        let plain = |(key, value): (Token, &Arc<usize>)| (key, **value);
        let expected = Vec::from_iter(model.iter().map(|(key, value)| (*key, *value)));
        assert_eq!(Vec::from_iter(map.iter().map(plain)), expected);
        assert_eq!(map.iter().next_back().map(plain), expected.last().copied());
        assert_eq!(map.len(), model.len());
        let rank = model.range(..probe).count();
        let next = expected.get(rank).copied();
        assert_eq!(map.rank(probe), rank, "{probe:?}");
        assert_eq!(map.ceiling(probe).map(plain), next);
        assert_eq!(map.at(rank).map(plain), next);
        assert_eq!(map.iter().nth(rank).map(plain), next);
        assert_eq!(map.get(probe).map(|value| &**value), model.get(&probe));
    }

    #[test]
    fn it_agrees_with_a_model_while_it_grows_and_shrinks() {
        let mut seed = 1_u64;
        let mut token = || {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            Token((seed >> 51).cast_signed())
        };
        let (mut map, mut model) = (PersistentMap::default(), Model::new());
        for round in 0..120 {
            let (before, old) = (map.clone(), model.clone());
            for _ in 0..150 {
                let key = token();
                if round < 60 {
                    map.insert(key, Arc::new(round));
                    model.insert(key, round);
                } else if let Some((&key, _)) = model.range(key..).chain(&model).next() {
                    map.remove(key);
                    model.remove(&key);
                }
            }
            check(&map, &model, token());
            check(&before, &old, token());
            let keys = BTreeSet::from_iter(old.keys().chain(model.keys()));
            let expected = keys
                .iter()
                .map(|key| (**key, old.get(*key), model.get(*key)));
            let changes = map.changes_since(&before).into_iter();
            let found =
                changes.map(|(key, old, new)| (key, old.map(|old| &**old), new.map(|new| &**new)));
            assert!(found.eq(expected.filter(|(_, old, new)| old != new)));
        }
        assert!(map.is_empty());
    }

    #[test]
    fn evenly_spaced_keys_are_found_without_a_search() {
        for bits in [1, 6, 8] {
            let last = |index: usize| (index as u64) << (64 - bits) | u64::MAX >> bits;
            let entries = (0..1_usize << bits).map(|at| (Token::from_unsigned(last(at)), at));
            let model = Model::from_iter(entries);
            let map = PersistentMap::from_iter(model.iter().map(|(key, at)| (*key, Arc::new(*at))));
            assert!(map.root.shift.is_some());
            for key in model.keys() {
                for probe in [Token(key.0 - 1), *key, key.next().unwrap_or(Token::MIN)] {
                    check(&map, &model, probe);
                }
            }
        }
    }

    /// A key that counts how often it is ordered.
    #[derive(Clone, Copy, PartialEq, Eq)]
    struct Counted<'a>(usize, &'a Cell<usize>);

    impl Ord for Counted<'_> {
        fn cmp(&self, other: &Self) -> Ordering {
            self.1.set(self.1.get() + 1);
            self.0.cmp(&other.0)
        }
    }

    impl PartialOrd for Counted<'_> {
        fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
            Some(self.cmp(other))
        }
    }

    impl MapKey for Counted<'_> {}

    #[test]
    fn a_change_and_its_difference_look_at_few_keys_of_many() {
        let count = Cell::new(0);
        let key = |number| Counted(number, &count);
        let before = PersistentMap::from_iter((0..100_000).map(|at| (key(2 * at), Arc::new(()))));
        // A new value, a new key that splits all levels but the root, and a removal.
        for (number, is_removal) in [(70_000, false), (70_001, false), (70_000, true)] {
            let mut map = before.clone();
            count.set(0);
            if is_removal {
                map.remove(key(number));
            } else {
                map.insert(key(number), Arc::new(()));
            }
            let changes = map.changes_since(&before);
            assert!(matches!(changes[..], [(Counted(only, _), ..)] if only == number));
            assert!(count.get() <= 4 * WIDTH, "{} comparisons", count.get());
        }
    }
}
