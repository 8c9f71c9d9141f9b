//! The fake node's [`StorageApi`].

use cql_types::Uuid;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api::{
    AdminError, CompactionRecord, CompactionStatus, EncryptionStatus, IndexRebuild, IndexRecall,
    Maintenance, RecallRequest, StorageApi, Target,
};

use super::node::FakeNode;

impl StorageApi for FakeNode {
    fn flush(&self, target: Target) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("flush {target}"))
    }

    fn compact(&self, target: Target) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("compact {target}"))
    }

    fn compaction_status(&self) -> CompactionStatus {
        CompactionStatus {
            auto_compaction: true,
            completed: 7,
            failed: 1,
            written_bytes: 3 << 20,
            sorted_runs: 4,
            compactions: vec![node_api::Compaction {
                id: Uuid::from_u128(2).to_string(),
                ks: "shop".to_owned(),
                cf: "orders".to_owned(),
                task_type: "Major compaction".to_owned(),
                completed: 250,
                total: Some(1_000),
                unit: "keys".to_owned(),
                sstables: Some(3),
            }],
        }
    }

    fn compaction_history(&self) -> Vec<CompactionRecord> {
        vec![CompactionRecord {
            id: Uuid::from_u128(1).to_string(),
            ks: "*".to_owned(),
            cf: "*".to_owned(),
            compaction_type: "Compaction".to_owned(),
            compacted_at: 1_700_000_000_000,
            duration_ms: 12,
            bytes_in: 586,
            bytes_out: 275,
        }]
    }

    fn rebuild_indexes(&self, wanted: IndexRebuild) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{wanted:?}"))
    }

    fn index_recall(
        &self,
        request: RecallRequest,
    ) -> BoxFuture<'static, Result<IndexRecall, AdminError>> {
        let recall = IndexRecall {
            samples: request.samples.into(),
            recall: Some(0.975),
        };
        self.work(format!("{request:?}"))
            .map(move |done| done.map(|()| recall))
            .boxed()
    }

    fn set_auto_compaction(&self, is_enabled: bool) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{:?}", Maintenance::SetAutoCompaction(is_enabled)))
    }

    fn encryption_status(&self) -> BoxFuture<'static, Result<EncryptionStatus, AdminError>> {
        async { Ok(EncryptionStatus::default()) }.boxed()
    }

    fn rotate_master_key(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work("rotate the master key".to_owned())
    }

    fn verify(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{:?}", Maintenance::Verify))
    }
}
