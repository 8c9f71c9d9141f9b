//! A [`MemoryDisk`] as the file system of the `sstable` engine.

use std::any::Any;
use std::fmt;
use std::io;
use std::path::Path;
use std::sync::Arc;

use backend::Error;
use backend_sstable::{FileSystem, ReadFile, WriteFile};
use parking_lot::MutexGuard;

use crate::disk::{Fault, MemoryDisk, Operation, State};
use crate::file_faults::{Activity, Armed, FileCall};
use crate::file_tree::Inode;

/// The files of a disk during one run of its machine. After a crash, all its calls fail.
#[derive(Clone, Debug)]
pub struct MemoryFiles {
    disk: MemoryDisk,
    epoch: u64,
}

fn power_is_lost() -> io::Error {
    io::Error::other("the simulated machine has lost power")
}

fn position(offset: u64) -> io::Result<usize> {
    usize::try_from(offset).map_err(|_| io::ErrorKind::FileTooLarge.into())
}

impl MemoryFiles {
    /// The files of `disk` until its next crash.
    #[must_use]
    pub fn new(disk: &MemoryDisk) -> Self {
        Self {
            disk: disk.clone(),
            epoch: disk.lock().epoch,
        }
    }

    pub(crate) fn disk(&self) -> &MemoryDisk {
        &self.disk
    }

    pub(crate) fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = Some(self.disk.lock()).filter(|state| state.epoch == self.epoch);
        state.ok_or_else(power_is_lost)
    }

    /// Tells the observer of an operation, and takes the planned fault that is due.
    pub(crate) fn announce(&self, operation: Operation) -> Option<Fault> {
        self.disk.notify(operation);
        self.state().ok()?.planned(operation)
    }

    /// An install syncs its file, the directory and the manifest, and a fault may strike each.
    fn arm(&self, operation: Operation) -> Option<Armed> {
        let fault = self.announce(operation)?;
        let mut state = self.state().ok()?;
        let places = match (operation, fault) {
            // A crash that finds no call strikes after the last one.
            (_, Fault::Crash { .. }) => 8,
            (Operation::Install, Fault::Io | Fault::NoSpace) => 6,
            // Some compaction steps write only the manifest.
            (Operation::Compact | Operation::Put | Operation::Read, Fault::Io | Fault::NoSpace) => {
                2
            }
        };
        let place = match fault {
            Fault::Crash { seed } => crate::mix::Dice(seed).below(places),
            Fault::Io | Fault::NoSpace => state.dice.below(places),
        };
        Some(Armed {
            fault,
            syncs_before: u8::try_from(place / 2).unwrap_or(0),
            waits_for_sync: place % 2 == 1,
        })
    }

    /// Makes a change that takes `growth` more bytes. `change` learns whether it is to fail, and may
    /// do a part of its work then.
    fn change(
        &self,
        call: FileCall,
        growth: impl FnOnce() -> usize,
        change: impl FnOnce(&mut State, bool) -> io::Result<()>,
    ) -> io::Result<()> {
        let planned = Activity::strike(call, |operation| self.arm(operation));
        let _install = (call == FileCall::Sync).then(|| self.disk.install.lock());
        let (mut state, growth) = (self.state()?, growth() as u64);
        // A full disk still takes writes into space that a file has.
        let is_full = state.refusing == Some(Fault::NoSpace) || !state.has_room_for(growth);
        if growth > 0 && is_full && planned.is_none() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let fault = planned.or(state.refusing.filter(|fault| *fault != Fault::NoSpace));
        let changed = change(&mut state, fault.is_some());
        fault.map_or(changed, |fault| Err(fail(&mut state, fault)))
    }

    fn handle(&self, inode: Inode) -> Handle {
        Handle {
            files: self.clone(),
            inode,
        }
    }
}

fn fail(state: &mut State, fault: Fault) -> io::Error {
    match fault {
        Fault::NoSpace => io::ErrorKind::StorageFull.into(),
        Fault::Io => io::Error::other("simulated I/O error"),
        Fault::Crash { seed } => {
            state.crash(seed);
            power_is_lost()
        }
    }
}

/// A change that is done whole or not at all.
fn unless_failing(
    change: impl FnOnce(&mut State) -> io::Result<()>,
) -> impl FnOnce(&mut State, bool) -> io::Result<()> {
    |state, fails| if fails { Ok(()) } else { change(state) }
}

impl FileSystem for MemoryFiles {
    fn lock_directory(&self, directory: &Path) -> Result<Box<dyn Any + Send + Sync>, Error> {
        let state = self.state().map_err(|_| Error::Closed);
        state?.files.make_directory(directory);
        Ok(Box::new(self.disk.open(directory)?.1))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        Ok(Vec::from_iter(
            self.state()?.files.names(directory)?.keys().cloned(),
        ))
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        let inode = Inode::default();
        let link = unless_failing(|state| state.files.link(path, Arc::clone(&inode)));
        self.change(FileCall::Other, || 0, link)?;
        Ok(Box::new(self.handle(inode)))
    }

    fn open_for_writing(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        Ok(Box::new(self.handle(self.state()?.files.find(path)?)))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn ReadFile>> {
        Ok(Arc::new(self.handle(self.state()?.files.find(path)?)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let rename = unless_failing(|state| state.files.unlink(from, Some(to)));
        self.change(FileCall::Other, || 0, rename)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.state()?.files.unlink(path, None)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let link = unless_failing(|state| state.files.link(to, state.files.find(from)?));
        self.change(FileCall::Other, || 0, link)
    }

    fn is_linked(&self, path: &Path) -> io::Result<bool> {
        let files = &self.state()?.files;
        Ok(files.links(&files.find(path)?) > 1)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let sync = unless_failing(|state| {
            state.files.sync_directory(directory);
            Ok(())
        });
        self.change(FileCall::Sync, || 0, sync)
    }
}

/// An open file.
struct Handle {
    files: MemoryFiles,
    inode: Inode,
}

impl fmt::Debug for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").finish_non_exhaustive()
    }
}

impl Handle {
    fn growth(&self, end: usize) -> impl FnOnce() -> usize {
        move || end.saturating_sub(self.inode.lock().size())
    }
}

impl WriteFile for Handle {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let offset = position(offset)?;
        let growth = self.growth(offset + bytes.len());
        self.files.change(FileCall::Write, growth, |state, fails| {
            let mut written = bytes.len();
            if fails {
                written = state.dice.below(written + 1);
            }
            if written > 0 {
                self.inode.lock().write(offset, bytes.split_at(written).0);
            }
            Ok(())
        })
    }

    fn allocate(&mut self, bytes: u64) -> io::Result<()> {
        let size = position(bytes)?;
        let extend = unless_failing(|_| {
            self.inode.lock().extend_to(size);
            Ok(())
        });
        self.files
            .change(FileCall::Other, self.growth(size), extend)
    }

    fn sync(&mut self) -> io::Result<()> {
        let sync = |_: &mut State, fails| {
            let mut file = self.inode.lock();
            if fails {
                file.fail_sync();
            } else {
                file.sync();
            }
            Ok(())
        };
        self.files.change(FileCall::Sync, || 0, sync)
    }
}

impl ReadFile for Handle {
    fn size(&self) -> io::Result<u64> {
        let _alive = self.files.state()?;
        Ok(self.inode.lock().size() as u64)
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let fault = self.files.announce(Operation::Read);
        let mut state = self.files.state()?;
        match fault {
            Some(fault) => Err(fail(&mut state, fault)),
            None => self.inode.lock().read(position(offset)?, out),
        }
    }

    fn read_cached_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let cached = self.files.disk.read_cached();
        cached.map_err(|_| io::Error::from(io::ErrorKind::WouldBlock))?;
        self.read_at(offset, out)
    }
}
