//! Finds what an encrypting node still has in the clear, for its status, health, metrics and task list.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use node_api::{AdminError, EncryptionStatus, UnencryptedData};
use node_env::{Env, Metric, Published, metrics, offload};
use node_snapshot::Snapshots;
use node_storage::{Storage, StorageError};

use crate::key_check::KeyCheck;

/// The time between two scans while something is in the clear. Each scan opens all commit log segments.
const BUSY_PERIOD: Duration = Duration::from_secs(5);
const IDLE_PERIOD: Duration = Duration::from_secs(300);

/// An operator waits so long for the check of the master keys.
const KEYS_WAIT: Duration = Duration::from_secs(10);

/// The handles from which the status of encryption is read.
#[derive(Clone)]
pub struct EncryptionMonitor {
    /// The environment interfaces.
    pub env: Env,
    /// The storage of all shards.
    pub storage: Storage,
    /// The snapshots of this node.
    pub snapshots: Arc<Snapshots>,
    /// The master keys and the keyring.
    pub keys: KeyCheck,
    /// The result of the last scan.
    pub unencrypted: Published<UnencryptedData>,
}

impl EncryptionMonitor {
    /// Checks the master keys and scans the directories now, which also renews the health and the metrics.
    ///
    /// # Errors
    /// A directory cannot be read, or the offload pool is full.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn scan(&self) -> Result<EncryptionStatus, AdminError> {
        let is_checked = self.keys.check_within(KEYS_WAIT).await;
        let mut key_problems = self.keys.problems();
        if !is_checked {
            key_problems.push(format!("This node {}", KeyCheck::UNCHECKED));
        }
        let backup_keys = self.keys.own_keys_of_backups();
        let mut status = EncryptionStatus {
            backup_key: backup_keys.map(|keys| keys.latest().current_id().to_string()),
            key_problems,
            ..EncryptionStatus::default()
        };
        if let Some((_, file)) = &self.keys.at_rest {
            status.unencrypted = self.scan_files().await?;
            status.enabled = true;
            status.master_key = Some(file.master_key().to_string());
            status.data_keys = file.keyring().key_count();
        }
        Ok(status)
    }

    async fn scan_files(&self) -> Result<UnencryptedData, AdminError> {
        let (storage, snapshots) = (self.storage.clone(), Arc::clone(&self.snapshots));
        let job = move || find(&storage, &snapshots);
        let failed = |why: String| AdminError::Failed { why };
        let unencrypted = offload(&self.env.spawn, "find unencrypted files", job)
            .await
            .map_err(|error| failed(error.to_string()))?
            .map_err(|error| failed(error.to_string()))?;
        self.unencrypted.publish(unencrypted.clone());
        Ok(unencrypted)
    }

    /// Keeps the health and the metrics up to date. It ends only on a node that does not encrypt.
    pub fn keep_scanning(self) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            while self.keys.at_rest.is_some() {
                let is_done = self.scan_files().await.is_ok_and(|found| found.is_empty());
                tokio::time::sleep(if is_done { IDLE_PERIOD } else { BUSY_PERIOD }).await;
            }
        })
    }

    /// What `/health` says while something is in the clear.
    pub(crate) fn clear_data_notice(&self) -> Option<String> {
        notice(&self.unencrypted.load())
    }

    pub(crate) fn encryption_metrics(&self) -> Vec<Metric> {
        let found = self.unencrypted.load();
        let listed = found.damaged_files.len() + found.other_files.len();
        let files = found.sstables + (found.commitlog_segments + listed) as u64;
        metrics! {
            /// 1 if the node encrypts its data at rest.
            Gauge "messina_encryption_enabled" = self.keys.at_rest.is_some(),
            /// Reasons why the next start of this node would lack a master key for its data or for the scheduled backups.
            Gauge "messina_master_key_problems" = self.keys.problems().len(),
            /// Size of the SSTables that an encrypting node has yet to rewrite, in bytes.
            Gauge "messina_unencrypted_sstable_bytes" = found.sstable_bytes,
            /// SSTables, commit log segments, damaged files and other files that an encrypting node may have in the clear.
            Gauge "messina_unencrypted_files" = files,
            /// Snapshots of an encrypting node that have files in the clear.
            Gauge "messina_unencrypted_snapshots" = found.snapshots.len(),
        }
    }
}

/// The node does not read damaged files, so they alone do not show that anything is in the clear.
fn notice(found: &UnencryptedData) -> Option<String> {
    let damaged = found.damaged_files.len();
    let known = UnencryptedData {
        damaged_files: Vec::new(),
        ..found.clone()
    };
    if known.is_empty() {
        return (damaged > 0).then(|| {
            format!(
                "The node cannot tell whether the damaged files that it has set aside are encrypted (damaged files: {damaged}); \
                 list them with `messina nodetool encryptionstatus`, and delete them"
            )
        });
    }
    Some(format!(
        "Some data is not encrypted yet (SSTables: {}, commit log segments: {}, damaged files: {damaged}, snapshots: {}, other files: {}); \
         run `messina nodetool encryptionstatus`",
        found.sstables,
        found.commitlog_segments,
        found.snapshots.len(),
        found.other_files.len()
    ))
}

/// Blocks.
fn find(storage: &Storage, snapshots: &Snapshots) -> Result<UnencryptedData, StorageError> {
    let sstables = storage.engine().unencrypted();
    let names =
        |paths: Vec<PathBuf>| Vec::from_iter(paths.iter().map(|path| path.display().to_string()));
    Ok(UnencryptedData {
        sstables: sstables.files,
        sstable_bytes: sstables.bytes,
        commitlog_segments: storage.plain_log_segments()?,
        damaged_files: names(storage.damaged_files()?),
        other_files: names(storage.other_plain_files()?),
        snapshots: snapshots.plain_tags(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damaged_files_alone_are_not_reported_as_unencrypted() {
        let mut found = UnencryptedData::default();
        assert_eq!(notice(&found), None);
        found.damaged_files.push("7.damaged".to_owned());
        assert!(notice(&found).unwrap().starts_with("The node cannot tell"));
        found.sstables = 1;
        let text = notice(&found).unwrap();
        assert!(text.starts_with("Some data is not encrypted yet (SSTables: 1,"));
    }
}
