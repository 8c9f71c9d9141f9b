//! Writes what is alive in some tables into one new file.
//!
//! An entry is left out if it is discarded, if a newer run has its key, or if it is a delete and no older run has its key.
//! Entries keep their sequence numbers. So no read can tell the new file from the old ones, but for the hooks (C18).

use std::fs;
use std::path::Path;

use backend::{Error, Gc, GcHooks};
use lsm_tree::table::Writer;
use lsm_tree::{AbstractTree, AnyTree, Checksum, InternalValue, Table, TableId, UserKey};

use super::entries::Entries;
use super::layout::{Input, Layout};
use crate::directory::TABLES_DIRECTORY;
use crate::discards::{Discards, Sweep};
use crate::error::translate;
use crate::long_values::LongValues;
use crate::view::find;

/// The length of the new file is checked after so many bytes of entries.
pub(super) const CHECK_EVERY_BYTES: usize = 128 << 10;

/// What an engine needs to write files.
#[derive(Clone, Copy)]
pub(super) struct Tools<'a> {
    pub(super) hooks: &'a dyn GcHooks,
    pub(super) discards: &'a Discards,
    pub(super) long_values: &'a LongValues,
    pub(super) block_bytes: u32,
}

impl Tools<'_> {
    /// A writer without compression.
    pub(super) fn writer(self, path: &Path, id: TableId) -> lsm_tree::Result<Writer> {
        Ok(Writer::new(path.to_owned(), id, 1)?
            .use_data_block_size(self.block_bytes)
            .use_partitioned_index()
            .use_partitioned_filter())
    }
}

pub(super) struct Rewrite<'a> {
    pub(super) tree: &'a AnyTree,
    pub(super) layout: &'a Layout,
    pub(super) input: &'a Input,
    pub(super) tools: Tools<'a>,
    pub(super) bytes_max: u64,
}

/// Only [`Rewritten::Changed`] leaves a file.
pub(super) enum Rewritten {
    /// The new table, unless nothing is alive.
    Changed(Option<Table>),
    Unchanged,
    TooLarge,
}

impl Rewrite<'_> {
    #[expect(
        clippy::disallowed_methods,
        reason = "an engine owns the files of its directory"
    )]
    pub(super) fn run(&self) -> Result<Rewritten, Error> {
        let id = self.tree.get_next_table_id();
        let tables = self.tree.tree_config().path.join(TABLES_DIRECTORY);
        let path = tables.join(id.to_string());
        let rewritten = self.write(&path, id);
        if !matches!(rewritten, Ok(Rewritten::Changed(Some(_)))) {
            // If it stays, the next open removes it.
            drop(fs::remove_file(&path));
        }
        rewritten.map_err(|error| translate("compact", error))
    }

    fn write(&self, path: &Path, id: TableId) -> lsm_tree::Result<Rewritten> {
        let Input { runs, tables } = self.input;
        let newer = self.layout.runs.get(..runs.start).unwrap_or_default();
        let older = self.layout.runs.get(runs.end..).unwrap_or_default();
        let single = tables.iter().map(|table| vec![table.clone()]);
        let mut entries = Entries::new(single.collect(), self.tools.long_values);
        let mut hooks = self.tools.hooks.run(older.is_empty());
        let mut sweep = Sweep::new(self.tools.discards);
        let mut writer = self.writer(path, id)?;
        let (mut is_changed, mut unchecked_bytes) = (tables.len() > 1, 0);
        let mut last: Option<UserKey> = None;
        while let Some(mut entry) = entries.next_entry()? {
            let key = entry.key.user_key.clone();
            let is_newest = last.replace(key.clone()).is_none_or(|last| last != key);
            if !is_newest || sweep.is_dead(&key) || has_key(newer, &key)? {
                is_changed = true;
                continue;
            }
            let _turn = entries.load(&mut entry)?;
            if !entry.is_tombstone() {
                match hooks.visit(&key, &entry.value) {
                    Gc::Keep => {}
                    Gc::Replace(value) => (entry.value, is_changed) = (value.into(), true),
                    Gc::Remove => {
                        entry = InternalValue::new_tombstone(key.clone(), entry.key.seqno);
                        is_changed = true;
                    }
                }
            }
            if entry.is_tombstone() && !has_key(older, &key)? {
                is_changed = true;
                continue;
            }
            unchecked_bytes += key.len() + entry.value.len();
            writer.write(entry)?;
            if unchecked_bytes >= CHECK_EVERY_BYTES {
                unchecked_bytes = 0;
                if fs::metadata(path)?.len() > self.bytes_max {
                    return Ok(Rewritten::TooLarge);
                }
            }
        }
        if !is_changed {
            return Ok(Rewritten::Unchanged);
        }
        // This syncs the file and its directory.
        let written = writer.finish()?;
        let table = written.map(|(_, checksum)| open_table(self.tree, path, checksum));
        Ok(Rewritten::Changed(table.transpose()?))
    }

    fn writer(&self, path: &Path, id: TableId) -> lsm_tree::Result<Writer> {
        let writer = self.tools.writer(path, id)?;
        Ok(match self.input.tables.first() {
            Some(old) => writer
                .use_data_block_compression(old.metadata.data_block_compression)
                .use_index_block_compression(old.metadata.index_block_compression),
            None => writer,
        })
    }
}

pub(super) fn open_table(
    tree: &AnyTree,
    path: &Path,
    checksum: Checksum,
) -> lsm_tree::Result<Table> {
    let config = tree.tree_config();
    Table::recover(
        path.to_owned(),
        checksum,
        0,
        tree.id(),
        config.cache.clone(),
        config.descriptor_table.clone(),
        false,
        false,
    )
}

/// Whether one of the runs has a value or a delete of the key.
fn has_key(runs: &[(u8, Vec<Table>)], key: &[u8]) -> lsm_tree::Result<bool> {
    for (_, run) in runs {
        let at = run.partition_point(|table| table.metadata.key_range.max()[..] < *key);
        if let Some(table) = run.get(at)
            && table.metadata.key_range.contains_key(key)
            && find(table, key)?.is_some()
        {
            return Ok(true);
        }
    }
    Ok(false)
}
