//! Finds the latest write time of a range, at a fraction of the cost of comparing it.

use cql_types::WriteTime;

use super::changes::rows_of;
use super::scan::{Keep, RepairRead, read_chunk, read_rows};
use super::{RepairChanges, RepairSnapshot};
use crate::error::StorageError;
use crate::layout::long_keys::Reader;
use crate::read::export::ExportCursor;
use crate::read::long_reads::in_turn;

impl RepairSnapshot {
    /// The latest write time in the next chunk of a range, and where the chunk ends. Tombstones and shadowed rows count, and
    /// the policy is ignored. With `changes`, which must not be newer than the snapshot, it reads only those. Blocks.
    ///
    /// # Errors
    /// The engine's; an entry is damaged.
    pub fn newest_write(
        &self,
        read: &RepairRead,
        changes: Option<&RepairChanges>,
    ) -> Result<(Option<WriteTime>, Option<ExportCursor>), StorageError> {
        in_turn(&self.memory, || {
            let reader = Reader::of(self.rows());
            let Some(changes) = changes else {
                let chunk = read_chunk(&reader, read, &[], Keep::WriteTime)?;
                return Ok((chunk.newest, chunk.next));
            };
            let changed = changes.digest_chunk(read, Keep::WriteTime)?;
            let rows = rows_of(&reader, &changed, &changed.hashes(None).collect())?;
            let rows = rows.into_iter().map(|(_, row)| row).collect();
            // The row of a changed entry may begin before the chunk.
            let (mut newest, mut from) =
                (changed.newest, Some(ExportCursor::before(read.range.first)));
            while let Some(cursor) = from {
                let read = RepairRead {
                    from: cursor,
                    ..read.clone()
                };
                let chunk = read_rows(&reader, &read, &[], &rows, Keep::WriteTime)?;
                (newest, from) = (newest.max(chunk.newest), chunk.next);
            }
            Ok((newest, changed.next))
        })
    }
}
