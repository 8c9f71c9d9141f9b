//! The rows that a filter may let through, as a Bloom filter that a search tests for each code.

use cql_types::Token;
use xxhash_rust::xxh3::xxh3_64;

const HASHES: u32 = 3;

/// 16 KiB, which stays in the processor's cache.
const BITS_FOR_FEW: u32 = 17;

/// 1 MiB. With half a million rows it lets 0.4 % of the others through.
const BITS_FOR_MANY: u32 = 23;

/// Stands for the clustering key of a row; 0 without one.
pub(crate) fn clustering_hash(clustering: Option<&[u8]>) -> u32 {
    let [a, b, c, d, ..] = clustering
        .filter(|key| !key.is_empty())
        .map_or(0, xxh3_64)
        .to_le_bytes();
    u32::from_le_bytes([a, b, c, d])
}

/// It has every row that was added, and a few others.
pub(crate) struct RowSet {
    words: Vec<u64>,
    bits: u32,
    has_partitions: bool,
}

impl RowSet {
    /// For about a thousand rows, or for any number.
    pub(crate) fn new(is_for_few: bool) -> Self {
        let bits = if is_for_few {
            BITS_FOR_FEW
        } else {
            BITS_FOR_MANY
        };
        Self {
            words: vec![0; (1 << bits) / 64],
            bits,
            has_partitions: false,
        }
    }

    #[inline]
    fn places(bits: u32, token: Token, clustering: u32) -> impl Iterator<Item = (usize, u64)> {
        let mut hash = token.unsigned() ^ u64::from(clustering);
        (0..HASHES).map(move |_| {
            hash = (hash ^ hash >> 32).wrapping_mul(0x9E37_79B9_7F4A_7C15);
            let place = hash >> (64 - bits);
            (cql_types::length_usize(place / 64), 1 << (place % 64))
        })
    }

    /// Adds a row by its [`clustering_hash`]; with 0, its whole partition.
    pub(crate) fn add(&mut self, token: Token, clustering: u32) {
        self.has_partitions |= clustering == 0;
        for (word, bit) in Self::places(self.bits, token, clustering) {
            self.words
                .get_mut(word)
                .into_iter()
                .for_each(|word| *word |= bit);
        }
    }

    #[inline]
    pub(super) fn contains(&self, token: Token, clustering: u32) -> bool {
        let has = |clustering| {
            Self::places(self.bits, token, clustering)
                .all(|(word, bit)| self.words.get(word).is_some_and(|word| word & bit != 0))
        };
        has(clustering) || (clustering != 0 && self.has_partitions && has(0))
    }
}
