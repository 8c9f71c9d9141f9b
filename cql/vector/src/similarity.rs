//! The three similarity functions, and the vectors that they can rank.

use crate::simd;

/// As in Cassandra; the squares of larger components could overflow a sum.
const COMPONENT_MAX: f32 = 1e17;

/// What makes two vectors near.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Similarity {
    /// A small angle.
    #[default]
    Cosine,
    /// A short distance.
    Euclidean,
    /// A large inner product.
    DotProduct,
}

/// Why a vector cannot be ranked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidVector {
    /// It is empty, or has another dimension.
    #[error("it does not have the dimension of the column")]
    Dimension,
    /// A component is NaN, infinite or too large.
    #[error("a component is NaN, infinite or larger than {COMPONENT_MAX:e}")]
    OutOfBounds,
    /// It has no direction.
    #[error("it is all zeros, which has no cosine similarity")]
    Zero,
}

impl Similarity {
    /// All of them, by their names in the option `similarity_function`.
    pub const ALL: [(&str, Self); 3] = [
        ("cosine", Self::Cosine),
        ("euclidean", Self::Euclidean),
        ("dot_product", Self::DotProduct),
    ];

    /// Checks a value of `vector<float, dimension>`.
    ///
    /// # Errors
    /// It cannot be ranked.
    pub fn check(self, value: &[u8], dimension: usize) -> Result<(), InvalidVector> {
        if value.len() != dimension * size_of::<f32>() {
            return Err(InvalidVector::Dimension);
        }
        let largest = simd::widest(
            #[inline(always)]
            || floats(value).fold(0, |most, one| one.abs().to_bits().max(most)),
        );
        match largest {
            0 if self == Self::Cosine => Err(InvalidVector::Zero),
            bits if bits > COMPONENT_MAX.to_bits() => Err(InvalidVector::OutOfBounds),
            _ => Ok(()),
        }
    }

    /// Reads such a value, as the other functions of this crate take it: for the cosine, at unit length.
    ///
    /// # Errors
    /// It cannot be ranked.
    pub fn decode(self, value: &[u8], dimension: usize) -> Result<Vec<f32>, InvalidVector> {
        self.check(value, dimension)?;
        let mut vector = vec![0.0; dimension];
        simd::widest(
            #[inline(always)]
            || {
                for (to, from) in vector.iter_mut().zip(floats(value)) {
                    *to = from;
                }
                if self == Self::Cosine {
                    normalize(&mut vector);
                }
            },
        );
        Ok(vector)
    }

    /// Smaller for more similar vectors.
    #[must_use]
    pub fn distance(self, a: &[f32], b: &[f32]) -> f32 {
        match self {
            Self::Cosine | Self::Euclidean => simd::squared_distance(a, b),
            Self::DotProduct => -simd::dot(a, b),
        }
    }
}

#[inline(always)]
fn floats(value: &[u8]) -> impl Iterator<Item = f32> {
    let (floats, _) = value.as_chunks();
    floats.iter().map(|bytes| f32::from_be_bytes(*bytes))
}

#[inline(always)]
fn normalize(vector: &mut [f32]) {
    let mut square = simd::dot(vector, vector);
    if !(1e-20..1e20).contains(&square) {
        // The squares have lost their precision.
        let largest = simd::largest(vector);
        vector.iter_mut().for_each(|one| *one /= largest);
        square = simd::dot(vector, vector);
    }
    let factor = square.sqrt().recip();
    vector.iter_mut().for_each(|one| *one *= factor);
}
