//! The directory of a demo: the nodes' data and logs, what is needed to resume it, and a lock.
//!
//! The nodes inherit the lock, so it is free only once the demo and all its nodes have ended.

use std::fs::{self, File, Permissions, TryLockError};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tempfile::TempDir;

use crate::addresses::Ports;
use crate::settings::NODES_MAX;

const TEMPORARY_PREFIX: &str = "messina-demo-";
/// This file says that the directory may be removed once its lock is free. It holds the directory's name, so a copy under
/// another name stays.
const TEMPORARY_MARK: &str = "temporary";
const LOCK: &str = "demo.lock";
const STATE: &str = "demo.json";
const STATE_BYTES_MAX: u64 = 4096;

/// The nodes of a demo that was just killed need a moment to end.
const LOCK_ATTEMPTS: usize = 40;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Shop {
    Unwanted,
    /// It may exist in part, but no user has changed it yet.
    Wanted,
    Created,
}

/// What a demo resumes with.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct State {
    pub(crate) cluster_name: String,
    pub(crate) ports: Ports,
    pub(crate) nodes: u8,
    pub(crate) replication_factor: u8,
    pub(crate) shop: Shop,
}

pub(crate) struct Directory {
    pub(crate) path: PathBuf,
    /// It is removed before the lock is released.
    temporary: Option<TempDir>,
    pub(crate) lock: File,
}

fn open_lock(directory: &Path) -> io::Result<File> {
    File::options()
        .create(true)
        .append(true)
        .open(directory.join(LOCK))
}

impl Directory {
    /// Creates one in `parent`, and removes those that killed demos have left there.
    pub(crate) fn temporary(parent: &Path) -> Result<Self, String> {
        let create = || -> io::Result<Self> {
            let temporary = tempfile::Builder::new()
                .prefix(TEMPORARY_PREFIX)
                .permissions(Permissions::from_mode(0o700))
                .tempdir_in(parent)?;
            let path = temporary.path().to_owned();
            let lock = open_lock(&path)?;
            lock.lock()?;
            // The mark follows the lock, so no other demo takes this directory for abandoned.
            let name = path.file_name().unwrap_or_default();
            File::create(path.join(TEMPORARY_MARK))?.write_all(name.as_bytes())?;
            Ok(Self {
                path,
                temporary: Some(temporary),
                lock,
            })
        };
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            // What cannot be removed is no reason not to start.
            let _left = remove_if_abandoned(&entry);
        }
        create().map_err(|error| {
            format!(
                "cannot create a directory in {}: {error}; set TMPDIR or give --dir",
                parent.display()
            )
        })
    }

    /// Opens a directory that is missing, is empty, or holds a demo that is not running.
    pub(crate) async fn kept(path: &Path) -> Result<Self, String> {
        let unusable = |error: io::Error| format!("cannot use {}: {error}", path.display());
        fs::create_dir_all(path).map_err(unusable)?;
        if let Some(name) = foreign_entry(path).map_err(unusable)? {
            return Err(format!(
                "{} holds {name:?}, which is no part of a kept demo; give --dir a new or empty directory",
                path.display()
            ));
        }
        let lock = open_lock(path).map_err(unusable)?;
        for _ in 0..LOCK_ATTEMPTS {
            match lock.try_lock() {
                Ok(()) => {
                    return Ok(Self {
                        path: std::path::absolute(path).map_err(unusable)?,
                        temporary: None,
                        lock,
                    });
                }
                Err(TryLockError::WouldBlock) => tokio::time::sleep(LOCK_PAUSE).await,
                Err(TryLockError::Error(error)) => return Err(unusable(error)),
            }
        }
        Err(format!(
            "another demo is running in {}; end it, or give --dir another directory",
            path.display()
        ))
    }

    pub(crate) fn is_temporary(&self) -> bool {
        self.temporary.is_some()
    }

    pub(crate) fn workdir(&self, node: u8) -> PathBuf {
        self.path.join(workdir_name(node))
    }

    pub(crate) fn log(&self, node: u8) -> PathBuf {
        self.workdir(node).with_extension("log")
    }

    /// `None` if no demo has run here.
    pub(crate) fn load(&self) -> Result<Option<State>, String> {
        let path = self.path.join(STATE);
        let unreadable = |why: String| {
            format!(
                "cannot read {}: {why}; give --dir another directory",
                path.display()
            )
        };
        let file = match File::open(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(unreadable(error.to_string())),
        };
        let state: State = serde_json::from_reader(file.take(STATE_BYTES_MAX))
            .map_err(|error| unreadable(error.to_string()))?;
        if state.nodes > NODES_MAX || !(1..=state.nodes).contains(&state.replication_factor) {
            return Err(unreadable("its numbers are out of range".to_owned()));
        }
        Ok(Some(state))
    }

    pub(crate) fn save(&self, state: &State) -> Result<(), String> {
        let path = self.path.join(STATE);
        let save = || -> io::Result<()> {
            let file = tempfile::Builder::new()
                .prefix(STATE)
                .tempfile_in(&self.path)?;
            serde_json::to_writer(file.as_file(), state)?;
            file.as_file().sync_all()?;
            file.persist(&path)?;
            File::open(&self.path)?.sync_all()
        };
        save().map_err(|error| format!("cannot write {}: {error}", path.display()))
    }
}

fn workdir_name(node: u8) -> String {
    format!("node{node}")
}

/// A name in the directory that no kept demo has put there.
fn foreign_entry(path: &Path) -> io::Result<Option<String>> {
    // The state is saved before the first node starts, so without it a `node1` is somebody else's.
    let has_state = path.join(STATE).exists();
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let stem = name.strip_suffix(".log").unwrap_or(&name);
        let is_of_node = has_state && (1..=NODES_MAX).any(|node| workdir_name(node) == stem);
        if !(is_of_node || name == LOCK || name.starts_with(STATE)) {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

fn remove_if_abandoned(entry: &fs::DirEntry) -> io::Result<()> {
    let name = entry.file_name();
    if !name.to_string_lossy().starts_with(TEMPORARY_PREFIX) {
        return Ok(());
    }
    // This does not follow a link.
    let metadata = entry.metadata()?;
    let path = entry.path();
    let is_own = metadata.is_dir() && metadata.uid() == rustix::process::geteuid().as_raw();
    if is_own && fs::read(path.join(TEMPORARY_MARK))? == name.as_bytes() {
        let lock = File::options().append(true).open(path.join(LOCK))?;
        if lock.try_lock().is_ok() {
            fs::remove_dir_all(&path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ends as a demo does that is killed, and returns what its nodes inherit.
    fn abandon(mut directory: Directory) -> (PathBuf, File) {
        let path = directory.temporary.take().unwrap().keep();
        (path, directory.lock)
    }

    #[test]
    fn only_abandoned_directories_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let create = || Directory::temporary(parent.path()).unwrap();
        let running = create();
        let (killed, lock_of_node) = abandon(create());
        let unmarked = parent.path().join("messina-demo-kept");
        fs::create_dir(&unmarked).unwrap();
        open_lock(&unmarked).unwrap();

        drop(create());
        assert!(killed.exists());
        drop(lock_of_node);
        drop(create());
        assert!(!killed.exists());
        assert!(running.path.exists() && unmarked.exists());
        drop(running);
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_directory_that_its_user_has_renamed_stays() {
        let parent = tempfile::tempdir().unwrap();
        let (killed, lock) = abandon(Directory::temporary(parent.path()).unwrap());
        drop(lock);
        let saved = parent.path().join("messina-demo-saved");
        rustix::fs::rename(killed, &saved).unwrap();
        drop(Directory::temporary(parent.path()).unwrap());
        assert!(saved.exists());
    }

    #[test]
    fn a_node_directory_belongs_only_to_a_saved_demo() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path();
        assert_eq!(foreign_entry(path).unwrap(), None);
        fs::create_dir(path.join("node1")).unwrap();
        assert_eq!(foreign_entry(path).unwrap().as_deref(), Some("node1"));
        File::create(path.join(STATE)).unwrap();
        assert_eq!(foreign_entry(path).unwrap(), None);
        File::create(path.join("notes.log")).unwrap();
        assert_eq!(foreign_entry(path).unwrap().as_deref(), Some("notes.log"));
    }
}
