//! A merge that the tree's strategy has chosen, for a tree with [long values](crate::long_values).
//!
//! It writes what the tree's own merge would, but holds one long value at a time.

use std::fs;
use std::path::PathBuf;

use backend::Gc;
use lsm_tree::compaction::Input;
use lsm_tree::table::Writer;
use lsm_tree::{AbstractTree as _, AnyTree, InternalValue, UserKey};

use super::entries::Entries;
use super::install::Replacement;
use super::layout::Layout;
use super::rewrite::{CHECK_EVERY_BYTES, Tools, open_table};
use crate::directory::TABLES_DIRECTORY;
use crate::discards::Sweep;

/// Writes the new files. After an error none of them is left.
pub(super) fn merge(
    tree: &AnyTree,
    input: &Input,
    tools: Tools<'_>,
) -> lsm_tree::Result<Replacement> {
    let mut runs = Vec::from_iter(Layout::of(tree).runs.into_iter().map(|(_, run)| run));
    for run in &mut runs {
        run.retain(|table| input.table_ids.contains(&table.id()));
    }
    let mut output = Output {
        tree,
        input,
        tools,
        open: None,
        replacement: Replacement::for_level(runs.concat(), input.dest_level),
    };
    let is_last_level = input.dest_level + 1 == tree.tree_config().level_count;
    let (mut hooks, mut sweep) = (tools.hooks.run(is_last_level), Sweep::new(tools.discards));
    let mut entries = Entries::new(runs, tools.long_values);
    let mut last: Option<UserKey> = None;
    while let Some(mut entry) = entries.next_entry()? {
        let key = entry.key.user_key.clone();
        if last.replace(key.clone()).is_some_and(|last| last == key) {
            continue;
        }
        if sweep.is_dead(&key) {
            entry = InternalValue::new_tombstone(key.clone(), entry.key.seqno);
        }
        let _turn = entries.load(&mut entry)?;
        if !entry.is_tombstone() {
            match hooks.visit(&key, &entry.value) {
                Gc::Keep => {}
                Gc::Replace(value) => entry.value = value.into(),
                Gc::Remove => entry = InternalValue::new_tombstone(key, entry.key.seqno),
            }
        }
        if !(is_last_level && entry.is_tombstone()) {
            output.write(entry)?;
        }
    }
    output.close_file()?;
    Ok(output.replacement)
}

struct Output<'a> {
    tree: &'a AnyTree,
    input: &'a Input,
    tools: Tools<'a>,
    open: Option<OpenFile>,
    /// It has the finished files.
    replacement: Replacement,
}

struct OpenFile {
    writer: Writer,
    path: Unfinished,
    /// The bytes of entries since the length of the file was checked.
    unchecked_bytes: usize,
}

/// The path of a file that is removed unless it becomes a table.
struct Unfinished {
    path: PathBuf,
    is_kept: bool,
}

impl Drop for Unfinished {
    #[expect(
        clippy::disallowed_methods,
        reason = "an engine owns the files of its directory"
    )]
    fn drop(&mut self) {
        if !self.is_kept {
            // If it stays, the next open removes it.
            drop(fs::remove_file(&self.path));
        }
    }
}

impl Output<'_> {
    fn write(&mut self, entry: InternalValue) -> lsm_tree::Result<()> {
        let open = match self.open.take() {
            Some(open) => open,
            None => self.create_file()?,
        };
        let open = self.open.insert(open);
        open.unchecked_bytes += entry.key.user_key.len() + entry.value.len();
        open.writer.write(entry)?;
        if open.unchecked_bytes >= CHECK_EVERY_BYTES {
            open.unchecked_bytes = 0;
            if fs::metadata(&open.path.path)?.len() >= self.input.target_size {
                self.close_file()?;
            }
        }
        Ok(())
    }

    fn create_file(&self) -> lsm_tree::Result<OpenFile> {
        let (config, id) = (self.tree.tree_config(), self.tree.get_next_table_id());
        let path = Unfinished {
            path: config.path.join(TABLES_DIRECTORY).join(id.to_string()),
            is_kept: false,
        };
        let mut writer = self.tools.writer(&path.path, id)?;
        // The last compression of the policy is that of all further levels.
        let levels = usize::from(self.input.canonical_level) + 1;
        let mut policy = config.data_block_compression_policy.iter().take(levels);
        if let Some(compression) = policy.next_back() {
            writer = writer.use_data_block_compression(*compression);
        }
        Ok(OpenFile {
            writer,
            path,
            unchecked_bytes: 0,
        })
    }

    fn close_file(&mut self) -> lsm_tree::Result<()> {
        let Some(OpenFile {
            writer, mut path, ..
        }) = self.open.take()
        else {
            return Ok(());
        };
        // This syncs the file and its directory.
        if let Some((_, checksum)) = writer.finish()? {
            let table = open_table(self.tree, &path.path, checksum)?;
            self.replacement.add(table);
            path.is_kept = true;
        }
        Ok(())
    }
}
