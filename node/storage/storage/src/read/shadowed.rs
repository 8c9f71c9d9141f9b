//! How far a read may seek past the stored rows under a partition or range deletion.
//!
//! The properties of SSTables bound the write times of their rows. Not every engine keeps them, and one newer row in an
//! SSTable voids its bound. So a shard also remembers the stretches in which reads have found nothing but shadowed rows,
//! until an ingest writes near them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Weak};

use backend::Engine;
use cql_mutation::{Order, RowRef};
use cql_schema::Table;
use cql_types::WriteTime;
use parking_lot::Mutex;

use super::row_cache::{Epoch, RowCache};
use crate::engine::properties::format::{Properties, position_of, space_of};
use crate::layout::long_keys::{CUT_KEY_BYTES, Reader};

/// The most stretches that a shard remembers, and the most bytes of their two keys.
const STRETCHES_MAX: usize = 1_024;
const KEYS_BYTES_MAX: usize = 512;

/// Keys of the engine, within one partition, between which no row is large or has a write time above `newest`.
#[derive(Clone)]
struct Stretch {
    keys: Range<Vec<u8>>,
    newest: WriteTime,
}

/// The stretches that the reads of one shard have passed.
pub(crate) struct OldStretches {
    engine: Weak<dyn Engine>,
    /// It knows where ingests have written.
    cache: Arc<RowCache>,
    /// Disjoint, by their first keys. Each has an epoch from before the snapshot in which it was found.
    known: Mutex<BTreeMap<Vec<u8>, (Stretch, Epoch)>>,
}

impl OldStretches {
    pub(crate) fn new(engine: &Arc<dyn Engine>, cache: &Arc<RowCache>) -> Self {
        Self {
            engine: Arc::downgrade(engine),
            cache: Arc::clone(cache),
            known: Mutex::default(),
        }
    }

    /// Extends a stretch by the known ones that it touches, and remembers it in their place.
    fn unite(&self, own: &mut Stretch, epoch: Epoch) {
        let is_valid =
            |stretch: &Stretch, epoch| self.cache.is_unchanged_since(&stretch.keys.start, epoch);
        // After an ingest, the snapshot of this read may differ from those of others. The lock comes first, so that no
        // stretch of a later snapshot is added behind the check.
        let mut known = self.known.lock();
        if own.keys.start.len() + own.keys.end.len() > KEYS_BYTES_MAX || !is_valid(own, epoch) {
            return;
        }
        loop {
            let last = known.range::<Vec<u8>, _>(..=&own.keys.end).next_back();
            let touched = last.filter(|(_, (other, _))| other.keys.end >= own.keys.start);
            let start = touched.map(|(start, _)| start.clone());
            let Some((other, found_in)) = start.and_then(|start| known.remove(&start)) else {
                break;
            };
            if other.newest <= own.newest && is_valid(&other, found_in) {
                let Range { start, end } = std::mem::take(&mut own.keys);
                own.keys = start.min(other.keys.start)..end.max(other.keys.end);
            }
        }
        if own.keys.is_empty() {
            return;
        }
        if known.len() >= STRETCHES_MAX {
            known.retain(|_, (other, found_in)| is_valid(other, *found_in));
            if known.len() > STRETCHES_MAX / 2 {
                known.clear();
            }
        }
        known.insert(own.keys.start.clone(), (own.clone(), epoch));
    }
}

/// Follows a cursor over the stored rows of one partition, and tells where it may go on.
#[derive(Clone)]
pub(crate) struct Skipper {
    stretches: Arc<OldStretches>,
    epoch: Epoch,
    /// Whether all clustering keys of the table are far shorter than those that get cut.
    has_short_clustering: bool,
    /// The rows between it and the cursor belong to it too.
    passed: Option<Stretch>,
}

impl Skipper {
    /// A read makes it before its snapshot.
    pub(crate) fn new(stretches: &Arc<OldStretches>, table: &Table) -> Self {
        let types = table.clustering_types();
        let is_short = |bytes: Option<usize>| bytes.is_some_and(|bytes| bytes <= 16);
        Self {
            stretches: Arc::clone(stretches),
            epoch: stretches.cache.epoch(),
            has_short_clustering: types.len() <= 64
                && types.iter().all(|(ty, _)| is_short(ty.fixed_len())),
            passed: None,
        }
    }

    /// The cursor steps over a row.
    #[inline]
    pub(super) fn note_passed(&mut self, row: RowRef<'_>) {
        if let Some(passed) = &self.passed
            && (row.is_head() || row.max_timestamp() > Some(passed.newest))
        {
            self.passed = None;
        }
    }

    /// The cursor passes rows that nobody looks at.
    #[inline]
    pub(super) fn end_stretch(&mut self) {
        self.passed = None;
    }

    /// Where to seek to from the row at `key`, which a deletion of `deleted` at `time` covers. It is the place of that row if
    /// nothing is known.
    pub(super) fn behind_shadowed(
        &mut self,
        reader: &Reader,
        key: &[u8],
        deleted: Range<Vec<u8>>,
        time: WriteTime,
        order: Order,
    ) -> Vec<u8> {
        let here = match order {
            Order::Forward => key.to_vec(),
            Order::Reverse => [key, &[0]].concat(),
        };
        let (start, end) = match order {
            Order::Forward => (&here, &deleted.end),
            Order::Reverse => (&deleted.start, &here),
        };
        let keys = if self.has_nothing_newer(reader, start, end, time) {
            self.passed = None;
            deleted.clone()
        } else {
            let earlier = self.passed.take().filter(|passed| passed.newest == time);
            let keys = earlier.map_or_else(|| here.clone()..here.clone(), |passed| passed.keys);
            let passed = self.passed.insert(Stretch {
                keys: keys.start.min(here.clone())..keys.end.max(here),
                newest: time,
            });
            self.stretches.unite(passed, self.epoch);
            passed.keys.clone()
        };
        match order {
            Order::Forward => keys.end.min(deleted.end),
            Order::Reverse => keys.start.max(deleted.start),
        }
    }

    /// Whether the properties of SSTables rule out a write after `time` between two keys of a partition.
    fn has_nothing_newer(
        &self,
        reader: &Reader,
        start: &[u8],
        end: &[u8],
        time: WriteTime,
    ) -> bool {
        let (space, position) = (space_of(start), position_of(start));
        let has_short_keys = self.has_short_clustering && start.len() < CUT_KEY_BYTES / 2;
        // Properties have the write times neither of rows with long keys nor of the parts of large rows.
        let is_old = |properties: Properties<'_>| {
            let (mut records, mut large) = (properties.spaces(space..=space), properties.large());
            records.all(|record| {
                record.rows.max_timestamp <= time && (has_short_keys || !record.has_other_entries)
            }) && !large.any(|large| {
                large.largest_row == u32::MAX && (large.first..=large.last).contains(&position)
            })
        };
        let mut are_old = true;
        let is_known = reader.visit_sstables(start, end, &mut |_, sstable| {
            are_old = are_old && Properties::parse(sstable.properties).is_some_and(is_old);
        });
        // A lost block has no properties, and a read that reaches it must fail.
        let engine = || self.stretches.engine.upgrade();
        is_known && are_old && engine().is_some_and(|engine| engine.damage().lost.is_empty())
    }
}
