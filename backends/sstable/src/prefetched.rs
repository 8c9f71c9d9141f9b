//! The keys that a snapshot was told to prefetch, each with the newest run that may have it.
//!
//! Only that run's block is prefetched, since the value there is mostly a put, which ends the read.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use backend::Error;

use crate::block::input::compare;
use crate::table::{Lookup, Table, prefetch_blocks};
use crate::version::Group;
use crate::view::View;

/// Stands for the run of a key that no run has.
pub(crate) const NO_RUN: usize = usize::MAX;

/// It is good for the view that it was made of.
#[derive(Default)]
pub(crate) struct Prefetched {
    keys: Vec<u8>,
    /// Where each key lies, and the number of its run. Reads remove the keys that they have passed.
    runs: VecDeque<(Range<usize>, usize)>,
}

impl Prefetched {
    pub(crate) fn new(view: &View, keys: &[&[u8]]) -> Result<Self, Error> {
        let (mut all, version) = (Self::default(), &view.version);
        let lookups = keys.iter().map(|&key| {
            let lookup = Lookup::new(key, view.context.hooks.extractor);
            (version.group_of(key), lookup)
        });
        let lookups = Vec::from_iter(lookups);
        for of_group in lookups.chunk_by(|a, b| Arc::ptr_eq(a.0, b.0)) {
            let Some((group, _)) = of_group.first() else {
                continue;
            };
            let mut found = Vec::from_iter(of_group.iter().map(|(_, lookup)| (*lookup, NO_RUN)));
            find_runs(group, &mut found)?;
            for (lookup, run) in found {
                let start = all.keys.len();
                all.keys.extend_from_slice(lookup.key);
                all.runs.push_back((start..all.keys.len(), run));
            }
        }
        Ok(all)
    }

    /// The runs before this one do not have the key. It is 0 for a key that was not prefetched.
    pub(crate) fn first_run(&mut self, key: &[u8]) -> usize {
        while let Some((place, run)) = self.runs.front() {
            let order = compare(self.keys.get(place.clone()).unwrap_or_default(), key);
            if order.is_ge() {
                return if order.is_eq() { *run } else { 0 };
            }
            self.runs.pop_front();
        }
        0
    }
}

/// Gives each key that has no run yet the newest one that may have it, and prefetches its block there.
fn find_runs(group: &Group, keys: &mut [(Lookup<'_>, usize)]) -> Result<(), Error> {
    for (number, run) in group.runs.iter().enumerate() {
        let mut open: Vec<(&Arc<Table>, Lookup<'_>, &mut usize)> = Vec::new();
        for (lookup, first_run) in keys.iter_mut().filter(|(_, it)| *it == NO_RUN) {
            if let Some(sstable) = run.find(lookup.key) {
                open.push((&sstable.physical.table, *lookup, first_run));
            }
        }
        for of_table in open.chunk_by_mut(|a, b| Arc::ptr_eq(a.0, b.0)) {
            let Some(table) = of_table.first().map(|(table, ..)| *table) else {
                continue;
            };
            let lookups = Vec::from_iter(of_table.iter().map(|(_, lookup, _)| *lookup));
            let passes = prefetch_blocks(table, &lookups)?;
            for ((.., first_run), may_have) in of_table.iter_mut().zip(passes) {
                if may_have {
                    **first_run = number;
                }
            }
        }
    }
    Ok(())
}
