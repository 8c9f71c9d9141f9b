//! The spaces whose garbage is no reason for another compaction, since the last one could not purge it.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cql_types::{Seconds, Space};
use parking_lot::Mutex;

use crate::spaces::rules::SpaceRules;

/// For so long a space starts no compaction after one had to keep its tombstones for lost keys.
const LOSS_PAUSE_S: u32 = 600;

/// The spaces in which a compaction could not purge what the properties promised.
#[derive(Debug, Default)]
pub(crate) struct UnpurgedSpaces(Mutex<BTreeMap<Space, Seconds>>);

impl UnpurgedSpaces {
    /// Nobody has said what its table wants. It counts again once somebody has.
    pub(crate) fn note_undescribed(&self, space: Space) {
        self.0.lock().entry(space).or_insert(Seconds::MIN);
    }

    pub(crate) fn note_loss(&self, space: Space, now: Seconds) {
        self.0.lock().insert(space, now.after(LOSS_PAUSE_S));
    }

    pub(crate) fn forget(&self, space: Space) {
        self.0.lock().remove(&space);
    }

    pub(crate) fn has_any(
        &self,
        spaces: &RangeInclusive<Space>,
        rules: &SpaceRules,
        now: Seconds,
    ) -> bool {
        let unpurged = self.0.lock();
        let mut found = unpurged.range(spaces.clone());
        found.any(|(space, until)| now < *until || rules.gc_grace_s(*space).is_none())
    }
}
