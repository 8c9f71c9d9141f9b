//! The lists of an index, and the search among their centroids.

use std::sync::Arc;

use crate::code::{Code, Codes};
use crate::estimator::{Estimator, Selection};
use crate::kmeans::mean;
use crate::similarity::Similarity;

/// So many centroids are compared exactly, beside one and a half times those that are wanted; their codes choose them.
const EXACT_CENTROIDS: usize = 24;

/// The vectors around one centroid.
#[derive(Debug, Clone, PartialEq)]
pub struct List {
    /// Never used again. The centroid of a list does not change, since its codes depend on it.
    pub id: u64,
    /// That of the directory in which its members last changed.
    pub version: u64,
    /// At most how many members it has: those that expire go unnoticed.
    pub size: u32,
    /// Rotated.
    pub centroid: Arc<[f32]>,
}

/// All lists of an index, ascending by id.
#[derive(Debug, Clone)]
pub struct Directory {
    lists: Vec<List>,
    /// The centroids are coded against their mean.
    origin: Vec<f32>,
    codes: Codes,
    /// The list of each code.
    coded: Vec<u64>,
    /// How many lists that mean was taken of.
    averaged: usize,
}

impl Directory {
    /// Of these lists, whose centroids have this rotated dimension.
    #[must_use]
    pub fn new(mut lists: Vec<List>, dimension: usize) -> Self {
        lists.sort_by_key(|list| list.id);
        let origin = mean(lists.iter().map(|list| &*list.centroid), dimension);
        let mut codes = Codes::new(dimension);
        for list in &lists {
            codes.push(Code::new(&list.centroid, &origin).as_bytes());
        }
        Self {
            averaged: lists.len(),
            coded: lists.iter().map(|list| list.id).collect(),
            lists,
            origin,
            codes,
        }
    }

    /// The lists.
    #[must_use]
    pub fn lists(&self) -> &[List] {
        &self.lists
    }

    /// The rotated dimension.
    #[must_use]
    pub const fn dimension(&self) -> usize {
        self.origin.len()
    }

    fn position(&self, id: u64) -> Option<usize> {
        self.lists.binary_search_by_key(&id, |list| list.id).ok()
    }

    /// The list with this id.
    #[must_use]
    pub fn get(&self, id: u64) -> Option<&List> {
        self.lists.get(self.position(id)?)
    }

    pub(crate) fn get_mut(&mut self, id: u64) -> Option<&mut List> {
        let at = self.position(id)?;
        self.lists.get_mut(at)
    }

    pub(crate) fn push(&mut self, list: List) {
        assert!(self.lists.last().is_none_or(|last| last.id < list.id));
        self.codes
            .push(Code::new(&list.centroid, &self.origin).as_bytes());
        self.coded.push(list.id);
        self.lists.push(list);
        if self.lists.len() > 2 * self.averaged {
            *self = Self::new(std::mem::take(&mut self.lists), self.dimension());
        }
    }

    pub(crate) fn remove(&mut self, id: u64) {
        self.lists.retain(|list| list.id != id);
        if let Some(at) = self.coded.iter().position(|coded| *coded == id) {
            self.coded.swap_remove(at);
            self.codes.swap_remove(at);
        }
    }

    /// The `count` lists whose centroids are nearest to a rotated vector, with their distances, nearest first.
    #[must_use]
    pub fn nearest<'d>(
        &'d self,
        similarity: Similarity,
        vector: &[f32],
        count: usize,
    ) -> Vec<(f32, &'d List)> {
        let exact = count
            .saturating_add(count / 2)
            .saturating_add(EXACT_CENTROIDS);
        let measured = |list: &'d List| (similarity.distance(vector, &list.centroid), list);
        let mut found = if exact < self.lists.len() {
            let mut bounds = Vec::with_capacity(self.lists.len());
            // Centroids are not of unit length.
            let of_centroids = match similarity {
                Similarity::Cosine | Similarity::Euclidean => Similarity::Euclidean,
                Similarity::DotProduct => Similarity::DotProduct,
            };
            let estimator = Estimator::new(of_centroids, vector, &self.origin, 1.0);
            estimator.scan(
                &self.codes,
                &Selection::all(&self.codes),
                f32::INFINITY,
                |at, bound| {
                    bounds.push((bound, at));
                    f32::INFINITY
                },
            );
            bounds.select_nth_unstable_by(exact, |a, b| a.0.total_cmp(&b.0));
            let likely = bounds
                .iter()
                .take(exact)
                .filter_map(|(_, at)| self.get(*self.coded.get(*at)?));
            Vec::from_iter(likely.map(measured))
        } else {
            Vec::from_iter(self.lists.iter().map(measured))
        };
        found.sort_unstable_by(|a, b| a.0.total_cmp(&b.0).then(a.1.id.cmp(&b.1.id)));
        found.truncate(count);
        found
    }
}
