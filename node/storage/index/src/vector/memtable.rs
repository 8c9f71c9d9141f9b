//! The vectors that a memtable took, as one list. Nothing is ever removed from it.

use std::sync::Arc;

use cql_schema::VectorIndex;
use cql_vector::{Candidate, Code, Codes, Shortlist, mean, padded, rotate};
use parking_lot::Mutex;

use super::packed_list::Positions;

/// Every search scans them all, so a memtable with so many is sealed.
const VECTORS_MAX: usize = 16_384;

/// The centroid is the mean of the first so many.
const CENTROID_SAMPLE: usize = 64;

/// Shorter vectors are kept as they are: they take little more than a code, which far from its centroid tells little.
const UNCODED_DIMENSION_MAX: u16 = 32;

/// A search keeps it across turns, while the memtable grows or is flushed.
pub type VectorSet = Arc<Mutex<MemtableVectors>>;

/// The vectors of one index in one space.
#[derive(Debug)]
pub struct MemtableVectors {
    index: VectorIndex,
    pub(super) positions: Positions,
    /// All vectors one after the other, while there is no centroid.
    uncoded: Vec<f32>,
    centroid: Vec<f32>,
    codes: Codes,
}

impl MemtableVectors {
    /// Makes an empty set.
    pub fn new(index: VectorIndex) -> Self {
        Self {
            index,
            positions: Positions::default(),
            uncoded: Vec::new(),
            centroid: Vec::new(),
            codes: Codes::new(padded(index.dimension.into())),
        }
    }

    /// Whether the memtable should be sealed.
    pub const fn is_full(&self) -> bool {
        self.positions.len() >= VECTORS_MAX
    }

    /// The bytes that it has allocated.
    pub const fn heap_bytes(&self) -> usize {
        self.positions.heap_bytes()
            + self.codes.heap_bytes()
            + self.uncoded.capacity() * size_of::<f32>()
    }

    /// Adds a value of the column, unless it cannot be ranked.
    pub fn add(&mut self, position: &[u8], value: &[u8]) {
        let Ok(vector) = self.index.decode(value) else {
            return;
        };
        let pushed = self.positions.push(position);
        assert!(pushed.is_some(), "a write has no position: {position:?}");
        if !self.centroid.is_empty() {
            self.codes
                .push(Code::new(&rotate(&vector), &self.centroid).as_bytes());
            return;
        }
        self.uncoded.extend_from_slice(&vector);
        if self.index.dimension > UNCODED_DIMENSION_MAX && self.positions.len() == CENTROID_SAMPLE {
            let uncoded = std::mem::take(&mut self.uncoded);
            let rotated = Vec::from_iter(uncoded.chunks_exact(vector.len()).map(rotate));
            self.centroid = mean(rotated.iter().map(Vec::as_slice), padded(vector.len()));
            for vector in rotated {
                self.codes
                    .push(Code::new(&vector, &self.centroid).as_bytes());
            }
        }
    }

    /// Offers the vectors that `accepts` takes; `query` is not rotated.
    pub(super) fn scan(
        &self,
        source: usize,
        query: &[f32],
        shortlist: &mut Shortlist<'_>,
        accepts: impl Fn(usize) -> bool,
    ) {
        let all = std::iter::once(0..self.codes.len());
        shortlist.scan((source, &self.centroid, &self.codes), all, &accepts);
        let uncoded = self
            .uncoded
            .chunks_exact(self.index.dimension.into())
            .enumerate();
        for (at, vector) in uncoded.filter(|(at, _)| accepts(*at)) {
            // Just below, so that an equally near row is read too, and the order of the table decides.
            let bound = self.index.similarity.distance(query, vector).next_down();
            shortlist.add(Candidate { bound, source, at });
        }
    }
}
