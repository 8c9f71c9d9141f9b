//! The fake node's [`Group0Api`].

use std::time::Duration;

use cql_types::HostId;
use futures_util::future::BoxFuture;
use node_api::{AdminError, Group0Api, RaftAdminOp, RecoveryStatus};

use super::node::FakeNode;

impl Group0Api for FakeNode {
    fn leader(&self) -> HostId {
        HostId::default()
    }

    fn raft_admin(
        &self,
        task: RaftAdminOp,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{task:?} within {timeout:?}"))
    }

    fn check_cdc_streams(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work("check CDC streams".to_owned())
    }

    fn recovery_status(&self) -> BoxFuture<'static, Result<RecoveryStatus, AdminError>> {
        Box::pin(async {
            Ok(RecoveryStatus {
                has_quorum: true,
                founder: "a".to_owned(),
                nodes: Vec::new(),
                data_loss: None,
            })
        })
    }

    fn recover(&self, dead: Vec<String>) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("recover without {dead:?}"))
    }
}
