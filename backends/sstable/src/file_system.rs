//! All that the engine asks of a disk. Simulations implement it, and so can object storage.
//!
//! Nothing written is durable before [`WriteFile::sync`], and no change of a directory before
//! [`FileSystem::sync_directory`]. After a failed sync, what was written since the last good one may be lost whatever a later
//! sync says.

use std::any::Any;
use std::fmt::Debug;
use std::io;
use std::num::NonZeroU64;
use std::path::Path;
use std::sync::Arc;

use backend::Error;

/// Directories and the files in them. All calls block.
pub trait FileSystem: Debug + Send + Sync {
    /// Makes a directory if it is missing, and keeps other engines out until the result is dropped. Its parents are durable
    /// then, but not its own name.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::Io`].
    fn lock_directory(&self, directory: &Path) -> Result<Box<dyn Any + Send + Sync>, Error>;

    /// The names in a directory in ascending order, without the file of its lock.
    fn list(&self, directory: &Path) -> io::Result<Vec<String>>;

    /// Makes an empty file. It fails if the name is taken.
    fn create(&self, path: &Path) -> io::Result<Box<dyn WriteFile>>;

    /// Opens an existing file for writing.
    fn open_for_writing(&self, path: &Path) -> io::Result<Box<dyn WriteFile>>;

    /// Opens a file for reading. It stays readable after its removal.
    fn open(&self, path: &Path) -> io::Result<Arc<dyn ReadFile>>;

    /// As [`open`](Self::open), for reads that come from the disk itself, and leave its caches as they are.
    fn open_direct(&self, path: &Path) -> io::Result<Arc<dyn ReadFile>> {
        self.open(path)
    }

    /// Renames a file within its directory, and replaces what had that name.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes one name of a file.
    fn remove(&self, path: &Path) -> io::Result<()>;

    /// Gives a file another name, or copies it durably if that name is on another file system.
    fn link(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Whether a file has other names, so that its removal would free nothing.
    fn is_linked(&self, path: &Path) -> io::Result<bool>;

    /// Makes the names in a directory durable.
    fn sync_directory(&self, directory: &Path) -> io::Result<()>;
}

/// A file that is being written.
pub trait WriteFile: Debug + Send {
    /// Writes all of `bytes`, and extends the file as needed. An error may leave a prefix written.
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Takes the disk space for the first `bytes` of the file, which reads as zeros beyond what was written.
    fn allocate(&mut self, bytes: u64) -> io::Result<()>;

    /// Makes its content and length durable.
    fn sync(&mut self) -> io::Result<()>;
}

/// A file that any number of threads read.
pub trait ReadFile: Debug + Send + Sync {
    /// Its length in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Fills `out`, or fails with [`io::ErrorKind::UnexpectedEof`].
    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()>;

    /// As [`read_at`](Self::read_at), but fails with [`io::ErrorKind::WouldBlock`] if it would wait for the disk.
    fn read_cached_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()>;

    /// Begins to load a range that will be read soon, and does not wait for it. The default does nothing.
    fn start_reading(&self, _offset: u64, _bytes: NonZeroU64) {}
}
