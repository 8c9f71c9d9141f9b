//! The directories of a simulated disk that hold files, and which of their names are durable.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use crate::file::File;
use crate::mix::Dice;

/// A file, which its names and its handles share.
pub(crate) type Inode = Arc<Mutex<File>>;

/// An atomic change of a directory: a creation, a removal, or both as a rename.
#[derive(Clone)]
struct NameChange {
    removed: Option<String>,
    added: Option<(String, Inode)>,
}

impl NameChange {
    fn apply(self, names: &mut BTreeMap<String, Inode>) {
        if let Some(name) = self.removed {
            names.remove(&name);
        }
        names.extend(self.added);
    }
}

#[derive(Clone, Default)]
struct Directory {
    names: BTreeMap<String, Inode>,
    durable_names: BTreeMap<String, Inode>,
    unsynced: Vec<NameChange>,
    /// Whether its parent was synced since it was made.
    is_durable: bool,
}

/// All files of a disk.
#[derive(Default)]
pub(crate) struct FileTree {
    directories: BTreeMap<PathBuf, Directory>,
}

fn not_found() -> io::Error {
    io::ErrorKind::NotFound.into()
}

fn parent_and_name(path: &Path) -> io::Result<(&Path, &str)> {
    let name = path.file_name().and_then(|name| name.to_str());
    path.parent().zip(name).ok_or_else(not_found)
}

impl FileTree {
    pub(crate) fn has_directory(&self, path: &Path) -> bool {
        self.directories.contains_key(path)
    }

    pub(crate) fn make_directory(&mut self, path: &Path) {
        self.directories.entry(path.to_owned()).or_default();
    }

    /// Removes a directory with all below it, durably.
    pub(crate) fn remove_directory(&mut self, path: &Path) {
        self.directories.retain(|other, _| !other.starts_with(path));
    }

    pub(crate) fn names(&self, directory: &Path) -> io::Result<&BTreeMap<String, Inode>> {
        let directory = self.directories.get(directory).ok_or_else(not_found)?;
        Ok(&directory.names)
    }

    pub(crate) fn find(&self, path: &Path) -> io::Result<Inode> {
        let (directory, name) = parent_and_name(path)?;
        self.names(directory)?
            .get(name)
            .cloned()
            .ok_or_else(not_found)
    }

    fn change(&mut self, directory: &Path, change: NameChange) -> io::Result<()> {
        let directory = self.directories.get_mut(directory).ok_or_else(not_found)?;
        change.clone().apply(&mut directory.names);
        directory.unsynced.push(change);
        Ok(())
    }

    /// Gives a file a name that is not taken.
    pub(crate) fn link(&mut self, path: &Path, inode: Inode) -> io::Result<()> {
        let (directory, name) = parent_and_name(path)?;
        if self.names(directory)?.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let (removed, added) = (None, Some((name.to_owned(), inode)));
        self.change(directory, NameChange { removed, added })
    }

    /// Takes a name away, and gives its file the name `to` in the same directory, if there is one.
    pub(crate) fn unlink(&mut self, path: &Path, to: Option<&Path>) -> io::Result<()> {
        let (inode, (directory, name)) = (self.find(path)?, parent_and_name(path)?);
        let added = match to.map(parent_and_name).transpose()? {
            Some((other, _)) if other != directory => {
                return Err(io::ErrorKind::CrossesDevices.into());
            }
            to => to.map(|(_, name)| (name.to_owned(), inode)),
        };
        let removed = Some(name.to_owned());
        self.change(directory, NameChange { removed, added })
    }

    fn inodes(&self) -> impl Iterator<Item = &Inode> {
        let directories = self.directories.values();
        directories.flat_map(|directory| directory.names.values())
    }

    pub(crate) fn links(&self, inode: &Inode) -> usize {
        let names = self.inodes().filter(|other| Arc::ptr_eq(other, inode));
        names.count()
    }

    /// Makes the names in a directory durable, also those of directories.
    pub(crate) fn sync_directory(&mut self, path: &Path) {
        for (other, directory) in &mut self.directories {
            if other == path {
                for change in directory.unsynced.drain(..) {
                    change.apply(&mut directory.durable_names);
                }
            }
            directory.is_durable |= other.parent() == Some(path);
        }
    }

    /// A file with several names counts once.
    pub(crate) fn used_bytes(&self) -> u64 {
        let mut seen = BTreeSet::new();
        let files = self
            .inodes()
            .filter(|inode| seen.insert(Arc::as_ptr(inode)));
        files.map(|inode| inode.lock().size() as u64).sum()
    }

    /// Each change that is not durable stays or goes, whatever becomes of the others.
    pub(crate) fn crash(&mut self, dice: &mut Dice) {
        self.directories
            .retain(|_, directory| directory.is_durable || dice.below(2) == 0);
        for directory in self.directories.values_mut() {
            for change in directory.unsynced.drain(..) {
                if dice.below(2) == 0 {
                    change.apply(&mut directory.durable_names);
                }
            }
            directory.names = directory.durable_names.clone();
            directory.is_durable = true;
        }
        self.inodes().for_each(|inode| inode.lock().crash(dice));
    }

    /// A durable copy of what the files hold now.
    pub(crate) fn copy(&self) -> Self {
        let mut copies = BTreeMap::new();
        let mut copy_of = |inode: &Inode| {
            Arc::clone(copies.entry(Arc::as_ptr(inode)).or_insert_with(|| {
                let mut file = inode.lock().clone();
                file.sync();
                Arc::new(Mutex::new(file))
            }))
        };
        let directories = self.directories.iter().map(|(path, directory)| {
            let names = directory.names.iter();
            let names = BTreeMap::from_iter(names.map(|(name, it)| (name.clone(), copy_of(it))));
            let directory = Directory {
                durable_names: names.clone(),
                names,
                unsynced: Vec::new(),
                is_durable: true,
            };
            (path.clone(), directory)
        });
        Self {
            directories: directories.collect(),
        }
    }

    /// Turns one bit over, in one of the files whose names `is_chosen` accepts.
    pub(crate) fn damage(
        &self,
        directory: &Path,
        is_chosen: fn(&str) -> bool,
        dice: &mut Dice,
    ) -> bool {
        let names = self.names(directory).into_iter().flatten();
        let files = Vec::from_iter(names.filter(|(name, _)| is_chosen(name)));
        let total: usize = files.iter().map(|(_, it)| it.lock().written().len()).sum();
        let mut nth = dice.below(total.max(1));
        files.iter().any(|(_, inode)| {
            let mut file = inode.lock();
            let found = file
                .written()
                .get_mut(nth)
                .map(|byte| *byte ^= 1 << dice.below(8));
            nth = nth.saturating_sub(file.written().len());
            found.is_some()
        })
    }
}
