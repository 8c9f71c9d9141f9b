//! Estimates distances from codes, a block at a time. Four signs index a table of sums of the query's components, which fits
//! into a register, so one shuffle serves all codes of the block.

use std::ops::Range;

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, f32x16, u8x16, u8x32, u16x16};

use crate::code::{BLOCK, Codes, Factors};
use crate::simd;
use crate::similarity::Similarity;

/// A component of a query has four bits. Its error is then a fifth of that of a code, and four tables add up within a byte.
const LEVELS: f32 = 15.0;

/// The sum of so many pairs of bytes of signs fits into 16 bits.
const PAIRS_PER_SUM: usize = 256;

/// Which codes of each block are scanned.
pub(crate) struct Selection(Vec<u32>);

impl Selection {
    pub(crate) fn all(codes: &Codes) -> Self {
        Self::new(codes, std::iter::once(0..codes.len()), |_| true)
    }

    /// The codes in the ranges that `accepts` takes.
    #[inline]
    pub(crate) fn new(
        codes: &Codes,
        ranges: impl IntoIterator<Item = Range<usize>>,
        accepts: impl Fn(usize) -> bool,
    ) -> Self {
        let mut masks = vec![0_u32; codes.len().div_ceil(BLOCK)];
        for Range { mut start, end } in ranges {
            while let Some(mask) = masks.get_mut(start / BLOCK).filter(|_| start < end) {
                let first = start / BLOCK * BLOCK;
                let stop = end.min(first + BLOCK);
                *mask |= if stop - start == BLOCK {
                    // Without a filter this is a constant.
                    (0..BLOCK).fold(0, |mask, bit| mask | u32::from(accepts(first + bit)) << bit)
                } else {
                    (start..stop).fold(0, |mask, at| mask | u32::from(accepts(at)) << (at - first))
                };
                start = stop;
            }
        }
        Self(masks)
    }

    pub(crate) fn count(&self) -> usize {
        self.0.iter().map(|mask| mask.count_ones() as usize).sum()
    }
}

/// A query, prepared for the codes of one list.
pub(crate) struct Estimator {
    /// For each four components, the sum of the levels of each subset.
    tables: Vec<[u8; 16]>,
    /// The inner product with the signs is `per_level * levels + per_one * ones + constant`.
    per_level: f32,
    per_one: f32,
    constant: f32,
    /// The distance is `base + per_square * square - per_product * product`.
    base: f32,
    per_square: f32,
    per_product: f32,
    /// What is added to the product for each unit of a code's error.
    margin: f32,
}

impl Estimator {
    /// Creates an estimator whose estimates lie `errors` standard errors below the likeliest distance. For the cosine, the query
    /// and the coded vectors have unit length.
    pub(crate) fn new(
        similarity: Similarity,
        query: &[f32],
        centroid: &[f32],
        errors: f32,
    ) -> Self {
        let mut base = similarity.distance(query, centroid);
        let (share, per_square, per_product) = match similarity {
            Similarity::Cosine => {
                // The length of a unit vector's residual gives its inner product with the centroid. So only the part of the query
                // across the centroid needs an estimate, whose error is smaller, above all in far lists.
                let square = simd::dot(centroid, centroid);
                let share = (simd::dot(query, centroid) / square.max(1e-12)).clamp(-1.0, 2.0);
                base += (1.0 - share) * (1.0 - square);
                (share, share, 2.0)
            }
            Similarity::Euclidean => (1.0, 1.0, 2.0),
            Similarity::DotProduct => (0.0, 0.0, 1.0),
        };
        let (mut residual, mut levels) = (query.to_vec(), vec![0; query.len()]);
        let (largest, sum) = simd::widest(
            #[inline(always)]
            || {
                residual
                    .iter_mut()
                    .zip(centroid)
                    .for_each(|(own, centre)| *own -= share * centre);
                quantize(&residual, &mut levels)
            },
        );
        // A component is `step * level - largest`.
        let step = 2.0 * largest / LEVELS;
        Self {
            tables: levels.as_chunks().0.iter().map(table).collect(),
            per_level: 2.0 * step,
            per_one: -2.0 * largest,
            constant: largest * query.len() as f32 - step * sum as f32,
            base,
            per_square,
            per_product,
            margin: errors * simd::dot(&residual, &residual).sqrt(),
        }
    }

    /// Calls `found` with the position and the estimate of each selected code that is not above `cut`. It returns the next cut.
    #[inline]
    pub(crate) fn scan(
        &self,
        codes: &Codes,
        selection: &Selection,
        mut cut: f32,
        mut found: impl FnMut(usize, f32) -> f32,
    ) {
        let mut bounds = [0.0; BLOCK];
        for (block, ((signs, factors), mask)) in codes
            .blocks()
            .zip(&selection.0)
            .enumerate()
            .filter(|(_, (_, mask))| **mask != 0)
        {
            let mut left = mask & !self.estimate(signs, factors, cut, &mut bounds);
            while let Some(bound) = bounds.get(left.trailing_zeros() as usize) {
                cut = found(block * BLOCK + left.trailing_zeros() as usize, *bound);
                left &= left - 1;
            }
        }
    }

    /// Fills `bounds`, and returns a bit for each that is above `cut`.
    fn estimate(
        &self,
        signs: &[[u8; BLOCK]],
        factors: &Factors,
        cut: f32,
        bounds: &mut [f32; BLOCK],
    ) -> u32 {
        dispatch!(Level::new(), simd => self.estimate_with(simd, signs, factors, cut, bounds))
    }

    #[inline(always)]
    fn estimate_with<S: Simd>(
        &self,
        simd: S,
        signs: &[[u8; BLOCK]],
        factors: &Factors,
        cut: f32,
        bounds: &mut [f32; BLOCK],
    ) -> u32 {
        let mut levels = [f32x16::splat(simd, 0.0); 2];
        let (pairs, tables) = (signs.as_chunks::<2>().0, self.tables.as_chunks::<4>().0);
        for (pairs, tables) in pairs
            .chunks(PAIRS_PER_SUM)
            .zip(tables.chunks(PAIRS_PER_SUM))
        {
            let [mut both, mut high] = [u16x16::splat(simd, 0); 2];
            for ([first, second], [a, b, c, d]) in pairs.iter().zip(tables) {
                let sums: u16x16<S> =
                    (look_up(simd, first, [a, b]) + look_up(simd, second, [c, d])).bitcast();
                both += sums;
                high += sums >> 8;
            }
            for (levels, sums) in levels.iter_mut().zip([both - (high << 8), high]) {
                let mut floats = [0.0; BLOCK / 2];
                floats
                    .iter_mut()
                    .zip(*sums)
                    .for_each(|(float, sum)| *float = f32::from(sum));
                *levels += f32x16::simd_from(simd, floats);
            }
        }
        let mut above = 0;
        for (half, (levels, bounds)) in levels
            .into_iter()
            .zip(bounds.as_chunks_mut::<16>().0)
            .enumerate()
        {
            let signs = levels * self.per_level
                + half_of(simd, &factors.ones, half) * self.per_one
                + self.constant;
            let product = half_of(simd, &factors.scale, half) * signs
                + half_of(simd, &factors.error, half) * self.margin;
            let found = half_of(simd, &factors.square, half) * self.per_square + self.base
                - product * self.per_product;
            *bounds = *found;
            above |= found.simd_gt(cut).to_bitmask() << (half * BLOCK / 2);
        }
        u32::try_from(above).expect("a block has 32 codes")
    }
}

#[inline(always)]
fn half_of<S: Simd>(simd: S, values: &[f32; BLOCK], half: usize) -> f32x16<S> {
    f32x16::from_slice(
        simd,
        values.split_at(half * BLOCK / 2).1.split_at(BLOCK / 2).0,
    )
}

/// For one byte of the signs of each code, the sum of the levels whose bits are set.
#[inline(always)]
fn look_up<S: Simd>(simd: S, signs: &[u8; BLOCK], [low, high]: [&[u8; 16]; 2]) -> u8x32<S> {
    let signs = u8x32::simd_from(simd, *signs);
    let shifted: u8x32<S> = (signs.bitcast::<u16x16<S>>() >> 4).bitcast();
    let low = u8x32::block_splat(u8x16::simd_from(simd, *low));
    let high = u8x32::block_splat(u8x16::simd_from(simd, *high));
    low.swizzle_dyn_within_blocks(signs & 15) + high.swizzle_dyn_within_blocks(shifted & 15)
}

fn table(levels: &[u8; 4]) -> [u8; 16] {
    let [a, b, c, d] = levels.map(u64::from);
    let low = a * 0x0100_0100_0100_0100 + b * 0x0101_0000_0101_0000 + c * 0x0101_0101_0000_0000;
    let high = low + d * 0x0101_0101_0101_0101;
    (u128::from(high) << 64 | u128::from(low)).to_le_bytes()
}

/// Fills `levels`; returns the largest magnitude of the vector, and their sum.
#[inline(always)]
fn quantize(vector: &[f32], levels: &mut [u8]) -> (f32, u32) {
    /// Adding it leaves the nearest integer in the low bits of a float.
    const ROUNDING: f32 = (1 << 23) as f32;
    let largest = simd::largest(vector);
    let per_unit = LEVELS / (2.0 * largest).max(1e-30);
    for (level, value) in levels.iter_mut().zip(vector) {
        *level = ((value + largest) * per_unit + ROUNDING).to_le_bytes()[0] & 15;
    }
    (largest, levels.iter().copied().map(u32::from).sum())
}
