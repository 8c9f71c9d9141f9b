//! What lies outside of a merge: the older and newer versions of its keys (C38).

use std::ops::RangeInclusive;
use std::sync::Arc;

use backend::{Age, OtherVersions, ReadOptions};

use crate::state::State;
use crate::table::Lookup;
use crate::version::{Group, Loss, RunId};

/// The current runs around those of a merge. It keeps one group and not a version, which would keep
/// every file of the database from being removed.
pub(super) struct Surroundings<'a> {
    state: &'a State,
    runs: RangeInclusive<RunId>,
    seen: Option<Seen>,
}

struct Seen {
    epoch: u64,
    group: Arc<Group>,
    losses: Vec<Loss>,
}

impl<'a> Surroundings<'a> {
    pub(super) fn new(state: &'a State, runs: RangeInclusive<RunId>) -> Self {
        let seen = None;
        Self { state, runs, seen }
    }

    /// Whether an SSTable of that age, whose properties `matches` accepts, may have `key`. Lost data
    /// counts on both sides, and also below a put, since repair may bring back a version of any age.
    pub(super) fn any(
        &mut self,
        key: &[u8],
        age: Age,
        hides_older: bool,
        matches: &mut dyn FnMut(&[u8]) -> bool,
    ) -> bool {
        let epoch = self.state.epoch();
        let is_current = |seen: &Seen| seen.epoch == epoch && seen.group.range.contains(key);
        if !self.seen.as_ref().is_some_and(is_current) {
            self.seen = self.state.version().ok().map(|version| {
                let group = Arc::clone(version.group_of(key));
                let mut losses = version.losses().to_vec();
                losses.retain(|loss| group.range.overlaps(&loss.start, Some(&loss.end)));
                Seen {
                    epoch,
                    group,
                    losses,
                }
            });
        }
        let Some(seen) = &self.seen else {
            // The engine is closed, so this merge will not be installed.
            return true;
        };
        if seen.losses.iter().any(|loss| loss.contains(key)) && matches(&[]) {
            return true;
        }
        let runs = seen.group.runs.iter().filter(|run| match age {
            Age::Older => !hides_older && run.id < *self.runs.start(),
            Age::Newer => run.id > *self.runs.end(),
        });
        let mut lookup = None;
        runs.filter_map(|run| run.find(key)).any(|sstable| {
            matches(&sstable.physical.properties) && {
                let extractor = self.state.hooks.extractor;
                let lookup = lookup.get_or_insert_with(|| Lookup::new(key, extractor));
                // A filter that cannot be read rules out nothing.
                sstable
                    .physical
                    .table
                    .may_contain(lookup, ReadOptions::default())
                    .unwrap_or(true)
            }
        })
    }

    /// Whether a delete of `key` may have something to hide.
    pub(super) fn has_older(&mut self, key: &[u8]) -> bool {
        self.any(key, Age::Older, false, &mut |_| true)
    }
}

/// The other versions of one key, as the hooks see them.
pub(super) struct OthersOfKey<'a, 's> {
    pub(super) surroundings: &'a mut Surroundings<'s>,
    pub(super) key: &'a [u8],
    /// The visited version includes a put or a delete.
    pub(super) hides_older: bool,
}

impl OtherVersions for OthersOfKey<'_, '_> {
    fn any(&mut self, age: Age, matches: &mut dyn FnMut(&[u8]) -> bool) -> bool {
        self.surroundings
            .any(self.key, age, self.hides_older, matches)
    }
}
