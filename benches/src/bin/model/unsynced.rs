//! Real files that are never synced, so that the model measures the engine and not the disk.

use std::any::Any;
use std::io;
use std::path::Path;
use std::sync::Arc;

use backend::Error;
use backend_sstable::{FileSystem, ReadFile, RealFileSystem, WriteFile};

#[derive(Debug)]
pub(crate) struct Unsynced;

impl FileSystem for Unsynced {
    fn lock_directory(&self, directory: &Path) -> Result<Box<dyn Any + Send + Sync>, Error> {
        RealFileSystem.lock_directory(directory)
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        RealFileSystem.list(directory)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        Ok(Box::new(UnsyncedFile(RealFileSystem.create(path)?)))
    }

    fn open_for_writing(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        Ok(Box::new(UnsyncedFile(
            RealFileSystem.open_for_writing(path)?,
        )))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn ReadFile>> {
        RealFileSystem.open(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealFileSystem.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        RealFileSystem.remove(path)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealFileSystem.link(from, to)
    }

    fn is_linked(&self, path: &Path) -> io::Result<bool> {
        RealFileSystem.is_linked(path)
    }

    fn sync_directory(&self, _directory: &Path) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Debug)]
struct UnsyncedFile(Box<dyn WriteFile>);

impl WriteFile for UnsyncedFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, bytes)
    }

    fn allocate(&mut self, bytes: u64) -> io::Result<()> {
        self.0.allocate(bytes)
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }
}
