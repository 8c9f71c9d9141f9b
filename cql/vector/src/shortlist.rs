//! The codes that are nearest to a query, and how hard a search looks for them.

use std::ops::Range;

use crate::code::Codes;
use crate::estimator::{Estimator, Selection};
use crate::similarity::Similarity;

/// How hard a search looks, in thousandths of the default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SearchWidth(pub u32);

impl Default for SearchWidth {
    fn default() -> Self {
        Self(1_000)
    }
}

impl SearchWidth {
    fn of(self, default: usize) -> usize {
        default.saturating_mul(self.0 as usize).div_ceil(1_000)
    }

    /// So many times as wide.
    #[must_use]
    pub const fn times(self, factor: u32) -> Self {
        Self(self.0.saturating_mul(factor))
    }

    /// How many of so many lists are scanned for `limit` rows.
    #[must_use]
    pub fn probes(self, lists: usize, limit: usize) -> usize {
        // Farther neighbours are spread over more lists.
        self.of(24 + (lists * (limit + 90) * 4 / 100).isqrt() + limit / 8)
    }

    /// By how many standard errors a code may seem too far, and still have its row scored.
    fn errors(self) -> f32 {
        (self.0 as f32 / 1_000.0).sqrt().sqrt() * 1.5
    }
}

/// A vector that may be near.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Candidate {
    /// Its distance is very likely no less.
    pub bound: f32,
    /// The caller's number for its codes.
    pub source: usize,
    /// Its position in them.
    pub at: usize,
}

/// Keeps the candidates with the lowest bounds.
#[derive(Debug)]
pub struct Shortlist<'q> {
    similarity: Similarity,
    query: &'q [f32],
    errors: f32,
    capacity: usize,
    candidates: Vec<Candidate>,
    /// Candidates from this bound on were dropped.
    cut: Option<f32>,
    scanned: usize,
}

impl<'q> Shortlist<'q> {
    /// Of at least `capacity` candidates for a rotated query.
    #[must_use]
    pub fn new(
        similarity: Similarity,
        query: &'q [f32],
        width: SearchWidth,
        capacity: usize,
    ) -> Self {
        Self {
            similarity,
            query,
            errors: width.errors(),
            capacity: capacity.max(1),
            candidates: Vec::new(),
            cut: None,
            scanned: 0,
        }
    }

    /// Scans those codes of a list that lie in the ranges and that `accepts` takes.
    pub fn scan(
        &mut self,
        (source, centroid, codes): (usize, &[f32], &Codes),
        ranges: impl IntoIterator<Item = Range<usize>>,
        accepts: impl Fn(usize) -> bool,
    ) {
        let selection = Selection::new(codes, ranges, accepts);
        let count = selection.count();
        // Under a narrow filter most lists need no estimator.
        if count > 0 {
            self.scanned += count;
            let estimator = Estimator::new(self.similarity, self.query, centroid, self.errors);
            estimator.scan(
                codes,
                &selection,
                self.cut.unwrap_or(f32::INFINITY),
                |at, bound| {
                    self.push(Candidate { bound, source, at });
                    self.cut.unwrap_or(f32::INFINITY)
                },
            );
        }
    }

    /// Adds a vector whose bound is known without a code.
    pub fn add(&mut self, candidate: Candidate) {
        self.scanned += 1;
        self.push(candidate);
    }

    fn push(&mut self, mut candidate: Candidate) {
        if self.cut.is_some_and(|cut| candidate.bound >= cut) {
            return;
        }
        if candidate.bound.is_nan() {
            // Huge components have overflowed the estimate.
            candidate.bound = f32::MIN;
        }
        self.candidates.push(candidate);
        if self.candidates.len() >= 2 * self.capacity {
            let (_, first_dropped, _) = self
                .candidates
                .select_nth_unstable_by(self.capacity, |a, b| a.bound.total_cmp(&b.bound));
            self.cut = Some(first_dropped.bound);
            self.candidates.truncate(self.capacity);
        }
    }

    /// The candidates so far from one source, for a caller that moves them.
    pub fn of_source(&mut self, source: usize) -> impl Iterator<Item = &mut Candidate> {
        self.candidates
            .iter_mut()
            .filter(move |one| one.source == source)
    }

    /// The highest source among the `count` candidates with the lowest bounds so far.
    pub fn last_source_of_best(&mut self, count: usize) -> Option<usize> {
        if count < self.candidates.len() {
            self.candidates.select_nth_unstable_by(count, |a, b| {
                a.bound.total_cmp(&b.bound).then(a.source.cmp(&b.source))
            });
        }
        let best = self.candidates.iter().take(count);
        best.map(|one| one.source).max()
    }

    /// How many codes were accepted.
    #[must_use]
    pub const fn scanned(&self) -> usize {
        self.scanned
    }

    /// The candidates, lowest bound first, and whether they are all that were scanned.
    #[must_use]
    pub fn finish(mut self) -> (Vec<Candidate>, bool) {
        self.candidates.sort_unstable_by(|a, b| {
            a.bound
                .total_cmp(&b.bound)
                .then((a.source, a.at).cmp(&(b.source, b.at)))
        });
        (self.candidates, self.cut.is_none())
    }
}
