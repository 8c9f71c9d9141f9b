//! Sorting and collecting for cold paths, in forms that compile quickly.
//!
//! The standard library compiles a whole sort for each closure that is passed to `sort_by`, for each iterator that is
//! collected into a `BTreeMap`, and for each item type of a `BTreeSet`. These forms share one sort or need none. They
//! run more slowly, so code that runs for each request, row or tablet does not use them.
//!
//! Insertion takes as long to compile as one sort, so collecting gains only if the crate fills that type of map or set
//! in another place too.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

/// The stable sorts of a slice.
pub trait ColdSort<T> {
    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// It computes each key once.
    fn cold_sort_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    fn cold_sort(&mut self)
    where
        T: Ord,
    {
        self.cold_sort_by(T::cmp);
    }
}

#[expect(clippy::indexing_slicing, reason = "positions are below the length")]
impl<T> ColdSort<T> for [T] {
    fn cold_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let swaps = sorting_swaps(self.len(), &|a, b| compare(&self[a], &self[b]));
        swap_all(self, &swaps);
    }

    fn cold_sort_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K) {
        let keys = Vec::from_iter(self.iter().map(key));
        let swaps = sorting_swaps(keys.len(), &|a, b| keys[a].cmp(&keys[b]));
        swap_all(self, &swaps);
    }
}

/// For each position in turn, the one to swap it with. This is not generic, so its sort is compiled once.
#[expect(clippy::indexing_slicing, reason = "positions are below the length")]
fn sorting_swaps(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    let mut sources = Vec::from_iter(0..len);
    sources.sort_by(|a, b| compare(*a, *b));
    for position in 0..len {
        // Earlier swaps have moved the items that began before this position.
        while sources[position] < position {
            sources[position] = sources[sources[position]];
        }
    }
    sources
}

fn swap_all<T>(items: &mut [T], swaps: &[usize]) {
    for (position, other) in swaps.iter().enumerate() {
        items.swap(position, *other);
    }
}

/// `FromIterator` by insertion. Of equal keys, it keeps the first key and the last value.
pub trait ColdFromIter<T>: Default + Extend<T> {
    fn cold_from_iter(items: impl IntoIterator<Item = T>) -> Self {
        let mut all = Self::default();
        all.extend(items);
        all
    }
}

impl<K: Ord, V> ColdFromIter<(K, V)> for BTreeMap<K, V> {}

impl<T: Ord> ColdFromIter<T> for BTreeSet<T> {}

/// `collect` through [`ColdFromIter`].
pub trait ColdCollect: Iterator + Sized {
    fn cold_collect<C: ColdFromIter<Self::Item>>(self) -> C {
        C::cold_from_iter(self)
    }
}

impl<I: Iterator> ColdCollect for I {}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every sequence of at most five keys below four, each key with its position.
    fn sequences() -> impl Iterator<Item = Vec<(u32, u32)>> {
        (0..=5).flat_map(|len| {
            (0..4_u32.pow(len))
                .map(move |keys| Vec::from_iter((0..len).map(|at| ((keys >> (2 * at)) & 3, at))))
        })
    }

    #[test]
    fn sorts_are_stable() {
        for items in sequences() {
            let [mut expected, mut by, mut by_key] = [items.clone(), items.clone(), items];
            expected.sort_by_key(|(key, _)| *key);
            by.cold_sort_by(|a, b| a.0.cmp(&b.0));
            by_key.cold_sort_by_key(|(key, _)| *key);
            assert_eq!([&by, &by_key], [&expected; 2]);
        }
    }

    #[test]
    fn the_last_value_of_a_key_wins() {
        for items in sequences() {
            let map: BTreeMap<_, _> = items.iter().copied().cold_collect();
            assert_eq!(map, BTreeMap::from_iter(items));
        }
    }
}
