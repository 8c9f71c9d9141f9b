//! The postings of a range of terms are not in the order of the table. So all of them are read, and the first positions kept.
//!
//! That may be dearer than filtering the rows. To find out, the rows are counted side by side with the postings: the search
//! gives up when a scan of equal cost would have ended, or filled the page. Beside other lookups, the rows
//! are the candidates of those.

use std::collections::BTreeSet;
use std::ops::{Bound, ControlFlow, Range};

use backend::Direction;
use cql_mutation::{Lookup, prefix_end};
use cql_types::length_usize;
use node_layout::error::StorageError;
use node_layout::long_keys::{KeyScan, Reader};

use super::cursor::{Meter, POSTINGS_PER_ROW, SEEK_WORK, Union};
use super::layout::{ShortKey, StoredPosting, damaged_posting, partition_of};
use super::memtable::PostingSet;
use super::segment::Segment;

/// Postings that are read between two looks at the cost.
const BATCH: usize = 64;

/// Postings that are read for each row that is counted. A scan takes longer for a row than a count does.
const POSTINGS_PER_COUNTED_ROW: usize = 4;

/// Bytes of the positions that are kept.
const BYTES_MAX: usize = 1 << 20;

/// What serves the read if a range has too many postings.
pub(super) enum Alternative {
    OtherLookups {
        /// The most rows that the range can save this search.
        rows_max: usize,
        /// Cursors of the lookups whose candidates can be counted, each with its next target.
        cursors: Vec<(Union, Vec<u8>)>,
    },
    Scan,
}

/// The first positions in a segment that a range of terms has.
pub(super) struct RangeSearch<'a> {
    lookup: &'a Lookup,
    segment: &'a Segment,
    reader: &'a Reader,
    alternative: Alternative,
    wanted: usize,
    positions: BTreeSet<ShortKey>,
    bytes: usize,
    /// Later positions were left out.
    is_cut: bool,
    postings: usize,
    /// The rows of the segment.
    rows: Option<KeyScan>,
    /// The rows of the alternative that were counted.
    counted: usize,
}

impl<'a> RangeSearch<'a> {
    pub(super) const fn new(
        lookup: &'a Lookup,
        segment: &'a Segment,
        reader: &'a Reader,
        alternative: Alternative,
        wanted: usize,
    ) -> Self {
        Self {
            lookup,
            segment,
            reader,
            alternative,
            wanted,
            positions: BTreeSet::new(),
            bytes: 0,
            is_cut: false,
            postings: 0,
            rows: None,
            counted: 0,
        }
    }

    /// `None` if the alternative is cheaper.
    pub(super) async fn run(
        mut self,
        ranges: &[Range<Vec<u8>>],
        meter: &mut Meter,
    ) -> Result<Option<Union>, StorageError> {
        let (id, segment) = (self.segment.index(self.lookup), self.segment);
        for terms in ranges {
            meter.work += SEEK_WORK;
            let mut scan = self.reader.scan(
                id.key(&[&terms.start]),
                id.key(&[&terms.end]),
                Direction::Forward,
            )?;
            while self.add_stored(&mut scan, meter)? {
                if !self.goes_on(meter).await? {
                    return Ok(None);
                }
            }
            for set in segment.sets(self.lookup) {
                let mut from = ShortKey::from(&terms.start[..]);
                while self.add_unflushed(set, &mut from, &terms.end, meter)? {
                    if !self.goes_on(meter).await? {
                        return Ok(None);
                    }
                }
            }
            meter.yield_if_due().await;
        }
        Ok(Some(Union::of_positions(
            self.lookup,
            self.positions,
            self.is_cut,
        )))
    }

    /// Adds a batch; returns whether there may be more.
    fn add_stored(&mut self, scan: &mut KeyScan, meter: &mut Meter) -> Result<bool, StorageError> {
        let (mut left, mut added) = (BATCH, Ok(()));
        let has_more = scan.visit(|key, value| {
            (left, meter.work) = (left - 1, meter.work + 1);
            let posting = StoredPosting::parse(key, value).ok_or_else(damaged_posting);
            added = posting.and_then(|posting| self.add(posting.position));
            if left > 0 && added.is_ok() {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        added.map(|()| has_more)
    }

    /// As [`RangeSearch::add_stored`]; moves `from` behind the batch.
    fn add_unflushed(
        &mut self,
        set: &PostingSet,
        from: &mut ShortKey,
        end: &[u8],
        meter: &mut Meter,
    ) -> Result<bool, StorageError> {
        let set = set.lock();
        let mut entries = set.range::<[u8], _>((Bound::Included(&from[..]), Bound::Excluded(end)));
        for (key, term_bytes) in entries.by_ref().take(BATCH) {
            meter.work += 1;
            self.add(key.get(*term_bytes..).unwrap_or_default())?;
        }
        let Some((next, _)) = entries.next() else {
            return Ok(false);
        };
        from.clone_from(next);
        // The next batch may follow at once, and a write of the shard waits for this lock.
        parking_lot::MutexGuard::unlock_fair(set);
        Ok(true)
    }

    fn add(&mut self, position: &[u8]) -> Result<(), StorageError> {
        self.postings += 1;
        let (position, start) = match (self.lookup.is_per_partition, self.segment.start.as_slice())
        {
            (true, start) => (
                partition_of(position).ok_or_else(damaged_posting)?,
                partition_of(start).unwrap_or(start),
            ),
            (false, start) => (position, start),
        };
        let is_late = self.is_cut
            && self
                .positions
                .last()
                .is_some_and(|last| position >= &last[..]);
        if position < start || is_late || self.segment.is_behind(position) {
            return Ok(());
        }
        if self.positions.insert(ShortKey::from(position)) {
            self.bytes += position.len();
        }
        while (self.positions.len() > self.wanted || self.bytes > BYTES_MAX)
            && let Some(last) = self.positions.pop_last()
        {
            self.bytes -= last.len();
            self.is_cut = true;
        }
        Ok(())
    }

    async fn goes_on(&mut self, meter: &mut Meter) -> Result<bool, StorageError> {
        meter.yield_if_due().await;
        let Alternative::OtherLookups { rows_max, cursors } = &mut self.alternative else {
            return self.is_scan_dearer(meter);
        };
        let affordable = self.postings.saturating_sub(BATCH) / length_usize(POSTINGS_PER_ROW);
        if affordable > *rows_max {
            return Ok(false);
        }
        // The search ends at the last position that is kept, so the range saves no row behind that.
        let horizon = self.positions.last().filter(|_| self.is_cut);
        for _ in self.counted..affordable {
            for (union, target) in &mut *cursors {
                let found = union.seek(target, self.segment, self.reader, meter)?;
                let found = found.filter(|found| horizon.is_none_or(|last| **found < last[..]));
                let Some(next) = found.map(prefix_end) else {
                    return Ok(false);
                };
                *target = next;
            }
        }
        self.counted = affordable;
        Ok(true)
    }

    fn is_scan_dearer(&mut self, meter: &mut Meter) -> Result<bool, StorageError> {
        let affordable = self.postings.saturating_sub(BATCH) / POSTINGS_PER_COUNTED_ROW;
        while self.counted + self.segment.unflushed_rows < affordable {
            let rows = match &mut self.rows {
                Some(rows) => rows,
                none => {
                    let (start, end) = self.segment.entry_bounds();
                    none.insert(self.reader.scan(start, end, Direction::Forward)?)
                }
            };
            let Some((key, value)) = rows.next()? else {
                return Ok(false);
            };
            let work = 1 + value.len() / 1_024;
            self.counted += work;
            meter.work += work as u64;
            let position = key.get(size_of::<u32>()..).unwrap_or_default();
            if self.is_cut
                && self
                    .positions
                    .last()
                    .is_some_and(|last| &last[..] <= position)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}
