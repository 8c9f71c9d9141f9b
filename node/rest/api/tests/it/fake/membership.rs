//! The fake node's [`MembershipApi`].

use std::net::IpAddr;

use cql_types::Uuid;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api::{
    AdminError, DataAtRisk, DryRun, HealingNode, LostTablet, MembershipApi, SelfHealing, Stakes,
    TabletMove,
};

use super::node::FakeNode;

impl MembershipApi for FakeNode {
    fn move_tablet(
        &self,
        wanted: TabletMove,
        force: bool,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{wanted}{}", if force { ", forced" } else { "" }))
    }

    fn dry_run(&self, change: &DryRun) -> Result<Stakes, AdminError> {
        let is_refused =
            matches!(change, DryRun::RemoveNode(removal) if !removal.allows_fewer_replicas);
        Ok(Stakes {
            effects: vec![format!("{change:?}")],
            refusal: is_refused.then(|| "too few nodes".to_owned()),
        })
    }

    fn recover_tablets(
        &self,
        force: bool,
    ) -> BoxFuture<'static, Result<Vec<LostTablet>, AdminError>> {
        let lost = LostTablet {
            keyspace: "shop".to_owned(),
            table: "orders".to_owned(),
            first_token: 0,
            last_token: 9,
            survivor: "10.0.0.1".to_owned(),
        };
        self.work(format!("recover tablets, force: {force}"))
            .map(|done| done.map(|()| vec![lost]))
            .boxed()
    }

    fn data_at_risk(&self, _: &[String]) -> Result<DataAtRisk, AdminError> {
        Ok(DataAtRisk::default())
    }

    fn cluster_id(&self) -> Option<Uuid> {
        Some(Uuid::from_u128(0x8e14_e760_7fa8_11eb_bc66_0000_0000_0001))
    }

    fn self_healing(&self) -> SelfHealing {
        let node = HealingNode {
            address: "10.0.0.2".to_owned(),
            host_id: "00000000-0000-0000-0000-000000000002".to_owned(),
            out_since: Some(1_750_000_000),
            maintenance_until: None,
            tables_to_deliver: 2,
            tables_too_old: 1,
        };
        SelfHealing {
            delay_seconds: 1_800,
            nodes: vec![node],
            ..SelfHealing::default()
        }
    }

    fn set_maintenance(
        &self,
        node: Option<String>,
        seconds: Option<u32>,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("maintenance of {node:?} for {seconds:?} s"))
    }

    fn confirm_clock(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        self.operations
            .lock()
            .unwrap()
            .push("trust the clock".to_owned());
        Box::pin(async { Ok(()) })
    }

    fn disconnect(&self, address: IpAddr) {
        let operations = format!("disconnect {address}");
        self.operations.lock().unwrap().push(operations);
    }
}
