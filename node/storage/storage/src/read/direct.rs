//! Feeds a [`DirectRead`] with the deletions and rows of its partition, in one turn and without copies.

use std::ops::Deref;

use cql_mutation::{DirectRead, RangeChunks, RowRef};
use cql_types::Space;
use smallvec::SmallVec;

use super::cached_rows::{CacheAccess, stored_row};
use super::direct_slice::offer_slice;
use super::versions::VersionMerge;
use crate::commitlog::LogPosition;
use crate::error::StorageError;
use crate::layout::key::PartitionPrefix;
use crate::layout::long_keys::Reader;
use crate::layout::range_tombstones::read_overlapping;
use crate::layout::value::decode_header_for_read;
use crate::memtable::{Memtable, Partition};

/// A slice with more chunks of range tombstones is left to the scan, which reads them as it goes.
const RANGE_CHUNKS_MAX: usize = 3;

/// The places that have the partition of a direct read.
pub(crate) struct DirectSources<'a> {
    pub(crate) space: Space,
    pub(crate) prefix: &'a PartitionPrefix,
    /// The newest comes first.
    pub(crate) memtables: &'a [&'a Memtable],
    /// It may take its snapshot at the first use, which a hit of the row cache then spares.
    pub(crate) reader: &'a dyn Deref<Target = Reader>,
    pub(crate) cache: Option<CacheAccess<'a>>,
}

impl DirectSources<'_> {
    /// Runs a read until it is complete or declined, and returns the position that it depends on.
    pub(crate) fn feed(&self, read: &mut DirectRead<'_>) -> Result<LogPosition, StorageError> {
        let (token, key) = read.partition();
        let mut depends_on = LogPosition::NONE;
        let mut found = SmallVec::<&Partition, 4>::new();
        for memtable in self.memtables {
            let Some(partition) = memtable.partition(self.space, token, key) else {
                continue;
            };
            depends_on = depends_on.max(memtable.depends_on(partition));
            if let Some(extras) = partition.extras() {
                read.add_deletion(extras.deletion);
                read.share_ranges(&extras.tombstones);
            }
            found.push(partition);
        }
        // The row with an empty clustering key comes with its header.
        if !matches!(read.single_row(), Some([]))
            && let Some(header) = self.reader().get(&self.prefix.header())?
        {
            self.add_header(read, &header)?;
        }
        if read.is_declined() {
            return Ok(depends_on);
        }
        if let Some(clustering) = read.single_row() {
            self.offer_row(read, clustering, &found)?;
        } else if let Some(slice) = read.slice() {
            offer_slice(read, &slice, &found, self.prefix, self.reader())?;
        }
        Ok(depends_on)
    }

    fn reader(&self) -> &Reader {
        self.reader
    }

    #[inline]
    fn offer_row(
        &self,
        read: &mut DirectRead<'_>,
        clustering: &[u8],
        found: &[&Partition],
    ) -> Result<(), StorageError> {
        let (place, deletion) = ((self.prefix, clustering), read.deletion());
        let stored = stored_row(read.table(), place, deletion, self.cache, self.reader)?;
        if clustering.is_empty()
            && let Some(header) = stored.header()
        {
            self.add_header(read, header)?;
        }
        let mut merge = VersionMerge::default();
        let unflushed = found
            .iter()
            .filter_map(|partition| partition.row(clustering));
        let stored = stored.row().map(RowRef::trusted);
        let row = merge.merged_row(unflushed, stored, |all| read.merge_needed(clustering, all));
        if let Some(row) = row {
            // No row follows, so it does not matter whether the read would take one.
            let _ = read.offer(clustering, row);
        }
        Ok(())
    }

    #[inline(never)]
    fn add_header(&self, read: &mut DirectRead<'_>, stored: &[u8]) -> Result<(), StorageError> {
        let header = decode_header_for_read(stored)?;
        read.add_deletion(header.deletion);
        if header.ranges == RangeChunks::Present
            && let Some(slice) = read.slice()
        {
            match read_overlapping(self.reader(), self.prefix, &slice, RANGE_CHUNKS_MAX)? {
                Some(ranges) => read.add_ranges(ranges),
                None => read.decline(),
            }
        }
        Ok(())
    }
}
