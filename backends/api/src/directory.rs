//! The directory of a database on real files: locked by one process, and durable across a loss of power.

use std::ffi::OsStr;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};

use crate::error::Error;

/// The file whose lock says that the directory is in use.
const LOCK_FILE: &str = "lock";

/// A file that [`DatabaseDirectory::replace`] has not finished.
const NEW_FILE: &str = "new";

/// How many of its files an engine may keep open. A node leaves it that many file descriptors.
#[must_use]
pub fn cached_files() -> usize {
    cached_files_under(getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX))
}

/// The same under a given limit of open files.
#[must_use]
pub fn cached_files_under(limit: u64) -> usize {
    // Ten terabytes are 40,000 files, and a read of one that is closed must wait for another thread.
    (limit / 4).clamp(16, 1_024).max((limit / 8).min(1 << 17)) as usize
}

/// A directory that this process uses; others may when the last holder drops it.
#[derive(Debug)]
pub struct DatabaseDirectory {
    path: PathBuf,
    lock: File,
}

impl Drop for DatabaseDirectory {
    fn drop(&mut self) {
        // Closing is not enough: a child process that another thread is starting shares the lock
        // until it executes its program. After an error, the lock ends with the last descriptor.
        drop(self.lock.unlock());
    }
}

impl DatabaseDirectory {
    /// Takes a directory into use, making it when it is missing.
    ///
    /// Its parents are durable then. Its own name is not: who first has something to lose syncs the parent, with
    /// [`sync_directory`], so that a database that is opened and never written costs no sync.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::Io`].
    pub fn open(path: &Path) -> Result<Self, Error> {
        let path = std::path::absolute(path)
            .map_err(|error| Error::io("resolve the database directory", error))?;
        let creating = |error| Error::io("create the database directory", error);
        if let Some(parent) = path.parent() {
            create_durably(parent).map_err(creating)?;
        }
        match fs::create_dir(&path) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(creating(error));
            }
            Ok(()) | Err(_) => {}
        }
        let lock = File::options()
            .create(true)
            .truncate(false)
            .write(true)
            .open(path.join(LOCK_FILE))
            .map_err(|error| Error::io("open the lock of the database directory", error))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { path, lock }),
            Err(TryLockError::WouldBlock) => Err(Error::Locked { directory: path }),
            Err(TryLockError::Error(error)) => Err(Error::io("lock the database directory", error)),
        }
    }

    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Refuses a directory in which something lies that is not the engine's.
    ///
    /// # Errors
    /// [`Error::Format`] with the first such thing, [`Error::Io`].
    pub fn refuse_foreign_files(&self, is_ours: impl Fn(&OsStr) -> bool) -> Result<(), Error> {
        let reading = |error| Error::io("read the database directory", error);
        for entry in fs::read_dir(&self.path).map_err(reading)? {
            let name = entry.map_err(reading)?.file_name();
            if name != LOCK_FILE && name != NEW_FILE && !is_ours(&name) {
                let what = format!(
                    "{} contains {} but no database of this engine",
                    self.path.display(),
                    name.display()
                );
                return Err(Error::Format { what });
            }
        }
        Ok(())
    }

    /// Gives a file of the directory another content: whole or not at all, and durable when this returns.
    ///
    /// # Errors
    /// The operating system's; then the file has its old content, or after a failed sync either.
    #[expect(
        clippy::disallowed_methods,
        reason = "an engine owns the files of its directory"
    )]
    pub fn replace(
        &self,
        name: &str,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
    ) -> io::Result<()> {
        let new = self.path.join(NEW_FILE);
        let mut file = io::BufWriter::new(File::create(&new)?);
        write(&mut file)?;
        file.into_inner()?.sync_all()?;
        fs::rename(&new, self.path.join(name))?;
        sync_directory(&self.path)?;
        // Its own name may not be durable yet.
        self.path.parent().map_or(Ok(()), sync_directory)
    }
}

/// Makes a directory and its parents, and syncs every directory that got an entry.
///
/// # Errors
/// The operating system's error if a directory cannot be looked up, created or synced.
pub fn create_durably(path: &Path) -> io::Result<()> {
    if path.try_exists()? {
        return Ok(());
    }
    let Some(parent) = path.parent() else {
        return fs::create_dir(path);
    };
    create_durably(parent)?;
    match fs::create_dir(path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        Ok(()) | Err(_) => {}
    }
    sync_directory(parent)
}

/// Makes the entries of a directory durable.
///
/// # Errors
/// The operating system's error if the directory cannot be opened or synced.
pub fn sync_directory(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_descriptor_that_a_child_process_has_inherited_keeps_no_lock() {
        let root = tempfile::tempdir().unwrap();
        let directory = DatabaseDirectory::open(root.path()).unwrap();
        let _inherited = directory.lock.try_clone().unwrap();
        let second = DatabaseDirectory::open(root.path());
        assert!(matches!(second, Err(Error::Locked { .. })), "{second:?}");
        drop(directory);
        DatabaseDirectory::open(root.path()).unwrap();
    }
}
