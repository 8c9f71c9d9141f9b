//! A partition of a table's Bloom filter, with its header decoded: reading that for each key would be one more cache miss.
//!
//! ```text
//! "LSM" 03, filter type 00, hash type 00, number of bits (u64), number of probes (u64), the bits
//! ```

use backend::Bytes;

const MAGIC: &[u8] = b"LSM\x03\0\0";

/// With it `lsm-tree` 3 derives the distance between probes from a hash.
const STRIDE_FACTOR: u64 = 0x517c_c1b7_2722_0a95;

pub(super) struct Bloom {
    bits: Bytes,
    bit_count: u64,
    probes: u64,
}

impl Bloom {
    pub(super) fn decode(block: &Bytes) -> Option<Self> {
        let (bit_count, rest) = block.strip_prefix(MAGIC)?.split_first_chunk()?;
        let (probes, bits) = rest.split_first_chunk()?;
        let bit_count = u64::from_le_bytes(*bit_count);
        (1..=8 * bits.len() as u64)
            .contains(&bit_count)
            .then(|| Self {
                bits: block.slice_ref(bits),
                bit_count,
                probes: u64::from_le_bytes(*probes),
            })
    }

    /// `hash` is that of a key for filters.
    pub(super) fn may_contain(&self, mut hash: u64) -> bool {
        let mut stride = (hash >> 32).wrapping_mul(STRIDE_FACTOR);
        (1..=self.probes).all(|probe| {
            let bit = hash % self.bit_count;
            hash = hash.wrapping_add(stride);
            stride = stride.wrapping_mul(probe);
            let byte = usize::try_from(bit / 8)
                .ok()
                .and_then(|at| self.bits.get(at));
            byte.is_none_or(|byte| byte & (0x80 >> (bit % 8)) != 0)
        })
    }
}

#[cfg(test)]
mod tests {
    use lsm_tree::table::filter::standard_bloom::{Builder, StandardBloomFilterReader};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn answers_as_the_reader_of_the_tree(
            stored in proptest::collection::vec(any::<u64>(), 1..200),
            others in proptest::collection::vec(any::<u64>(), 200),
            bits_per_key in 2.0_f32..16.0,
        ) {
            let mut builder = Builder::with_bpk(stored.len(), bits_per_key);
            stored.iter().for_each(|hash| builder.set_with_hash(*hash));
            let block = Bytes::from(builder.build());
            let (ours, theirs) = (Bloom::decode(&block).unwrap(), StandardBloomFilterReader::new(&block).unwrap());
            for hash in stored.into_iter().chain(others) {
                prop_assert_eq!(ours.may_contain(hash), theirs.contains_hash(hash));
            }
        }

        #[test]
        fn needs_all_its_bits(bit_count in 0_u64..100, bits in proptest::collection::vec(any::<u8>(), 0..10)) {
            let block = [MAGIC, &bit_count.to_le_bytes(), &3_u64.to_le_bytes(), &bits].concat();
            let fits = bit_count > 0 && bit_count <= 8 * bits.len() as u64;
            prop_assert_eq!(Bloom::decode(&block.into()).is_some(), fits);
        }
    }
}
