//! The rows of a slice for a [`DirectRead`]. The engine's scan lends its entries, and the rows of the
//! memtables are offered between them. Only a row that several sources have is copied, to merge it.

use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::ControlFlow;

use backend::Direction;
use cql_mutation::{DirectRead, Order, RowRef, SHORT_ROW_BYTES, Slice};
use cql_types::length_usize;
use smallvec::SmallVec;

use super::versions::VersionMerge;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::memtable::{Partition, Row};

/// So many rows of memtables are fetched together, unless the read wants fewer.
const BATCH_ROWS: usize = 64;

/// A clustering key and its row in a memtable.
type Entry<'a> = (&'a [u8], &'a Row);

/// Offers the merged rows of a slice until the read takes no more. `found` has the newest first.
#[inline(never)]
pub(super) fn offer_slice(
    read: &mut DirectRead<'_>,
    slice: &Slice,
    found: &[&Partition],
    prefix: &PartitionPrefix,
    reader: &Reader,
) -> Result<(), StorageError> {
    let order = read.command().order;
    let sources = found.iter().map(|partition| {
        let mut rows = partition.rows_between(&slice.start, &slice.end);
        let in_order = std::iter::from_fn(move || {
            let (key, row) = match order {
                Order::Forward => rows.next(),
                Order::Reverse => rows.next_back(),
            }?;
            Some((key.as_bytes(), row))
        });
        in_order.peekable()
    });
    let mut unflushed = MemtableRows {
        order,
        sources: sources.collect(),
        batch: Vec::new(),
        at: 0,
        merge: VersionMerge::default(),
    };
    // The engine may have all rows that are wanted, so one row of the memtables is enough for now.
    unflushed.fetch(1);
    let direction = match order {
        Order::Forward => Direction::Forward,
        Order::Reverse => Direction::Reverse,
    };
    let (start, end) = prefix.rows_between(&slice.start, Some(slice.end.as_bytes()));
    let has_stopped = reader.scan(start, end, direction)?.visit(|key, value| {
        let stored = (prefix.clustering_within_rows(key), RowRef::trusted(value));
        if !unflushed.batch.is_empty() && unflushed.offer_up_to(Some(stored), read)? {
            return ControlFlow::Continue(());
        }
        read.offer(stored.0, stored.1)
    })?;
    if !has_stopped {
        // Nothing follows them, so it does not matter whether the read takes them all.
        let _ = unflushed.offer_up_to(None, read);
    }
    Ok(())
}

/// The rows of all memtables, in reading order.
struct MemtableRows<'a, I: Iterator<Item = Entry<'a>>> {
    order: Order,
    /// The newest comes first.
    sources: SmallVec<Peekable<I>, 1>,
    /// The next rows, each with all of its versions. It is empty once no row is left.
    batch: Vec<Entry<'a>>,
    at: usize,
    merge: VersionMerge,
}

impl<'a, I: Iterator<Item = Entry<'a>>> MemtableRows<'a, I> {
    /// Replaces the batch with about so many rows.
    #[inline(never)]
    fn fetch(&mut self, rows: usize) {
        self.batch.clear();
        self.at = 0;
        if self.sources.is_empty() {
            return;
        }
        self.batch.reserve(BATCH_ROWS);
        if let [only] = &mut self.sources[..] {
            self.batch.extend(only.take(rows));
        } else {
            while self.batch.len() < rows
                && let Some(first) = self.first_key()
            {
                let sources = self.sources.iter_mut();
                let versions = sources.filter_map(|one| one.next_if(|(key, _)| *key == first));
                self.batch.extend(versions);
            }
        }
        // Each row is an allocation of its own. Touching all of them lets their cache misses overlap.
        let first_bytes = self
            .batch
            .iter()
            .map(|(_, row)| row.unmerged().next()?.row().as_bytes().first());
        std::hint::black_box(first_bytes.flatten().fold(0_u8, |all, byte| all | byte));
    }

    fn first_key(&mut self) -> Option<&'a [u8]> {
        let keys = self
            .sources
            .iter_mut()
            .filter_map(|one| Some(one.peek()?.0));
        match self.order {
            Order::Forward => keys.min(),
            Order::Reverse => keys.max(),
        }
    }

    /// Offers the rows before `stored`, a row of the engine, or else all. If a memtable has that row
    /// too, it offers their merge, and continues with `true`.
    #[inline(never)]
    fn offer_up_to(
        &mut self,
        stored: Option<(&[u8], RowRef<'_>)>,
        read: &mut DirectRead<'_>,
    ) -> ControlFlow<(), bool> {
        let has_several = self.sources.len() > 1;
        while let Some(&(key, newest)) = self.batch.get(self.at) {
            let place = match (stored, self.order) {
                (None, _) => Ordering::Less,
                (Some((other, _)), Order::Forward) => key.cmp(other),
                (Some((other, _)), Order::Reverse) => other.cmp(key),
            };
            if place.is_gt() {
                break;
            }
            self.at += 1;
            let stored = stored.filter(|_| place.is_eq()).map(|(_, row)| row);
            let is_long = newest.is_long()
                || stored.is_some_and(|row| row.as_bytes().len() > SHORT_ROW_BYTES);
            let row = if has_several || is_long {
                let later = self.batch.get(self.at..).unwrap_or_default();
                let is_same = |(other, _): &&Entry<'_>| has_several && *other == key;
                let same = later.iter().take_while(is_same).count();
                self.at += same;
                let older = later.iter().take(same).map(|(_, row)| *row);
                let unflushed = std::iter::once(newest).chain(older);
                let merged = self
                    .merge
                    .merged_row(unflushed, stored, |all| read.merge_needed(key, all));
                merged.unwrap_or_else(|| unreachable!("a row of a memtable has no version"))
            } else if let Some(stored) = stored {
                self.merge.merge(newest.as_ref(), std::iter::once(stored))
            } else {
                newest.as_ref()
            };
            read.offer(key, row)?;
            if self.at == self.batch.len() {
                // One more row tells whether another page follows.
                let wanted = length_usize(read.rows_wanted().saturating_add(1));
                self.fetch(wanted.min(BATCH_ROWS));
            }
            if place.is_eq() {
                return ControlFlow::Continue(true);
            }
        }
        ControlFlow::Continue(false)
    }
}
