//! Divides the vectors of a list in two.

use crate::simd;

const ITERATIONS: usize = 6;

/// No side gets less than this part, so that a split always makes room.
const SMALLEST_PART: usize = 4;

/// The centroid of vectors of one dimension; that of equal ones is exact.
#[must_use]
pub fn mean<'v>(vectors: impl IntoIterator<Item = &'v [f32]>, dimension: usize) -> Vec<f32> {
    let (mut sums, mut count) = (vec![0.0_f64; dimension], 0_u32);
    simd::widest(
        #[inline(always)]
        || {
            for vector in vectors {
                for (sum, value) in sums.iter_mut().zip(vector) {
                    *sum += f64::from(*value);
                }
                count += 1;
            }
        },
    );
    #[expect(clippy::cast_possible_truncation, reason = "a mean of floats")]
    let means = sums
        .iter()
        .map(|sum| (sum / f64::from(count.max(1))) as f32);
    means.collect()
}

/// 2-means: two centroids, and for each vector whether it belongs to the second. Equal vectors are divided by their order.
pub(crate) fn two_means(vectors: &[&[f32]], dimension: usize) -> ([Vec<f32>; 2], Vec<bool>) {
    let count = vectors.len();
    let first = vectors.first().copied().unwrap_or_default();
    // One of the farther half, as the farthest is mostly an outlier.
    let mut by_distance = Vec::from_iter(
        vectors
            .iter()
            .map(|vector| (simd::squared_distance(first, vector), *vector)),
    );
    by_distance.sort_by(|a, b| a.0.total_cmp(&b.0));
    let second = by_distance.get(count * 3 / 4).map_or(first, |far| far.1);
    let mut centroids = [first.to_vec(), second.to_vec()];
    let mut sides = vec![false; count];
    for iteration in 0..ITERATIONS {
        let leaning = |vector| {
            let [a, b] = centroids
                .each_ref()
                .map(|centroid| simd::squared_distance(vector, centroid));
            a - b
        };
        let mut order = Vec::from_iter(vectors.iter().map(|vector| leaning(vector)).enumerate());
        order.sort_by(|a, b| a.1.total_cmp(&b.1));
        let least = count / SMALLEST_PART;
        let cut = order
            .partition_point(|(_, leaning)| *leaning <= 0.0)
            .clamp(least, count - least);
        let mut has_moved = false;
        for (rank, (at, _)) in order.into_iter().enumerate() {
            if let Some(side) = sides.get_mut(at) {
                has_moved |= *side != (rank >= cut);
                *side = rank >= cut;
            }
        }
        // The same sides give the same centroids.
        if !has_moved && iteration > 0 {
            break;
        }
        centroids = [false, true].map(|wanted| {
            let members = vectors
                .iter()
                .zip(&sides)
                .filter(|(_, side)| **side == wanted);
            mean(members.map(|(vector, _)| *vector), dimension)
        });
    }
    (centroids, sides)
}
