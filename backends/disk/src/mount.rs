//! The disk as a program uses it, during one run of its machine.
//!
//! Every call fails with [`DiskError::Down`] while the machine is down, and after it has crashed. No call counts as a change by
//! itself: an adapter calls [`Mount::count_change`] first, and can then let the change fail in its own ways.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use parking_lot::MutexGuard;

use crate::chance::Guarantees;
use crate::directory::{Inode, Node};
use crate::disk::{SimDisk, State, position};
use crate::error::DiskError;
use crate::file::File;
use crate::tree::Metadata;

/// A disk until its next crash.
#[derive(Clone, Debug)]
pub struct Mount {
    disk: SimDisk,
    epoch: u64,
    guarantees: Guarantees,
}

impl Mount {
    /// The `guarantees` hold for the files that it creates and the names that it changes.
    #[must_use]
    pub fn new(disk: &SimDisk, guarantees: Guarantees) -> Self {
        Self {
            disk: disk.clone(),
            epoch: disk.epoch(),
            guarantees,
        }
    }

    fn state(&self) -> Result<MutexGuard<'_, State>, DiskError> {
        let state = Some(self.disk.state());
        let alive = state.filter(|state| state.epoch == self.epoch && !state.is_down);
        alive.ok_or(DiskError::Down)
    }

    /// Checks only that the machine is up.
    pub fn check(&self) -> Result<(), DiskError> {
        self.state().map(drop)
    }

    /// Announces a change, before which the machine [may go down](SimDisk::go_down_after).
    pub fn count_change(&self) -> Result<(), DiskError> {
        let mut state = self.state()?;
        if state.down_at.is_some_and(|at| state.changes >= at) {
            state.is_down = true;
            return Err(DiskError::Down);
        }
        state.changes += 1;
        Ok(())
    }

    /// What is at a path, if anything.
    pub fn metadata(&self, path: &Path) -> Result<Option<Metadata>, DiskError> {
        let node = self.state()?.tree.find(path).ok();
        Ok(node.as_ref().map(Metadata::of))
    }

    /// The entries of a directory, sorted by name.
    pub fn list(&self, directory: &Path) -> Result<Vec<(String, Metadata)>, DiskError> {
        let state = self.state()?;
        let directory = state.tree.directory(directory)?;
        let directory = directory.lock();
        let names = directory.names().iter();
        let entries = names.map(|(name, node)| (name.clone(), Metadata::of(node)));
        Ok(entries.collect())
    }

    /// Makes an empty file.
    pub fn create(&self, path: &Path) -> Result<OpenFile, DiskError> {
        let tree = &mut self.state()?.tree;
        let inode = tree.new_file(self.guarantees);
        tree.link(path, Node::File(Arc::clone(&inode)), self.guarantees)?;
        let mount = self.clone();
        Ok(OpenFile { mount, inode })
    }

    /// Opens a file, which stays usable after its removal.
    pub fn open(&self, path: &Path) -> Result<OpenFile, DiskError> {
        let (mount, inode) = (self.clone(), self.state()?.tree.file(path)?);
        Ok(OpenFile { mount, inode })
    }

    /// Gives a file another name, in any directory.
    pub fn link(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        let tree = &mut self.state()?.tree;
        tree.link(to, Node::File(tree.file(from)?), self.guarantees)
    }

    /// Renames within a directory, and replaces what had the new name.
    pub fn rename(&self, from: &Path, to: &Path) -> Result<(), DiskError> {
        self.state()?.tree.unlink(from, Some(to), self.guarantees)
    }

    /// Removes one name of a file. The last one frees its space.
    pub fn remove(&self, path: &Path) -> Result<(), DiskError> {
        let tree = &mut self.state()?.tree;
        tree.file(path)?;
        tree.unlink(path, None, self.guarantees)
    }

    /// Makes a directory in one that exists.
    pub fn create_directory(&self, path: &Path) -> Result<(), DiskError> {
        let directory = Node::Directory(Arc::default());
        self.state()?.tree.link(path, directory, self.guarantees)
    }

    /// Removes a directory with all below it, in one step.
    pub fn remove_directory(&self, path: &Path) -> Result<(), DiskError> {
        let tree = &mut self.state()?.tree;
        tree.directory(path)?;
        tree.unlink(path, None, self.guarantees)
    }

    /// Makes the names in a directory durable.
    pub fn sync_directory(&self, path: &Path) -> Result<(), DiskError> {
        self.state()?.tree.directory(path)?.lock().sync();
        Ok(())
    }

    /// Takes the lock of a file without waiting. It makes a missing file, and counts that change.
    pub fn lock(&self, path: &Path) -> Result<Lock, DiskError> {
        let file = match self.open(path) {
            Err(DiskError::NotFound) => self.count_change().and_then(|()| self.create(path)),
            opened => opened,
        };
        let inode = file?.inode.lock().inode;
        if !self.state()?.locked.insert(inode) {
            return Err(DiskError::Locked);
        }
        let mount = self.clone();
        Ok(Lock { mount, inode })
    }
}

/// The lock of a file, which is held until it is dropped or the machine crashes.
#[derive(Debug)]
pub struct Lock {
    mount: Mount,
    inode: u64,
}

impl Drop for Lock {
    fn drop(&mut self) {
        if let Ok(mut state) = self.mount.state() {
            state.locked.remove(&self.inode);
        }
    }
}

/// An open file.
pub struct OpenFile {
    mount: Mount,
    inode: Inode,
}

impl fmt::Debug for OpenFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OpenFile").finish_non_exhaustive()
    }
}

impl OpenFile {
    /// The mount that has opened it.
    #[must_use]
    pub fn mount(&self) -> &Mount {
        &self.mount
    }

    fn with_file<T>(&self, call: impl FnOnce(&mut File) -> T) -> Result<T, DiskError> {
        let _alive = self.mount.state()?;
        Ok(call(&mut self.inode.lock()))
    }

    /// Makes a change after which the file ends at `end` or later. A full disk still takes those within a file's length.
    fn grow(&self, end: u64, change: impl FnOnce(&mut File)) -> Result<(), DiskError> {
        let mut state = self.mount.state()?;
        let growth = end.saturating_sub(self.inode.lock().len() as u64);
        if state.free_bytes().is_some_and(|free| growth > free) {
            return Err(DiskError::Full);
        }
        state.tree.update(&self.inode, change);
        Ok(())
    }

    /// The length of the file in bytes.
    pub fn size(&self) -> Result<u64, DiskError> {
        self.with_file(|file| file.len() as u64)
    }

    /// Returns how many bytes there were, which is less than asked only at the end of the file.
    pub fn read_at(&self, offset: u64, out: &mut [u8]) -> Result<usize, DiskError> {
        self.with_file(|file| file.read(position(offset), out))?
    }

    /// Writes all of `bytes` or nothing.
    pub fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let end = offset.saturating_add(bytes.len() as u64);
        self.grow(end, |file| file.write(position(offset), bytes))
    }

    /// Cuts the file, or extends it by zeros that take their space.
    pub fn set_len(&self, len: u64) -> Result<(), DiskError> {
        self.grow(len, |file| file.set_len(position(len)))
    }

    /// Makes its content and length durable.
    pub fn sync(&self) -> Result<(), DiskError> {
        self.with_file(File::sync)
    }

    /// Does what a failed sync does: the bytes stay visible, and may be lost whatever a later sync says.
    pub fn fail_sync(&self) -> Result<(), DiskError> {
        self.with_file(File::fail_sync)
    }
}
