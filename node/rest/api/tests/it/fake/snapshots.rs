//! The fake node's [`SnapshotApi`].

use futures_util::future::BoxFuture;
use node_api::{
    AdminError, BackupSchedule, BackupScheduleRequest, ClusterSnapshotChange, ClusterSnapshots,
    SnapshotApi, SnapshotRequest, SnapshotTable,
};

use super::node::FakeNode;

impl SnapshotApi for FakeNode {
    fn list(&self) -> BoxFuture<'static, Result<Vec<(String, SnapshotTable)>, AdminError>> {
        let table = SnapshotTable {
            keyspace: "shop".to_owned(),
            table: "orders".to_owned(),
            total: 4_096,
            live: 1_024,
            created_at: 1_700_000_000_000,
            expires_at: None,
            directory: None,
        };
        Box::pin(async { Ok(vec![("monday".to_owned(), table)]) })
    }

    fn change_snapshots(
        &self,
        request: SnapshotRequest,
    ) -> BoxFuture<'static, Result<Vec<String>, AdminError>> {
        let work = self.work(format!("{request:?}"));
        Box::pin(async { work.await.map(|()| vec!["monday".to_owned()]) })
    }

    fn cluster_snapshots(&self) -> BoxFuture<'static, Result<ClusterSnapshots, AdminError>> {
        let own = self.list();
        Box::pin(async {
            let on_two_nodes = |(tag, table): (String, SnapshotTable)| {
                let mut sum = node_api::ClusterSnapshotTable::new(tag, table.clone());
                sum.add_node(&table);
                sum
            };
            Ok(ClusterSnapshots {
                tables: own.await?.into_iter().map(on_two_nodes).collect(),
                nodes: 3,
                failures: Vec::new(),
            })
        })
    }

    fn change_cluster_snapshots(
        &self,
        request: SnapshotRequest,
    ) -> BoxFuture<'static, Result<ClusterSnapshotChange, AdminError>> {
        let tags = self.change_snapshots(request);
        Box::pin(async {
            Ok(ClusterSnapshotChange {
                tags: tags.await?,
                nodes: 3,
                warning: None,
            })
        })
    }

    fn backup_schedule(&self) -> Result<Option<BackupSchedule>, AdminError> {
        Ok(None)
    }

    fn change_backup_schedule(
        &self,
        request: BackupScheduleRequest,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{request:?}"))
    }

    fn backup_step(
        &self,
        request: axum::body::Bytes,
    ) -> BoxFuture<'static, Result<axum::body::Bytes, AdminError>> {
        Box::pin(async { Ok(request) })
    }
}
