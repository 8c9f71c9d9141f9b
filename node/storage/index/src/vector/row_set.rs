//! The rows that a filter may let through, as a Bloom filter that a search tests for each code.

use cql_types::{Token, length_usize};
use xxhash_rust::xxh3::xxh3_64;

/// The bits of a row, all in one word, so that a test costs one load and no branch.
const HASHES: u32 = 4;

/// With so many in a word, one in a thousand other rows gets through.
const ROWS_PER_WORD: usize = 2;

/// 1 MiB. With half a million rows it lets 0.5 % of the others through.
const WORDS_MAX: usize = 1 << 17;

/// Stands for the clustering key of a row; 0 without one.
pub fn clustering_hash(clustering: Option<&[u8]>) -> u32 {
    let [a, b, c, d, ..] = clustering
        .filter(|key| !key.is_empty())
        .map_or(0, xxh3_64)
        .to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

/// It has every row that was added, and a few others.
pub struct RowSet {
    /// A power of two.
    words: Vec<u64>,
    added: usize,
    has_partitions: bool,
}

impl RowSet {
    /// For at most so many rows.
    pub(super) fn new(rows: usize) -> Self {
        Self {
            words: vec![0; Self::words_for(rows)],
            added: 0,
            has_partitions: false,
        }
    }

    fn words_for(rows: usize) -> usize {
        (rows / ROWS_PER_WORD).min(WORDS_MAX).next_power_of_two()
    }

    /// The word of a row, and its bits there.
    #[inline]
    fn place(&self, token: Token, clustering: u32) -> (usize, u64) {
        let hash = token.unsigned() ^ u64::from(clustering);
        let hash = (hash ^ hash >> 32).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        let bits = (1..=HASHES).fold(0, |bits, at| bits | 1 << (hash >> (64 - 6 * at) & 63));
        (length_usize(hash >> 23) & (self.words.len() - 1), bits)
    }

    /// Adds a row by its [`clustering_hash`]; with 0, its whole partition.
    #[inline]
    pub(super) fn add(&mut self, token: Token, clustering: u32) {
        self.has_partitions |= clustering == 0;
        self.added += 1;
        let (word, bits) = self.place(token, clustering);
        if let Some(word) = self.words.get_mut(word) {
            *word |= bits;
        }
    }

    /// How many rows were added; one that was added twice counts twice.
    pub const fn added(&self) -> usize {
        self.added
    }

    /// The memory that its bits take.
    pub(super) const fn word_bytes(&self) -> usize {
        self.words.capacity() * size_of::<u64>()
    }

    /// The rows of both. Repeating the words of the smaller one undoes its folds.
    pub(super) fn united_with(&self, other: &Self) -> Self {
        let pairs = self.words.iter().cycle().zip(other.words.iter().cycle());
        let length = self.words.len().max(other.words.len());
        Self {
            words: pairs.take(length).map(|(own, its)| own | its).collect(),
            added: self.added + other.added,
            has_partitions: self.has_partitions || other.has_partitions,
        }
    }

    /// Folds it to the size for its rows, which is likelier to stay in the processor's cache.
    pub(super) fn shrink(&mut self) {
        let length = Self::words_for(self.added).min(self.words.len());
        let (kept, rest) = self.words.split_at_mut(length);
        for part in rest.chunks(length) {
            kept.iter_mut()
                .zip(part)
                .for_each(|(word, other)| *word |= other);
        }
        self.words.truncate(length);
        self.words.shrink_to_fit();
    }

    #[inline]
    pub(super) fn contains(&self, token: Token, clustering: u32) -> bool {
        let has = |clustering| {
            let (word, bits) = self.place(token, clustering);
            self.words.get(word).is_some_and(|word| word & bits == bits)
        };
        has(clustering) | (clustering != 0 && self.has_partitions && has(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folded_set_keeps_its_rows_and_few_others() {
        for count in [0, 1, 3, 1_000, 20_000] {
            let token = |row: usize| Token(xxh3_64(&row.to_le_bytes()).cast_signed());
            let mut set = RowSet::new(usize::MAX);
            (0..count).for_each(|row| set.add(token(row), 7));
            set.shrink();
            assert!(set.words.len() <= count.max(1));
            assert!((0..count).all(|row| set.contains(token(row), 7)));
            let others = (0..50_000).filter(|row| set.contains(token(*row), 8));
            assert!(others.count() < 250, "{count}");
        }
    }

    #[test]
    fn a_union_has_the_rows_of_sets_of_any_sizes() {
        let token = |row: usize| Token(xxh3_64(&row.to_le_bytes()).cast_signed());
        for middle in [0, 1, 100, 2_500, 4_999] {
            let [low, high] = [0..middle, middle..5_000].map(|rows| {
                let mut set = RowSet::new(rows.len());
                rows.for_each(|row| set.add(token(row), 7));
                set
            });
            let both = low.united_with(&high);
            assert_eq!(both.added(), 5_000);
            assert!((0..5_000).all(|row| both.contains(token(row), 7)));
            let others = (0..50_000).filter(|row| both.contains(token(*row), 8));
            assert!(others.count() < 500, "{middle}");
        }
    }
}
