//! Replaces tables of a tree by others, atomically.
//!
//! The tree has no call for that, and takes no strategy of ours. But it can add runs, move levels and take over the version of
//! another tree. So a *draft* tree in a temporary directory is given the same open tables in the wanted arrangement; no data is
//! read or copied. The real tree then takes that version and writes its manifest as always, which is the one step that a
//! crash can see. Before it the new file is an orphan, and after it the old ones are.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use backend::{Error, Progress};
use lsm_tree::compaction::MoveDown;
use lsm_tree::{AbstractTree, AnyTree, Config, SeqNo, SequenceNumberCounter, Table};

use super::layout::Layout;
use crate::error::translate;
use crate::manifest::version_file;
use crate::view::bytes_of;

/// In the directory of the tree. What a crash leaves of it is removed by the next draft.
const DRAFT_DIRECTORY: &str = ".tmp-draft";

/// What a step that replaces nothing reports.
pub const SKIPPED: Progress = Progress::Worked {
    read_bytes: 0,
    written_bytes: 0,
};

/// Tables that can go, and those that replace them.
pub struct Replacement {
    old: Vec<Table>,
    /// They ascend.
    new: Vec<Table>,
    place: Place,
    /// Whether a manifest may name the new files.
    is_offered: bool,
}

/// Where new tables go.
#[derive(Clone, Copy)]
enum Place {
    /// The place of the first old table. The new tables were written from this version of the tree.
    OfOld { version: u64 },
    /// A level below the first, which ingests do not change.
    Level(u8),
}

impl Replacement {
    pub(super) fn new(old: Vec<Table>, new: Option<Table>, version: u64) -> Self {
        Self {
            old,
            new: Vec::from_iter(new),
            place: Place::OfOld { version },
            is_offered: false,
        }
    }

    /// For a merge into a level below the first, whose files are still to be added.
    pub(super) fn for_level(old: Vec<Table>, level: u8) -> Self {
        Self {
            old,
            new: Vec::new(),
            place: Place::Level(level),
            is_offered: false,
        }
    }

    pub(super) fn add(&mut self, table: Table) {
        self.new.push(table);
    }

    /// Changes the tree durably. The old files go when nobody reads them any more.
    ///
    /// Nobody else may change the tree, or read through it, meanwhile. Ingests may have added runs since the new file was written.
    ///
    /// # Errors
    /// [`Error::Io`]. The tree is as before, but its manifest on disk may be ahead, and the new file may be left as an orphan.
    pub fn install(mut self, tree: &AnyTree) -> Result<Progress, Error> {
        let is_merge = self.old.len() > 1 && !self.new.is_empty();
        if let Place::OfOld { version } = self.place
            && is_merge
            && tree.current_version().id() != version
        {
            // An ingest regroups the runs of the first level, so the merged ones may no longer be neighbours.
            return Ok(SKIPPED);
        }
        let installed = Draft::of(tree).and_then(|draft| self.install_with(&draft, tree));
        installed.map_err(|error| translate("install a compaction", error))?;
        Ok(Progress::Worked {
            read_bytes: bytes_of(self.old.iter()),
            written_bytes: bytes_of(self.new.iter()),
        })
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "an engine owns the files of its directory"
    )]
    fn install_with(&mut self, draft: &Draft, tree: &AnyTree) -> lsm_tree::Result<()> {
        let mut wanted = self.apply_to(Layout::of(tree));
        close_gaps(&mut wanted, tree.tree_config().level_count);
        draft.arrange(&wanted)?;
        let before_id = tree.current_version().id();
        let before = tree.get_version_history_lock().latest_version();
        let after = draft.tree.get_version_history_lock().latest_version();
        self.is_offered = true;
        tree.get_version_history_lock()
            .replace_latest_version(after);
        // Adding no table writes the manifest.
        if let Err(error) = tree.register_tables(&[], None, None, &[], 0) {
            tree.get_version_history_lock()
                .replace_latest_version(before);
            return Err(error);
        }
        // What fails from here on leaves orphans, which the next open removes.
        let directory = &tree.tree_config().path;
        drop(fs::remove_file(version_file(directory, before_id)));
        let mut versions = tree.get_version_history_lock();
        drop(versions.maintenance(directory, SeqNo::MAX));
        drop(versions);
        drop(draft.delete_when_unread(&self.old));
        Ok(())
    }

    fn apply_to(&self, mut layout: Layout) -> Layout {
        let mut missing = BTreeSet::from_iter(self.old.iter().map(Table::id));
        let mut new = match self.place {
            Place::OfOld { .. } => self.new.first().cloned(),
            Place::Level(level) => {
                let at = layout.runs.partition_point(|(other, _)| *other < level);
                // The draft joins it with the rest of its level.
                layout.runs.insert(at, (level, self.new.clone()));
                None
            }
        };
        for (_, run) in &mut layout.runs {
            let keep = |table: Table| {
                if missing.remove(&table.id()) {
                    new.take()
                } else {
                    Some(table)
                }
            };
            *run = std::mem::take(run).into_iter().filter_map(keep).collect();
        }
        assert!(
            missing.is_empty(),
            "tables {missing:?} left the tree while they were rewritten"
        );
        layout.runs.retain(|(_, run)| !run.is_empty());
        layout
    }
}

impl Drop for Replacement {
    #[expect(
        clippy::disallowed_methods,
        reason = "an engine owns the files of its directory"
    )]
    fn drop(&mut self) {
        for new in self.new.iter().filter(|_| !self.is_offered) {
            drop(fs::remove_file(&*new.path));
        }
    }
}

/// Moves the lower levels down over any that has become empty, which the levelled strategy does not expect.
fn close_gaps(layout: &mut Layout, level_count: u8) {
    let (mut old, mut new) = (level_count, level_count);
    let lower = layout.runs.iter_mut().filter(|(level, _)| *level > 0);
    for (level, _) in lower.rev() {
        if *level != old {
            (old, new) = (*level, new - 1);
        }
        *level = new;
    }
}

/// A tree that only arranges the tables of another.
struct Draft {
    tree: AnyTree,
    directory: PathBuf,
}

impl Draft {
    /// It goes on from the version of `tree`, so that the numbers of manifests keep growing.
    fn of(tree: &AnyTree) -> lsm_tree::Result<Self> {
        let directory = tree.tree_config().path.join(DRAFT_DIRECTORY);
        remove_all(&directory)?;
        let counter = SequenceNumberCounter::default;
        let draft = Config::new(&directory, counter(), counter()).open()?;
        let version = tree.get_version_history_lock().latest_version();
        draft
            .get_version_history_lock()
            .replace_latest_version(version);
        Ok(Self {
            tree: draft,
            directory,
        })
    }

    /// Adds the runs from the oldest to the newest, each through the first level.
    fn arrange(&self, layout: &Layout) -> lsm_tree::Result<()> {
        self.tree.clear()?;
        for (level, run) in layout.runs.iter().rev() {
            self.add(run)?;
            if *level > 0 {
                let down = Arc::new(MoveDown(0, *level));
                self.tree.compact(down, SeqNo::MAX)?;
            }
        }
        assert_eq!(
            self.tree.table_count(),
            layout.tables().count(),
            "the draft has other tables than the tree is to have"
        );
        Ok(())
    }

    fn add(&self, run: &[Table]) -> lsm_tree::Result<()> {
        self.tree.register_tables(run, None, None, &[], SeqNo::MAX)
    }

    /// A table deletes its file with its last reader once any tree has dropped it.
    fn delete_when_unread(&self, tables: &[Table]) -> lsm_tree::Result<()> {
        self.tree.clear()?;
        // They may overlap, which is no matter to a run that is dropped whole.
        self.add(tables)?;
        self.tree.drop_range::<&[u8], _>(..)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        drop(remove_all(&self.directory));
    }
}

fn remove_all(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}
