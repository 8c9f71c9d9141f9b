//! The fake node's [`Group0Api`].

use std::time::Duration;

use cql_types::HostId;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use node_api::{
    AdminError, Group0Api, NodeUpgrade, RaftAdminOp, RecoveryStatus, UpgradeStage, UpgradeStatus,
};
use serde_json::from_value;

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

    fn upgrade_status(&self) -> BoxFuture<'static, Result<UpgradeStatus, AdminError>> {
        ready(Ok(status_of(&self.upgrade.lock().unwrap()))).boxed()
    }

    fn finalize_upgrade(&self) -> BoxFuture<'static, Result<UpgradeStatus, AdminError>> {
        let mut words = self.upgrade.lock().unwrap();
        let before = status_of(&words);
        if !before.is_finalized {
            let confirming = [UpgradeStage::Held, UpgradeStage::Upgraded];
            let mut nodes = before.nodes.iter();
            if let Some(node) = nodes.find(|node| !confirming.contains(&node.stage)) {
                let why = format!("{} has not confirmed the upgrade", node.address);
                return ready(Err(AdminError::Rejected { why })).boxed();
            }
            *words = format!("finalized{}", " finalized".repeat(before.nodes.len()));
        }
        let after = status_of(&words);
        let work = self.work("finalize the upgrade".to_owned());
        work.map(move |done| done.map(|()| after)).boxed()
    }
}

fn status_of(words: &str) -> UpgradeStatus {
    let (first, stages) = words.split_once(' ').unwrap();
    let is_finalized = first == "finalized";
    let downgrade = if is_finalized { "impossible" } else { first };
    let nodes = (1_u8..).zip(stages.split(' '));
    let nodes = nodes.map(|(number, stage)| NodeUpgrade {
        address: format!("10.0.0.{number}"),
        host_id: format!("00000000-0000-0000-0000-{number:012}"),
        stage: from_value(stage.into()).unwrap(),
    });
    UpgradeStatus {
        version: "0.6.0".to_owned(),
        previous_release: "0.5".to_owned(),
        is_finalized,
        downgrade: from_value(downgrade.into()).unwrap(),
        nodes: nodes.collect(),
    }
}
