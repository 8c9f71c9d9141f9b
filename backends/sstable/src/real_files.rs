//! The [`FileSystem`] of the operating system.

use std::any::Any;
use std::fs::{self, File};
use std::io;
use std::num::NonZeroU64;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::sync::Arc;

use backend::directory::{DatabaseDirectory, sync_directory};
use backend::page_cache::DirectFile;
use backend::{Error, page_cache};
use platform::Platform;

use crate::file_system::{FileSystem, ReadFile, WriteFile};

/// The file with which [`DatabaseDirectory`] locks a directory.
const LOCK_FILE: &str = "lock";

/// Writeback starts after this many bytes. One sync of a whole large file would make the commit log's syncs wait behind it.
/// A stream or a cleanup writes many short files, and waits for up to this much at the end of each.
const WRITEBACK_BYTES: u64 = 1 << 20;

/// The files of the operating system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealFileSystem;

#[expect(
    clippy::disallowed_methods,
    reason = "an engine owns the files of its directory"
)]
impl FileSystem for RealFileSystem {
    fn lock_directory(&self, directory: &Path) -> Result<Box<dyn Any + Send + Sync>, Error> {
        Ok(Box::new(DatabaseDirectory::open(directory)?))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let names = fs::read_dir(directory)?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        let mut names = names.collect::<io::Result<Vec<_>>>()?;
        names.retain(|name| name != LOCK_FILE);
        names.sort_unstable();
        Ok(names)
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        Ok(RealWriteFile::boxed(File::create_new(path)?))
    }

    fn open_for_writing(&self, path: &Path) -> io::Result<Box<dyn WriteFile>> {
        Ok(RealWriteFile::boxed(
            File::options().write(true).open(path)?,
        ))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn ReadFile>> {
        Ok(Arc::new(RealReadFile(File::open(path)?)))
    }

    fn open_direct(&self, path: &Path) -> io::Result<Arc<dyn ReadFile>> {
        Ok(Arc::new(DirectFile::open(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        match fs::hard_link(from, to) {
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                let (mut original, mut copy) = (File::open(from)?, File::create_new(to)?);
                io::copy(&mut original, &mut copy)?;
                copy.sync_all()
            }
            linked => linked,
        }
    }

    fn is_linked(&self, path: &Path) -> io::Result<bool> {
        Ok(fs::metadata(path)?.nlink() > 1)
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        sync_directory(directory)
    }
}

#[derive(Debug)]
struct RealWriteFile {
    file: File,
    /// Where the bytes begin whose writeback has not been started.
    dirty_from: Option<u64>,
}

impl RealWriteFile {
    fn boxed(file: File) -> Box<dyn WriteFile> {
        Box::new(Self {
            file,
            dirty_from: None,
        })
    }

    /// Writes zeros behind the end of the file, up to `bytes`.
    fn extend_with_zeros(&mut self, bytes: u64) -> io::Result<()> {
        let zeros = vec![0; 64 << 10];
        for offset in (self.file.metadata()?.len()..bytes).step_by(zeros.len()) {
            let left = usize::try_from(bytes - offset).unwrap_or(usize::MAX);
            self.file
                .write_all_at(zeros.get(..left).unwrap_or(&zeros), offset)?;
        }
        Ok(())
    }
}

impl WriteFile for RealWriteFile {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all_at(bytes, offset)?;
        let (from, end) = (
            *self.dirty_from.get_or_insert(offset),
            offset + bytes.len() as u64,
        );
        if end.saturating_sub(from) >= WRITEBACK_BYTES {
            // These pages are dirty, so this starts their writeback and leaves them cached.
            Platform::current().release_pages(&self.file, from, NonZeroU64::new(end - from));
            self.dirty_from = None;
        }
        Ok(())
    }

    fn allocate(&mut self, bytes: u64) -> io::Result<()> {
        if bytes == 0 {
            return Ok(());
        }
        match Platform::current().preallocate(&self.file, 0, bytes) {
            Err(rustix::io::Errno::OPNOTSUPP) => self.extend_with_zeros(bytes),
            allocated => Ok(allocated?),
        }
    }

    fn sync(&mut self) -> io::Result<()> {
        self.dirty_from = None;
        self.file.sync_data()
    }
}

#[derive(Debug)]
struct RealReadFile(File);

impl ReadFile for RealReadFile {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(out, offset)
    }

    fn read_cached_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        page_cache::read_at(&self.0, offset, out)
    }

    fn start_reading(&self, offset: u64, bytes: NonZeroU64) {
        Platform::current().prefetch_pages(&self.0, offset, bytes);
    }
}

impl ReadFile for DirectFile {
    fn size(&self) -> io::Result<u64> {
        Self::size(self)
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        Self::read_at(self, offset, out)
    }

    fn read_cached_at(&self, _: u64, _: &mut [u8]) -> io::Result<()> {
        Err(io::ErrorKind::WouldBlock.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_written_linked_listed_and_read_after_removal() {
        let (files, directory) = (RealFileSystem, tempfile::tempdir().unwrap());
        let path = |name| directory.path().join(name);
        let _lock = files.lock_directory(directory.path()).unwrap();
        assert!(matches!(
            files.lock_directory(directory.path()),
            Err(Error::Locked { .. })
        ));
        let mut file = files.create(&path("b")).unwrap();
        assert!(files.create(&path("b")).is_err());
        file.write_at(0, b"abc").unwrap();
        file.allocate(6).unwrap();
        files
            .open_for_writing(&path("b"))
            .unwrap()
            .write_at(1, b"x")
            .unwrap();
        files.link(&path("b"), &path("a")).unwrap();
        assert_eq!(files.list(directory.path()).unwrap(), ["a", "b"]);
        assert!(files.is_linked(&path("a")).unwrap());
        let (file, mut bytes) = (files.open(&path("b")).unwrap(), [1; 6]);
        files.remove(&path("b")).unwrap();
        assert!(!files.is_linked(&path("a")).unwrap());
        file.read_at(0, &mut bytes).unwrap();
        assert_eq!(&bytes, b"axc\0\0\0");
        assert_eq!(
            file.read_at(1, &mut bytes).unwrap_err().kind(),
            io::ErrorKind::UnexpectedEof
        );
        assert!(file.read_cached_at(1, &mut bytes).is_err());
    }
}
