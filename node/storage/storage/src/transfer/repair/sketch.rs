//! Set reconciliation: finds the hashes that only one of two replicas has, with traffic in proportion to their number. Pure.
//!
//! A sketch is an invertible Bloom lookup table that grows by layers of 1, 2, 3, 5, 8, ... cells, so the size of the difference
//! need not be known. A hash is XORed into one cell of each layer, with a checksum. In the XOR of two sketches the common
//! hashes cancel. A cell whose checksum fits holds a single hash, and removing that from the other layers frees further ones.

use std::collections::BTreeSet;
use std::ops::Range;

/// The length of an encoded cell.
pub const CELL_BYTES: usize = 12;

/// More layers would be longer than the hashes of any chunk.
pub const LAYERS_MAX: u8 = 24;

/// The cells of each layer.
fn layers() -> impl Iterator<Item = Range<usize>> {
    std::iter::successors(Some(0..1), |last| Some(last.end..last.start + last.end + 2))
}

/// The cells of the first so many layers.
#[must_use]
pub fn cell_count(layer_count: u8) -> usize {
    layers()
        .take(layer_count.into())
        .map(|layer| layer.len())
        .sum()
}

/// The finalizer of SplitMix64, of which the upper half is used.
const fn mix(hash: u64, salt: usize) -> u64 {
    let word = hash.wrapping_add((salt as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let word = (word ^ word >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    (word ^ word >> 27).wrapping_mul(0x94d0_49bb_1331_11eb) >> 32
}

const fn cell_of(hash: u64) -> u128 {
    (mix(hash, 0) as u128) << 64 | hash as u128
}

fn index_in(layer: &Range<usize>, hash: u64) -> usize {
    layer.start + cql_types::length_usize((mix(hash, layer.end) * layer.len() as u64) >> 32)
}

/// Some layers of the sketch of a set.
#[must_use]
pub fn encode(hashes: impl Iterator<Item = u64>, wanted: Range<u8>) -> Vec<u8> {
    let wanted = Vec::from_iter(
        layers()
            .take(wanted.end.min(LAYERS_MAX).into())
            .skip(wanted.start.into()),
    );
    let Some((first, last)) = wanted.first().zip(wanted.last()) else {
        return Vec::new();
    };
    let mut cells = vec![0_u128; last.end - first.start];
    for hash in hashes {
        let value = cell_of(hash);
        for layer in &wanted {
            if let Some(cell) = cells.get_mut(index_in(layer, hash) - first.start) {
                *cell ^= value;
            }
        }
    }
    cells
        .into_iter()
        .flat_map(|cell| cell.to_le_bytes().into_iter().take(CELL_BYTES))
        .collect()
}

/// The hashes that are in exactly one of two sets, from the same first layers of their sketches; `None` if it takes more.
#[must_use]
pub fn difference(ours: &[u8], theirs: &[u8]) -> Option<BTreeSet<u64>> {
    let read = |cell: &[u8]| {
        cell.iter()
            .rev()
            .fold(0, |value, byte| value << 8 | u128::from(*byte))
    };
    let pairs = ours.chunks(CELL_BYTES).zip(theirs.chunks(CELL_BYTES));
    let mut cells = Vec::from_iter(pairs.map(|(ours, theirs)| read(ours) ^ read(theirs)));
    let present = Vec::from_iter(layers().take_while(|layer| layer.end <= cells.len()));
    let (mut found, mut changed) = (BTreeSet::new(), Vec::from_iter(0..cells.len()));
    while let Some(index) = changed.pop() {
        let value = *cells.get(index)?;
        let hash = u64::try_from(value & u128::from(u64::MAX)).ok()?;
        if value != cell_of(hash) {
            continue;
        }
        // Only a malformed sketch does either.
        if !found.insert(hash) || found.len() > cells.len() {
            return None;
        }
        for index in present.iter().map(|layer| index_in(layer, hash)) {
            *cells.get_mut(index)? ^= value;
            changed.push(index);
        }
    }
    (!cells.is_empty() && cells.iter().all(|cell| *cell == 0)).then_some(found)
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn a_difference_is_found_with_about_two_cells_for_each_hash() {
        let (mut hashes, mut cells) = (0, 0);
        for seed in 0..100 {
            let mut rng = SeededRng::new(seed);
            let [common, ours, theirs] = [500, 300, 1 + seed]
                .map(|most| Vec::from_iter((0..rng.below(most)).map(|_| rng.next_u64())));
            let (mut a, mut b) = (Vec::new(), Vec::new());
            let found = (0..LAYERS_MAX).find_map(|layer| {
                a.extend(encode(
                    common.iter().chain(&ours).copied(),
                    layer..layer + 1,
                ));
                b.extend(encode(
                    theirs.iter().chain(&common).copied(),
                    layer..layer + 1,
                ));
                assert_eq!(a.len(), cell_count(layer + 1) * CELL_BYTES);
                difference(&a, &b)
            });
            assert_eq!(
                found,
                Some(ours.iter().chain(&theirs).copied().collect()),
                "seed {seed}"
            );
            hashes += ours.len() + theirs.len();
            cells += a.len() / CELL_BYTES;
        }
        assert!(cells < hashes * 5 / 2, "{cells} cells for {hashes} hashes");
    }

    #[test]
    fn a_damaged_sketch_gives_no_difference() {
        for seed in 0..200 {
            let mut rng = SeededRng::new(seed);
            let mut sketch = encode((0..10).map(|_| rng.next_u64()), 0..8);
            let at = rng.index(sketch.len());
            sketch[at] ^= 1 << rng.below(8);
            assert_eq!(
                difference(&sketch, &vec![0; sketch.len()]),
                None,
                "seed {seed}"
            );
        }
    }
}
