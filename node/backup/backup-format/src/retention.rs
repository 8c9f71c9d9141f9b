//! The record of the backups that a schedule keeps. Field names are file format.
//!
//! A command cannot ask the cluster, so it learns from this record what a prune would cost. The cluster learns from it that
//! something else has deleted a backup.

use node_repository::Error;
use node_snapshot::{Id, decode_document};
use serde::{Deserialize, Serialize};

use crate::backup_id::BackupId;
use crate::backups::{Backups, ROOT_BYTES_MAX};

const NAME: &str = "format-2/retention";

/// What the schedule of a location keeps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retention {
    /// The command that set or took over the location.
    pub lineage: Id,
    /// For how many intervals it keeps backups.
    pub keep_count: Option<u32>,
    /// For how long it keeps them.
    pub keep_seconds: Option<u32>,
    /// Those backups, ascending, each with the time of its snapshots in milliseconds. One that was deleted too early stays here.
    pub backups: Vec<(BackupId, i64)>,
}

impl Retention {
    /// Reads it, if the location has one that can be read. The schedule replaces any other.
    ///
    /// # Errors
    /// The location fails.
    pub async fn load(backups: &Backups) -> Result<Option<Self>, Error> {
        match backups.read(NAME, ROOT_BYTES_MAX, decode_document).await {
            Err(error) if error.fault.is_of_object() => Ok(None),
            read => read.map(Some),
        }
    }

    /// Replaces that of the location.
    ///
    /// # Errors
    /// The location fails.
    pub async fn store(&self, backups: &Backups) -> Result<(), Error> {
        backups.write(NAME, self).await.map(drop)
    }

    /// Deletes that of the location, unless it is of another schedule.
    ///
    /// # Errors
    /// The location fails.
    pub async fn remove(backups: &Backups, lineage: Id) -> Result<(), Error> {
        let found = Self::load(backups).await?;
        if found.is_some_and(|found| found.lineage == lineage) {
            backups.delete(NAME).await?;
        }
        Ok(())
    }
}
