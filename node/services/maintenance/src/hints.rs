//! Lets an operator wait until hints are delivered.

use cql_types::{HostId, WriteTime};
use futures_util::future::BoxFuture;
use node_api::HintApi;
use node_coordinator::{CoordinatorOptions, HintBacklog};
use node_env::{Env, Published};

/// The handles that a wait for hints uses.
#[derive(Clone)]
pub struct HintAdmin {
    /// The environment interfaces.
    pub env: Env,
    /// How far the hints of all shards are delivered.
    pub hint_backlog: HintBacklog,
    /// The timeouts of requests.
    pub coordinator: Published<CoordinatorOptions>,
}

impl HintApi for HintAdmin {
    fn hint_time(&self) -> BoxFuture<'static, WriteTime> {
        let node = self.clone();
        Box::pin(async move {
            node.hint_backlog
                .settled(node.coordinator.load().write_timeout)
                .await;
            node.env.clock.write_time()
        })
    }

    fn hints_delivered(&self, until: WriteTime, targets: Vec<HostId>) -> BoxFuture<'static, ()> {
        let backlog = self.hint_backlog.clone();
        Box::pin(async move { backlog.delivered(until, &targets).await })
    }
}
