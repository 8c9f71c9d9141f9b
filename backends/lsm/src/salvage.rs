//! Damaged tables: what can be read of them is rewritten, and compactions go on.
//!
//! The tree cannot be told to leave a table alone, and a compaction that meets a damaged block fails, again and again. So the
//! table gets a new file under its number, without the damaged blocks; the old file stays in the directory `damaged`, and the keys
//! that may have been in the blocks are noted as [lost](Losses).
//!
//! The `fjall` engine has the same tables, and uses this too.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use backend::Error;
use backend::directory::{create_durably, sync_directory};
use lsm_tree::table::Writer;
use lsm_tree::{AbstractTree as _, AnyTree, GlobalTableId, InternalValue, Table};
use rustix::io::Errno;

use crate::discards::KeyRange;
use crate::error::translate;
pub use crate::losses::{Loss, Losses};
use crate::opener::OpenTree;
use crate::state::LsmState;
use crate::table::BlockCache;
use crate::verify::{CHECKSUMS_FILE, fails_checksum};
use crate::view::find;

/// Where damaged files are kept.
const DAMAGED_DIRECTORY: &str = "damaged";

/// At most this many damaged blocks of a table are taken from the cache, since each costs time for every entry.
const RESCUED_BLOCKS_MAX: usize = 64;

impl LsmState {
    /// Looks for a table with a damaged block and replaces it. The caller holds `maintenance`.
    ///
    /// # Errors
    /// [`Error::IngestInProgress`] while somebody uses the files as they are: try again later.
    pub(crate) fn salvage(&self, open: &OpenTree) -> Result<(), Error> {
        let losses = &self.opener.losses;
        losses.search(|| self.replace_first_damaged(open)).map(drop)
    }

    /// Returns whether there was one.
    fn replace_first_damaged(&self, open: &OpenTree) -> Result<bool, Error> {
        let mut damaged = None;
        for reader in self.view()?.runs().iter().flatten() {
            if needs_salvage(&open.directory.path, reader.table())? {
                damaged = Some(reader.clone());
                break;
            }
        }
        let Some((reader, tree)) = damaged.zip(open.tree()) else {
            return Ok(false);
        };
        // There may be others: the next step looks again.
        let copy = SalvagedTable::write(
            (tree, reader.table()),
            &self.opener.cache,
            &open.directory.path,
            self.opener.block_bytes,
        )?;
        copy.record(&self.opener.losses)?;
        let replace = || {
            copy.keep_original()?;
            reader.set_replaced(true);
            copy.rename().inspect_err(|_| reader.set_replaced(false))?;
            copy.sync()
        };
        if self.reopen(open, replace)? {
            Ok(true)
        } else {
            Err(Error::IngestInProgress)
        }
    }
}

/// A new file with what can be read of a damaged table.
pub struct SalvagedTable {
    id: u64,
    original: PathBuf,
    /// The engine's.
    directory: PathBuf,
    lost: Vec<Loss>,
    checksum: u128,
}

#[expect(
    clippy::disallowed_methods,
    reason = "an engine owns the files of its directory"
)]
impl SalvagedTable {
    /// Writes it into the engine's directory, which has room for one. A damaged block that `cache` has is not lost.
    ///
    /// # Errors
    /// [`Error::Io`].
    pub fn write(
        (tree, table): (&AnyTree, &Table),
        cache: &BlockCache,
        directory: &Path,
        block_bytes: u32,
    ) -> Result<Self, Error> {
        let mut copy = Self {
            id: table.id(),
            original: table.path.to_path_buf(),
            directory: directory.to_owned(),
            lost: Vec::new(),
            checksum: 0,
        };
        // A salvage before this one may have been cut short.
        drop(fs::remove_file(copy.path()));
        let (lost, checksum) =
            copy_readable_entries((tree, table), cache, copy.path(), block_bytes)
                .map_err(|error| translate("write the readable part of a damaged table", error))?;
        copy.checksum = checksum;
        copy.lost.extend(lost.into_iter().map(|keys| Loss {
            seqno: table.get_highest_seqno(),
            table: table.id(),
            keys,
        }));
        Ok(copy)
    }

    /// Takes the place of the original while the tree is closed, unless a compaction has removed that meanwhile.
    ///
    /// # Errors
    /// [`Error::Io`]; the salvage can be repeated.
    pub fn install(&self, losses: &Losses) -> Result<(), Error> {
        if !self.original.try_exists().map_err(replacing)? {
            return fs::remove_file(self.path()).map_err(replacing);
        }
        self.record(losses)?;
        self.keep_original()?;
        self.rename()?;
        self.sync()
    }

    fn path(&self) -> PathBuf {
        self.directory.join(".tmp-salvaged")
    }

    fn record(&self, losses: &Losses) -> Result<(), Error> {
        let path = self.directory.join(CHECKSUMS_FILE);
        let mut file = File::options()
            .create(true)
            .append(true)
            .open(path)
            .map_err(replacing)?;
        writeln!(file, "{:032x}", self.checksum).map_err(replacing)?;
        file.sync_all().map_err(replacing)?;
        // This syncs the directory too.
        losses.add(self.lost.clone())
    }

    fn keep_original(&self) -> Result<(), Error> {
        let aside = self.directory.join(DAMAGED_DIRECTORY);
        create_durably(&aside).map_err(replacing)?;
        let kept = aside.join(self.id.to_string());
        if !kept.try_exists().map_err(replacing)? {
            fs::hard_link(&self.original, &kept).map_err(replacing)?;
            sync_directory(&aside).map_err(replacing)?;
        }
        Ok(())
    }

    fn rename(&self) -> Result<(), Error> {
        fs::rename(self.path(), &self.original).map_err(replacing)
    }

    fn sync(&self) -> Result<(), Error> {
        let tables = self.original.parent();
        tables.map_or(Ok(()), sync_directory).map_err(replacing)
    }
}

fn replacing(error: io::Error) -> Error {
    Error::io("replace a damaged table", error)
}

/// Returns the keys that may be lost, and the checksum of the new file.
fn copy_readable_entries(
    (tree, table): (&AnyTree, &Table),
    cache: &BlockCache,
    to: PathBuf,
    block_bytes: u32,
) -> lsm_tree::Result<(Vec<KeyRange>, u128)> {
    let mut writer = Writer::new(to, table.id(), 1)?
        .use_data_block_size(block_bytes)
        .use_data_block_compression(table.metadata.data_block_compression)
        .use_index_block_compression(table.metadata.index_block_compression)
        .use_partitioned_index()
        .use_partitioned_filter();
    let mut lost = Vec::new();
    // The first key that may be lost, while the place is damaged.
    let mut from: Option<Vec<u8>> = None;
    let mut next = table.metadata.key_range.min().to_vec();
    let mut written = 0_u64;
    let id = GlobalTableId::from((tree.id(), table.id()));
    let rescued = cache.blocks_damaged_on_disk(id, table, RESCUED_BLOCKS_MAX);
    let mut entries = table.iter();
    let next_entry = || {
        // The tree's reader looks only into its own cache, which may evict them at any time.
        for (offset, block) in &rescued {
            if table.cache.get_block(id, *offset).is_none() {
                table.cache.insert_block(id, *offset, block.clone());
            }
        }
        entries.next()
    };
    for item in std::iter::from_fn(next_entry) {
        let Some(mut item) = unless_damaged(item)? else {
            from.get_or_insert_with(|| next.clone());
            continue;
        };
        let key = item.key.user_key.clone();
        next = after(&key);
        if let Some(from) = from.take() {
            // The damaged block may end with a newer version of this key.
            let is_newest = unless_damaged(find(table, &key))?.is_some();
            let end = if is_newest { &key[..] } else { &next[..] };
            lost.push(KeyRange::new(&from, Some(end)));
        }
        // The manifest adds the number of the table's ingest again.
        item.key.seqno -= table.global_seqno();
        writer.write(item)?;
        written += 1;
    }
    if let Some(from) = from {
        let end = after(table.metadata.key_range.max());
        lost.push(KeyRange::new(&from, Some(&end)));
    }
    if written == 0 {
        // A table has at least one entry. This one hides nothing that is not lost.
        let key = table.metadata.key_range.min().clone();
        writer.write(InternalValue::new_tombstone(key, 0))?;
    }
    let checksum = writer.finish()?.map_or(0, |(_, sum)| sum.into_u128());
    lost.retain(|keys| !keys.is_empty());
    Ok((lost, checksum))
}

/// The first key after this one.
fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// `None` for damage. A lack of file descriptors or memory stays an error: it must not cost any key.
fn unless_damaged<T>(read: lsm_tree::Result<T>) -> lsm_tree::Result<Option<T>> {
    const TRANSIENT: [Errno; 6] = [
        Errno::MFILE,
        Errno::NFILE,
        Errno::NOMEM,
        Errno::ACCESS,
        Errno::NOENT,
        Errno::INTR,
    ];
    match read {
        Err(lsm_tree::Error::Io(error))
            if Errno::from_io_error(&error).is_some_and(|code| TRANSIENT.contains(&code)) =>
        {
            Err(error.into())
        }
        read => Ok(read.ok()),
    }
}

/// Whether a table of the engine in `directory` must get a new file. Its checksum covers what reads miss: the parts that only
/// an open reads, such as the trailer, and damage behind a cache.
///
/// # Errors
/// [`Error::Io`] if its file cannot be opened.
pub fn needs_salvage(directory: &Path, table: &Table) -> Result<bool, Error> {
    Ok(is_damaged(table)? || fails_checksum(directory, table)?)
}

/// Whether a compaction or a read would fail at the table: reads it as both do, data, index and filters.
///
/// # Errors
/// [`Error::Io`] if its file cannot be opened.
pub fn is_damaged(table: &Table) -> Result<bool, Error> {
    let read = || {
        table.scan()?.try_for_each(|entry| entry.map(drop))?;
        table
            .iter()
            .try_for_each(|entry| find(table, &entry?.key.user_key).map(drop))
    };
    unless_damaged(read())
        .map(|read| read.is_none())
        .map_err(|error| translate("check a table for damage", error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bad_bytes_and_bad_sectors_are_damage() {
        let read = |error: io::Error| unless_damaged::<()>(Err(error.into())).ok();
        assert_eq!(read(Errno::IO.into()), Some(None));
        assert_eq!(read(io::ErrorKind::UnexpectedEof.into()), Some(None));
        assert_eq!(read(Errno::MFILE.into()), None);
    }
}
