//! What the leader asks of a node, and what the node reports. Field names are wire format.

use node_backup_format::{BackupId, Kept, Swept, Unread, Uploaded, Verified};
use node_cluster::backups::BackupState;
use node_snapshot::{Id, StepError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A node's part in a job. It names no location, which each node takes from group 0.
#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    pub(crate) claim: Claim,
    pub(crate) work: Work,
}

/// A job, and the leader that runs it.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Claim {
    /// The fencing token.
    pub(crate) owner: Id,
    pub(crate) run: Id,
}

impl Claim {
    pub(crate) fn has_run_of(self, state: &BackupState) -> bool {
        let run = state.run.as_ref();
        run.is_some_and(|run| run.id == self.run.uuid())
    }

    pub(crate) fn holds_in(self, state: &BackupState) -> bool {
        state.owner == Some(self.owner.uuid()) && self.has_run_of(state)
    }
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Work {
    /// Archives its hints and batchlog entries again in this timeline. The time tells it from the order of a former leader.
    Undelivered(Id, i64),
    /// Takes a snapshot with this tag.
    Snapshot(String),
    Upload(UploadOrder),
    /// Reads what these nodes have saved in a backup.
    Verify(BackupId, Vec<Id>),
    /// Reads what they have saved in the backups before this one.
    VerifyEarlier(BackupId, Vec<Id>),
    /// Reads the writes that they have archived in these timelines.
    VerifyArchive(Vec<Id>, Vec<Id>),
    /// Deletes the unused objects of these nodes.
    Sweep(Kept, Vec<Id>),
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UploadOrder {
    pub(crate) backup: BackupId,
    pub(crate) tag: String,
    /// The newest backup that was completed, even if its root is gone. No prune deletes what was written after it.
    pub(crate) newest: Option<BackupId>,
    /// A complete backup that has this node, and that stays until the new one has ended.
    pub(crate) base: Option<BackupId>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Status {
    /// With the bytes that the node has dealt with since it began.
    Running(u64),
    Done(Report),
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Report {
    Undelivered,
    /// With the times at which it began and had ended, in microseconds.
    Snapshot(i64, i64),
    Upload(Uploaded, Vec<Unread>),
    Verify(Verified),
    Sweep(Swept),
}

pub(crate) fn to_text(value: &impl Serialize) -> String {
    let Ok(text) = serde_json::to_string(value) else {
        unreachable!("orders and reports have no maps")
    };
    text
}

pub(crate) fn from_text<T: DeserializeOwned>(text: &str) -> Result<T, StepError> {
    serde_json::from_str(text)
        .map_err(|error| StepError::Permanent(format!("a step of the job is invalid: {error}")))
}
