//! Carries out an operator's requests to group 0.

use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::BoxFuture;
use node_api::{AdminError, Group0Api, RaftAdminOp, RecoveryStatus, UpgradeStatus};
use node_cluster::ClusterState;
use node_env::Published;
use node_group0::Group0Handle;

use crate::errors::from_group0_error;
use crate::group0_recovery::RecoveryHandle;
use crate::upgrade::UpgradeHandle;

/// The handles that requests to group 0 use.
pub struct Group0Admin {
    /// The newest state of the cluster.
    pub published: Arc<Published<ClusterState>>,
    /// The handle that proposes changes to group 0.
    pub group0: Group0Handle,
    /// The handle that recovers group 0 without a quorum.
    pub recovery: RecoveryHandle,
    pub upgrade: UpgradeHandle,
}

impl Group0Api for Group0Admin {
    fn leader(&self) -> HostId {
        self.group0.leader()
    }

    fn raft_admin(
        &self,
        task: RaftAdminOp,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        let group0 = self.group0.clone();
        Box::pin(async move {
            let done = match task {
                RaftAdminOp::ReadBarrier => group0.read_barrier(timeout).await,
                RaftAdminOp::Snapshot => group0.snapshot(timeout).await,
                RaftAdminOp::StepDown => group0.step_down(timeout).await,
            };
            done.map_err(from_group0_error)
        })
    }

    fn check_cdc_streams(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        let (group0, published) = (self.group0.clone(), Arc::clone(&self.published));
        Box::pin(async move {
            let timeout = group0.timeouts().load().change;
            group0
                .read_barrier(timeout)
                .await
                .map_err(from_group0_error)?;
            let schema = &published.load().schema;
            let mut enabled = schema.tables().filter(|table| table.options.cdc.enabled);
            match enabled.find(|table| schema.cdc_log_of(table).is_none()) {
                None => Ok(()),
                Some(table) => Err(AdminError::Failed {
                    why: format!(
                        "table {}.{} has no CDC log; disable CDC and enable it again",
                        table.keyspace, table.name
                    ),
                }),
            }
        })
    }

    fn recovery_status(&self) -> BoxFuture<'static, Result<RecoveryStatus, AdminError>> {
        let recovery = self.recovery.clone();
        Box::pin(async move { recovery.status().await })
    }

    fn recover(&self, dead: Vec<String>) -> BoxFuture<'static, Result<(), AdminError>> {
        let recovery = self.recovery.clone();
        Box::pin(async move { recovery.recover(dead).await })
    }

    fn upgrade_status(&self) -> BoxFuture<'static, Result<UpgradeStatus, AdminError>> {
        let upgrade = self.upgrade.clone();
        Box::pin(async move { upgrade.status().await })
    }

    fn finalize_upgrade(&self) -> BoxFuture<'static, Result<UpgradeStatus, AdminError>> {
        let upgrade = self.upgrade.clone();
        Box::pin(async move { upgrade.finalize().await })
    }
}
