//! What the deadlines wait for in an engine without table properties, where a major compaction keeps them.
//!
//! Ingests add to it. A major compaction takes it all, and adds what it has had to keep.

use std::collections::BTreeMap;

use cql_types::{Seconds, Space, WriteTime};

use super::earliest::Earliest;
use super::histogram::Bucket;

/// It stands for data of which no table is known.
pub(crate) const ANY_TABLE: Space = Space::STORE;

/// The stored bucket of this space has the fields of [`Erasure`] itself.
const OWN_FIELDS: Space = Space::CLEANUP;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Erasure {
    /// Each space with a deadline has an entry.
    pub(crate) pending: BTreeMap<Space, Earliest>,
    /// The second at which the last complete major compaction began.
    pub(crate) last_major: Seconds,
    /// The engine's sequence number, if this was saved when the node stopped.
    pub(crate) stopped_at: Option<u64>,
    /// The second at which the running major compaction began, and what will be pending after it.
    major: Option<(Seconds, BTreeMap<Space, Earliest>)>,
}

impl Default for Erasure {
    fn default() -> Self {
        Self {
            pending: BTreeMap::new(),
            last_major: Seconds::MIN,
            stopped_at: None,
            major: None,
        }
    }
}

impl Erasure {
    /// Adds to a space that has a deadline, and returns whether there is anything new to save.
    pub(crate) fn add(&mut self, space: Space, earliest: Earliest) -> bool {
        let Some(pending) = self.pending.get_mut(&space) else {
            return false;
        };
        let (before, rows_with_tombstones) = (*pending, 0);
        let times = Earliest {
            rows_with_tombstones,
            ..earliest
        };
        pending.add(times);
        if let Some((_, after)) = &mut self.major {
            after.entry(space).or_insert(Earliest::NONE).add(times);
        }
        *pending != before
    }

    /// Says that a space may have anything to remove, as when it gets a deadline.
    pub(crate) fn add_unknown(&mut self, space: Space, now: Seconds) {
        self.pending.entry(space).or_insert(Earliest::NONE);
        self.add(space, Earliest::expiring_at(now));
    }

    pub(crate) fn begin_major(&mut self, now: Seconds) {
        self.major = Some((now, BTreeMap::new()));
    }

    pub(crate) fn end_major(&mut self, has_succeeded: bool) {
        if let Some((began, after)) = self.major.take().filter(|_| has_succeeded) {
            self.pending.remove(&ANY_TABLE);
            self.pending
                .values_mut()
                .for_each(|it| *it = Earliest::NONE);
            for (space, earliest) in after {
                if space == ANY_TABLE || self.pending.contains_key(&space) {
                    self.pending.insert(space, earliest);
                }
            }
            self.last_major = began;
        }
    }

    /// Its stored form. None of these buckets has bytes.
    pub(crate) fn to_buckets(&self) -> Vec<(Space, Bucket)> {
        let own = Bucket {
            expires_at: self.last_major,
            timestamp: WriteTime(self.stopped_at.map_or(-1, u64::cast_signed)),
            ..Earliest::NONE.to_bucket()
        };
        let has_own = self.last_major != Seconds::MIN || self.stopped_at.is_some();
        let pending = self
            .pending
            .iter()
            .map(|(space, it)| (*space, it.to_bucket()));
        pending
            .chain(has_own.then_some((OWN_FIELDS, own)))
            .collect()
    }

    pub(crate) fn add_stored(&mut self, space: Space, bucket: &Bucket) {
        match Earliest::of_bucket(bucket) {
            Some(_) if space == OWN_FIELDS => {
                self.last_major = bucket.expires_at;
                self.stopped_at = u64::try_from(bucket.timestamp.0).ok();
            }
            Some(earliest) => drop(self.pending.insert(space, earliest)),
            None => {}
        }
    }
}
