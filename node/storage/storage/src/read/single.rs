//! Reads of single rows: nothing is copied, everything happens in one turn. Large rows, and several that are large
//! together, are left to the scan.

use std::borrow::Cow;

use cql_mutation::{
    Deletion, Order, PartitionAction, PartitionHead, Partitions, Progress, RangeChunks,
    RangeTombstone, ReadCommand, Reconciler, RowRef, Slice,
};
use cql_schema::Table;
use cql_types::{PartitionKey, Token};
use smallvec::SmallVec;

use super::cached_rows::{CacheAccess, stored_row};
use super::row_cache::StoredRow;
use super::versions::VersionMerge;
use super::{ReadOutput, space_of};
use crate::commitlog::LogPosition;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::layout::range_tombstones::{add_header, stored_deletion};
use crate::memtable::{Memtable, Partition};
use crate::space::SpaceRange;

/// The most rows that are read in one turn, each with up to two lookups in the engine.
const LOOKUPS_MAX: usize = 16;

/// The most work that the rows before another one may have been; half a megabyte.
const WORK_MAX: u64 = 128;

/// The partitions of a command that asks for a few single rows or static rows.
#[must_use]
#[inline]
pub fn keys_of_single_rows(command: &ReadCommand) -> Option<&[PartitionKey]> {
    let Partitions::Keys(keys) = &command.partitions else {
        return None;
    };
    let mut lookups = 0;
    let is_single = keys.iter().all(|key| {
        let slices = command.slices_of(key).as_slice();
        lookups += slices.len().max(1);
        lookups <= LOOKUPS_MAX && slices.iter().all(|slice| slice.single_row().is_some())
    });
    (is_single && command.resume.is_none() && command.nearest.is_none()).then_some(keys)
}

/// The partitions of such a command.
#[derive(Clone, Copy)]
pub(crate) struct SingleKeys<'c> {
    pub(crate) keys: &'c [PartitionKey],
    /// The token of the first key, if the caller has routed the read by it.
    pub(crate) first_token: Option<Token>,
}

/// Answers such a command now; `None` if its rows are large.
pub(crate) fn read_single_rows(
    table: &Table,
    command: &ReadCommand,
    SingleKeys {
        keys,
        mut first_token,
    }: SingleKeys<'_>,
    owned_ranges: &[SpaceRange],
    memtables: &[&Memtable],
    reader: Reader,
    cache: Option<CacheAccess<'_>>,
) -> Result<Option<ReadOutput>, StorageError> {
    let mut read = SingleRows {
        table,
        memtables,
        reader,
        cache,
        reconciler: Reconciler::new(command, table),
        order: command.order,
        depends_on: LogPosition::NONE,
        merge: VersionMerge::default(),
    };
    for key in keys {
        let slices = command.slices_of(key).as_slice();
        let token = first_token.take().unwrap_or_else(|| table.token(key));
        debug_assert_eq!(token, table.token(key), "a read was routed by another key");
        match read.partition(key, token, owned_ranges, slices)? {
            None => return Ok(None),
            Some(Progress::Stop) => break,
            Some(_) => {}
        }
    }
    Ok(Some(ReadOutput {
        result: read.reconciler.finish(),
        depends_on: read.depends_on,
    }))
}

struct SingleRows<'a> {
    table: &'a Table,
    memtables: &'a [&'a Memtable],
    reader: Reader,
    cache: Option<CacheAccess<'a>>,
    reconciler: Reconciler<'a>,
    order: Order,
    depends_on: LogPosition,
    merge: VersionMerge,
}

impl<'a> SingleRows<'a> {
    fn partition(
        &mut self,
        key: &'a PartitionKey,
        token: Token,
        owned_ranges: &[SpaceRange],
        slices: &[Slice],
    ) -> Result<Option<Progress>, StorageError> {
        let space = space_of(owned_ranges, token).ok_or(StorageError::TokenNotOwned { token })?;
        let depends_on = &mut self.depends_on;
        let found = self.memtables.iter().filter_map(|memtable| {
            let partition = memtable.partition(space, token, key)?;
            *depends_on = memtable.depends_on(partition).max(*depends_on);
            Some(partition)
        });
        let found: SmallVec<&Partition, 4> = found.collect();
        let prefix = PartitionPrefix::new(space, token, key);
        let mut head = PartitionHead::default();
        for partition in &found {
            if let Some(extras) = partition.extras() {
                extras.add_to(&mut head);
                head.tombstones.share(&extras.tombstones);
            }
        }
        let mut only_row = None;
        if let [slice] = slices
            && let Some([]) = slice.single_row()
        {
            let stored = only_row.insert(self.stored(&prefix, &[], None)?);
            if let Some(header) = stored.header() {
                add_header(header, &mut head)?;
            }
        } else if let Some(header) = self.reader.get(&prefix.header())? {
            add_header(&header, &mut head)?;
        }
        if head.stored_ranges == RangeChunks::Present {
            for Slice { start, end } in slices {
                if let Some(deletion) = stored_deletion(&self.reader, &prefix, start)? {
                    let (start, end) = (start.clone(), end.clone());
                    let range = RangeTombstone {
                        start,
                        end,
                        deletion,
                    };
                    head.tombstones.add(range.into());
                }
            }
        }
        if head.has_large_static_row() {
            return Ok(None);
        }
        let deletion = head.deletion;
        if self
            .reconciler
            .begin_partition(Cow::Borrowed(key), token, head)
            == PartitionAction::Stop
        {
            return Ok(Some(Progress::Stop));
        }
        let (order, mut left) = (self.order, slices.iter());
        let mut next = || match order {
            Order::Forward => left.next(),
            Order::Reverse => left.next_back(),
        };
        let mut progress = Progress::Budget;
        while let Some(slice) = next() {
            let Some(row) = self.row(&found, (&prefix, deletion), slice, only_row.take())? else {
                return Ok(None);
            };
            progress = row;
            if progress != Progress::Budget {
                break;
            }
        }
        Ok(Some(match progress {
            Progress::Stop => Progress::Stop,
            Progress::Budget | Progress::Partition => self.reconciler.close_partition(),
            Progress::RowOutgrowsPage => {
                unreachable!("large rows are left to the walk")
            }
        }))
    }

    #[inline]
    fn stored(
        &self,
        prefix: &PartitionPrefix,
        clustering: &[u8],
        deletion: Option<Deletion>,
    ) -> Result<StoredRow, StorageError> {
        stored_row(
            self.table,
            (prefix, clustering),
            deletion,
            self.cache,
            &&self.reader,
        )
    }

    /// `None` for a large row, or when there was much before it.
    fn row(
        &mut self,
        found: &[&Partition],
        (prefix, deletion): (&PartitionPrefix, Option<Deletion>),
        slice: &Slice,
        looked_up: Option<StoredRow>,
    ) -> Result<Option<Progress>, StorageError> {
        let Some(clustering) = slice.single_row() else {
            return Ok(Some(Progress::Budget));
        };
        if self.reconciler.work() > WORK_MAX {
            return Ok(None);
        }
        let stored = match looked_up {
            Some(stored) => stored,
            None => self.stored(prefix, clustering, deletion)?,
        };
        let unflushed = found
            .iter()
            .filter_map(|partition| partition.row(clustering));
        let (stored, reconciler) = (stored.row().map(RowRef::trusted), &mut self.reconciler);
        let row = self.merge.merged_row(unflushed, stored, |all| {
            reconciler.merge_needed(clustering, all)
        });
        let Some(row) = row else {
            return Ok(Some(Progress::Budget));
        };
        Ok((!row.is_head()).then(|| self.reconciler.offer(clustering, row)))
    }
}
