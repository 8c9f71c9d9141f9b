//! Blocked Bloom filters: all bits of a hash are in one line of 64 bytes.

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::block::input::Malformed;

const LINE_BYTES: usize = 64;

/// Lower rates are raised to this, which takes 37 bits for each hash.
const RATE_MIN: f64 = 1e-6;

pub(crate) fn hash_key(key: &[u8]) -> u64 {
    xxh3_64(key)
}

pub(crate) fn hash_prefix(prefix: &[u8]) -> u64 {
    xxh3_64_with_seed(prefix, 1)
}

/// The size of a filter for a false positive rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FilterSize {
    /// For each hash.
    sixteenths_of_bits: usize,
    probes: u8,
}

impl FilterSize {
    /// `None` if the rate asks for no filter.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "both numbers are small and positive"
    )]
    pub(crate) fn for_rate(rate: f64) -> Option<Self> {
        (rate < 1.0).then(|| {
            let halvings = -rate.clamp(RATE_MIN, 0.5).log2();
            // The second term makes up for lines that get more than their share of hashes.
            let bits = 1.45 * halvings + 0.02 * halvings * halvings;
            Self {
                sixteenths_of_bits: (16.0 * bits).ceil() as usize,
                probes: halvings.round().min(16.0) as u8,
            }
        })
    }

    /// Appends a filter of these hashes.
    #[expect(
        clippy::indexing_slicing,
        reason = "lines and bits are reduced to their ranges"
    )]
    pub(crate) fn build(self, hashes: &[u64], out: &mut Vec<u8>) {
        let count = (hashes.len() * self.sixteenths_of_bits)
            .div_ceil(16 * 8 * LINE_BYTES)
            .max(1);
        let start = out.len();
        out.resize(start + count * LINE_BYTES, 0);
        let lines = out[start..].as_chunks_mut::<LINE_BYTES>().0;
        for hash in hashes {
            let line = &mut lines[line_of(*hash, count)];
            bits_of(*hash, self.probes).for_each(|bit| line[bit / 8] |= 1 << (bit % 8));
        }
        out.push(self.probes);
    }
}

#[inline]
fn line_of(hash: u64, lines: usize) -> usize {
    (((hash >> 32) * lines as u64) >> 32) as usize
}

#[inline]
fn bits_of(mut hash: u64, probes: u8) -> impl Iterator<Item = usize> {
    (0..probes).map(move |_| {
        hash = hash.wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (hash >> 55) as usize
    })
}

/// A filter partition.
#[derive(Clone, Copy)]
pub(crate) struct Filter<'a> {
    lines: &'a [[u8; LINE_BYTES]],
    probes: u8,
}

impl<'a> Filter<'a> {
    #[inline]
    pub(crate) fn parse(bytes: &'a [u8]) -> Result<Self, Malformed> {
        match bytes.as_chunks() {
            (lines @ [_, ..], &[probes]) => Ok(Self { lines, probes }),
            _ => Err(Malformed),
        }
    }

    pub(crate) fn may_contain(&self, hash: u64) -> bool {
        let line = self.lines.get(line_of(hash, self.lines.len()));
        line.is_none_or(|line| has_bits(line, hash, self.probes))
    }

    pub(crate) fn load(&self) -> LoadedFilter {
        LoadedFilter {
            lines: self.lines.iter().copied().map(Line).collect(),
            probes: self.probes,
        }
    }
}

#[inline]
fn has_bits(line: &[u8; LINE_BYTES], hash: u64, probes: u8) -> bool {
    let is_set = |bit: usize| {
        line.get(bit / 8)
            .is_none_or(|byte| byte >> (bit % 8) & 1 == 1)
    };
    // Three bits rule out most absent keys, so the branch behind them is seldom mispredicted.
    let mut bits = bits_of(hash, probes);
    let first = bits.by_ref().take(3);
    first.fold(true, |has_all, bit| has_all & is_set(bit)) && bits.all(is_set)
}

#[repr(align(64))]
struct Line([u8; LINE_BYTES]);

/// A filter partition as reads keep it. A lookup touches one cache line of it, and three of the stored form.
pub(crate) struct LoadedFilter {
    lines: Box<[Line]>,
    probes: u8,
}

impl LoadedFilter {
    #[inline]
    pub(crate) fn may_contain(&self, hash: u64) -> bool {
        let line = self.lines.get(line_of(hash, self.lines.len()));
        line.is_none_or(|line| has_bits(&line.0, hash, self.probes))
    }
}
