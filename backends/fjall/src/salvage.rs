//! Finds the tables with a damaged block, and replaces them as [the `lsm` engine does](backend_lsm::salvage).

use std::sync::atomic::Ordering;

use backend::Error;
use backend_lsm::salvage::{SalvagedTable, needs_salvage};
use fjall::AbstractTree as _;

use crate::database::BLOCK_BYTES;
use crate::state::FjallState;

impl FjallState {
    /// Does nothing unless a read or a compaction has failed.
    ///
    /// # Errors
    /// [`Error::IngestInProgress`] while somebody uses the files: try again later.
    pub(crate) fn salvage(&self) -> Result<(), Error> {
        let (mut last_found, losses) = (self.last_damaged_table.lock(), self.losses());
        // Bounded, since a failing disk may damage each new file too. The next call goes on.
        let tables = self.map()?.keyspace.table_count();
        for _ in 0..=tables {
            if !losses.search(|| self.replace_first_damaged(&mut last_found))? {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether there was one.
    fn replace_first_damaged(&self, last_found: &mut Option<u64>) -> Result<bool, Error> {
        let (map, mut copy) = (self.map()?, None);
        let mut tables = Vec::from_iter(map.keyspace.tree.current_version().iter_tables().cloned());
        // A retry need not read all the others again.
        tables.sort_by_key(|table| Some(table.id()) != *last_found);
        for table in tables {
            if needs_salvage(map.folder.path(), &table)? {
                *last_found = Some(table.id());
                copy = Some(SalvagedTable::write(
                    (&map.keyspace.tree, &table),
                    self.cache(),
                    map.folder.path(),
                    BLOCK_BYTES,
                )?);
                break;
            }
        }
        let Some(copy) = copy else {
            return Ok(false);
        };
        self.while_closed(map, || copy.install(self.losses()))?;
        self.failed_compactions.store(0, Ordering::Relaxed);
        Ok(true)
    }
}
