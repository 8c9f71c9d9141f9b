//! RaBitQ (Gao and Long, SIGMOD 2024): a sign bit for each dimension of a vector's residual gives an unbiased estimate of its
//! distance from a query, and the standard error of that.
//!
//! ```text
//! code   squared length of the residual, scale, error (f32 each), then the sign bits; all little-endian
//! ```

use crate::simd;

const FACTOR_BYTES: usize = 3 * size_of::<f32>();

/// Codes that are scanned together.
pub(crate) const BLOCK: usize = 32;

/// The code of a vector in a list, as it is stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Code(Box<[u8]>);

impl Code {
    /// Of a rotated vector in the list of this centroid.
    #[must_use]
    pub fn new(vector: &[f32], centroid: &[f32]) -> Self {
        let residual = Vec::from_iter(vector.iter().zip(centroid).map(|(a, b)| a - b));
        let square = simd::dot(&residual, &residual);
        let manhattan = simd::manhattan_length(&residual);
        let scale = if square > 0.0 {
            square / manhattan
        } else {
            0.0
        };
        let dimension = residual.len() as f32;
        let error = ((scale * scale * dimension - square).max(0.0) / (dimension - 1.0)).sqrt();
        let mut bytes = Vec::with_capacity(FACTOR_BYTES + residual.len() / 8);
        bytes.extend(
            [square, scale, error]
                .into_iter()
                .flat_map(f32::to_le_bytes),
        );
        bytes.extend(residual.as_chunks::<8>().0.iter().map(|eight| {
            let signs = eight.map(|one| u8::from(one > 0.0));
            // The product has the lowest bit of each byte in its highest byte.
            (u64::from_le_bytes(signs).wrapping_mul(0x0102_0408_1020_4080) >> 56) as u8
        }));
        Self(bytes.into())
    }

    /// Takes stored bytes; `None` if they are no code of this rotated dimension.
    #[must_use]
    pub fn from_bytes(bytes: &[u8], dimension: usize) -> Option<Self> {
        (bytes.len() == FACTOR_BYTES + dimension / 8).then(|| Self(bytes.into()))
    }

    /// What is stored.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

/// The numbers of the codes in a block.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Factors {
    pub(crate) square: [f32; BLOCK],
    /// The inner product with the residual is about this times that with the signs.
    pub(crate) scale: [f32; BLOCK],
    /// The standard error of that, for a query of unit length.
    pub(crate) error: [f32; BLOCK],
    /// Bits that are set.
    pub(crate) ones: [f32; BLOCK],
}

impl Factors {
    fn columns(&mut self) -> [&mut [f32; BLOCK]; 4] {
        [
            &mut self.square,
            &mut self.scale,
            &mut self.error,
            &mut self.ones,
        ]
    }
}

/// Codes of one list, transposed for a scan.
#[derive(Debug, Clone)]
pub struct Codes {
    /// Of the signs of one code.
    sign_bytes: usize,
    len: usize,
    /// For each block, the first byte of the signs of its codes, then the second, and so on.
    signs: Vec<[u8; BLOCK]>,
    factors: Vec<Factors>,
}

/// Where in the bytes of a block a code is: the first half takes the low bytes of 16-bit lanes, and the second the high ones.
const fn lane(at: usize) -> usize {
    at % (BLOCK / 2) * 2 + at % BLOCK / (BLOCK / 2)
}

#[expect(
    clippy::indexing_slicing,
    reason = "lanes lie in a block, and the callers name codes that exist"
)]
impl Codes {
    /// None yet, of vectors with this rotated dimension.
    #[must_use]
    pub const fn new(dimension: usize) -> Self {
        Self {
            sign_bytes: dimension / 8,
            len: 0,
            signs: Vec::new(),
            factors: Vec::new(),
        }
    }

    /// How many there are.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there are none.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The memory that they take.
    #[must_use]
    pub const fn heap_bytes(&self) -> usize {
        self.signs.capacity() * BLOCK + self.factors.capacity() * size_of::<Factors>()
    }

    /// Gives spare memory back.
    pub fn shrink_to_fit(&mut self) {
        self.signs.shrink_to_fit();
        self.factors.shrink_to_fit();
    }

    /// Adds the bytes of a [`Code`]. Returns whether they have the length of one.
    pub fn push(&mut self, code: &[u8]) -> bool {
        if code.len() != FACTOR_BYTES + self.sign_bytes {
            return false;
        }
        let (at, (factors, signs)) = (self.len, code.split_at(FACTOR_BYTES));
        self.resize(at + 1);
        for (bytes, byte) in self.signs[at / BLOCK * self.sign_bytes..]
            .iter_mut()
            .zip(signs)
        {
            bytes[lane(at)] = *byte;
        }
        let ones = signs
            .as_chunks()
            .0
            .iter()
            .map(|word| u64::from_le_bytes(*word).count_ones());
        let factors = factors
            .as_chunks()
            .0
            .iter()
            .copied()
            .map(f32::from_le_bytes);
        let values = factors.chain([ones.sum::<u32>() as f32]);
        for (column, value) in self.factors[at / BLOCK].columns().into_iter().zip(values) {
            column[at % BLOCK] = value;
        }
        true
    }

    fn resize(&mut self, len: usize) {
        self.len = len;
        self.signs
            .resize(len.div_ceil(BLOCK) * self.sign_bytes, [0; BLOCK]);
        self.factors
            .resize_with(len.div_ceil(BLOCK), Factors::default);
    }

    /// The last code takes the place of one.
    pub(crate) fn swap_remove(&mut self, at: usize) {
        let last = self.len - 1;
        for byte in 0..self.sign_bytes {
            self.signs[at / BLOCK * self.sign_bytes + byte][lane(at)] =
                self.signs[last / BLOCK * self.sign_bytes + byte][lane(last)];
        }
        let values = self.factors[last / BLOCK]
            .columns()
            .map(|column| column[last % BLOCK]);
        for (column, value) in self.factors[at / BLOCK].columns().into_iter().zip(values) {
            column[at % BLOCK] = value;
        }
        self.resize(last);
    }

    /// The squared distance of a vector from its centroid.
    pub(crate) fn squared_residual(&self, at: usize) -> f32 {
        self.factors[at / BLOCK].square[at % BLOCK]
    }

    pub(crate) fn blocks(&self) -> impl Iterator<Item = (&[[u8; BLOCK]], &Factors)> {
        self.signs.chunks_exact(self.sign_bytes).zip(&self.factors)
    }
}
