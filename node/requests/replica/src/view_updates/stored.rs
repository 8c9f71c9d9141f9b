//! Reads what a shard stores of the base rows that a write changes.

use std::sync::Arc;

use cql_mutation::{
    ClusteringKey, ColumnSet, Narrowing, PARTITION_END, PageLimit, PartitionUpdate,
    PartitionUpdateBuilder, Partitions, ReadCommand, Slice, Slices, Statics, ViewUpdater,
};
use cql_types::Seconds;
use node_storage::{ShardStore, SpaceRange, StorageError, WithTombstones};

use super::derived::AffectedPartition;
use super::large_deletion::deletes_ranges;

/// The most stored rows of a partition that are read in one poll.
const INLINE_ROWS_MAX: usize = 16;
/// The most new rows of a partition that are looked up one by one. For more, the false positives of the filters would read
/// about as many blocks as a scan.
const NEW_ROWS_MAX: usize = 128;
/// Of a longer row, only the columns that the views need are read.
const WHOLE_ROW_BYTES: u64 = 64 << 10;
const PAGE_BYTES: usize = 256 << 10;

/// Which of the rows under the range and partition deletions of a write are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// All of them, unless they are too many for one frame.
    Bounded,
    /// All: the deletion was cut to size.
    Piece,
    /// None: they were deleted piece by piece.
    NamedRows,
}

/// Reads base rows, dead or alive.
pub(crate) struct StoredReader<'s>(pub(crate) &'s ShardStore);

impl StoredReader<'_> {
    /// The most rows that a deletion may cover without being divided.
    pub(crate) const DELETED_ROWS_MAX: u64 = 1_024;

    /// Reads in this poll; `None` if that takes longer.
    pub(crate) fn read_now(
        &self,
        partition: &AffectedPartition<'_>,
    ) -> Result<Option<PartitionUpdate>, StorageError> {
        let write = &*partition.write;
        if deletes_ranges(write) {
            let views = partition.route.views();
            let has_one_row = views.iter().all(|view| view.base().clustering().is_empty());
            return if has_one_row {
                self.by_key(partition, [&[][..]].into_iter(), 1)
            } else {
                Ok(None)
            };
        }
        if write.update.rows.len() > INLINE_ROWS_MAX {
            return self.read_if_new(partition);
        }
        self.by_key(partition, named_rows(&write.update), INLINE_ROWS_MAX)
    }

    /// The deletions that cover the rows of a write, if it has several and this poll finds that none is stored. Filters rule out
    /// most new rows, whereas [`Self::read`] would scan from the first to the last.
    pub(crate) fn read_if_new(
        &self,
        partition: &AffectedPartition<'_>,
    ) -> Result<Option<PartitionUpdate>, StorageError> {
        let write = &*partition.write;
        if deletes_ranges(write) || !(2..=NEW_ROWS_MAX).contains(&write.update.rows.len()) {
            return Ok(None);
        }
        self.by_key(partition, named_rows(&write.update), 0)
    }

    fn by_key<'k>(
        &self,
        partition: &AffectedPartition<'_>,
        rows: impl Iterator<Item = &'k [u8]>,
        found_max: usize,
    ) -> Result<Option<PartitionUpdate>, StorageError> {
        let write = &*partition.write;
        let place = (partition.space, write.token, &write.key);
        let views = partition.route.views();
        let wanted = || {
            let may_narrow = !views.iter().any(ViewUpdater::prefers_whole_rows);
            may_narrow.then(|| needed_cells(views, &write.update))
        };
        self.0.read_rows_by_key(place, rows, found_max, &wanted)
    }

    /// `None` if the write deletes too many rows. The caller holds the partition's lock.
    pub(crate) async fn read(
        &self,
        partition: &AffectedPartition<'_>,
        extent: Extent,
    ) -> Result<Option<PartitionUpdate>, StorageError> {
        let update = &partition.write.update;
        let named = named_rows(update).map(Slice::row);
        let deleted = deleted_slices(update).filter(|_| extent != Extent::NamedRows);
        let mut slices = Slices::new(named.chain(deleted));
        let is_bounded = extent == Extent::Bounded && deletes_ranges(&partition.write);
        // The rows that the write names are bounded by its own size.
        let mut pages_left = 4 + update.rows.len();
        let (mut stored, mut rows) = (PartitionUpdateBuilder::new(), 0);
        loop {
            let (page, next) = self
                .page(partition, slices.clone(), Self::DELETED_ROWS_MAX + 2)
                .await?;
            (rows, pages_left) = (rows + page.rows.len(), pages_left.saturating_sub(1));
            if is_bounded
                && (pages_left == 0
                    || rows.saturating_sub(update.rows.len()) as u64 > Self::DELETED_ROWS_MAX)
            {
                return Ok(None);
            }
            stored.add(page);
            let Some(next) = next else {
                return Ok(Some(stored.finish()));
            };
            slices = Slices::new(slices.as_slice().iter().map(|slice| Slice {
                start: slice.start.clone().max(next.clone()),
                end: slice.end.clone(),
            }));
        }
    }

    /// The position behind the first `rows` rows that a write deletes; `None` if there are no more.
    pub(crate) async fn end_of_piece(
        &self,
        partition: &AffectedPartition<'_>,
        rows: u64,
    ) -> Result<Option<ClusteringKey>, StorageError> {
        let slices = Slices::new(deleted_slices(&partition.write.update));
        // The partition counts as a visit, too.
        Ok(self.page(partition, slices, rows + 1).await?.1)
    }

    /// The first rows in some slices, and where others may follow.
    async fn page(
        &self,
        AffectedPartition {
            route,
            space,
            write,
        }: &AffectedPartition<'_>,
        slices: Slices,
        visits: u64,
    ) -> Result<(PartitionUpdate, Option<ClusteringKey>), StorageError> {
        let views = route.views();
        let Some(base) = views.first().map(ViewUpdater::base) else {
            unreachable!(
                "a write affects the views of {}, which has none",
                write.table
            )
        };
        // A deletion needs no cells but those in the keys of views, so that even the largest row can be deleted.
        let has_cells = write
            .update
            .rows
            .iter()
            .map(|(_, row)| row.as_ref())
            // Another spelling of its key may move the whole view row.
            .any(|row| row.cells().next().is_some() || row.written_clustering().is_some());
        let columns: ColumnSet = if has_cells {
            needed_cells(views, &write.update)
        } else {
            views
                .iter()
                .filter_map(|view| view.view().view.as_ref()?.key_cell())
                .collect()
        };
        let frame_max = self.0.batch_max();
        let command = ReadCommand {
            slices,
            columns,
            statics: Statics::Skip,
            page: PageLimit {
                bytes: PAGE_BYTES.min(frame_max) as u64,
                visits,
                row_bytes: frame_max as u64,
                ..PageLimit::NONE
            },
            narrowing: Some(Arc::new(Narrowing::new(WHOLE_ROW_BYTES))),
            ..ReadCommand::all_of(base, Partitions::Keys(vec![write.key.clone()]), Seconds(0))
        };
        let (mut rows, _) = self
            .0
            .read(base, &command, &[SpaceRange::whole(*space)], WithTombstones)
            .await?;
        Ok(rows.partitions.pop().map_or_else(Default::default, |page| {
            (
                page.update,
                page.complete_to.map(|last| Slice::row(&last).end),
            )
        }))
    }
}

fn needed_cells(views: &[ViewUpdater], update: &PartitionUpdate) -> ColumnSet {
    let mut cells = ColumnSet::new();
    for view in views {
        view.add_needed_cells(update, &mut cells);
    }
    cells
}

/// Without the Paxos state, which lies behind all rows.
fn named_rows(update: &PartitionUpdate) -> impl Iterator<Item = &[u8]> {
    update
        .rows
        .iter()
        .map(|(key, _)| key.as_bytes())
        .filter(|key| *key != PARTITION_END)
}

fn deleted_slices(update: &PartitionUpdate) -> impl Iterator<Item = Slice> {
    let ranges = update.tombstones.iter().map(|range| Slice {
        start: range.start.into(),
        end: range.end.into(),
    });
    ranges.chain(update.deletion.map(|_| Slice::all()))
}
