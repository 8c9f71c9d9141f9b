//! Damaged tables: what can be read of them is rewritten, and compactions go on.
//!
//! The tree cannot be told to leave a table alone, and a compaction that meets a damaged block fails, again and again. So the
//! table gets a new file under its number, without the damaged blocks; the old file stays in the directory `damaged`, and the keys
//! that may have been in the blocks are noted as [lost](crate::losses).

use std::fs;
use std::path::Path;
use std::sync::atomic::Ordering;

use backend::Error;
use backend::directory::{create_durably, sync_directory};
use lsm_tree::table::Writer;
use lsm_tree::{InternalValue, Table};

use crate::discards::KeyRange;
use crate::error::translate;
use crate::losses::Loss;
use crate::opener::OpenTree;
use crate::state::LsmState;
use crate::table::TableReader;
use crate::view::find;

/// Where damaged files are kept.
const DAMAGED_DIRECTORY: &str = "damaged";

impl LsmState {
    /// Looks for a table with a damaged block and replaces it. The caller holds `maintenance`.
    ///
    /// # Errors
    /// [`Error::IngestInProgress`] while somebody uses the files as they are: try again later.
    pub(crate) fn salvage(&self, open: &OpenTree) -> Result<(), Error> {
        if !self.opener.losses.damaged.load(Ordering::Acquire) {
            return Ok(());
        }
        let damaged = self
            .view()?
            .runs()
            .iter()
            .flatten()
            .find(|reader| is_damaged(reader.table()))
            .cloned();
        let Some(reader) = damaged else {
            self.opener.losses.damaged.store(false, Ordering::Release);
            return Ok(());
        };
        // There may be others: the next step looks again.
        let temporary = open.directory.path.join(".tmp-salvaged");
        let lost = self.copy_readable_entries(reader.table(), &temporary)?;
        self.opener.losses.add(lost)?;
        if self.reopen(open, || replace(&reader, &temporary, &open.directory.path))? {
            Ok(())
        } else {
            Err(Error::IngestInProgress)
        }
    }

    /// Writes what can be read of a table into a new file; what is lost.
    #[expect(
        clippy::disallowed_methods,
        reason = "an engine owns the files of its directory"
    )]
    fn copy_readable_entries(&self, table: &Table, to: &Path) -> Result<Vec<Loss>, Error> {
        let writing = |error| translate("write the readable part of a damaged table", error);
        // A salvage before this one may have been cut short.
        drop(fs::remove_file(to));
        let mut writer = Writer::new(to.to_owned(), table.id(), 1)
            .map_err(writing)?
            .use_data_block_size(self.opener.block_bytes)
            .use_data_block_compression(table.metadata.data_block_compression)
            .use_index_block_compression(table.metadata.index_block_compression)
            .use_partitioned_index()
            .use_partitioned_filter();
        let mut lost = Vec::new();
        // The first key that may be lost, while the place is damaged.
        let mut from: Option<Vec<u8>> = None;
        let mut next = table.metadata.key_range.min().to_vec();
        let mut written = 0_u64;
        for item in table.iter() {
            let Ok(mut item) = item else {
                from.get_or_insert_with(|| next.clone());
                continue;
            };
            let key = item.key.user_key.to_vec();
            if let Some(from) = from.take() {
                lost.push(KeyRange::new(&from, Some(&key)));
            }
            // The manifest adds the number of the table's ingest again.
            item.key.seqno -= table.global_seqno();
            writer.write(item).map_err(writing)?;
            next = after(&key);
            written += 1;
        }
        if let Some(from) = from {
            let end = after(table.metadata.key_range.max());
            lost.push(KeyRange::new(&from, Some(&end)));
        }
        if written == 0 {
            // A table has at least one entry. This one hides nothing that is not lost.
            let key = table.metadata.key_range.min().clone();
            writer
                .write(InternalValue::new_tombstone(key, 0))
                .map_err(writing)?;
        }
        writer.finish().map_err(writing)?;
        let loss = |keys| Loss {
            seqno: table.get_highest_seqno(),
            table: table.id(),
            keys,
        };
        Ok(lost.into_iter().map(loss).collect())
    }
}

/// The first key after this one.
fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Whether a compaction or a read would fail at the table: reads it as both do, data, index and filters.
fn is_damaged(table: &Table) -> bool {
    let fails_in_compactions = table
        .scan()
        .map_or(true, |mut entries| entries.any(|entry| entry.is_err()));
    fails_in_compactions
        || table.iter().any(|entry| match entry {
            Ok(entry) => find(table, &entry.key.user_key).is_err(),
            Err(_) => true,
        })
}

/// Puts the new file in the place of the damaged one, which stays aside.
#[expect(
    clippy::disallowed_methods,
    reason = "an engine owns the files of its directory"
)]
fn replace(reader: &TableReader, new: &Path, directory: &Path) -> Result<(), Error> {
    let table = reader.table();
    let replacing = |error| Error::io("replace a damaged table", error);
    let aside = directory.join(DAMAGED_DIRECTORY);
    create_durably(&aside).map_err(replacing)?;
    let kept = aside.join(table.id().to_string());
    if !kept.try_exists().map_err(replacing)? {
        fs::hard_link(&*table.path, &kept).map_err(replacing)?;
        sync_directory(&aside).map_err(replacing)?;
    }
    reader.set_replaced(true);
    fs::rename(new, &*table.path)
        .inspect_err(|_| reader.set_replaced(false))
        .map_err(replacing)?;
    table
        .path
        .parent()
        .map_or(Ok(()), sync_directory)
        .map_err(replacing)
}
