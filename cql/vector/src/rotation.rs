//! A fixed pseudo-random rotation. It spreads a vector evenly over its dimensions, so that each sign bit tells as much.
//!
//! Stored codes and centroids depend on it: another rotation needs another `ANALYSIS_VERSION`.

use std::f32::consts::FRAC_1_SQRT_2;

use crate::simd;

/// Codes are whole words.
const WORD_BITS: usize = 64;

const ROUNDS: usize = 3;

/// The dimension of a rotated vector.
#[must_use]
pub const fn padded(dimension: usize) -> usize {
    dimension.next_multiple_of(WORD_BITS)
}

/// Pads a vector with zeros and rotates it; distances and inner products stay as they are.
#[must_use]
pub fn rotate(vector: &[f32]) -> Vec<f32> {
    let length = padded(vector.len().max(1));
    let mut rotated = Vec::with_capacity(length);
    rotated.extend_from_slice(vector);
    rotated.resize(length, 0.0);
    // A Hadamard transform takes a power of two, so it covers the front and the back in turn.
    let block = 1 << length.ilog2();
    let mut seed = 0;
    simd::widest(
        #[inline(always)]
        || {
            for round in 0..ROUNDS {
                flip_signs(&mut rotated, &mut seed);
                let (_, covered) = rotated.split_at_mut(round % 2 * (length - block));
                hadamard(covered.split_at_mut(block).0);
                if block < length {
                    butterfly(&mut rotated, FRAC_1_SQRT_2);
                }
            }
        },
    );
    rotated
}

#[inline(always)]
fn flip_signs(vector: &mut [f32], seed: &mut u32) {
    for (at, value) in (*seed..).zip(&mut *vector) {
        let mut hash = at.wrapping_mul(0x9E37_79B9);
        hash = (hash ^ hash >> 15).wrapping_mul(0x85EB_CA6B);
        hash = (hash ^ hash >> 13).wrapping_mul(0xC2B2_AE35);
        *value = f32::from_bits(value.to_bits() ^ hash & 1 << 31);
    }
    *seed += 1 << 20;
}

/// Replaces the two halves by their sum and their difference.
#[inline(always)]
fn butterfly(vector: &mut [f32], factor: f32) {
    let (low, high) = vector.split_at_mut(vector.len() / 2);
    for (a, b) in low.iter_mut().zip(high) {
        (*a, *b) = ((*a + *b) * factor, (*a - *b) * factor);
    }
}

#[inline(always)]
fn hadamard(block: &mut [f32]) {
    let factor = (block.len() as f32).sqrt().recip();
    // With constant strides the first rounds become shuffles.
    for part in block.as_chunks_mut::<16>().0 {
        for pair in part.as_chunks_mut::<2>().0 {
            butterfly(pair, factor);
        }
        for four in part.as_chunks_mut::<4>().0 {
            butterfly(four, 1.0);
        }
        for eight in part.as_chunks_mut::<8>().0 {
            butterfly(eight, 1.0);
        }
        butterfly(part, 1.0);
    }
    let mut width = 32;
    while width <= block.len() {
        for part in block.chunks_exact_mut(width) {
            butterfly(part, 1.0);
        }
        width *= 2;
    }
}
