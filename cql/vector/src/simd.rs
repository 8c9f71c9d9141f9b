//! The inner loops, compiled for each instruction set and chosen at run time.

use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, f32x16};

/// Independent sums. Their number is the same on every processor, and so are the results.
const LANES: usize = 16;

/// Runs `body` with the widest instructions of this processor. It and what it calls must be `#[inline(always)]`.
#[inline]
pub(crate) fn widest<T>(body: impl FnOnce() -> T) -> T {
    dispatch!(Level::new(), _simd => body())
}

/// The terms that are summed.
#[derive(Clone, Copy)]
enum Term {
    Product,
    SquaredDifference,
    Magnitude,
}

#[inline(always)]
fn sum_of<S: Simd>(simd: S, a: &[f32], b: &[f32], term: Term) -> f32 {
    let ((a, a_rest), (b, b_rest)) = (a.as_chunks::<LANES>(), b.as_chunks::<LANES>());
    let mut sums = f32x16::splat(simd, 0.0);
    for (a, b) in a.iter().zip(b) {
        let (a, b) = (f32x16::simd_from(simd, *a), f32x16::simd_from(simd, *b));
        sums += match term {
            Term::Product => a * b,
            Term::SquaredDifference => (a - b) * (a - b),
            Term::Magnitude => a.abs(),
        };
    }
    let (low, high) = sums.split();
    let (low, high) = (low + high).split();
    let [first, second, third, fourth] = *(low + high);
    let mut sum = (first + third) + (second + fourth);
    for (a, b) in a_rest.iter().zip(b_rest) {
        sum += match term {
            Term::Product => a * b,
            Term::SquaredDifference => (a - b) * (a - b),
            Term::Magnitude => a.abs(),
        };
    }
    sum
}

pub(crate) fn dot(a: &[f32], b: &[f32]) -> f32 {
    dispatch!(Level::new(), simd => sum_of(simd, a, b, Term::Product))
}

pub(crate) fn squared_distance(a: &[f32], b: &[f32]) -> f32 {
    dispatch!(Level::new(), simd => sum_of(simd, a, b, Term::SquaredDifference))
}

pub(crate) fn manhattan_length(a: &[f32]) -> f32 {
    dispatch!(Level::new(), simd => sum_of(simd, a, a, Term::Magnitude))
}

/// The largest magnitude.
#[inline(always)]
pub(crate) fn largest(values: &[f32]) -> f32 {
    // Magnitudes are ordered as their bits are, and integers need no care for NaN.
    let bits = values.iter().map(|value| value.abs().to_bits());
    f32::from_bits(bits.fold(0, u32::max))
}
