//! The file `RAFT_LOSS`: that a start may have lost Raft state of strongly consistent tablets. It is durable before the evidence
//! goes, and stays until no replica of the node is suspended. An operator has accepted the loss, unless `RAFT_LOSS.unaccepted`
//! lies beside it.

use std::path::PathBuf;
use std::sync::Arc;

use node_env::files::{Access, read_all};
use node_env::{Env, FileError, Files, SyncPoint, injected_bug};
use node_storage::StorageOptions;

use crate::checked_text::{verify, with_checksum};

const FILE: &str = "RAFT_LOSS";

/// The node has found the loss by itself, so it may give up no acknowledged write.
const UNACCEPTED_FILE: &str = "RAFT_LOSS.unaccepted";

/// The commit logs whose loss is dealt with, one a line, so that an option that is left behind rebuilds nothing again.
const DONE_FILE: &str = "RAFT_LOSS.done";
const DONE_BYTES_MAX: u64 = 1 << 20;

const SYNC: SyncPoint = SyncPoint("raft_loss.file");

/// The record of a possible loss of Raft state. All its methods block.
#[derive(Clone)]
pub struct RaftLossFile {
    files: Arc<dyn Files>,
    directory: PathBuf,
    /// The commit logs that this start does without.
    logs: Vec<String>,
    is_ignored: bool,
    pub(super) exists: bool,
    pub(super) is_accepted: bool,
}

impl RaftLossFile {
    /// Creates it if this start is the first without some commit log.
    pub fn open(env: &Env, options: &StorageOptions) -> Result<Self, FileError> {
        let mut file = Self {
            files: Arc::clone(&env.files),
            directory: options.directory.clone(),
            logs: options
                .start_without
                .iter()
                .map(ToString::to_string)
                .collect(),
            is_ignored: injected_bug!(env.bugs, KeepMemberIdsAfterLoss),
            exists: env.files.entry(&options.directory.join(FILE))?.is_some(),
            is_accepted: (env.files.entry(&options.directory.join(UNACCEPTED_FILE))?).is_none(),
        };
        if !file.logs.is_empty() && !file.are_logs_done()? {
            file.create()?;
        }
        Ok(file)
    }

    /// Whether the node may have lost Raft state, and has yet to deal with that.
    #[must_use]
    pub const fn exists(&self) -> bool {
        self.exists
    }

    fn are_logs_done(&self) -> Result<bool, FileError> {
        let path = self.directory.join(DONE_FILE);
        if self.files.entry(&path)?.is_none() {
            return Ok(false);
        }
        let done = read_all(&*self.files.open(&path, Access::Read)?, DONE_BYTES_MAX)?;
        if verify(&done).is_err() {
            return Ok(false);
        }
        let done = String::from_utf8_lossy(&done);
        Ok(self
            .logs
            .iter()
            .all(|log| done.lines().any(|one| one == log)))
    }

    /// Records that a damaged block has taken Raft state.
    pub fn create_unaccepted(&mut self) -> Result<(), FileError> {
        if !self.exists && self.is_accepted {
            let path = self.directory.join(UNACCEPTED_FILE);
            self.files.create(&path, 0, SYNC)?;
            self.files.sync_dir(&self.directory, SYNC)?;
            self.is_accepted = false;
        }
        self.record()
    }

    pub(crate) fn create(&mut self) -> Result<(), FileError> {
        if !self.is_accepted {
            self.files.remove(&self.directory.join(UNACCEPTED_FILE))?;
            self.is_accepted = true;
        }
        self.record()
    }

    fn record(&mut self) -> Result<(), FileError> {
        if self.is_ignored {
            return Ok(());
        }
        if !self.exists {
            self.files.create(&self.directory.join(FILE), 0, SYNC)?;
            self.exists = true;
        }
        self.files.sync_dir(&self.directory, SYNC)
    }

    /// If it returns after a crash, the replicas are rebuilt once more.
    pub(super) fn remove(&self) -> Result<(), FileError> {
        let path = self.directory.join(FILE);
        if self.logs.is_empty() {
            self.files.remove(&path)?;
        } else {
            let file = self.files.open(&path, Access::ReadWrite)?;
            file.write_at(0, &with_checksum(&self.logs.join("\n")))?;
            file.sync_data(SYNC)?;
            self.files.rename(&path, &self.directory.join(DONE_FILE))?;
        }
        self.files.sync_dir(&self.directory, SYNC)?;
        if !self.is_accepted {
            // Alone it means nothing, so it goes last and needs no sync.
            self.files.remove(&self.directory.join(UNACCEPTED_FILE))?;
        }
        Ok(())
    }
}
