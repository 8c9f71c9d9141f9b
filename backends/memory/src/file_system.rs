//! A simulated disk as the file system of the `sstable` engine, with the faults that its [`MemoryDisk`] has planned.

use std::any::Any;
use std::io;
use std::path::Path;
use std::sync::Arc;

use backend::Error;
use backend_disk::{DiskError, Guarantees, Metadata, Mount, OpenFile};
use backend_sstable::{FileSystem, ReadFile, WriteFile};
use parking_lot::MutexGuard;

use crate::disk::{Fault, MemoryDisk, Operation, State};
use crate::file_faults::{Activity, Armed, FileCall};
use crate::mix::Dice;

/// The file that locks a directory, as on a real disk.
const LOCK_FILE: &str = "lock";

/// The files of a disk during one run of its machine. After a crash, all its calls fail.
#[derive(Clone, Debug)]
pub struct MemoryFiles {
    disk: MemoryDisk,
    mount: Mount,
}

impl MemoryFiles {
    /// The files of `disk` until its next crash.
    #[must_use]
    pub fn new(disk: &MemoryDisk) -> Self {
        Self {
            disk: disk.clone(),
            mount: Mount::new(&disk.device.disk, Guarantees::Nothing),
        }
    }

    pub(crate) fn disk(&self) -> &MemoryDisk {
        &self.disk
    }

    pub(crate) fn state(&self) -> io::Result<MutexGuard<'_, State>> {
        let state = self.disk.lock();
        self.mount.check()?;
        Ok(state)
    }

    /// Tells the observer of an operation, and takes the planned fault that is due.
    pub(crate) fn announce(&self, operation: Operation) -> Option<Fault> {
        self.disk.notify(operation);
        self.state().ok()?.planned(operation)
    }

    /// An install syncs its file, the directory and the manifest, and a fault may strike each.
    fn arm(&self, operation: Operation) -> Option<Armed> {
        let fault = self.announce(operation)?;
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
            Fault::Crash { seed } => Dice(seed).below(places),
            Fault::Io | Fault::NoSpace => self.disk.device.draw(places),
        };
        Some(Armed {
            fault,
            syncs_before: u8::try_from(place / 2).unwrap_or(0),
            waits_for_sync: place % 2 == 1,
        })
    }

    /// Makes a change, which `grows` if it takes space. If a fault strikes, `part` does what a failed change does instead.
    fn change_or<T>(
        &self,
        call: FileCall,
        grows: bool,
        change: impl FnOnce() -> Result<T, DiskError>,
        part: impl FnOnce() -> Result<(), DiskError>,
    ) -> io::Result<T> {
        let planned = Activity::strike(call, |operation| self.arm(operation));
        let _install = (call == FileCall::Sync).then(|| self.disk.install.lock());
        let refusing = self.state()?.refusing;
        self.mount.count_change()?;
        let fault = match (planned, refusing) {
            (None, Some(Fault::NoSpace)) if grows => return Err(self.fail(Fault::NoSpace)),
            // A full disk still takes writes into space that a file has.
            (None, Some(Fault::NoSpace) | None) => return Ok(change()?),
            (Some(fault), _) | (None, Some(fault)) => fault,
        };
        let _fails_anyway = part();
        Err(self.fail(fault))
    }

    /// A change of a name, which is done whole or not at all.
    fn change<T>(
        &self,
        call: FileCall,
        change: impl FnOnce() -> Result<T, DiskError>,
    ) -> io::Result<T> {
        self.change_or(call, false, change, || Ok(()))
    }

    fn fail(&self, fault: Fault) -> io::Error {
        match fault {
            Fault::NoSpace => io::ErrorKind::StorageFull.into(),
            Fault::Io => io::Error::other("simulated I/O error"),
            Fault::Crash { seed } => {
                self.disk.device.cut_power(seed);
                DiskError::Down.into()
            }
        }
    }

    fn handle(&self, file: OpenFile) -> Handle {
        let files = self.clone();
        Handle { files, file }
    }

    /// Makes a missing directory, and its parents durably. Returns whether it was missing.
    fn make_directory(&self, directory: &Path) -> Result<bool, DiskError> {
        let (None, Some(parent)) = (self.mount.metadata(directory)?, directory.parent()) else {
            return Ok(false);
        };
        if self.make_directory(parent)? {
            self.mount.count_change()?;
            self.mount
                .sync_directory(parent.parent().unwrap_or(parent))?;
        }
        self.mount.count_change()?;
        self.mount.create_directory(directory)?;
        Ok(true)
    }
}

impl FileSystem for MemoryFiles {
    fn lock_directory(&self, directory: &Path) -> Result<Box<dyn Any + Send + Sync>, Error> {
        let made = self.make_directory(directory);
        match made.and_then(|_| self.mount.lock(&directory.join(LOCK_FILE))) {
            Ok(lock) => Ok(Box::new(lock)),
            Err(DiskError::Down) => Err(Error::Closed),
            Err(DiskError::Locked) => Err(Error::Locked {
                directory: directory.to_owned(),
            }),
            Err(error) => Err(Error::io("lock the database directory", error.into())),
        }
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let names = self.mount.list(directory)?.into_iter();
        let names = names.map(|(name, _)| name);
        Ok(names.filter(|name| name != LOCK_FILE).collect())
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        let file = self.change(FileCall::Other, || self.mount.create(path))?;
        Ok(Box::new(self.handle(file)))
    }

    fn open_for_writing(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        Ok(Box::new(self.handle(self.mount.open(path)?)))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn ReadFile>> {
        Ok(Arc::new(self.handle(self.mount.open(path)?)))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(FileCall::Other, || self.mount.rename(from, to))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.mount.count_change()?;
        Ok(self.mount.remove(path)?)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(FileCall::Other, || self.mount.link(from, to))
    }

    fn is_linked(&self, path: &Path) -> io::Result<bool> {
        let found = self.mount.metadata(path)?.ok_or(DiskError::NotFound)?;
        Ok(matches!(found, Metadata::File { links: 2.., .. }))
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        self.change(FileCall::Sync, || self.mount.sync_directory(directory))
    }
}

/// An open file.
#[derive(Debug)]
struct Handle {
    files: MemoryFiles,
    file: OpenFile,
}

impl WriteFile for Handle {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let grows = offset + bytes.len() as u64 > self.file.size()?;
        let write = |len| self.file.write_at(offset, bytes.split_at(len).0);
        let part = || write(self.files.disk.device.draw(bytes.len() + 1));
        self.files
            .change_or(FileCall::Write, grows, || write(bytes.len()), part)
    }

    fn allocate(&mut self, bytes: u64) -> io::Result<()> {
        let size = self.file.size()?;
        let extend = || self.file.set_len(size.max(bytes));
        self.files
            .change_or(FileCall::Other, bytes > size, extend, || Ok(()))
    }

    fn sync(&mut self) -> io::Result<()> {
        let (sync, fail) = (|| self.file.sync(), || self.file.fail_sync());
        self.files.change_or(FileCall::Sync, false, sync, fail)
    }
}

impl ReadFile for Handle {
    fn size(&self) -> io::Result<u64> {
        Ok(self.file.size()?)
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if let Some(fault) = self.files.announce(Operation::Read) {
            return Err(self.files.fail(fault));
        }
        if self.file.read_at(offset, out)? < out.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }

    fn read_cached_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let cached = self.files.disk.read_cached();
        cached.map_err(|_| io::Error::from(io::ErrorKind::WouldBlock))?;
        self.read_at(offset, out)
    }
}
