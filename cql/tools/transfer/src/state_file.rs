//! The file in which a command saves its progress. It is replaced whole, so a crash cannot tear it.

#![expect(
    clippy::disallowed_methods,
    reason = "the user's files are no part of a node"
)]

use std::fmt;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::Error;

/// No other process can lock the same file while it lives. It is displayed as its path.
pub(crate) struct StateFile {
    path: PathBuf,
    lock: PathBuf,
    _locked: File,
}

impl StateFile {
    /// `user` is what messages call a process that has the lock.
    pub(crate) fn lock(path: &Path, user: &str) -> Result<Self, Error> {
        let (shown, lock) = (path.display(), path.with_added_extension("lock"));
        let locked = File::options().create(true).append(true).open(&lock);
        let locked = locked.map_err(|error| failure(path, &error))?;
        locked.try_lock().map_err(|error| match error {
            fs::TryLockError::WouldBlock => {
                format!("another {user} is using {shown}; wait for it, or end it").into()
            }
            fs::TryLockError::Error(error) => failure(path, &error),
        })?;
        Ok(Self {
            path: path.to_owned(),
            lock,
            _locked: locked,
        })
    }

    /// Also if that cannot be told, so that the use of the file reports the cause.
    pub(crate) fn exists(path: &Path) -> bool {
        path.try_exists().unwrap_or(true)
    }

    /// `None` if the file does not exist.
    pub(crate) fn read<T: DeserializeOwned>(&self) -> Result<Option<T>, Error> {
        match File::open(&self.path) {
            Ok(file) => serde_json::from_reader(io::BufReader::new(file)).map(Some).map_err(|error| {
                format!("{self} is no state file ({error}); delete it to start over, or name another with --state").into()
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failure(&self.path, &error)),
        }
    }

    pub(crate) fn write(&self, contents: &impl Serialize) -> Result<(), Error> {
        let bytes = serde_json::to_vec(contents).map_err(|error| error.to_string())?;
        self.replace(&bytes)
            .map_err(|error| failure(&self.path, &error))
    }

    fn replace(&self, bytes: &[u8]) -> io::Result<()> {
        let (partial, is_first) = (
            self.path.with_added_extension("partial"),
            !self.path.exists(),
        );
        let mut file = File::create(&partial)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(partial, &self.path)?;
        // After a power loss an older state only repeats work, but a missing one would skip changes.
        if is_first && let Some(directory) = std::path::absolute(&self.path)?.parent() {
            File::open(directory)?.sync_all()?;
        }
        Ok(())
    }

    pub(crate) fn remove(&self) -> Result<(), Error> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(failure(&self.path, &error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

impl fmt::Display for StateFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.display().fmt(f)
    }
}

impl Drop for StateFile {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.lock);
    }
}

fn failure(path: &Path, error: &io::Error) -> Error {
    format!(
        "cannot use {}: {error}; name another file with --state",
        path.display()
    )
    .into()
}
