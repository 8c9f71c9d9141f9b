//! Carries out an operator's requests to the storage of this node.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use futures_util::future::BoxFuture;
use node_api::{
    AdminError, CompactionRecord, CompactionStatus, EncryptionStatus, IndexRebuild, IndexRecall,
    RecallRequest, StorageApi, Target,
};
use node_cluster::ClusterState;
use node_config::Config;
use node_env::Published;
use node_membership::operations;
use node_monitor::index_recall::RecallQueue;
use node_monitor::tasks::{CompactionJob, TaskLog};
use node_monitor::{EncryptionMonitor, compactions};
use node_replica::ShardHandle;
use node_storage::Storage;

use crate::backup_keys::BackupKeys;
use crate::verify::verify;
use crate::{indexes, master_key};

/// The handles that flushes, compactions, verifications and index requests use.
#[derive(Clone)]
pub struct StorageAdmin {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The options that the node runs with.
    pub config: Published<Config>,
    /// The storage of all shards.
    pub storage: Storage,
    /// The request queues of the shards, by shard number.
    pub requests: Vec<ShardHandle>,
    /// The queue of the shard that measures the recall of vector indexes.
    pub recall: RecallQueue,
    /// Whether the node runs the engine's compactions, so that it can pause them.
    pub has_compaction_steps: bool,
    /// The list in which major compactions and verifications appear.
    pub task_log: TaskLog,
    /// The keyring, and what is still in the clear.
    pub encryption: EncryptionMonitor,
    /// Gives the location of scheduled backups the new key of a rotation.
    pub backup_keys: BackupKeys,
}

impl StorageApi for StorageAdmin {
    fn flush(&self, target: Target) -> BoxFuture<'static, Result<(), AdminError>> {
        let node = self.clone();
        let checked = self.check_target(&target);
        Box::pin(async move {
            checked?;
            operations::flush(&node.requests, &node.storage, &node.published).await
        })
    }

    fn compact(&self, target: Target) -> BoxFuture<'static, Result<(), AdminError>> {
        let flush = self.flush(target);
        let (storage, tasks) = (self.storage.clone(), self.task_log.clone());
        Box::pin(async move {
            flush.await?;
            let compacting = async {
                storage.compact().await.map_err(|error| AdminError::Failed {
                    why: error.to_string(),
                })
            };
            tasks.run(CompactionJob::Major, compacting).await
        })
    }

    fn compaction_status(&self) -> CompactionStatus {
        compactions::status(&self.storage, &self.published.load())
    }

    fn compaction_history(&self) -> Vec<CompactionRecord> {
        compactions::history(&self.storage, &self.published.load())
    }

    fn rebuild_indexes(&self, request: IndexRebuild) -> BoxFuture<'static, Result<(), AdminError>> {
        let node = self.clone();
        Box::pin(async move { indexes::rebuild(&node.published, &node.storage, &request).await })
    }

    fn index_recall(
        &self,
        request: RecallRequest,
    ) -> BoxFuture<'static, Result<IndexRecall, AdminError>> {
        Box::pin(self.recall.clone().request(request))
    }

    fn set_auto_compaction(&self, is_enabled: bool) -> BoxFuture<'static, Result<(), AdminError>> {
        let node = self.clone();
        Box::pin(async move {
            if !is_enabled && !node.has_compaction_steps {
                return Err(AdminError::Rejected {
                    why: format!(
                        "the engine `{}` compacts on its own threads, which cannot be paused",
                        node.config.load().options.backend
                    ),
                });
            }
            node.storage.pause_compactions(!is_enabled);
            Ok(())
        })
    }

    fn encryption_status(&self) -> BoxFuture<'static, Result<EncryptionStatus, AdminError>> {
        let monitor = self.encryption.clone();
        Box::pin(async move { monitor.scan().await })
    }

    fn rotate_master_key(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        let at_rest = self.encryption.keys.at_rest.clone();
        let backups = self.backup_keys.clone();
        Box::pin(async move { master_key::rotate(at_rest, &backups).await })
    }

    fn verify(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        let node = self.clone();
        Box::pin(async move {
            let read_bytes = Arc::new(AtomicU64::new(0));
            let job = CompactionJob::Verify {
                read_bytes: Arc::clone(&read_bytes),
                total_bytes: node.storage.engine().cached_stats().disk_bytes,
            };
            let verifying = verify(&node.published, &node.storage, read_bytes);
            node.task_log.run(job, verifying).await
        })
    }
}

impl StorageAdmin {
    /// Rejects a keyspace or table that is not there.
    fn check_target(&self, target: &Target) -> Result<(), AdminError> {
        let state = self.published.load();
        let keyspace = |name: &String| {
            state
                .schema
                .keyspace(name)
                .ok_or_else(|| AdminError::UnknownKeyspace(name.clone()))
        };
        match target {
            Target::Node => Ok(()),
            Target::Keyspace(name) => keyspace(name).map(|_| ()),
            Target::Tables {
                keyspace: name,
                tables,
            } => {
                let keyspace = keyspace(name)?;
                match tables
                    .iter()
                    .find(|table| !keyspace.tables.contains_key(table.as_str()))
                {
                    None => Ok(()),
                    Some(table) => Err(AdminError::UnknownTable {
                        keyspace: name.clone(),
                        table: table.clone(),
                    }),
                }
            }
        }
    }
}
