//! Files, as the commit log needs them: synchronous, positioned, explicit about durability.
//!
//! Two implementations obey one contract, checked by one conformance suite (`files/conformance.rs`):
//! [`RealFiles`] is the operating system, `SimFiles` is a simulated disk, which forgets at a crash what was
//! not synced, tears sectors, runs full, fails, and records what was asked.
//!
//! # The contract
//!
//! 1. Nothing written is durable before [`File::sync_data`] of that file returned `Ok`.
//! 2. No change of a directory (create, rename, remove, a new directory) is durable before
//!    [`Files::sync_dir`] of *that directory* returned `Ok`; a crash keeps any subset of the others that
//!    respects the order of changes to one name.
//! 3. A write that was not synced survives a crash in any subset of its sectors of 512 bytes.
//! 4. A rename replaces its target in one step and stays within one directory.
//! 5. After a failed sync the bytes written since the last good one may be lost, even if a later sync says `Ok`.
//! 6. Every sync says why it is there, by a [`SyncPoint`]; a simulation can ignore each of them by that name,
//!    so that a test can show what the sync protects.
//!
//! Calls block. Commit log and flush threads call them, a shard's thread never does.

mod error;
mod real;
#[cfg(feature = "simulation")]
mod sim;
mod whole;

#[cfg(test)]
mod conformance;

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

#[cfg(feature = "simulation")]
pub use backend_disk::{Crash, SECTOR, SimDisk, StoredFile, Tear};
pub use error::{FileError, FileErrorKind, FileOperation};
pub use real::RealFiles;
#[cfg(feature = "simulation")]
pub use sim::{Fault, FileEvent, SimFiles, SyncFault, WriteFault};
pub use whole::{read_all, read_optional, remove_optional, replace_file};

/// Why a sync is there: a short stable name, `area.what`, declared once as a constant beside the call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SyncPoint(pub &'static str);

impl fmt::Display for SyncPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

/// The use of an opened file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Reading only; writes fail.
    Read,
    /// Reading and writing.
    ReadWrite,
}

/// A file or a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// A regular file.
    File,
    /// A directory.
    Directory,
}

/// One name in a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The last component of the path; names that are not UTF-8 are listed with replacement characters.
    pub name: String,
    /// File or directory.
    pub kind: EntryKind,
    /// Bytes in the file; 0 for a directory.
    pub len: u64,
}

/// An open file. Shared by reference; positioned calls do not disturb each other.
pub trait File: Send + Sync + fmt::Debug {
    /// The path that it was opened under, for messages.
    fn path(&self) -> &Path;

    /// Writes all of `bytes` at `offset`, extending the file as needed; not durable until synced.
    ///
    /// # Errors
    /// [`FileErrorKind::Full`] when there is no space; any error may leave a prefix written.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<(), FileError>;

    /// Fills `out` from `offset` on; returns how many bytes there were, less than asked only at the end of the file.
    ///
    /// # Errors
    /// [`FileError`] with the path and the operating system's words.
    fn read_at(&self, offset: u64, out: &mut [u8]) -> Result<usize, FileError>;

    /// Makes every byte written so far, and the length, durable.
    ///
    /// # Errors
    /// After an error the bytes since the last good sync may be lost whatever a later sync says:
    /// write them again elsewhere or stop.
    fn sync_data(&self, why: SyncPoint) -> Result<(), FileError>;

    /// Length in bytes.
    ///
    /// # Errors
    /// [`FileError`] with the path and the operating system's words.
    fn len(&self) -> Result<u64, FileError>;

    /// Whether the file has no bytes.
    ///
    /// # Errors
    /// As [`File::len`].
    fn is_empty(&self) -> Result<bool, FileError> {
        Ok(self.len()? == 0)
    }

    /// Cuts the file, or extends it by zero bytes, to `len`; not durable until synced.
    ///
    /// # Errors
    /// [`FileErrorKind::Full`] when there is no space.
    fn set_len(&self, len: u64) -> Result<(), FileError>;

    /// Extends the file to `len` and takes the disk space for all of it, without writing. It must not be longer already.
    ///
    /// # Errors
    /// [`FileErrorKind::Full`] when there is no space; others if the file system cannot do that.
    fn allocate(&self, len: u64) -> Result<(), FileError> {
        self.set_len(len)
    }
}

/// A held lock on a lock file; dropping it lets go. The operating system lets go for a process that died.
pub trait FileLock: Send + Sync + fmt::Debug {}

/// A file system.
pub trait Files: Send + Sync + fmt::Debug {
    /// Makes a new file of `len` zero bytes whose space is allocated and whose content is synced.
    /// Its name is durable only after [`Files::sync_dir`] of its directory.
    ///
    /// # Errors
    /// [`FileErrorKind::Exists`] if the name is taken; [`FileErrorKind::Full`] when there is no space, and then
    /// nothing of the file is left behind.
    fn create(&self, path: &Path, len: u64, why: SyncPoint) -> Result<Arc<dyn File>, FileError>;

    /// Opens a file that exists.
    ///
    /// # Errors
    /// [`FileErrorKind::NotFound`] if it does not.
    fn open(&self, path: &Path, access: Access) -> Result<Arc<dyn File>, FileError>;

    /// Gives a file another name in the same directory, replacing what had it.
    ///
    /// # Errors
    /// [`FileErrorKind::Unsupported`] across directories; [`FileErrorKind::NotFound`] if `from` does not exist.
    fn rename(&self, from: &Path, to: &Path) -> Result<(), FileError>;

    /// Removes a file; its open handles stay usable.
    ///
    /// # Errors
    /// [`FileErrorKind::NotFound`] if it does not exist.
    fn remove(&self, path: &Path) -> Result<(), FileError>;

    /// Removes a directory with all below it. A crash may leave any part.
    ///
    /// # Errors
    /// [`FileErrorKind::NotFound`] if it does not exist.
    fn remove_dir_all(&self, dir: &Path) -> Result<(), FileError>;

    /// The space that each file below a directory takes, by inode, so that hard links count once. Files that vanish meanwhile, or
    /// cannot be examined, are left out.
    fn bytes_by_inode(&self, dir: &Path) -> BTreeMap<u64, u64>;

    /// The entries of a directory, sorted by name.
    ///
    /// # Errors
    /// [`FileErrorKind::NotFound`] if it does not exist.
    fn list(&self, dir: &Path) -> Result<Vec<Entry>, FileError>;

    /// The entry at a path; `None` if nothing is there.
    ///
    /// # Errors
    /// [`FileError`] with the path and the operating system's words.
    fn entry(&self, path: &Path) -> Result<Option<Entry>, FileError>;

    /// Makes directories with all their parents; fine if they are there. Every directory that got a name is synced, once.
    ///
    /// The name of what is there already is made durable too: a process that made it may have died before it came to that.
    ///
    /// # Errors
    /// [`FileErrorKind::Exists`] if a file has that name.
    fn create_dirs_all(&self, dirs: &[&Path], why: SyncPoint) -> Result<(), FileError>;

    /// As [`Files::create_dirs_all`], for one directory.
    ///
    /// # Errors
    /// [`FileErrorKind::Exists`] if a file has that name.
    fn create_dir_all(&self, dir: &Path, why: SyncPoint) -> Result<(), FileError> {
        self.create_dirs_all(&[dir], why)
    }

    /// Makes the names in a directory durable.
    ///
    /// # Errors
    /// [`FileError`] with the path and the operating system's words.
    fn sync_dir(&self, dir: &Path, why: SyncPoint) -> Result<(), FileError>;

    /// Bytes that can still be written to the file system that holds `dir`, for an unprivileged user.
    ///
    /// # Errors
    /// [`FileError`] with the path and the operating system's words.
    fn available_space(&self, dir: &Path) -> Result<u64, FileError>;

    /// Takes the exclusive lock of the file `path`, making it if needed, without waiting.
    ///
    /// # Errors
    /// [`FileErrorKind::Locked`] if somebody holds it.
    fn lock(&self, path: &Path) -> Result<Box<dyn FileLock>, FileError>;
}
