//! Lets a new node start in the directories of one that was decommissioned, or never finished joining.
//!
//! A pod gets its volume again when its cluster grows. The former node leaves a marker, and the next
//! start renames its files to hidden ones, which storage ignores. No data is deleted, because a
//! snapshot or a hint among them may be an only copy.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use cql_types::HostId;
use node_env::{FileError, Files};
use node_storage::{SYNC_DIRECTORY, StorageOptions};

use crate::LOGGER;

/// The name of the marker, before the host ID.
const MARKER: &str = ".left-";

/// The name of a renamed file, before the host ID and its old name.
const FORMER: &str = ".former-";

/// The file on which a running node holds a lock.
const LOCK: &str = "LOCK";

/// These files hold no data but only disk space, which the new node needs for its own reserve.
const RESERVES: [&str; 2] = ["reserve", "log.reserve"];

/// The directories that a node passes on.
pub struct FormerNode {
    files: Arc<dyn Files>,
    data: PathBuf,
    logs: PathBuf,
}

impl FormerNode {
    /// Touches no file yet.
    #[must_use]
    pub fn new(files: &Arc<dyn Files>, options: &StorageOptions) -> Self {
        Self {
            files: Arc::clone(files),
            data: options.directory.clone(),
            logs: options.log_directory.clone(),
        }
    }

    /// The marker of the data directory decides, so it is the last to be created, and to be removed.
    fn directories(&self) -> [&Path; 2] {
        [&self.logs, &self.data]
    }

    /// Records that the node has left. After a failure, the next start hears of it again.
    pub fn mark(&self, host: HostId) {
        let marked = self.directories().into_iter().try_for_each(|directory| {
            let marker = directory.join(format!("{MARKER}{host}"));
            if self.files.entry(&marker)?.is_none() {
                self.files.create(&marker, 0, SYNC_DIRECTORY)?;
            }
            self.files.sync_dir(directory, SYNC_DIRECTORY)
        });
        if let Err(error) = marked {
            tracing::warn!(target: LOGGER, %error, "failed to record that this node has left the cluster");
        }
    }

    /// Renames the files of a node that has left. The next start completes an interrupted call.
    ///
    /// # Errors
    /// Another process uses the directories, or the disk fails.
    pub fn rename_files(&self) -> Result<(), FileError> {
        let files = &*self.files;
        if files.entry(&self.data)?.is_none() {
            return Ok(());
        }
        let entries = files.list(&self.data)?;
        let Some(host) = entries
            .iter()
            .find_map(|entry| entry.name.strip_prefix(MARKER))
        else {
            return Ok(());
        };
        let _lock = files.lock(&self.data.join(LOCK))?;
        for directory in self.directories() {
            let marker = directory.join(format!("{MARKER}{host}"));
            if files.entry(&marker)?.is_none() {
                continue;
            }
            for entry in files.list(directory)? {
                let (name, path) = (&*entry.name, directory.join(&entry.name));
                let stays = name.starts_with('.')
                    || [LOCK, "lost+found"].contains(&name)
                    || self.directories().iter().any(|own| own.starts_with(&path));
                if RESERVES.contains(&name) {
                    files.remove(&path)?;
                } else if !stays {
                    files.rename(&path, &directory.join(format!("{FORMER}{host}-{name}")))?;
                }
            }
            files.sync_dir(directory, SYNC_DIRECTORY)?;
            files.remove(&marker)?;
            files.sync_dir(directory, SYNC_DIRECTORY)?;
        }
        tracing::warn!(
            target: LOGGER,
            node = host,
            "the node of this data directory has left the cluster, so a new one starts; to free disk space, delete `.former-*` in the data and commit log directories"
        );
        Ok(())
    }
}
